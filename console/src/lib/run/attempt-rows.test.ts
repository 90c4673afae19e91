import { expect, test } from 'vitest';
import type { Lane, Period } from '../timeline/timeline';
import { attemptRows, errorOf, type FailedAttempt, splitAtGaps } from './attempt-rows';

const iso = (ms: number) => new Date(ms).toISOString();
const FAILED = {
  attempt: 1,
  started: iso(0),
  ended: iso(50),
  code: 'RETRYABLE',
  message: 'refused',
} as FailedAttempt;

function rowsAfter(period: Period, outcome: Lane['outcome'] = null) {
  return attemptRows([FAILED], { periods: [period], outcome } as Lane).slice(1);
}

test('the attempt that runs or has succeeded follows those that failed', () => {
  const second = { state: 'leased', attempt: 2, from: 100, to: null };
  expect(rowsAfter(second)).toEqual([{ attempt: 2, state: 'running', started: iso(100) }]);
  expect(rowsAfter({ ...second, to: 130 }, 'done')).toEqual([
    { attempt: 2, state: 'completed', started: iso(100), duration_ms: 30 },
  ]);
});

test('no attempt is called a success if the step failed or a person set its outcome', () => {
  expect(rowsAfter({ state: 'leased', attempt: 2, from: 100, to: 130 }, 'failed')).toEqual([]);
  expect(rowsAfter({ state: 'backoff', attempt: 2, from: 100, to: 130 }, 'done')).toEqual([]);
});

test('an attempt is listed once, even if its failure is known before its event', () => {
  expect(rowsAfter({ state: 'leased', attempt: 1, from: 0, to: null })).toEqual([]);
});

test('a running attempt has no time if the nodes have forgotten its start', () => {
  expect(rowsAfter({ state: 'leased', attempt: 2, from: 0, to: null })).toEqual([
    { attempt: 2, state: 'running' },
  ]);
});

test('an error has its code, unless it is simply retried', () => {
  expect([FAILED, { ...FAILED, code: 'DECLINED' }].map(errorOf)).toEqual(['refused', 'DECLINED: refused']);
});

test('a gap between the stored attempts is named', () => {
  const titlesOf = (...numbers: number[]) =>
    splitAtGaps(numbers.map((attempt) => ({ attempt }))).map(({ title }) => title);
  expect(titlesOf(1, 2, 2, 3)).toEqual(['']);
  expect(titlesOf(1, 2, 3, 11, 12)).toEqual(['', 'Attempts 4 to 10 are not stored.']);
  expect(titlesOf(2, 3)).toEqual(['Attempt 1 is not stored.']);
});
