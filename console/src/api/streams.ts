/**
 * Follows a stream of a run.
 *
 * It uses short long polls, because browsers allow six connections to a node over all tabs: none is held for long, and a hidden tab
 * holds none. Positions are the same on every node, so the next poll can go to another one.
 */

import { encodedPart } from '../lib/format/encoded';
import { pathWith } from '../lib/links/base-path';
import { EMPTY_TRANSCRIPT, type Transcript, withBatches } from '../lib/run/transcript';
import { ApiError, exchange, isTemporary, LONG_POLL_SECONDS, pauseBeforeRetry } from './client';
import { decode } from './decoder';
import { sessionState } from './session';
import type { Batch } from './types';

export interface StreamState {
  transcript: Transcript;
  phase: 'loading' | 'live' | 'reconnecting' | 'ended' | 'failed';
  /** Whether the cluster has deleted the first pieces. */
  isTruncated: boolean;
  /** Why it has failed. */
  error?: string;
}

export const UNREAD: StreamState = { transcript: EMPTY_TRANSCRIPT, phase: 'loading', isTruncated: false };

/** The offset of the oldest batch that the cluster keeps. */
const BEGINNING = '-1';
/** Batches after the position of the reader are deleted. */
const POSITION_GONE = 'HF2012';

/** Reports each change of the stream until it ends or fails, or until `signal` is aborted. */
export async function followStream(
  stream: { id: string; name: string },
  signal: AbortSignal,
  onChange: (state: StreamState) => void,
) {
  let [state, offset] = [UNREAD, BEGINNING];
  while (state.phase !== 'ended' && state.phase !== 'failed') {
    await visibleTab(signal);
    try {
      const poll = state.phase === 'live' && { live: 'long-poll', wait: `${LONG_POLL_SECONDS}s` };
      const path = pathWith('/runs/{id}/streams/{name}', { ...stream, offset, ...poll });
      const { body, headers } = await exchange<Batch[] | null>('get', path, {}, signal);
      state = {
        transcript: body?.length
          ? withBatches(state.transcript, await Promise.all(body.map(decoded)))
          : state.transcript,
        phase: headers.has('stream-closed') ? 'ended' : 'live',
        isTruncated: state.isTruncated || headers.has('x-holdfast-truncated'),
      };
      offset = headers.get('stream-next-offset') ?? body?.at(-1)?.position ?? offset;
    } catch (error) {
      if (error instanceof ApiError && error.code === POSITION_GONE && offset !== BEGINNING) {
        // The page drops what it has, so that it does not join text across the gap.
        [state, offset] = [UNREAD, BEGINNING];
      } else if (isTemporary(error)) state = { ...state, phase: 'reconnecting' };
      else state = { ...state, phase: 'failed', error: (error as Error).message };
    }
    if (signal.aborted) return;
    onChange(state);
    if (state.phase === 'reconnecting') await pauseBeforeRetry();
  }
}

/** A batch that cannot be decoded stays encoded. The page then shows it like any such payload, with the reason. */
async function decoded(batch: Batch): Promise<Batch> {
  const { decoder } = sessionState.peek();
  const encoded = encodedPart(batch.pieces);
  if (!decoder || !encoded) return batch;
  return { ...batch, pieces: await decode(decoder, encoded).catch(() => batch.pieces) };
}

async function visibleTab(signal: AbortSignal) {
  while (document.hidden) {
    await new Promise((resolve) =>
      document.addEventListener('visibilitychange', resolve, { once: true, signal }),
    );
  }
}
