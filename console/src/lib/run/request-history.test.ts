import { expect, test } from 'vitest';
import type { JournalRow, Run } from '../../api/types';
import { lanesOf } from '../timeline/timeline';
import { journalContext, noteText } from './journal';
import { requestsOf, triesOf } from './request-history';

const RUN = { open: [], undos: [], answers: [], ended: null } as unknown as Run;

const request = (id: string) => ({ id, name: 'pay', refusal: null, sends: [] });
const handle = (entry: number, id: string) => ({ entry, kind: 'handle', request: request(id) });
const commit = (entry: number, id: string) => ({ entry, kind: 'commit', handled: [request(id)] });
const sleep = (entry: number, id: string) => ({ entry, kind: 'timer', scope: `@${id}`, after: '1h' });

function journal(...rows: object[]): JournalRow[] {
  const empty: Partial<JournalRow> = { outcomes: [], intents: [], note: null, cancel: null, items: null };
  return rows.map((row, seq) => ({ ...empty, seq, at: new Date(seq).toISOString(), ...row }) as JournalRow);
}

const requestsIn = (rows: JournalRow[]) => requestsOf(rows, lanesOf(rows, [], RUN), RUN);

test('a request that begins again is listed once, with the operations of each try', () => {
  const rows = journal(
    { intents: [handle(0, 'r1'), sleep(1, 'r1')] },
    { note: 'request r1 begins again, with the results that it has' },
    { intents: [handle(2, 'r1'), sleep(3, 'r1')] },
  );
  const requests = requestsIn(rows);
  expect(requests.map(({ state }) => state)).toEqual(['received']);
  const tries = requests.flatMap(triesOf);
  expect(tries.map((lanes) => lanes.map(({ entry, to }) => ({ entry, isOpen: to === null })))).toEqual([
    [{ entry: 1, isOpen: false }],
    [{ entry: 3, isOpen: true }],
  ]);
  expect(noteText(rows[1] as JournalRow, journalContext(rows, RUN))).toBe(
    'Request pay begins again, with the results that it has',
  );
});

test('a retried request comes after those that were handled since its first try', () => {
  const rows = journal(...['r1', 'r2', 'r1'].map((id, entry) => ({ intents: [commit(entry, id)] })));
  expect(requestsIn(rows).map(({ id }) => id)).toEqual(['r2', 'r1']);
});
