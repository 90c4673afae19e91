import { expect, test } from 'vitest';
import type { Cluster, Node } from '../../api/types';
import { clusterSummary } from './cluster-summary';

test('a node that answers, but whose replica has stopped, counts as down', () => {
  const cluster = { groups: [{ leader: '1' }] } as Cluster;
  const nodes = [
    { node: '1', voter: true, reachable: true, failure: null },
    { node: '2', reachable: true, failure: 'HF6004: do not replace this node' },
  ] as Node[];
  expect(clusterSummary(cluster, nodes)).toBe('Degraded: 1 of 2 nodes up, n2 down, n1 is leader');
});

test('a cluster with a slow node is not called healthy', () => {
  const cluster = { groups: [{ leader: '1' }] } as Cluster;
  const nodes = [
    { node: '1', voter: true, reachable: true, slow_stage: null },
    { node: '2', voter: true, reachable: true, slow_stage: 'log' },
  ] as Node[];
  expect(clusterSummary(cluster, nodes)).toBe('Degraded: 2 of 2 nodes up, n2 slow, n1 is leader');
});

test('a lost majority is not called an election, and learners do not count', () => {
  const cluster = { groups: [{ leader: null }] } as Cluster;
  const nodes = [
    { node: '1', voter: true, reachable: true },
    { node: '2', voter: true, reachable: false },
    { node: '3', voter: true, reachable: false },
    { node: '4', voter: false, reachable: true },
  ] as Node[];
  expect(clusterSummary(cluster, nodes)).toBe(
    'No majority: n2 and n3 are down or cut off, and 2 of 3 nodes are needed',
  );
});

test('a cluster with a warning is not called healthy, except for the demo without a backup', () => {
  const nodes = [{ node: '1', voter: true, reachable: true }] as Node[];
  const summaryWith = (kind: string, demo: boolean) =>
    clusterSummary({ groups: [{ leader: '1' }], warnings: [{ kind }], demo } as Cluster, nodes);
  expect(summaryWith('no_backup', false)).toBe('1 warning: 1 of 1 nodes up, n1 is leader');
  expect(summaryWith('of_a_later_release', true)).toMatch(/^1 warning/);
  expect(summaryWith('no_backup', true)).toMatch(/^Healthy/);
});
