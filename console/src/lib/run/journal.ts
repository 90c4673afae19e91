/** Journal rows as people read them. */
import type { HandledRequest, Intent, JournalRow, Outcome, RequestTarget, Run } from '../../api/types';
import type { IconName, Look, Tone } from '../format/status';
import { capitalize, failureText, formatNumber, joined, listOf, plural } from '../format/text';
import { formatApiDuration, formatMoment } from '../format/time';
import { attributeFilter } from '../lists/filters';
import { undoNote, undoneSteps } from '../timeline/undone';

export interface JournalLine {
  icon: IconName;
  tone: Tone;
  /** What happened, in a few words. */
  text: string;
  detail: string;
  /** `undefined` if such a line has no payload. */
  payload: unknown;
}

type StepIntent = Extract<Intent, { kind: 'step' | 'map' }>;

/** Begins the names of the entries with which runs note that they have a change of the code. */
const CHANGE = 'cx.patched.';

/** What a row alone does not say. */
export interface JournalContext {
  /** Outcomes refer to their intents by the number of the entry. */
  intents: Map<number, Intent>;
  /** Replies refer to their requests by the ID. */
  requestNames: Map<string, string>;
  answers: Run['answers'];
  /** Today's wording of texts that the cluster stored, by the stored text. */
  wording: Map<string, string>;
  /** The entries of the steps and child runs that were undone. */
  undone: Set<number>;
}

/**
 * Stored texts never change, and name steps by the number of their entry. They are not parsed: the text that a step can lead to is built
 * from its fields, and compared with the stored one.
 */
export function journalContext(
  rows: JournalRow[],
  { answers }: Run,
  undone = undoneSteps(rows),
): JournalContext {
  const intents = rows.flatMap((row) => row.intents);
  const wording = new Map([
    ["the run's own time ran out", 'Timed out (run timeout)'],
    ['nothing would have moved this run; woken by the audit', 'Resumed by an automatic check'],
  ]);
  for (const intent of intents) {
    const { entry } = intent;
    const rest = 'with the results before it';
    wording.set(`restarted from entry ${entry}, ${rest}`, `Restarted from ${intentName(intent)}, ${rest}`);
    if (intent.kind === 'handle') {
      const again = 'begins again, with the results that it has';
      wording.set(`request ${intent.request.id} ${again}`, `Request ${intent.request.name} ${again}`);
    }
    if (intent.kind !== 'step' || !intent.undo) continue;
    const { step, undo } = intent;
    wording.set(undoNote(undo, entry), `${step} undone by ${undo}`);
    wording.set(`${step} (entry ${entry}, by ${undo})`, `${step} (undo ${undo})`);
  }
  const requests = rows.flatMap((row) => row.outcomes).filter((outcome) => outcome.kind === 'request');
  return {
    intents: new Map(intents.map((intent) => [intent.entry, intent])),
    requestNames: new Map(requests.map(({ request_id, request }) => [request_id, request])),
    answers,
    wording,
    undone,
  };
}

export function journalLines(row: JournalRow, context: JournalContext): JournalLine[] {
  const lines = [
    ...(row.items ? [itemsLine(row.items, context)] : []),
    // A request that is not awaited completes at once, whatever becomes of it.
    ...row.outcomes
      .filter(({ entry }) => !isSend(context.intents.get(entry)))
      .map((outcome) => outcomeLine(outcome, row, context)),
    ...row.intents.flatMap((intent) =>
      intent.kind === 'commit' && intent.handled.length
        ? intent.handled.flatMap(handledLines)
        : [intentLine(intent, context)],
    ),
  ];
  // The row of a timeout cancels the function, too, and its note says why.
  if (row.cancel !== null && !row.note) lines.push(line('stopped', 'Cancellation requested', row.cancel));
  else if (row.note && !answerIn(row, context)) lines.push(line('paused', noteText(row, context)));
  return lines;
}

