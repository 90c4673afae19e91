import { expect, test } from 'vitest';
import type { Workflow } from '../../api/types';
import { newRunsOf, overPartitions, versionOf } from './versions';

test('a version that is ramped up has its share of the new runs', () => {
  const ramp = { version: 2, percent: 10 };
  const shares = [1, 2, 3].map((version) => newRunsOf({ current: 1, ramp, version }));
  expect(shares).toEqual(['Default, 90%', '10%', '']);
  expect(newRunsOf({ current: 1, ramp: null, version: 1 })).toBe('Default');
});

test('a run without a version shows only its workflow', () => {
  expect(versionOf({ workflow: 'order', version: 2 })).toBe('order@v2');
  expect(versionOf({ workflow: 'order', version: 0 })).toBe('order');
});

test('the open runs of a version are added up over the partitions', () => {
  const part = (...versions: object[]) => ({ versions }) as Workflow;
  const parts = [
    part({ version: 1, open_runs: '2', stranded: true }),
    part({ version: 1, open_runs: '3', stranded: false }, { version: 2, open_runs: '1', stranded: false }),
  ];
  expect(overPartitions(parts)?.versions).toEqual([
    { version: 2, open_runs: '1', stranded: false },
    { version: 1, open_runs: '5', stranded: true },
  ]);
});
