/** Requests to runs: which ones a run waits for, and what their states mean for the sender. */
import type { RequestStatus, Run } from '../../api/types';
import { type BadgeStyle, type Look, statusStyle } from '../format/status';
import { formatNumber, joined } from '../format/text';

type State = RequestStatus['state'];

const LOOKS: Record<State, Look> = {
  queued: ['hourglass', 'neutral'],
  received: ['play', 'active'],
  replied: ['check', 'success'],
  refused: ['cross', 'error'],
  withdrawn: ['rewind', 'neutral'],
  not_received: ['cross', 'neutral'],
  unanswered: ['alert', 'attention'],
};

export function requestStyle(state: State): BadgeStyle {
  const [icon, tone] = LOOKS[state];
  return { label: state.replace('_', ' '), icon, tone };
}

export function isPending({ state }: Pick<RequestStatus, 'state'>): boolean {
  return state === 'queued' || state === 'received';
}

/** Answers may overtake each other, and an outcome never changes. */
export function newerStatus(known: RequestStatus | undefined, arrived: RequestStatus): RequestStatus {
  return known?.id === arrived.id && !isPending(known) ? known : arrived;
}

/** Says what has become of a request, and whether it was handled. */
export function statusText({ state, refusal, run_status }: RequestStatus): string {
  const end = run_status
    ? `the run ended (${statusStyle(run_status).label})`
    : 'the workflow folded its journal';
  switch (state) {
    case 'queued':
      return 'The workflow has not received the request yet.';
    case 'received':
      return 'The workflow is handling the request, so it cannot be withdrawn any more.';
    case 'replied':
      return 'The workflow has replied.';
    case 'refused':
      return `${refusal?.code}: ${refusal?.text ?? refusal?.message}`;
    case 'withdrawn':
      return 'The request was not handled, and never will be.';
    case 'not_received':
      return `The request was not handled, because ${end} first.`;
    case 'unanswered':
      return `The request may have been handled in part: it was received, but ${end} without a reply.`;
  }
}

/** The API lists the names of a receive in one string. No name contains a comma. */
export function awaitedRequests({ open, entity }: Run): string[] {
  if (entity) return entity.handlers;
  const receives = open.filter(({ state }) => state === 'receive');
  return [...new Set(receives.flatMap(({ name }) => name.split(', ')))];
}

/** `3 queued · 1 being handled`. */
export function countsText({ queued, received }: Run['open_requests'][number]): string {
  return joined([
    queued > 0 && `${formatNumber(queued)} queued`,
    received > 0 && `${formatNumber(received)} being handled`,
  ]);
}
