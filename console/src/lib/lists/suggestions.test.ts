import { expect, test } from 'vitest';
import type { Filters } from './filters';
import { suggestionsFor } from './suggestions';

const KNOWN = {
  versions: [{ name: 'order', version: 2 }],
  errors: [
    { step: 'charge-card', code: 'DECLINED' },
    { step: null, code: null },
  ],
  runs: [{ attributes: { sku: '4711' } }],
};
const labels = (text: string, active: Filters = {}) =>
  suggestionsFor(text, KNOWN, active).map(({ label }) => label);

test('a known value comes first, and otherwise the text as it is', () => {
  expect(labels('failed')).toEqual(['status failed', 'ID, error or attribute with “failed”']);
  expect(labels('order')).toEqual([
    'workflow order',
    'ID, error or attribute with “order”',
    'workflow order, version 2',
  ]);
  expect(labels('decl')).toEqual(['ID, error or attribute with “decl”', 'code DECLINED']);
  expect(labels('sku=47')).toEqual(['sku=47']);
});

test('an attribute is suggested with its type', () => {
  expect(labels('4711')).toContain('sku="4711"');
});

test('a filter can be typed with its name, even if its value is not known', () => {
  expect(suggestionsFor('step ship', KNOWN, {})[0]?.filters).toEqual([['step', 'ship']]);
  expect(suggestionsFor('ended before 5m ago', KNOWN, {})[0]?.filters).toEqual([['ended_before', '5m ago']]);
});

test('active filters are not suggested', () => {
  expect(labels('')).toContain('step charge-card');
  expect(labels('', { step: 'charge-card' })).not.toContain('step charge-card');
});
