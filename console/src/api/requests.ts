/** Sends requests to runs, waits for their outcomes, and withdraws them. */

import { type JsonText, stringify } from '../lib/format/json';
import { pathWith } from '../lib/links/base-path';
import { isPending } from '../lib/run/requests';
import {
  ApiError,
  change,
  isTemporary,
  LONG_POLL_SECONDS,
  pauseBeforeRetry,
  send,
  sendChange,
} from './client';
import type { RequestStatus } from './types';

export interface NewRequest {
  /** The run handles a request once, however often it is sent with this ID. */
  id: string;
  name: string;
  input: JsonText;
}

/** Returns as soon as the request is stored. */
export function sendRequest(runId: string, { id, name, input }: NewRequest): Promise<RequestStatus> {
  const path = pathWith('/runs/{id}/requests/{name}', { id: runId, name });
  const headers = { 'content-type': 'application/json', 'idempotency-key': id, prefer: 'wait=0' };
  return statusFrom(sendChange('post', path, { headers, body: stringify({ input }) }));
}

/** Reports the status of a request until it has an outcome, or until `signal` is aborted. It outlasts failed nodes. */
export async function followRequest(
  sent: Pick<RequestStatus, 'run_id' | 'id' | 'state'>,
  signal: AbortSignal,
  onStatus: (status: RequestStatus) => void,
) {
  const params = { id: sent.run_id, key: sent.id, wait: `${LONG_POLL_SECONDS}s` };
  const path = pathWith('/runs/{id}/replies/{key}', params);
  for (let status = sent; isPending(status) && !signal.aborted;) {
    try {
      const current = await statusFrom(send('get', path, {}, signal));
      status = current;
      onStatus(current);
    } catch (error) {
      if (!isTemporary(error)) throw error;
      await pauseBeforeRetry();
    }
  }
}

/** The status of a queued request once it has an outcome, or when the time is over. `undefined` if no node has answered by then. */
export async function outcomeWithin(run_id: string, id: string, ms: number) {
  let last: RequestStatus | undefined;
  const note = (status: RequestStatus) => {
    last = status;
  };
  await followRequest({ run_id, id, state: 'queued' }, AbortSignal.timeout(ms), note).catch(() => {});
  return last;
}

/** The state says whether it was in time. */
export function withdrawRequest({ run_id, id }: RequestStatus): Promise<RequestStatus> {
  return statusFrom(change('delete', '/runs/{id}/replies/{key}', { id: run_id, key: id }));
}

/** The API reports most outcomes as errors, which contain the status. */
async function statusFrom(answer: Promise<RequestStatus>): Promise<RequestStatus> {
  try {
    return await answer;
  } catch (error) {
    if (error instanceof ApiError && error.request) return error.request;
    throw error;
  }
}
