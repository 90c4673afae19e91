/**
 * The timeline of a run: a lane for each step, map, child run, timer, wait, request, emit and undo.
 *
 * The journal says when each of them started and ended. The attempts in between come from events, as long as the nodes remember them;
 * after that, a lane has a single period.
 */
import type { ClusterEvent } from '../../api/events';
import type { Intent, JournalRow, Outcome, Run, RunSummary, Status } from '../../api/types';
import { type BadgeStyle, STUCK_STATUSES, statusStyle } from '../format/status';
import { failureText } from '../format/text';
import { stateLabel } from '../run/attempts';
import {
  changeText,
  DECISION_LOOKS,
  type Decision,
  decisionIn,
  endedItems,
  intentName,
  isQuestion,
  isSend,
  type JournalContext,
  noteText,
} from '../run/journal';
import { requestStyle } from '../run/requests';
import { scheduleOf } from '../schedules/schedules';
import { undoneEntries } from './undone';

/** The chart has the last ones. */
export const LANES_MAX = 40;
/** The state of a period whose attempts are not remembered. */
export const FORGOTTEN = 'forgotten';
/** The state after the last attempt. */
const OVER = 'over';
/** The state between the arrival of a request and its reply. */
const HANDLING = 'handling';

export interface Period {
  /** As in the API, or `forgotten` or `handling`. */
  state: string;
  attempt: number;
  from: number;
  /** `null` if it has not ended. */
  to: number | null;
}

export interface Lane {
  entry: number;
  name: string;
  kind: 'step' | 'map' | 'child' | 'undo' | 'timer' | 'wait' | 'receive' | 'emit';
  from: number;
  to: number | null;
  periods: Period[];
  outcome: Outcome['kind'] | null;
  /** What a person has answered, if the lane is a question. */
  decision?: Decision;
  /** What has arrived, if the lane is a receive. The lane then lasts until the reply. */
  request?: LaneRequest | undefined;
  /** Missing if the lane is not in the journal, like that of an undo. */
  intent?: Intent;
  /** The rows of the journal with its start and with its outcome. */
  firstRow?: number;
  lastRow?: number;
  /** The status of a run that waits for a person. Its steps are not retried meanwhile. */
  stuckAs?: Status | undefined;
  attempts: number;
  error: string | null;
  /** Only a map has items. */
  items: Items | null;
  /** Those that have failed for good, as far as the journal has them. */
  failedItems: FailedItem[];
  /** Whether the step has saved a value for its next attempt. */
  hasSavedValue: boolean;
  /** Whether this is a child run that continues by itself. Its lane shows only the start. */
  isDetached: boolean;
  /** Whether this is a child run that did not start. Another run may have its ID. */
  isRefused: boolean;
  isUndone: boolean;
  /** The status of a child run that had completed, and has begun to undo its steps since. */
  reopenedAs?: Status | undefined;
}

export interface LaneRequest {
  id: string;
  /** Where the journal has the reply or the refusal. */
  reply?: { row: number; entry: number };
}

/** How many items a map has, and how many of them are over. */
export interface Items {
  all: number;
  done: number;
  failed: number;
}

export interface FailedItem {
  entry: number;
  error: string;
}

export interface Marker {
  at: number;
  kind: 'leader' | 'note' | 'cancel';
  text: string;
}

/** Whether this is an attempt after which its step had to wait or to begin again. A poll is no failure. */
export function hasFailed(period: Period, { periods }: Lane): boolean {
  const next = periods[periods.indexOf(period) + 1];
  return period.state === 'leased' && !!next && next.state !== 'polling';
}

/** Whether a step may have run in this period. A handler and a child run may only have waited. */
export function isWork({ state }: Period): boolean {
  return state === 'leased' || state === 'map' || state === FORGOTTEN;
}

export function periodLabel(state: string): string {
  if (state === HANDLING) return 'handling a request';
  return state === FORGOTTEN ? 'all attempts together' : stateLabel(state);
}

