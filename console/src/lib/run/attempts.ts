/** Steps and undos that are not finished: how they stand, and which of them are in trouble. */
import type { OpenStep, PendingUndo, Run, Worker } from '../../api/types';
import { formatNumber, joined } from '../format/text';
import { formatDuration } from '../format/time';

export type Attempted = OpenStep | PendingUndo;

const STATE_LABELS: Record<string, string> = {
  scheduled: 'queued',
  leased: 'running',
  backoff: 'retry backoff',
  waits_for_limit: 'waiting for a limit',
  held: 'stuck',
  sent: 'waiting for the reply',
  timer: 'sleeping',
  wait: 'waiting',
  receive: 'waiting for a request',
  child: 'child run',
  map: 'in progress',
  owed: 'will run on failure',
  withdrawn: 'will run when the run ends',
  waits_for_step: 'waiting for its step to end',
};

export function stateLabel(state: string): string {
  return STATE_LABELS[state] ?? state;
}

export function attemptedIn(run: Run): Attempted[] {
  return [...run.open, ...run.undos];
}

export const isInProgress = ({ state }: Attempted) => ['leased', 'scheduled', 'map'].includes(state);
export const isHeldBack = ({ state }: Attempted) => state === 'backoff' || state === 'held';
/** Stays true while the next attempt runs: a button that comes and goes cannot be clicked. */
export const isFailing = (step: Attempted) => isHeldBack(step) || step.last_error !== null;
/** Whether a person can set its outcome. That of a map follows from its items. */
export const canBeSet = (step: Attempted) => isFailing(step) && step.state !== 'map';
/** Whether the step with this error has had its effect, which a resume or a retry would repeat. */
export const lacksOnlyOutput = (error?: string | null) => !!error?.includes('the step is done, but');

export function nameOf(step: Attempted): string {
  return 'undo' in step ? step.undo : step.name;
}

/** `overdue for 12 s`, if a running attempt has passed its timeout. */
export function overdueText(timeout: string | null, now: number): string | undefined {
  const late = timeout ? now - Date.parse(timeout) : 0;
  return late > 0 ? `overdue for ${formatDuration(late)}` : undefined;
}

/** `charge-payment: attempt 9 failed, retrying in 11 s: connection refused`. */
export function openStepText(
  { name, state, attempt, due, limits, last_error, items }: OpenStep,
  now: number,
) {
  const left = due && formatDuration(Date.parse(due) - now);
  const texts: Record<string, string> = {
    leased: `attempt ${attempt} ${overdueText(due, now) ?? 'running'}`,
    backoff: `attempt ${attempt} failed, retrying in ${left}`,
    polling: `polling, the next attempt in ${left}`,
    waits_for_limit: `waiting for limit ${limits.join(', ')}`,
    timer: `wakes up in ${left}`,
    wait: left ? `waiting · expires in ${left}` : 'waiting',
    receive: joined([stateLabel(state), left && `expires in ${left}`]),
    ...(items && { map: `${itemsText(items)} · ${formatNumber(items.in_flight)} in progress` }),
  };
  return `${name}: ${texts[state] ?? stateLabel(state)}${last_error ? `: ${last_error}` : ''}`;
}

/** `4,711 of 10,000 items done · 3 failed`. */
export function itemsText({ all, done, failed }: { all: number; done: number; failed: number }): string {
  const text = `${formatNumber(done)} of ${formatNumber(all)} items done`;
  return joined([text, failed > 0 && `${formatNumber(failed)} failed`]);
}

/** Says that no worker of the queue has registered a queued step, and which ones they have: often its name is misspelt. */
export function missingStepText({ name }: OpenStep, queue: string, workers: Worker[]): string | null {
  const steps = new Set(workers.filter((w) => w.queue === queue).flatMap((w) => w.steps));
  if (steps.has(name)) return null;
  const registered = [...steps].sort().join(', ') || 'none';
  return `No worker on queue ${queue} has registered step ${name}. Registered steps: ${registered}`;
}
