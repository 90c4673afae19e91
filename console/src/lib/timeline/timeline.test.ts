import { expect, test } from 'vitest';
import type { ClusterEvent } from '../../api/events';
import type { Intent, JournalRow, Outcome, Run, RunSummary } from '../../api/types';
import { journalContext } from '../run/journal';
import { laneOfRun, laneStatus, lanesOf, markersOf } from './timeline';
import { reopenedChildren } from './undone';

const START = Date.parse('2026-03-01T09:30:00.000Z');
const at = (ms: number) => new Date(START + ms).toISOString();

function row(ms: number, outcomes: Outcome[], intents: Intent[], more: Partial<JournalRow> = {}): JournalRow {
  const others = { delivery: null, seen: null, note: null, cancel: null, items: null };
  return { seq: ms, at: at(ms), position: `1:${ms}.0`, ...others, outcomes, intents, ...more };
}

function step(entry: number, name: string, undo: string | null = null): Intent {
  return {
    entry,
    scope: '0',
    name,
    occurrence: 0,
    digest: null,
    kind: 'step',
    step: name,
    input: null,
    queue: null,
    timeout: null,
    limits: [],
    certainty: 'at_least_once',
    probe: null,
    undo,
    inline: false,
    key_name: null,
    target: null,
  };
}

const child: Intent = {
  entry: 0,
  scope: '0',
  name: 'child.ship',
  occurrence: 0,
  digest: null,
  kind: 'child',
  run_id: 'r~ship',
  workflow: 'ship',
  input: null,
  detached: false,
};

const done: Outcome = { entry: 0, kind: 'done', value: null };

type AttemptState = NonNullable<ClusterEvent['state']>;

function attempt(step: string, ms: number, state: AttemptState, attempt: number): ClusterEvent {
  return { type: 'step.attempt', id: `1:${ms}.1`, run_id: 'r', entry: 0, step, state, attempt, at: at(ms) };
}

const RUN = { started: at(0), ended: null, open: [], undos: [], answers: [] } as unknown as Run;

test('the lane of a step lasts from its start to its outcome', () => {
  const [lane] = lanesOf([row(0, [], [step(0, 'charge')]), row(80, [done], [])], [], RUN);
  expect(lane).toMatchObject({ name: 'charge', from: START, to: START + 80, outcome: 'done' });
  expect(lane?.periods).toEqual([{ state: 'forgotten', attempt: 0, from: START, to: START + 80 }]);
});

test('the lane of an operation that has lost a race ends there', () => {
  const common = { scope: '0', name: 'cx.race', occurrence: 0, digest: null };
  const race: Intent = { ...common, entry: 1, kind: 'withdraw', operations: [0] };
  const [lane] = lanesOf([row(0, [], [step(0, 'charge')]), row(80, [], [race])], [], RUN);
  expect(lane).toMatchObject({ to: START + 80, outcome: 'cancelled' });
});

test('the lane of a step that is undone before it has ended ends there', () => {
  const common = { scope: '0', name: 'cx.undo_to', occurrence: 0, digest: null };
  const undo: Intent = { ...common, entry: 2, kind: 'undo_to', mark: 1 };
  const rows = [row(0, [], [step(0, 'charge'), step(1, 'ship')]), row(80, [], [undo])];
  expect(lanesOf(rows, [], RUN).map(({ to }) => to)).toEqual([null, START + 80]);
});

test('events divide a lane into periods', () => {
  const rows = [row(0, [], [step(0, 'charge')]), row(90, [done], [])];
  const events = [
    attempt('charge', 0, 'scheduled', 0),
    attempt('charge', 10, 'leased', 1),
    attempt('charge', 30, 'backoff', 1),
    attempt('charge', 60, 'leased', 2),
    attempt('charge', 90, 'over', 2),
  ];
  const [lane] = lanesOf(rows, events, RUN);
  const periods = lane?.periods.map(({ state, from, to }) => [state, from - START, (to ?? 0) - START]);
  expect(periods).toEqual([
    ['scheduled', 0, 10],
    ['leased', 10, 30],
    ['backoff', 30, 60],
    ['leased', 60, 90],
  ]);
  expect(lane?.attempts).toBe(2);
});

test('a lane shows for which period the nodes have forgotten the attempts', () => {
  const rows = [row(0, [], [step(0, 'charge')]), row(90, [done], [])];
  const events = [attempt('charge', 60, 'leased', 3), attempt('charge', 90, 'over', 3)];
  const [lane] = lanesOf(rows, events, RUN);
  expect(lane?.periods.map((period) => period.state)).toEqual(['forgotten', 'leased']);
});