export function noteText(row: JournalRow, context: JournalContext): string {
  const note = row.note ?? '';
  const answer = answerIn(row, context);
  if (answer) return decisionText(answer, row);
  for (const [entry, intent] of context.intents) {
    const stored = `step #${entry} was `;
    if (!note.startsWith(stored)) continue;
    // Only steps have an outcome for the workflow, undos do not.
    const undo = intent.kind === 'step' && !row.outcomes.length && intent.undo;
    return `${undo || intentName(intent)} marked as ${note.slice(stored.length)}`;
  }
  // A pause without a reason ends with a colon.
  return context.wording.get(note) ?? capitalize(note.replace(/: $/, ''));
}

type GivenAnswer = Run['answers'][number];

function answerIn(row: JournalRow, { answers }: JournalContext): GivenAnswer | undefined {
  return answers.find((answer) => isAnsweredIn(answer, row));
}

function isAnsweredIn({ signal, by, at }: GivenAnswer, row: JournalRow): boolean {
  // The cluster calls an answer with a failure a rejection.
  const notes = ['answered', 'rejected'].map((verb) => `${signal} was ${verb}${by ? ` by ${by}` : ''}`);
  return row.at === at && notes.includes(row.note ?? '');
}

export type Decision = 'approved' | 'rejected' | 'answered';

/** What the answer to a question says. Without its payload, it is only known that there is one. */
export function decisionIn(payload: unknown): Decision {
  // The payload may be a plain yes or no.
  const decision = (payload as { approved?: unknown } | null)?.approved ?? payload;
  return decision === true ? 'approved' : decision === false ? 'rejected' : 'answered';
}

export const isQuestion = (intent: Intent | undefined) => intent?.kind === 'wait' && intent.ask !== null;

/** `Rejected by Mia – “out of stock”`, as far as the payload of the answer is known. */
export function answerText(answer: GivenAnswer, rows: JournalRow[]): string {
  const outcomes = rows.find((row) => isAnsweredIn(answer, row))?.outcomes ?? [];
  const value = outcomes.find((outcome) => outcome.kind === 'done')?.value;
  const failure = outcomes.find((outcome) => outcome.kind === 'failed');
  const reason = failure?.message ?? (value as { reason?: unknown } | null | undefined)?.reason;
  const verb = failure ? `Answered with the failure ${failure.code}` : capitalize(decisionIn(value));
  const by = answer.by ? `${verb} by ${answer.by}` : `${verb} anonymously`;
  return typeof reason === 'string' && reason ? `${by} – “${reason}”` : by;
}

/** `approval: rejected by Mia – “out of stock”`. */
function decisionText(answer: GivenAnswer, row: JournalRow): string {
  const text = answerText(answer, [row]);
  return `${answer.signal}: ${text.charAt(0).toLowerCase()}${text.slice(1)}`;
}

/** The rows that the run still has: a fold drops those before it. */
export function sinceFold(rows: JournalRow[]): JournalRow[] {
  const fold = rows.findLastIndex(({ intents }) => intents.some(({ kind }) => kind === 'fold'));
  return fold > 0 ? rows.slice(fold) : rows;
}

/** How a line looks, by what it says. */
const LOOKS = {
  started: ['play-outline', 'active'],
  waiting: ['hourglass', 'neutral'],
  paused: ['pause', 'neutral'],
  noted: ['check', 'neutral'],
  succeeded: ['check', 'success'],
  undone: ['rewind', 'neutral'],
  stopped: ['cross', 'neutral'],
  failed: ['cross', 'error'],
} satisfies Record<string, Look>;

export const DECISION_LOOKS: Record<Decision, Look> = {
  approved: LOOKS.succeeded,
  rejected: LOOKS.failed,
  answered: LOOKS.noted,
};

function line(
  look: keyof typeof LOOKS | Decision,
  text: string,
  detail = '',
  payload?: unknown,
): JournalLine {
  const [icon, tone] = { ...LOOKS, ...DECISION_LOOKS }[look];
  return { icon, tone, text, detail, payload };
}

export function intentName(intent: Intent): string {
  switch (intent.kind) {
    case 'step':
    case 'map':
      return intent.target ? targetName(intent.target) : intent.step;
    case 'child':
      return intent.run_id;
    case 'wait':
      return intent.signal;
    case 'receive':
      return `Request ${listOf(intent.requests, 'or')}`;
    case 'emit':
      return `Emit to ${intent.stream}`;
    case 'timer':
      return 'Sleep';
    case 'undo_to':
      return 'Undo';
    default:
      return intent.name;
  }
}

