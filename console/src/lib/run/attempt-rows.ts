/** The attempts of an operation as rows. The cluster stores those that failed; events tell of one that runs or has succeeded. */
import type { Answer } from '../../api/types';
import type { Lane } from '../timeline/timeline';

export type FailedAttempt = Answer<'get', '/runs/{id}/attempts'>['attempts'][number];

export interface AttemptRow extends Partial<FailedAttempt> {
  attempt: number;
  /** Only for an attempt that has not failed. */
  state?: 'running' | 'completed';
}

/** `failed` are the attempts of this lane, oldest first. */
export function attemptRows(failed: FailedAttempt[], lane: Lane | undefined): AttemptRow[] {
  const [period, last] = [lane?.periods.at(-1), failed.at(-1)];
  if (period?.state !== 'leased' || period.attempt <= (last?.attempt ?? 0)) return failed;
  const { attempt, from, to } = period;
  if (to !== null && lane?.outcome !== 'done') return failed;
  // Without events, the period begins with the lane, and not with this attempt.
  const isTimed = !last || from >= Date.parse(last.ended);
  const row: AttemptRow = {
    attempt,
    state: to === null ? 'running' : 'completed',
    ...(isTimed && { started: new Date(from).toISOString() }),
    ...(isTimed && to !== null && { duration_ms: to - from }),
  };
  return [...failed, row];
}

/** An error that is simply retried has no code of its own. */
export function errorOf({ code, ...row }: AttemptRow): string {
  const message = row.text ?? row.message;
  return code === 'RETRYABLE' ? (message ?? '') : [code, message].filter(Boolean).join(': ');
}

export interface AttemptGroup {
  /** Names the attempts before these that have no row. */
  title: string;
  rows: AttemptRow[];
}

/** Splits the attempts of one step where their numbers have a gap. */
export function splitAtGaps(rows: AttemptRow[]): AttemptGroup[] {
  const groups: AttemptGroup[] = [];
  let next = 1;
  for (const row of rows) {
    const title = gapText(next, row.attempt - 1);
    if (title || !groups.length) groups.push({ title, rows: [] });
    groups.at(-1)?.rows.push(row);
    next = Math.max(next, row.attempt + 1);
  }
  return groups;
}

function gapText(first: number, last: number): string {
  if (last < first) return '';
  return first === last ? `Attempt ${first} is not stored.` : `Attempts ${first} to ${last} are not stored.`;
}