test('attempts of an earlier generation are left out', () => {
  const events = [attempt('charge', 20, 'leased', 3), attempt('charge', 100, 'leased', 1)];
  const run = { ...RUN, started: at(100) };
  const [lane] = lanesOf([row(100, [], [step(0, 'charge')])], events, run);
  expect(lane?.periods).toEqual([{ state: 'leased', attempt: 1, from: START + 100, to: null }]);
});

test('an undo has its own lane, although its events have the entry of the step', () => {
  const rows = [row(0, [], [step(0, 'charge', 'refund')]), row(20, [done], [])];
  const events = [
    attempt('charge', 1, 'leased', 1),
    attempt('charge', 20, 'over', 1),
    attempt('refund', 50, 'leased', 1),
    attempt('refund', 70, 'over', 1),
  ];
  const lanes = lanesOf(rows, events, RUN).map((lane) => [
    lane.kind,
    lane.name,
    lane.from - START,
    lane.outcome,
  ]);
  expect(lanes).toEqual([
    ['step', 'charge', 0, 'done'],
    ['undo', 'refund', 50, 'done'],
  ]);
});

test('a map is one lane, which counts its items', () => {
  const resize = step(0, 'resize') as Extract<Intent, { kind: 'step' }>;
  const map: Intent = { ...resize, kind: 'map', items: 500, max_in_flight: 20, settle: true };
  const failed: Outcome = { entry: 7, kind: 'failed', code: 'DARK', message: 'no light', attempts: 1 };
  const items = { entry: 0, outcomes: [failed], done: 255 };
  const rows = [row(0, [], [map]), row(40, [], [], { items })];
  const [lane, ...others] = lanesOf(rows, [], RUN);
  expect(others).toEqual([]);
  expect(lane).toMatchObject({ name: 'resize', kind: 'map', items: { all: 500, done: 255, failed: 1 } });
  expect(lane?.periods.map((period) => period.state)).toEqual(['map']);
});

test('a wait that is open when the run ends, ends with it', () => {
  const common = { entry: 0, scope: '0', name: 'ok', occurrence: 0, digest: null };
  const wait: Intent = { ...common, kind: 'wait', signal: 'ok', timeout: null, ask: null };
  const [lane] = lanesOf([row(0, [], [wait])], [], { ...RUN, ended: at(500) });
  expect(lane).toMatchObject({ kind: 'wait', to: START + 500, outcome: null });
});

test('the timeline marks leader changes during the run, pauses and cancellations', () => {
  const change = (ms: number, leader: string): ClusterEvent => {
    return { type: 'leader.changed', id: `1:${ms}.1`, leader, at: at(ms) };
  };
  const rows = [row(60, [], [], { note: 'paused' }), row(80, [], [], { cancel: 'by ops' })];
  const events = [change(-5, '1'), change(40, '2'), change(400, '3')];
  const markers = markersOf(rows, events, { ...RUN, ended: at(100) }, journalContext(rows, RUN));
  expect(markers.map((marker) => marker.text)).toEqual(['n2 is leader', 'Paused', 'Cancellation requested']);
});

test('the timeline marks the fold with which the journal begins', () => {
  const common = { entry: 4, scope: '0', name: 'fold', occurrence: 0, digest: null };
  const fold: Intent = { ...common, kind: 'fold', state: 9 };
  const rows = [row(70, [], [fold])];
  const markers = markersOf(rows, [], RUN, journalContext(rows, RUN));
  expect(markers).toEqual([{ at: START + 70, kind: 'note', text: 'Journal folded' }]);
});

test('the timeline marks changes of the code and requested undos', () => {
  const common = { scope: '0', occurrence: 0, digest: null };
  const change: Intent = { ...common, entry: 0, name: 'cx.patched.check', kind: 'record', value: true };
  const time: Intent = { ...common, entry: 1, name: 'cx.now', kind: 'record', value: 7 };
  const undo: Intent = { ...common, entry: 2, name: 'cx.undo_to', kind: 'undo_to', mark: 0 };
  const rows = [row(0, [], [change, time]), row(70, [], [undo])];
  const texts = markersOf(rows, [], RUN, journalContext(rows, RUN)).map((marker) => marker.text);
  expect(texts).toEqual(['Change check applies', 'Undoing steps']);
});

test('the timeline marks the start by a schedule, a move to another version and a restart from a step', () => {
  const run = { ...RUN, id: 'daily/2026-03-01T10:30:00+01:00', generation: 1 };
  const note = 'restarted from entry 0, with the results before it';
  const rows = [
    row(20, [], [], { note: 'moved from v1 to v2' }),
    row(70, [], [], { note }),
    row(80, [], [step(0, 'charge')]),
  ];
  const textsOf = (run: Run) =>
    markersOf(rows, [], run, journalContext(rows, run)).map((marker) => marker.text);
  const later = ['Moved from v1 to v2', 'Restarted from charge, with the results before it'];
  expect(textsOf(run)).toEqual(['Started by schedule daily', ...later]);
  expect(textsOf({ ...run, generation: 2 })).toEqual(later);
});

