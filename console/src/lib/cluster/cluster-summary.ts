/** The state of the cluster in a few words. */
import type { Cluster, ClusterWarning, Node, Partition } from '../../api/types';
import { listOf, plural, toNumber } from '../format/text';

/** The data of the demo is thrown away, and its leaders are killed on purpose. */
const EXPECTED_IN_DEMO = ['no_backup', 'leader_changes'];

export function warningsOf({ warnings, demo }: Cluster): ClusterWarning[] {
  return warnings.filter(({ kind }) => !(demo && EXPECTED_IN_DEMO.includes(kind)));
}

export function clusterSummary(cluster: Cluster, nodes: Node[]): string {
  const partitions = cluster.groups;
  const lost = lostMajority(nodes);
  if (lost) return `No majority: ${lost}`;
  if (partitions.some((partition) => partition.leader === null))
    return 'No leader: the nodes are electing one. No data is lost.';
  const leaders = [...new Set(partitions.map((partition) => `n${partition.leader}`))];
  const down = namesOfDown(nodes);
  const up = `${nodes.length - down.length} of ${nodes.length} nodes up`;
  const leading = `${listOf(leaders)} ${leaders.length === 1 ? 'is leader' : 'are leaders'}`;
  if (down.length) return `Degraded: ${up}, ${listOf(down)} down, ${leading}`;
  const slow = nodes.filter((node) => node.slow_stage).map((node) => `n${node.node}`);
  if (slow.length) return `Degraded: ${up}, ${listOf(slow)} slow, ${leading}`;
  const warnings = warningsOf(cluster).length;
  return `${warnings ? plural(warnings, 'warning') : 'Healthy'}: ${up}, ${leading}`;
}

/** `n2 and n3 are down or cut off, and 2 of 3 nodes are needed`. `null` while a majority of the voters is up. */
export function lostMajority(nodes: Node[]): string | null {
  const voters = nodes.filter((node) => node.voter);
  const down = namesOfDown(voters);
  const needed = Math.floor(voters.length / 2) + 1;
  if (!down.length || voters.length - down.length >= needed) return null;
  return `${listOf(down)} ${down.length === 1 ? 'is' : 'are'} down or cut off, and ${needed} of ${voters.length} nodes are needed`;
}

function namesOfDown(nodes: Node[]): string[] {
  return nodes.filter((node) => !node.reachable || node.failure).map((node) => `n${node.node}`);
}

/** How far the log of a node is behind, according to the leaders. `null` if that is unknown. */
export function replicationLag({ node }: Node, partitions: Partition[]): string | null {
  const replicas = partitions.flatMap((partition) => partition.replicas);
  const lags = replicas.filter((replica) => replica.node === node).map((replica) => replica.lag);
  if (!lags.length || lags.includes(null)) return null;
  const most = Math.max(...lags.map(toNumber));
  return most ? `${plural(most, 'entry', 'entries')} behind` : 'up to date';
}
