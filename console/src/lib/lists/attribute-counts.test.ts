import { expect, test } from 'vitest';
import type { RunSummary } from '../../api/types';
import { countAttributes, defaultColumns, tellingAttributes } from './attribute-counts';

const runsWith = (...all: RunSummary['attributes'][]) => all.map((attributes) => ({ attributes }));
const ORDERS = runsWith(
  { order: 1, customer: 'bob', shop: 'eu' },
  { order: 2, customer: 'ada', shop: 'eu' },
  { order: 3, customer: 'bob', shop: 'eu', coupon: 'x' },
);

test('attributes that many runs share come first, each with its most frequent value', () => {
  const counts = countAttributes(ORDERS);
  expect(counts.map(({ name }) => name)).toEqual(['shop', 'customer', 'order', 'coupon']);
  expect(counts[1]?.values).toEqual([
    { filter: 'customer=bob', text: 'bob', runs: 2 },
    { filter: 'customer=ada', text: 'ada', runs: 1 },
  ]);
});

test('a number and a text with the same digits are different values', () => {
  const [count] = countAttributes(runsWith({ floor: 7 }, { floor: '7' }));
  expect(count?.values.map(({ filter }) => filter)).toEqual(['floor=7', 'floor="7"']);
});

test('a list shows the attribute that tells its runs apart, until the user chooses', () => {
  expect(defaultColumns(ORDERS)).toEqual(['customer']);
  expect(defaultColumns(runsWith({}))).toEqual([]);
});

test('a cause names the chosen attributes first', () => {
  expect(tellingAttributes(['order'], countAttributes(ORDERS))[0]?.name).toBe('order');
});

test('a cause leaves out attributes that differ in each run, unless it has no others', () => {
  const namesFor = (runs: typeof ORDERS) =>
    tellingAttributes([], countAttributes(runs)).map(({ name }) => name);
  expect(namesFor(ORDERS)).toEqual(['shop', 'customer']);
  expect(namesFor(runsWith({ customer: 'ada' }))).toEqual(['customer']);
});