test('a run with a serial key begins with the time in which it waits for its turn', () => {
  const change = (ms: number, status: RunSummary['status']): ClusterEvent => {
    return { type: 'run.status', id: `1:${ms}.1`, run_id: 'r', status, at: at(ms) };
  };
  const run: Run = { ...RUN, serial_key: 'ada' };
  const [turn] = lanesOf([], [change(0, 'waiting')], run);
  expect(turn).toMatchObject({ name: 'turn (ada)', kind: 'wait', from: START, to: null, outcome: null });
  const [ended] = lanesOf([], [change(0, 'waiting'), change(40, 'ready')], run);
  expect(ended).toMatchObject({ to: START + 40, outcome: 'done' });
  expect(lanesOf([], [change(0, 'ready')], run)).toEqual([]);
});

test('the lane of a step says whether the step has saved a value', () => {
  const open = [{ entry: 0, state: 'leased', attempt: 1, last_error: null, saved_bytes: 7 }];
  const [lane] = lanesOf([row(0, [], [step(0, 'render')])], [], { ...RUN, open } as unknown as Run);
  expect(lane?.hasSavedValue).toBe(true);
});

test('the lane of a child run lasts as long as the run', () => {
  const [lane] = lanesOf([row(0, [], [child]), row(80, [done], [])], [], RUN);
  expect(lane).toMatchObject({ name: 'r~ship', kind: 'child', to: START + 80, outcome: 'done' });
  const below = { id: 'r~ship~label', status: 'failed', started: at(10), ended: at(20) } as RunSummary;
  expect(laneOfRun(below)).toMatchObject({ name: 'r~ship~label', from: START + 10, outcome: 'failed' });
});

test('a child run that was refused is not the run that has its ID', () => {
  const isRefused = (attempts: number) => {
    const failed: Outcome = { entry: 0, kind: 'failed', code: 'CHILD_CYCLE', message: 'no', attempts };
    return lanesOf([row(0, [], [child]), row(1, [failed], [])], [], RUN)[0]?.isRefused;
  };
  expect([isRefused(0), isRefused(1)]).toEqual([true, false]);
});

test('attempts of a later generation are left out', () => {
  const run = { ...RUN, ended: at(100) };
  const events = [attempt('charge', 0, 'leased', 1), attempt('charge', 900, 'leased', 2)];
  const [lane] = lanesOf([row(0, [], [step(0, 'charge')])], events, run);
  expect(lane?.periods.map((period) => period.attempt)).toEqual([1]);
});

test('only an approval is green: a rejection is a cross, and an unknown answer is neutral', () => {
  const common = { entry: 0, scope: '0', name: 'review', occurrence: 0, digest: null };
  const wait: Intent = { ...common, kind: 'wait', signal: 'review', ask: 'Ship?', timeout: null };
  const statusAfter = (value: unknown) =>
    lanesOf([row(0, [], [wait]), row(9, [{ ...done, value }], [])], [], RUN).map(laneStatus);
  expect([{ approved: true }, { approved: false }, false, null].flatMap(statusAfter)).toEqual([
    { label: 'approved', icon: 'check', tone: 'success' },
    { label: 'rejected', icon: 'cross', tone: 'error' },
    { label: 'rejected', icon: 'cross', tone: 'error' },
    { label: 'answered', icon: 'check', tone: 'neutral' },
  ]);
});

test('a step is retrying between its attempts and during the next one, until it or its run is stuck', () => {
  const labelIn = (state: string, status = 'waiting') => {
    const open = [{ entry: 0, state, attempt: 2, last_error: 'refused' }];
    const lanes = lanesOf([row(0, [], [step(0, 'charge')])], [], { ...RUN, open, status } as unknown as Run);
    return lanes.map((lane) => laneStatus(lane).label);
  };
  expect(['backoff', 'leased', 'held'].flatMap((state) => labelIn(state))).toEqual([
    'retrying',
    'retrying',
    'stuck',
  ]);
  expect(labelIn('backoff', 'paused')).toEqual(['paused']);
});

const labelsOf = (...given: Parameters<typeof lanesOf>) =>
  lanesOf(...given).map((lane) => laneStatus(lane).label);
const BOOKED = [
  row(0, [], [step(0, 'book', 'release'), step(1, 'book', 'release'), step(2, 'mail')]),
  row(10, [done, { ...done, entry: 1 }, { ...done, entry: 2 }], []),
];

