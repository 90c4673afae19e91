import { expect, test } from 'vitest';
import type { DeadLetter, Leftover, RequestStatus } from '../../api/types';
import { isForgotten, leftoverText, retryOutcomeText } from './leftovers';

const WIRE: Leftover = { number: 1, operation: 'step wire', state: 'done', inheritance: 'result', input: 60 };

test('a leftover says what is known of it, and what the same call does', () => {
  expect(leftoverText(WIRE)).toBe('It has completed. The same call takes that result, and does not run.');
  expect(leftoverText({ ...WIRE, state: 'unclear', inheritance: 'same_key' })).toBe(
    'It may have happened. The same call runs again with the same idempotency key.',
  );
});

test('no call can be the same as what a run has forgotten', () => {
  const operation = 'what an earlier try has done, which is not known any more';
  expect([WIRE, { ...WIRE, operation }].map(isForgotten)).toEqual([false, true]);
});

test('the retry of a dead letter says whether it was handled, was refused again or is still open', () => {
  const textOf = (status?: Partial<RequestStatus>) =>
    retryOutcomeText({ name: 'pay' } as DeadLetter, status as RequestStatus | undefined);
  const refusal = { code: 'NO_FUNDS', message: 'too low' } as RequestStatus['refusal'];
  expect(textOf({ state: 'replied' })).toBe('Request pay was handled.');
  expect(textOf({ state: 'refused', refusal, dead_letter: true })).toBe(
    'Request pay was refused again, and stays a dead letter. NO_FUNDS: too low',
  );
  expect([textOf(), textOf({ state: 'received' })]).toEqual(Array(2).fill('Request pay has no outcome yet.'));
});