export function laneStatus(lane: Lane): BadgeStyle {
  const { outcome, decision, to, periods, error, stuckAs, isDetached, isUndone, reopenedAs } = lane;
  // A step that has failed is undone, too, and its failure is what people look for.
  if (isUndone && outcome === 'failed') return { ...statusStyle(outcome), label: 'failed and undone' };
  if (isUndone) return { label: 'undone', icon: 'rewind', tone: 'neutral' };
  if (reopenedAs) return statusStyle(reopenedAs);
  if (isSend(lane.intent)) return { label: 'sent', icon: 'check', tone: 'neutral' };
  if (lane.kind === 'emit') return { label: 'emitted', icon: 'check', tone: 'success' };
  if (lane.request?.reply) return requestStyle(error === null ? 'replied' : 'refused');
  if (lane.request) return requestStyle(to === null ? 'received' : 'unanswered');
  if (decision) {
    const [icon, tone] = DECISION_LOOKS[decision];
    return { label: decision, icon, tone };
  }
  if (outcome === 'done' || outcome === 'fired')
    return { label: isDetached ? 'started' : 'completed', icon: 'check', tone: 'success' };
  if (outcome === 'failed') return statusStyle(outcome);
  if (to !== null)
    return { label: outcome?.replace('_', ' ') ?? 'ended with the run', icon: 'cross', tone: 'neutral' };
  const state = periods.at(-1)?.state ?? 'scheduled';
  const label = periodLabel(state);
  if (state === 'held') return { label, icon: 'pause', tone: 'attention' };
  if (error !== null && state !== 'polling') return statusStyle(stuckAs ?? 'retrying');
  if (state === 'leased') return { label, icon: 'play', tone: 'active' };
  return { label, icon: 'hourglass', tone: 'neutral' };
}

/** All lanes, in the order of their start, with the undos at the end. `reopened` comes from `reopenedChildren`. */
export function lanesOf(
  rows: JournalRow[],
  events: ClusterEvent[],
  run: Run,
  reopened = new Map<number, Status>(),
): Lane[] {
  const undone = undoneEntries(rows, reopened);
  const endedAt = run.ended ? Date.parse(run.ended) : null;
  // Other generations of the run have other operations.
  const attempts = attemptsByEntry(events.filter((event) => isDuring(run, event)));
  const openSteps = new Map(run.open.map((step) => [step.entry, step]));
  const lanes = new Map<number, Lane>();
  const undoNames = new Map<number, string | null>();
  const receives = new Map<string, Lane | undefined>();
  let sinceCommit: number[] = [];
  for (const row of rows) {
    addItems(lanes, row.items);
    for (const outcome of row.outcomes) {
      const lane = lanes.get(outcome.entry);
      endLane(lane, outcome, row);
      if (outcome.kind === 'request') receives.set(outcome.request_id, lane);
    }
    for (const intent of row.intents) {
      const lane = laneOf(intent, row);
      if (lane) lanes.set(intent.entry, lane);
      if (lane?.to === null) sinceCommit.push(intent.entry);
      if (intent.kind === 'commit' || intent.kind === 'handle') {
        // What a handler has left open ends with its request. One that begins again has no commit before that.
        withdraw(lanes, sinceCommit, row);
        sinceCommit = [];
      }
      if (intent.kind === 'step') undoNames.set(intent.entry, intent.undo);
      if (intent.kind === 'reply') addReply(receives.get(intent.request_id), intent, row);
      if (intent.kind === 'withdraw') withdraw(lanes, intent.operations, row);
      if (intent.kind === 'undo_to') withdraw(lanes, stepsSince(intent.mark, lanes), row);
    }
  }
  const undos: Lane[] = [];
  const stuckAs = STUCK_STATUSES.find((status) => status === run.status);
  for (const lane of lanes.values()) {
    const open = openSteps.get(lane.entry);
    if (open && !lane.request?.reply) forgetRequest(lane);
    lane.to ??= endedAt;
    lane.stuckAs = stuckAs;
    lane.isUndone = undone.has(lane.entry);
    lane.reopenedAs = reopened.get(lane.entry);
    lane.attempts = Math.max(lane.attempts, open?.attempt ?? 0);
    lane.error ??= open?.last_error ?? null;
    lane.hasSavedValue = (open?.saved_bytes ?? 0) > 0;
    if (open?.items) lane.items = open.items; // the journal gets outcomes in groups
    if (lane.kind !== 'step') continue;
    // The attempts of an undo have the entry of the step that it undoes.
    const ofEntry = attempts.get(lane.entry) ?? [];
    const isUndo = (event: ClusterEvent) => event.step === undoNames.get(lane.entry);
    lane.periods = periodsOf(
      lane,
      ofEntry.filter((event) => !isUndo(event)),
      open?.state,
    );
    const undo = undoLane(lane.entry, ofEntry.filter(isUndo));
    const error = run.undos.find(({ entry }) => entry === lane.entry)?.last_error ?? null;
    if (undo) undos.push({ ...undo, error, stuckAs });
  }
  const turn = turnLane(rows, events, run);
  return [...(turn ? [turn] : []), ...lanes.values(), ...undos.sort((a, b) => a.from - b.from)];
}

function isDuring({ started, ended }: Run, { at = '' }: ClusterEvent): boolean {
  return at >= started && (!ended || at <= ended);
}

