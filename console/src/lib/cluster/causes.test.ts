import { expect, test } from 'vitest';
import type { ErrorReport, RunSummary, Status } from '../../api/types';
import { beganWithBuild, type Cause, currentCauses, HealingWatch } from './causes';

const MINUTE = 60_000;
const at = (ms: number) => new Date(ms).toISOString();
const REFUSED = {
  cause: 'refused',
  workflow: 'order',
  step: 'charge',
  open: 3,
  retrying: 3,
  last: at(0),
} as Cause;

function run(id: string, status: Status, failingStep?: string): RunSummary {
  return { id, status, started: at(0), error: failingStep ? { step: failingStep } : null } as RunSummary;
}

/** The runs a, b and c fail at first. `see` shows the watch a later state, and returns what it calls healed. */
async function outage() {
  let runs: RunSummary[] = [];
  const watch = new HealingWatch(async ({ cause }) => runs.filter((run) => !cause || run.error));
  const see = async (nowMs: number, causes: Cause[], later: RunSummary[]) => {
    runs = later;
    const healed = await watch.update(causes, 5, nowMs);
    return healed.map(({ cause, ...outcome }) => outcome);
  };
  expect(await see(10 * MINUTE, [REFUSED], all('waiting', 'charge'))).toEqual([]);
  return see;
}

const all = (status: Status, failingStep?: string) =>
  ['a', 'b', 'c'].map((id) => run(id, status, failingStep));
const THREE_CONTINUED = [{ continued: 3, stopped: 0, isPartial: false }];

test('a cause whose runs continue is healed for a minute, and other runs do not count', async () => {
  const see = await outage();
  expect(await see(11 * MINUTE, [], [...all('completed'), run('other', 'completed')])).toEqual(
    THREE_CONTINUED,
  );
  expect(await see(12 * MINUTE - 1, [], all('completed'))).toEqual(THREE_CONTINUED);
  expect(await see(12 * MINUTE, [], all('completed'))).toEqual([]);
});

test.each([
  'paused',
  'quarantined',
  'undoing',
  'ready',
  'cancelled',
  'failed',
  'terminated',
  'timed_out',
] as const)('a cause whose runs are %s has not healed', async (status) => {
  const see = await outage();
  expect(await see(11 * MINUTE, [], all(status))).toEqual([]);
});

test('another error of the same step is no healing, but an error of a later step is', async () => {
  const see = await outage();
  expect(await see(11 * MINUTE, [], all('waiting', 'charge'))).toEqual([]);
  expect(await see(11 * MINUTE, [], all('waiting', 'ship'))).toEqual(THREE_CONTINUED);
});

test('runs that leave one after the other are all counted, once the last one has left', async () => {
  const see = await outage();
  const last = { ...REFUSED, open: 1, retrying: 1, last: at(1) };
  const some = [run('a', 'completed'), run('b', 'cancelled'), run('c', 'waiting', 'charge')];
  expect(await see(11 * MINUTE, [last], some)).toEqual([]);
  some[2] = run('c', 'running');
  expect(await see(13 * MINUTE, [], some)).toEqual([{ continued: 2, stopped: 1, isPartial: false }]);
});

test('the first runs to continue still count when the others take long', async () => {
  const see = await outage();
  const runs = all('waiting', 'charge');
  for (const [left, id] of ['a', 'b'].entries()) {
    runs[left] = run(id, 'completed');
    await see(11 * MINUTE, [{ ...REFUSED, open: 2 - left, last: at(1 + left) }], runs);
  }
  expect(await see(11 * MINUTE, [], all('completed'))).toEqual(THREE_CONTINUED);
});

test('the runs of an earlier outage do not heal the next one', async () => {
  const see = await outage();
  await see(11 * MINUTE, [], all('completed'));
  const again = { ...REFUSED, open: 1, retrying: 1, last: at(1) };
  await see(11 * MINUTE, [again], [...all('completed'), run('d', 'waiting', 'charge')]);
  expect(await see(11 * MINUTE, [], [...all('completed'), run('d', 'cancelled')])).toEqual([]);
});

test('a cause that was last seen long ago is not reported as just healed', async () => {
  const see = await outage();
  expect(await see(60 * MINUTE, [], all('completed'))).toEqual([]);
});

test('retried causes come first, old ones stay, and marked or restarted ones are left out', () => {
  const errors = [
    { cause: 'old', open: 0, retrying: 0, last: at(0), mark: 'none' },
    { cause: 'declined', open: 0, retrying: 0, last: at(0), mark: 'expected' },
    { cause: null, open: 0, retrying: 0, last: at(59 * MINUTE), mark: 'none' },
    { cause: 'paused', open: 2, retrying: 0, last: at(0), mark: 'none' },
    { ...REFUSED, mark: 'none' },
  ];
  const causes = currentCauses({ errors } as ErrorReport);
  expect(causes.map(({ cause }) => cause)).toEqual(['refused', 'paused', 'old']);
});

test('a build is not blamed for an error that begins long after it has arrived', () => {
  expect(beganWithBuild({ build_arrived: at(0), first: at(2 * MINUTE) })).toBe(true);
  expect(beganWithBuild({ build_arrived: at(0), first: at(120 * MINUTE) })).toBe(false);
});
