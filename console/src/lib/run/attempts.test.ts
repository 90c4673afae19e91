import { expect, test } from 'vitest';
import type { OpenStep, Worker } from '../../api/types';
import { canBeSet, isFailing, missingStepText, openStepText } from './attempts';

test('an open step says how it stands and when it continues', () => {
  const now = Date.parse('2026-03-01T09:30:00Z');
  const text = (step: Partial<OpenStep>) =>
    openStepText(
      { name: 'charge', attempt: 9, due: null, limits: [], last_error: null, ...step } as OpenStep,
      now,
    );
  const due = '2026-03-01T09:30:11Z';
  expect(text({ state: 'backoff', due, last_error: 'connection refused' })).toBe(
    'charge: attempt 9 failed, retrying in 11 s: connection refused',
  );
  expect(text({ state: 'leased', due })).toBe('charge: attempt 9 running');
  expect(text({ state: 'leased', due: '2026-03-01T09:29:48Z' })).toBe('charge: attempt 9 overdue for 12 s');
  expect(text({ state: 'wait', due })).toBe('charge: waiting · expires in 11 s');
  expect(text({ state: 'wait' })).toBe('charge: waiting');
  expect(text({ state: 'waits_for_limit', limits: ['payments'] })).toBe('charge: waiting for limit payments');
  expect(text({ name: 'add, pay', state: 'receive', due })).toBe(
    'add, pay: waiting for a request · expires in 11 s',
  );
  expect(text({ state: 'scheduled' })).toBe('charge: queued');
  const items = { all: 5_000, done: 71, failed: 3, in_flight: 20, stuck_entry: null };
  expect(text({ state: 'map', items })).toBe('charge: 71 of 5,000 items done · 3 failed · 20 in progress');
});

test('a map with a failing item can be retried, but a person cannot set its outcome', () => {
  const map = { state: 'map', last_error: 'item 7: too dark' } as OpenStep;
  expect([isFailing(map), canBeSet(map)]).toEqual([true, false]);
});

test('a queued step that no worker has registered is named beside those that they have', () => {
  const workers = [
    { queue: 'payments', steps: ['refund', 'charge'] },
    { queue: 'mail', steps: ['notify'] },
  ] as Worker[];
  const text = (name: string, queue: string) => missingStepText({ name } as OpenStep, queue, workers);
  expect(text('charge', 'payments')).toBeNull();
  expect(text('chrge', 'payments')).toBe(
    'No worker on queue payments has registered step chrge. Registered steps: charge, refund',
  );
  expect(text('charge', 'gone')).toMatch(/Registered steps: none$/);
});