/** The time in which a new run waits for the earlier ones with its serial key, if the nodes remember it. */
function turnLane(rows: JournalRow[], events: ClusterEvent[], run: Run): Lane | null {
  const changes = events.filter((event) => event.type === 'run.status' && isDuring(run, event));
  const [first] = changes;
  const from = Date.parse(run.started);
  // A new run waits for nothing else.
  if (!run.serial_key || first?.status !== 'waiting' || Date.parse(first.at ?? '') !== from) return null;
  const end = changes.find(({ status }) => status === 'ready')?.at ?? rows[0]?.at ?? run.ended;
  const to = end ? Date.parse(end) : null;
  const outcome = to !== null && end !== run.ended ? 'done' : null;
  return newLane({ entry: -1, name: `turn (${run.serial_key})`, kind: 'wait', from, to, outcome });
}

function attemptsByEntry(events: ClusterEvent[]): Map<number, ClusterEvent[]> {
  const byEntry = new Map<number, ClusterEvent[]>();
  for (const event of events) {
    if (event.type !== 'step.attempt' || event.entry === undefined) continue;
    byEntry.set(event.entry, [...(byEntry.get(event.entry) ?? []), event]);
  }
  return byEntry;
}

function addItems(lanes: Map<number, Lane>, ended: JournalRow['items']) {
  const lane = ended && lanes.get(ended.entry);
  if (!ended || !lane?.items) return;
  const { done, failed } = endedItems(ended);
  lane.items.done += done;
  lane.items.failed += failed;
  for (const outcome of ended.outcomes)
    if (outcome.kind === 'failed')
      lane.failedItems.push({ entry: outcome.entry, error: failureText(outcome) });
}

/** A lane with one period, which most kinds of lanes keep. */
function newLane(lane: Pick<Lane, 'entry' | 'name' | 'kind' | 'from'> & Partial<Lane>): Lane {
  const { kind, from, to = null } = lane;
  return {
    to,
    periods: [{ state: kind, attempt: 0, from, to }],
    outcome: null,
    attempts: 0,
    error: null,
    items: null,
    failedItems: [],
    hasSavedValue: false,
    isDetached: false,
    isRefused: false,
    isUndone: false,
    ...lane,
  };
}

const KINDS_WITH_LANES = ['step', 'map', 'child', 'timer', 'wait', 'receive', 'emit'] as const;

function hasLane(kind: Intent['kind']): kind is (typeof KINDS_WITH_LANES)[number] {
  return KINDS_WITH_LANES.some((known) => known === kind);
}

function laneOf(intent: Intent, row: JournalRow): Lane | null {
  const { kind, entry } = intent;
  if (!hasLane(kind)) return null;
  const items = kind === 'map' ? { all: intent.items, done: 0, failed: 0 } : null;
  const isDetached = kind === 'child' && intent.detached;
  const from = Date.parse(row.at);
  return newLane({
    entry,
    name: intentName(intent),
    kind,
    from,
    items,
    isDetached,
    intent,
    firstRow: row.seq,
    ...(kind === 'emit' && { to: from, periods: [] }),
  });
}

const OUTCOMES: { [status in Status]?: Outcome['kind'] } = {
  completed: 'done',
  failed: 'failed',
  cancelled: 'cancelled',
  terminated: 'cancelled',
  timed_out: 'timed_out',
};

/** The lane of a run that a child has started in turn. */
export function laneOfRun({ id, status, started, ended }: RunSummary): Lane {
  const [from, to] = [Date.parse(started), ended ? Date.parse(ended) : null];
  return newLane({ entry: 0, name: id, kind: 'child', from, to, outcome: OUTCOMES[status] ?? null });
}

function endLane(lane: Lane | undefined, outcome: Outcome, row: JournalRow) {
  if (!lane) return;
  forgetRequest(lane);
  lane.to = Date.parse(row.at);
  lane.lastRow = row.seq;
  lane.outcome = outcome.kind;
  for (const period of lane.periods) period.to = lane.to;
  if (outcome.kind === 'request') {
    lane.name = `Request ${outcome.request}`;
    lane.request = { id: outcome.request_id };
    lane.periods.push({ state: HANDLING, attempt: 0, from: lane.to, to: null });
    lane.to = null;
  }
  if (outcome.kind === 'done' && isQuestion(lane.intent)) lane.decision = decisionIn(outcome.value);
  if (outcome.kind === 'failed') {
    lane.attempts = outcome.attempts;
    lane.isRefused = lane.kind === 'child' && outcome.attempts === 0;
    lane.error = failureText(outcome);
  }
}

