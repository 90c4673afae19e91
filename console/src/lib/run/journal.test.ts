import { expect, test } from 'vitest';
import type { Intent, JournalRow, Outcome, Run } from '../../api/types';
import { answerText, journalContext, journalLines, noteText, sinceFold } from './journal';

const AT = '2026-03-01T09:30:00.000Z';

function row(note: string | null, outcomes: Outcome[] = [], intents: Intent[] = []): JournalRow {
  const others = { position: '1:1.0', delivery: null, seen: null, cancel: null, items: null };
  return { seq: 0, at: AT, note, outcomes, intents, ...others };
}

const common = { scope: '0', occurrence: 0, digest: null };
const CHARGE: Intent = {
  ...common,
  entry: 2,
  name: 'charge-payment',
  kind: 'step',
  step: 'charge-payment',
  input: null,
  queue: null,
  timeout: null,
  limits: ['payments'],
  certainty: 'reconcile',
  probe: 'find-charge',
  undo: 'refund-payment',
  inline: false,
  key_name: null,
  target: null,
};
const WAIT: Intent = {
  ...common,
  entry: 3,
  name: 'approval',
  kind: 'wait',
  signal: 'approval',
  timeout: '3d',
  ask: 'Ship?',
};
const BY_MIA = { signal: 'approval', by: 'Mia', at: AT };
const CONTEXT = journalContext([row(null, [], [CHARGE, WAIT])], { answers: [BY_MIA] } as unknown as Run);
const textsOf = (row: JournalRow) =>
  journalLines(row, CONTEXT).map(({ text, detail }) => (detail ? `${text} · ${detail}` : text));

test('the journal names steps, undos and waits', () => {
  expect(textsOf(row(null, [], [CHARGE, WAIT]))).toEqual([
    'charge-payment started · limit payments · probe find-charge · undo refund-payment',
    'Waiting for approval · Ship? · expires after 3 d',
  ]);
  const failed: Outcome = { entry: 2, kind: 'failed', code: 'DECLINED', message: 'no funds', attempts: 2 };
  expect(textsOf(row(null, [failed]))).toEqual(['charge-payment failed · 2 attempts · DECLINED: no funds']);
});

test('the journal counts the items of a map', () => {
  const map: Intent = { ...CHARGE, entry: 5, kind: 'map', items: 500, max_in_flight: 20, settle: false };
  const context = journalContext([row(null, [], [map])], { answers: [] } as unknown as Run);
  const ended = { ...row(null), items: { entry: 5, outcomes: [], done: 256 } };
  const lines = [row(null, [], [map]), ended].flatMap((row) => journalLines(row, context));
  expect(lines.map(({ text }) => text)).toEqual([
    'charge-payment started for 500 items',
    'charge-payment: 256 items completed',
  ]);
});

test('the journal begins with its last fold', () => {
  const fold: Intent = { ...common, entry: 4, name: 'fold', kind: 'fold', state: 9 };
  const [folded, later] = [row(null, [], [fold]), row(null)];
  expect(textsOf(folded)).toEqual(['Journal folded']);
  expect(sinceFold([row(null, [], [CHARGE]), folded, later])).toEqual([folded, later]);
});

test('stored notes are shown in the wording of the console', () => {
  expect(textsOf(row('refund-payment took back entry 2'))).toEqual([
    'charge-payment undone by refund-payment',
  ]);
  expect(textsOf(row("the run's own time ran out"))).toEqual(['Timed out (run timeout)']);
  const timeout = { ...row("the run's own time ran out"), cancel: 'the run timed out' };
  expect(textsOf(timeout)).toEqual(['Timed out (run timeout)']);
  expect(textsOf(row('restarted from entry 2, with the results before it'))).toEqual([
    'Restarted from charge-payment, with the results before it',
  ]);
  expect(textsOf(row('paused: '))).toEqual(['Paused']);
  expect(textsOf(row('paused: the bank is closed'))).toEqual(['Paused: the bank is closed']);
  expect(CONTEXT.wording.get('charge-payment (entry 2, by refund-payment)')).toBe(
    'charge-payment (undo refund-payment)',
  );
});

test('an outcome that was set by hand names the step or the undo', () => {
  const note = 'step #2 was completed by Ada: the bank has it';
  const done: Outcome = { entry: 2, kind: 'done', value: null };
  expect(noteText(row(note, [done]), CONTEXT)).toBe(
    'charge-payment marked as completed by Ada: the bank has it',
  );
  expect(noteText(row(note), CONTEXT)).toBe('refund-payment marked as completed by Ada: the bank has it');
});

