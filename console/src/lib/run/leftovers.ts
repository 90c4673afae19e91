/** Words for what a second try inherits from earlier tries. */
import type { DeadLetter, Leftover, RequestStatus } from '../../api/types';
import { isPending, statusText } from './requests';

/** The API lists no more than these. */
export const LEFTOVERS_SHOWN_MAX = 20;

/** It stands for all operations of a try whose leftovers the run has forgotten. */
const FORGOTTEN = 'what an earlier try has done, which is not known any more';

export const isForgotten = ({ operation }: Leftover) => operation === FORGOTTEN;

const STATES: Record<Leftover['state'], string> = {
  done: 'has completed',
  unclear: 'may have happened',
  failed: 'has failed',
  undone: 'was undone',
};

const INHERITANCES: Record<Leftover['inheritance'], string> = {
  result: 'takes that result, and does not run',
  same_key: 'runs again with the same idempotency key',
  second_try: 'gives it a second try',
  pause: 'pauses the run until a person decides',
};

/** Completes a sentence that begins with a call. */
export const inheritanceText = ({ inheritance }: Leftover) => INHERITANCES[inheritance];

/** `It has completed. The same call takes that result, and does not run.` */
export function leftoverText(leftover: Leftover): string {
  if (isForgotten(leftover)) return 'Any call may repeat it.';
  return `It ${STATES[leftover.state]}. The same call ${inheritanceText(leftover)}.`;
}

/** What has become of the retry of a dead letter. */
export function retryOutcomeText({ name }: DeadLetter, status: RequestStatus | undefined): string {
  if (!status || isPending(status)) return `Request ${name} has no outcome yet.`;
  if (status.state === 'replied') return `Request ${name} was handled.`;
  if (status.state !== 'refused') return statusText(status);
  const kept = status.dead_letter ? ', and stays a dead letter' : '';
  return `Request ${name} was refused again${kept}. ${statusText(status)}`;
}
