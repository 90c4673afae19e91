import { expect, test } from 'vitest';
import type { Run } from '../../api/types';
import { countOf, effectsOfRestart, effectsOnOpenRun } from './bulk';

const RUN = {
  status: 'paused',
  open: [
    { name: 'ship', state: 'held' },
    { name: 'mail', state: 'backoff' },
    { name: 'print', state: 'leased' },
  ],
  undos: [{ step: 'charge', undo: 'refund', state: 'owed' }],
} as Run;

test('each action names the steps or undos that it starts', () => {
  const texts = (action: 'retry' | 'resume' | 'cancel') =>
    effectsOnOpenRun(action, RUN).map(({ text }) => text);
  expect(texts('retry')).toEqual(['ship runs again', 'mail runs again']);
  expect(texts('resume')).toEqual(['ship runs again']);
  expect(texts('cancel')).toEqual(['refund undoes charge']);
  expect(() => effectsOnOpenRun('retry', { ...RUN, open: [] })).toThrow('no step waits');
});

const PREVIEW = {
  repeated: [],
  incomplete: false,
  earlier_version: 1,
  version: 1,
  kept_child_runs: [],
  open_child_runs: [],
  leftovers: [],
};

test('a restart says if the version changes, or if it cannot know all that runs again', () => {
  const effects = effectsOfRestart({ ...PREVIEW, incomplete: true, version: 2 });
  expect(effects.map(({ text }) => text)).toEqual(['Other steps may run again', 'v2 replaces v1']);
});

test('a restart says that a child does not run again', () => {
  const effects = effectsOfRestart({ ...PREVIEW, kept_child_runs: ['fly'], open_child_runs: ['book'] });
  expect(effects.map(({ text }) => text)).toEqual([
    'A repaired or detached child run is kept',
    'A child run cannot start again',
  ]);
});

test('a resume says that it does not decide about an unmatched call', () => {
  const run = { ...RUN, unmatched: { operation: 'step wire', input: 60 } };
  expect(effectsOnOpenRun('resume', run)[0]?.warning).toBe('Without a match, its run pauses.');
});

test('the name of a workflow is never put into the plural', () => {
  const count = (...workflows: string[]) => countOf(workflows.map((workflow) => ({ workflow })));
  expect(count('kid', 'kid', 'kid')).toBe('3 runs of kid');
  expect(count('delivery', 'delivery')).toBe('2 runs of delivery');
  expect(count('send-mail')).toBe('1 run of send-mail');
  expect(count('order', 'refund')).toBe('2 runs');
});

test('a quarantine after a code change is known by its field, whatever its reason says', () => {
  const quarantined = { ...RUN, status: 'quarantined' } as Run;
  const resume = (changes: Partial<Run>) => () => effectsOnOpenRun('resume', { ...quarantined, ...changes });
  expect(resume({ diverged: true, reason: 'in other words' })).toThrow(
    'the code of the workflow has changed',
  );
  expect(resume({ diverged: false, reason: 'replay diverged at pay#0' })).not.toThrow();
});