/** A receive gives its request back if it loses a race, and waits for another one if the function cannot read it. */
function forgetRequest(lane: Lane) {
  if (!lane.request || !lane.intent) return;
  lane.name = intentName(lane.intent);
  lane.request = undefined;
  lane.outcome = null;
  lane.periods = [{ state: lane.kind, attempt: 0, from: lane.from, to: null }];
}

function addReply(
  lane: Lane | undefined,
  { entry, refusal }: Extract<Intent, { kind: 'reply' }>,
  row: JournalRow,
) {
  // Only the first reply reaches the caller.
  if (!lane?.request || lane.request.reply) return;
  lane.request.reply = { row: row.seq, entry };
  lane.to = Date.parse(row.at);
  lane.error = refusal && failureText(refusal);
  for (const period of lane.periods) period.to ??= lane.to;
}

/** The steps and maps that the workflow undoes. Its timers and waits continue. */
function stepsSince(mark: number, lanes: Map<number, Lane>): number[] {
  const steps = [...lanes.values()].filter(({ kind }) => kind === 'step' || kind === 'map');
  return steps.map(({ entry }) => entry).filter((entry) => entry >= mark);
}

/** Ends the lanes of operations that the workflow does not need any more. Those that had ended keep their outcome. */
function withdraw(lanes: Map<number, Lane>, entries: number[], row: JournalRow) {
  for (const entry of entries) {
    const lane = lanes.get(entry);
    const isOpen = lane?.request ? !lane.request.reply : !lane?.outcome;
    if (isOpen) endLane(lane, { entry, kind: 'cancelled', code: '', message: '' }, row);
  }
}

/** Each event starts a period, which lasts until the next event. */
function periodsOf(lane: Lane, events: ClusterEvent[], currentState = FORGOTTEN): Period[] {
  const changes = events
    .map(({ state = OVER, attempt = 0, at = '' }) => ({ state, attempt, from: Date.parse(at) }))
    .sort((a, b) => a.from - b.from);
  const [first] = changes;
  if (!first) return [{ state: currentState, attempt: lane.attempts, from: lane.from, to: lane.to }];
  lane.attempts = Math.max(lane.attempts, ...changes.map((change) => change.attempt));
  const periods = changes
    .map((change, index): Period => ({ ...change, to: changes[index + 1]?.from ?? lane.to }))
    .filter((period) => period.state !== OVER);
  // The first event is as old as the lane, unless the nodes have forgotten earlier ones.
  if (first.from > lane.from)
    periods.unshift({ state: FORGOTTEN, attempt: 0, from: lane.from, to: first.from });
  return periods;
}

function undoLane(entry: number, events: ClusterEvent[]): Lane | null {
  const [first, last] = [events[0], events.at(-1)];
  if (!first?.at || !last?.at || !first.step) return null;
  const isOver = last.state === OVER;
  const lane = newLane({
    entry,
    name: first.step,
    kind: 'undo',
    from: Date.parse(first.at),
    to: isOver ? Date.parse(last.at) : null,
    outcome: isOver ? 'done' : null,
  });
  lane.periods = periodsOf(lane, events);
  return lane;
}

/** What happened to the run as a whole: its schedule, leader changes, pauses, a cancellation, a fold, other code. */
export function markersOf(
  rows: JournalRow[],
  events: ClusterEvent[],
  run: Run,
  context: JournalContext,
): Marker[] {
  const schedule = run.generation === 1 && scheduleOf(run.id);
  const starts: Marker[] = schedule
    ? [{ at: Date.parse(run.started), kind: 'note', text: `Started by schedule ${schedule}` }]
    : [];
  const leaders = events.flatMap((event): Marker[] => {
    const { type, at = '', leader } = event;
    if (type !== 'leader.changed' || !isDuring(run, event)) return [];
    return [{ at: Date.parse(at), kind: 'leader', text: `n${leader} is leader` }];
  });
  const notes = rows.flatMap((row): Marker[] => {
    const at = Date.parse(row.at);
    if (row.cancel !== null && !row.note) return [{ at, kind: 'cancel', text: 'Cancellation requested' }];
    // The journal begins with the last fold, and nothing before it is left.
    const isFold = row.intents.some(({ kind }) => kind === 'fold');
    if (isFold) return [{ at, kind: 'note', text: 'Journal folded' }];
    const changes = row.intents.flatMap((intent) => changeText(intent) ?? []);
    const undoing = row.intents.some(({ kind }) => kind === 'undo_to') ? ['Undoing steps'] : [];
    const texts = [...changes, ...undoing, ...(row.note ? [noteText(row, context)] : [])];
    return texts.map((text) => ({ at, kind: 'note', text }));
  });
  return [...starts, ...leaders, ...notes].sort((a, b) => a.at - b.at);
}
