import { beforeEach, expect, test, vi } from 'vitest';
import { countOf } from '../lib/lists/bulk';
import { BulkChange } from './bulk-change';
import { ApiError, change, read } from './client';
import type { RunSummary } from './types';

vi.mock('./client', () => ({
  read: vi.fn(),
  change: vi.fn(),
  ApiError: class extends Error {
    constructor(
      readonly code: string,
      message: string,
    ) {
      super(message);
    }
  },
}));

const failed = (id: string, more = {}) =>
  ({ id, workflow: 'order', status: 'failed', generation: 1, started: 'noon', ...more }) as RunSummary;
const ids = (runs: Iterable<RunSummary>) => [...runs].map((run) => run.id);
const changedIds = () => vi.mocked(change).mock.calls.map(([, , params]) => (params as { id: string }).id);
const leftOut = (bulk: BulkChange) =>
  [...bulk.leftOut.values()].map(({ about, runs }) => `${ids(runs)}: ${about.message}`);

/** A cluster with these runs. Those in `repeated` have a step that is repeated, and the others cannot be restarted. */
function serve(runs: RunSummary[], repeated?: Record<string, object[]>) {
  vi.mocked(read).mockImplementation((async (path: string, { id }: { id: string }) => {
    if (path === '/runs/{id}') return runs.find((run) => run.id === id);
    if (repeated && !repeated[id])
      throw new ApiError('HF2002', `run ${id} is failed: no step has failed`, false);
    const children = { kept_child_runs: [], open_child_runs: [] };
    return { repeated: repeated?.[id] ?? [], version: 1, earlier_version: 1, ...children };
  }) as never);
}

async function planRestart(runs: RunSummary[], filters = {}) {
  const bulk = new BulkChange('restart', filters, [...runs]);
  await bulk.plan();
  return bulk;
}

beforeEach(() => {
  vi.resetAllMocks();
});

test('a plan counts each run once for a step, and keeps completed steps apart', async () => {
  const runs = ['a', 'b', 'c', 'd'].map((id) => failed(id));
  const [charge, twice] = [
    { name: 'charge', state: 'failed' },
    { name: 'charge', state: 'done' },
  ];
  serve(runs, { a: [charge, { ...charge, state: 'undone' }], b: [charge, twice] });
  const bulk = await planRestart(runs);
  expect(
    [...bulk.effects.values()].map(({ about, runs }) => [about.text, countOf([...runs]), about.warning]),
  ).toEqual([
    ['charge runs again', '2 runs of order', undefined],
    ['charge runs again', '1 run of order', 'It had completed, so it happens twice.'],
  ]);
  expect(leftOut(bulk)).toEqual(['c,d: run c is failed: no step has failed']);
  await bulk.apply('');
  expect(changedIds()).toEqual(['a', 'b']);
});

test('a child is not restarted beside its parent', async () => {
  const runs = [failed('child', { parent: 'a' }), failed('a'), failed('orphan', { parent: 'other' })];
  serve(runs);
  expect(ids((await planRestart(runs)).remaining)).toEqual(['a', 'orphan']);
});

test('a cancelled run is restarted only from a list of cancelled runs', async () => {
  const runs = [failed('a'), failed('b', { status: 'cancelled' }), failed('c', { status: 'completed' })];
  serve(runs);
  expect(ids((await planRestart(runs)).remaining)).toEqual(['a']);
  expect(ids((await planRestart(runs, { status: ['failed', 'cancelled'] })).remaining)).toEqual(['a', 'b']);
});

test('an ID that stands for another run than the confirmed one is left alone', async () => {
  const runs = ['a', 'b', 'c'].map((id) => failed(id));
  serve(runs);
  const bulk = await planRestart(runs);
  serve([failed('a', { generation: 2 }), failed('b', { started: 'later' }), failed('c')]);
  await bulk.apply('');
  expect(changedIds()).toEqual(['c']);
});

test('after an error the others continue on request, and no run gets a second request', async () => {
  const runs = Array.from({ length: 20 }, (_, index) => failed(`run-${index}`));
  serve(runs);
  const bulk = await planRestart(runs);
  vi.mocked(change).mockRejectedValueOnce(new Error('no node'));
  await expect(bulk.apply('')).rejects.toThrow('no node');
  expect(bulk.remaining.length).toBeGreaterThan(0);
  await bulk.apply('');
  expect(changedIds().sort()).toEqual(ids(runs).sort());
  expect(ids(bulk.unclear)).toEqual(['run-0']);
});

test('no further run is changed after a stop', async () => {
  const runs = Array.from({ length: 20 }, (_, index) => failed(`run-${index}`));
  serve(runs);
  const bulk = await planRestart(runs);
  const applying = bulk.apply('');
  bulk.isStopped = true;
  await applying;
  expect([bulk.changed.length, bulk.remaining.length]).toEqual([6, 14]);
});

test('a deletion of all that match includes cancelled runs, names open ones, and leaves children to their parent', async () => {
  const runs = [
    failed('a', { status: 'cancelled' }),
    failed('a~ship', { parent: 'a' }),
    failed('b', { status: 'waiting' }),
  ];
  vi.mocked(read).mockImplementation((async (path: string, query: { id: string; status: string[] }) => {
    if (path !== '/runs') return runs.find((run) => run.id === query.id);
    return { runs: runs.filter((run) => !query.status.length || query.status.includes(run.status)) };
  }) as never);
  const bulk = new BulkChange('delete', { attribute: 'customer=eve' });
  await bulk.plan();
  await bulk.apply('ticket 4711');
  expect(vi.mocked(change).mock.calls).toEqual([
    ['post', '/runs/{id}/delete', { id: 'a' }, { reason: 'ticket 4711' }],
  ]);
  expect(leftOut(bulk)).toEqual(['b: the status is waiting', 'a~ship: deleted together with the parent run']);
});