test('an answer says who approved or rejected, and why', () => {
  const value = { approved: false, by: 'Mia', reason: 'out of stock' };
  const rejected = row('approval was answered by Mia', [{ entry: 3, kind: 'done', value }]);
  expect(textsOf(rejected)).toEqual(['approval: rejected by Mia – “out of stock”']);
  expect(answerText(BY_MIA, [rejected])).toBe('Rejected by Mia – “out of stock”');
  const withoutPayload = row('approval was answered by Mia', [{ entry: 3, kind: 'done', value: null }]);
  expect(textsOf(withoutPayload)).toEqual(['approval: answered by Mia']);
  expect(answerText({ ...BY_MIA, by: null }, [])).toBe('Answered anonymously');
});

test('the journal names the operations that have lost a race', () => {
  const intent: Intent = { ...common, entry: 5, name: 'cx.race', kind: 'withdraw', operations: [2] };
  expect(textsOf(row(null, [], [intent]))).toEqual(['Lost the race: charge-payment']);
  const undone: Intent = { ...intent, name: 'cx.withdraw' };
  expect(textsOf(row(null, [], [undone]))).toEqual(['Cancelled by an undo: charge-payment']);
  const closed: Intent = { ...intent, name: 'cx.fold', operations: [1] };
  expect(textsOf(row(null, [], [closed]))).toEqual(['Closed by the fold']);
  const dropped: Intent = { ...intent, name: 'cx.drop' };
  expect(textsOf(row(null, [], [dropped]))).toEqual(['Not awaited any more: charge-payment']);
});

test('the journal shows the attributes that a run sets', () => {
  const kind = 'set_attribute';
  const intent: Intent = { ...common, entry: 4, name: 'customer', kind, attribute: { customer: 'ada' } };
  expect(textsOf(row(null, [], [intent]))).toEqual(['Attribute customer=ada set']);
});

test('the journal tells what a run creates from what it leaves out', () => {
  const time: Intent = { ...common, entry: 4, name: 'cx.now', kind: 'record', value: 7 };
  const leftOut: Intent = { ...time, entry: 5, name: 'attribute.coupon', value: 'left out: it has 0 bytes' };
  expect(textsOf(row(null, [], [time, leftOut]))).toEqual(['cx.now recorded', 'Attribute coupon left out']);
  const change: Intent = { ...time, name: 'cx.patched.check-addresses', value: true };
  expect(textsOf(row(null, [], [change]))).toEqual(['Change check-addresses applies']);
});

test('the journal shows the child runs that a run starts', () => {
  const child = { ...common, entry: 5, name: 'child.ship', workflow: 'ship', input: null };
  const attached: Intent = { ...child, kind: 'child', run_id: 'r~ship', detached: false };
  const detached: Intent = { ...child, kind: 'child', run_id: 'r~mail', detached: true };
  expect(textsOf(row(null, [], [attached, detached]))).toEqual([
    'Child run r~ship · ship',
    'Detached child run r~mail · ship',
  ]);
});

test('an answer with a failure has its code, its author and its message', () => {
  const failed: Outcome = { entry: 3, kind: 'failed', code: 'NO_STOCK', message: 'sold out', attempts: 0 };
  expect(textsOf(row('approval was rejected by Mia', [failed]))).toEqual([
    'approval: answered with the failure NO_STOCK by Mia – “sold out”',
  ]);
});

test('the line of a step that was undone later has no green tick', () => {
  const completed = row(null, [{ entry: 2, kind: 'done', value: null }]);
  const rows = [row(null, [], [CHARGE]), completed, row('refund-payment took back entry 2')];
  const context = journalContext(rows, { answers: [] } as unknown as Run);
  expect(journalLines(completed, context)).toMatchObject([
    { icon: 'rewind', tone: 'neutral', detail: 'undone later' },
  ]);
});

test('the journal names requests, their replies and refusals, and streams', () => {
  const base = { ...common, name: '' };
  const receive: Intent = { ...base, entry: 0, kind: 'receive', requests: ['add', 'pay'], timeout: '3d' };
  const request: Outcome = { entry: 0, kind: 'request', request: 'add', request_id: 'r1', input: null };
  const reply: Intent = { ...base, entry: 1, kind: 'reply', request_id: 'r1', value: 1, refusal: null };
  const refusal: Intent = { ...reply, request_id: 'r0', refusal: { code: 'EMPTY', message: 'no items' } };
  const emit: Intent = { ...base, entry: 2, kind: 'emit', stream: 'progress', pieces: null };
  const rows = [
    row(null, [], [receive]),
    row(null, [request], [reply, refusal, emit]),
    row(null, [{ entry: 0, kind: 'timed_out' }]),
  ];
  const context = journalContext(rows, { answers: [] } as unknown as Run);
  expect(rows.flatMap((row) => journalLines(row, context)).map(({ text, detail }) => [text, detail])).toEqual(
    [
      ['Waiting for request add or pay', 'expires after 3 d'],
      ['Request add received', ''],
      ['Replied to request add', ''],
      ['Refused a request', 'EMPTY: no items'],
      ['Emitted to stream progress', ''],
      ['No request add or pay arrived in time', ''],
    ],
  );
});