/** Says that the run has a change of the code which `cx.patched` marks. `null` for any other entry. */
export function changeText({ kind, name }: Intent): string | null {
  const isChange = kind === 'record' && name.startsWith(CHANGE);
  return isChange ? `Change ${name.slice(CHANGE.length)} applies` : null;
}

/** Why a function does not await some operations any more, by the name of the entry. */
const WITHDRAWAL_REASONS: Record<string, string> = {
  'cx.withdraw': 'Cancelled by an undo',
  'cx.fold': 'Closed by the fold', // the journal does not have these waits any more
  'cx.drop': 'Not awaited any more',
};

type EndedItems = NonNullable<JournalRow['items']>;

export function endedItems({ done, outcomes }: EndedItems) {
  const failed = outcomes.filter((outcome) => outcome.kind === 'failed').length;
  return { done: done + outcomes.length - failed, failed };
}

function itemsLine(items: EndedItems, context: JournalContext): JournalLine {
  const intent = context.intents.get(items.entry);
  const name = intent ? intentName(intent) : `Map ${items.entry}`;
  const { done, failed } = endedItems(items);
  const failures = failed > 0 ? `${formatNumber(failed)} failed` : '';
  return line('noted', `${name}: ${plural(done, 'item')} completed`, failures);
}

function outcomeLine(outcome: Outcome, row: JournalRow, context: JournalContext): JournalLine {
  const intent = context.intents.get(outcome.entry);
  const name = intent ? intentName(intent) : `Step ${outcome.entry}`;
  switch (outcome.kind) {
    case 'done': {
      const answer = answerIn(row, context);
      const decision = (answer || isQuestion(intent)) && decisionIn(outcome.value);
      const verb = intent?.kind === 'child' && intent.detached ? 'started' : 'completed';
      const text = answer ? decisionText(answer, row) : `${name} ${decision || verb}`;
      if (context.undone.has(outcome.entry)) return line('undone', text, 'undone later', outcome.value);
      return line(decision || 'succeeded', text, '', outcome.value);
    }
    case 'failed': {
      const answer = answerIn(row, context);
      if (answer) return line('failed', decisionText(answer, row));
      const error = failureText(outcome);
      return line('failed', `${name} failed`, joined([plural(outcome.attempts, 'attempt'), error]));
    }
    case 'request':
      return line('noted', `Request ${outcome.request} received`, '', outcome.input);
    case 'fired':
      return line('succeeded', `${name} ended`);
    case 'timed_out':
      if (intent?.kind === 'receive')
        return line('stopped', `No request ${listOf(intent.requests, 'or')} arrived in time`);
      return line('stopped', `${name} timed out`);
    case 'cancelled':
      return line('stopped', `${name} cancelled`, outcome.message);
  }
}

/** What the journal says about an operation besides its name, such as the limits of a step or the question of a wait. */
export function intentDetail(intent: Intent): string {
  return intentLine(intent, { intents: new Map(), requestNames: new Map() }).detail;
}

