import { expect, test } from 'vitest';
import type { RequestStatus, Run } from '../../api/types';
import { awaitedRequests, countsText, newerStatus, statusText } from './requests';

const status = (state: RequestStatus['state'], more: Partial<RequestStatus> = {}) =>
  ({ id: 'r1', state, refusal: null, run_status: null, ...more }) as RequestStatus;

test('a run awaits each name of its receives once, and no signal', () => {
  const open = [
    { state: 'receive', name: 'add, checkout' },
    { state: 'wait', name: 'approval' },
    { state: 'receive', name: 'add' },
  ];
  expect(awaitedRequests({ open } as Run)).toEqual(['add', 'checkout']);
});

test('a request without a reply says whether it may have been handled, and why it has none', () => {
  expect(statusText(status('not_received', { run_status: 'timed_out' }))).toBe(
    'The request was not handled, because the run ended (timed out) first.',
  );
  expect(statusText(status('unanswered'))).toBe(
    'The request may have been handled in part: it was received, but the workflow folded its journal without a reply.',
  );
});

test('a late answer does not replace the outcome of its request', () => {
  expect(newerStatus(status('withdrawn'), status('queued')).state).toBe('withdrawn');
  expect(newerStatus(status('queued'), status('replied')).state).toBe('replied');
  expect(newerStatus(status('replied'), status('queued', { id: 'r2' })).state).toBe('queued');
});

test('open requests are counted by their state', () => {
  expect(countsText({ name: 'add', queued: 1_000, received: 1 })).toBe('1,000 queued · 1 being handled');
  expect(countsText({ name: 'add', queued: 0, received: 1 })).toBe('1 being handled');
});