test('each step is marked once its own undo has completed', () => {
  const rows = [...BOOKED, row(20, [], [], { note: 'release took back entry 1' })];
  expect(labelsOf(rows, [], RUN)).toEqual(['completed', 'undone', 'completed']);
});

test('a step is undone if a person has marked its undo as completed, by its number or by its name', () => {
  const notes = ['step #1 was completed by ada', 'step release was completed by ada: at the counter'];
  const rows = [...BOOKED, ...notes.map((note) => row(20, [], [], { note }))];
  expect(labelsOf(rows, [], RUN)).toEqual(['undone', 'undone', 'completed']);
});

test('a step that a person has marked as completed is not undone', () => {
  const rows = [
    row(0, [], [step(0, 'book', 'release')]),
    row(10, [done], [], { note: 'step #0 was completed by ada' }),
  ];
  expect(labelsOf(rows, [], RUN)).toEqual(['completed']);
});

test('a step that has failed and was undone still shows its failure', () => {
  const failed: Outcome = { entry: 0, kind: 'failed', code: 'FULL', message: '', attempts: 1 };
  const rows = [
    row(0, [], [step(0, 'book', 'release')]),
    row(10, [failed], []),
    row(20, [], [], { note: 'release took back entry 0' }),
  ];
  expect(lanesOf(rows, [], RUN).map(laneStatus)).toEqual([
    { label: 'failed and undone', icon: 'cross', tone: 'error' },
  ]);
});

test('a child that had completed is undone once it is cancelled, unless it was restarted or is detached', () => {
  const labelWith = (changes: Partial<RunSummary>, intent: Intent = child) => {
    const rows = [row(0, [], [intent]), row(10, [done], [])];
    const summary = { id: 'r~ship', status: 'cancelled', started: at(0), ...changes } as RunSummary;
    return labelsOf(rows, [], RUN, reopenedChildren(rows, [summary]))[0];
  };
  expect(labelWith({})).toBe('undone');
  expect(labelWith({ id: 'r~ship+try2' })).toBe('undone');
  expect(labelWith({ status: 'undoing' })).toBe('undoing');
  expect(labelWith({ started: at(50) })).toBe('completed');
  expect(labelWith({}, { ...child, detached: true } as Intent)).toBe('started');
});

const KEY = { scope: '0', name: '', occurrence: 0, digest: null };
const RECEIVED = [
  row(0, [], [{ ...KEY, entry: 0, kind: 'receive', requests: ['add', 'pay'], timeout: null }]),
  row(50, [{ entry: 0, kind: 'request', request: 'add', request_id: 'r1', input: null }], []),
];
const linesOf = (rows: JournalRow[], run = RUN) =>
  lanesOf(rows, [], run).map((lane) => `${lane.name}: ${laneStatus(lane).label}`);

test('the lane of a request lasts until its reply or refusal', () => {
  const reply: Intent = { ...KEY, entry: 1, kind: 'reply', request_id: 'r1', value: null, refusal: null };
  const refusal: Intent = { ...reply, refusal: { code: 'FULL', message: 'no room' } };
  expect(linesOf(RECEIVED.slice(0, 1))).toEqual(['Request add or pay: waiting for a request']);
  expect(linesOf(RECEIVED)).toEqual(['Request add: received']);
  expect(linesOf(RECEIVED, { ...RUN, ended: at(90) })).toEqual(['Request add: unanswered']);
  expect(linesOf([...RECEIVED, row(80, [], [reply])])).toEqual(['Request add: replied']);
  expect(linesOf([...RECEIVED, row(80, [], [refusal])])).toEqual(['Request add: refused']);
  expect(lanesOf([...RECEIVED, row(80, [], [reply])], [], RUN)[0]?.periods).toMatchObject([
    { state: 'receive', from: START, to: START + 50 },
    { state: 'handling', from: START + 50, to: START + 80 },
  ]);
});

test('a receive that has lost a race, or could not read its request, does not count as handling it', () => {
  const race: Intent = { ...KEY, entry: 1, kind: 'withdraw', operations: [0] };
  expect(linesOf([...RECEIVED, row(80, [], [race])])).toEqual(['Request add or pay: cancelled']);
  const reopened = { ...RUN, open: [{ entry: 0, state: 'receive' }] } as Run;
  expect(linesOf(RECEIVED, reopened)).toEqual(['Request add or pay: waiting for a request']);
});

test('what the function emits has a lane without a duration', () => {
  const rows = [row(10, [], [{ ...KEY, entry: 0, kind: 'emit', stream: 'progress', pieces: null }])];
  expect(linesOf(rows)).toEqual(['Emit to progress: emitted']);
  expect(lanesOf(rows, [], RUN)).toMatchObject([{ from: START + 10, to: START + 10 }]);
});
