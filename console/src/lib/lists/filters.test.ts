import { expect, test } from 'vitest';
import {
  attributeFilter,
  eachFilter,
  type Filters,
  filtersFrom,
  labelOf,
  parseSearch,
  queryOf,
  runHref,
  runsHref,
  withFilters,
  withoutFilter,
} from './filters';

test('filters and the address of a list contain the same', () => {
  const filters: Filters = {
    status: ['paused', 'failed'],
    workflow: 'order',
    version: 2,
    attribute: ['a=1', 'b=x&y'],
    ended_after: '1h ago',
    text: 'eu/17',
  };
  const address = runsHref(filters);
  expect(address).toBe(
    '/runs?status=paused&status=failed&workflow=order&version=2&attribute=a%3D1&attribute=b%3Dx%26y&ended_after=1h+ago&text=eu%2F17',
  );
  expect(filtersFrom(new URL(address, 'http://n1').search)).toEqual(filters);
  expect(runsHref({})).toBe('/runs');
});

test('released addresses keep their meaning', () => {
  const query = queryOf(filtersFrom('?status=stuck&find=eu&attribute=a%3D1'));
  expect(query).toEqual({ status: ['quarantined', 'paused'], attribute: ['a=1'], text: 'eu' });
});

test('parts of an address that are no filters are ignored', () => {
  expect(eachFilter(filtersFrom('status=toString&version=3&activity=no&text=&page=2'))).toEqual([]);
});

test('statuses and attributes add up, and other filters replace each other', () => {
  const filters = filtersFrom('status=failed&workflow=order&version=2&attribute=a%3D1');
  const more = withFilters(filters, [
    ['status', 'paused'],
    ['attribute', 'b=2'],
    ['attribute', 'a=1'],
    ['workflow', 'refund'],
  ]);
  expect(eachFilter(more).map(labelOf)).toEqual([
    'status failed',
    'status paused',
    'workflow refund',
    'a=1',
    'b=2',
  ]);
  expect(withFilters(filters, [['activity', 'retrying']]).status).toEqual([]);
});

test('a version is removed with its workflow', () => {
  const filters = filtersFrom('status=failed&workflow=order&version=2');
  expect(runsHref(withoutFilter(filters, ['workflow', 'order']))).toBe('/runs?status=failed');
});

test('a search with an equals sign finds runs by attribute, and its type counts', () => {
  expect(parseSearch(' order-17 ')).toEqual(['search', 'order-17']);
  expect(parseSearch('customer=ada')).toEqual(['attribute', 'customer=ada']);
  expect(parseSearch('customer=')).toEqual(['search', 'customer=']);
  expect(attributeFilter('customer', 'ada')).toBe('customer=ada');
  expect(attributeFilter('sku', '4711')).toBe('sku="4711"');
  expect(attributeFilter('cents', 4711)).toBe('cents=4711');
});

test('an ID is one segment of an address, whatever it contains', () => {
  expect(runHref('orders/1001~ship')).toBe('/runs/orders%2F1001~ship');
});