function intentLine(
  intent: Intent,
  { intents, requestNames }: Pick<JournalContext, 'intents' | 'requestNames'>,
): JournalLine {
  switch (intent.kind) {
    case 'step':
    case 'map': {
      if (intent.target) return sentLine(intent.target, intent.input);
      const items = intent.kind === 'map' ? ` for ${plural(intent.items, 'item')}` : '';
      return line('started', `${intent.step} started${items}`, stepDetail(intent), intent.input);
    }
    case 'child': {
      const { run_id, workflow, detached, input } = intent;
      const text = `${detached ? 'Detached child' : 'Child'} run ${run_id}`;
      return line('started', text, workflow, input);
    }
    case 'timer': {
      const { after, until } = intent;
      const end = after ? `for ${formatApiDuration(after)}` : until && `until ${formatMoment(until)}`;
      return line('waiting', `Sleeping ${end}`);
    }
    case 'wait': {
      const { signal, ask, timeout } = intent;
      return line('waiting', `Waiting for ${signal}`, joined([ask, expiryText(timeout)]));
    }
    case 'receive':
      return line(
        'waiting',
        `Waiting for request ${listOf(intent.requests, 'or')}`,
        expiryText(intent.timeout),
      );
    case 'reply': {
      const { request_id, refusal, value } = intent;
      // The row with the request may be earlier than those that the page has.
      const name = requestNames.get(request_id);
      return replyLine(name ? `request ${name}` : 'a request', refusal, value);
    }
    case 'emit':
      return line('noted', `Emitted to stream ${intent.stream}`, '', intent.pieces);
    case 'record': {
      const { name, value } = intent;
      const change = changeText(intent);
      if (change) return line('noted', change);
      // A view or an attribute that was left out has such a record in its place.
      const isLeftOut = /^(view|attribute)\./.test(name);
      const text = isLeftOut ? `${capitalize(name.replace('.', ' '))} left out` : `${name} recorded`;
      return line(isLeftOut ? 'stopped' : 'noted', text, '', value);
    }
    case 'publish':
      return line('noted', `View ${intent.view} published`, '', intent.value);
    case 'set_attribute': {
      const filters = Object.entries(intent.attribute).map(([name, value]) => attributeFilter(name, value));
      return line('noted', `Attribute ${filters.join(', ')} set`);
    }
    case 'withdraw': {
      const lost = intent.operations.map((entry) => intents.get(entry));
      const names = lost.flatMap((operation) => (operation ? [intentName(operation)] : []));
      const reason = WITHDRAWAL_REASONS[intent.name] ?? 'Lost the race';
      return line('stopped', names.length ? `${reason}: ${names.join(', ')}` : reason);
    }
    case 'undo_to':
      return line('started', 'Undoing steps');
    case 'fold':
      return line('noted', 'Journal folded', '', intent.state);
    case 'handle':
      return line('started', `Handling request ${intent.request.name}`, '', intent.request.input);
    case 'commit':
      return line('noted', 'No request handled');
    case 'complete':
      return line('succeeded', 'Workflow completed', '', intent.output);
    case 'fail':
      return line(
        'failed',
        intent.scope.startsWith('@') ? 'Handler failed' : 'Workflow failed',
        failureText(intent),
      );
  }
}

function replyLine(request: string, refusal: HandledRequest['refusal'], reply: unknown): JournalLine {
  if (!refusal) return line('succeeded', `Replied to ${request}`, '', reply);
  return line('failed', `Refused ${request}`, failureText(refusal));
}

function handledLines({ name, refusal, reply, sends }: HandledRequest): JournalLine[] {
  const sent = sends.flatMap(({ target, input }) => (target ? [sentLine(target, input)] : []));
  return [replyLine(`request ${name}`, refusal, reply), ...sent];
}

/** Where a step goes that is a request to another run. */
export const targetOf = (intent: Intent | undefined) => (intent?.kind === 'step' ? intent.target : null);
export const isSend = (intent: Intent | undefined) => !!targetOf(intent)?.send_after;

const targetName = ({ request, run_id }: RequestTarget) => `Request ${request} to ${run_id}`;

export function delayText({ send_after }: RequestTarget): string {
  if (!send_after) return '';
  return Number.parseFloat(send_after)
    ? `with a delay of ${formatApiDuration(send_after)}`
    : 'without waiting';
}

function sentLine(target: RequestTarget, input: unknown): JournalLine {
  return line('started', `${targetName(target)} sent`, delayText(target), input);
}

function expiryText(timeout: string | null): string {
  return timeout ? `expires after ${formatApiDuration(timeout)}` : '';
}

function stepDetail({ queue, limits, certainty, probe, undo }: StepIntent): string {
  return joined([
    queue && `queue ${queue}`,
    limits.length > 0 && `limit ${limits.join(', ')}`,
    certainty === 'at_most_once' && 'at most once',
    probe && `probe ${probe}`,
    undo && `undo ${undo}`,
  ]);
}
