import { expect, test } from 'vitest';
import type { Lane } from '../timeline/timeline';
import type { FailedAttempt } from './attempt-rows';
import { failuresOf } from './failures';

const attempt = (entry: number, wait_ms: number | null) =>
  ({ entry, wait_ms, kind: 'step', code: 'BAD', message: 'no' }) as FailedAttempt;

test('an item that the journal does not have yet is listed by its last attempt, and a retried one is not', () => {
  const items = { all: 100, done: 50, failed: 2 };
  const map = { entry: 4, items, failedItems: [{ entry: 9, error: 'first' }] } as Lane;
  const failures = failuresOf([map], [attempt(6, 100), attempt(6, null), attempt(7, 100), attempt(9, null)]);
  expect(failures.map(({ item, error }) => [item, error])).toEqual([
    [1, 'BAD: no'],
    [4, 'first'],
  ]);
});

test('a failed step is listed only if the timeline has no room for all steps', () => {
  const lanes = (length: number) =>
    Array.from(
      { length },
      (_, entry) => ({ entry, outcome: entry ? 'done' : 'failed', error: 'no' }) as Lane,
    );
  expect(failuresOf(lanes(3), [])).toEqual([]);
  expect(failuresOf(lanes(2_000), []).map(({ lane }) => lane.entry)).toEqual([0]);
});
