import { expect, test } from 'vitest';
import { needsOtherCode, newRunsOf, versionOf } from './versions';

test('a version that is ramped up has its share of the new runs', () => {
  const ramp = { version: 2, percent: 10 };
  const shares = [1, 2, 3].map((version) => newRunsOf({ current: 1, ramp, version }));
  expect(shares).toEqual(['Default, 90%', '10%', '']);
  expect(newRunsOf({ current: 1, ramp: null, version: 1 })).toBe('Default');
});

test('a run without a version shows only its workflow', () => {
  expect(versionOf({ workflow: 'order', version: 2 })).toBe('order@v2');
  expect(versionOf({ workflow: 'order', version: 0 })).toBe('order');
});

test('only a run that is quarantined for its replay needs other code', () => {
  const reason = 'replay diverged at pay#0: the journal has step pay, the code asked for step insure';
  expect(needsOtherCode({ status: 'quarantined', reason })).toBe(true);
  expect(needsOtherCode({ status: 'quarantined', sentence: `quarantined: ${reason}` })).toBe(true);
  expect(needsOtherCode({ status: 'paused', reason })).toBe(false);
  const panic = `its function panicked 3 times: ${reason}`;
  expect(needsOtherCode({ status: 'quarantined', reason: panic })).toBe(false);
});
