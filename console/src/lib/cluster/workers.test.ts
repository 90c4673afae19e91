import { expect, test } from 'vitest';
import type { Queue } from '../../api/types';
import { capacityOfQueue, joinQueues } from './workers';

const QUEUE: Queue = {
  partition: 1,
  name: 'books',
  largest_tenants: [],
  depth: '5',
  local_steps: '2',
  steps_at_limits: '1',
  oldest_ready: null,
  workers: 2,
  workers_without_capacity: 0,
  slots: '16',
  capacity: '16',
  places_in_use: '8',
};

test('the work of partitions adds up, and their workers count once', () => {
  const times = ['2026-01-02T00:00:00Z', '2026-01-01T00:00:00Z', null];
  expect(joinQueues(times.map((oldest_ready) => ({ ...QUEUE, oldest_ready })))).toEqual([
    {
      ...QUEUE,
      depth: '15',
      local_steps: '6',
      steps_at_limits: '3',
      places_in_use: '24',
      oldest_ready: times[1],
    },
  ]);
});

test('the places in use are unknown if one leader does not report them', () => {
  expect(joinQueues([QUEUE, { ...QUEUE, places_in_use: null }])[0]?.places_in_use).toBeNull();
});

test('the capacity of a queue mentions workers that have none', () => {
  expect(capacityOfQueue({ ...QUEUE, workers_without_capacity: 1 })).toBe('16, and 1 worker without');
});
