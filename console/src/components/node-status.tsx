/** The state of the cluster and of its nodes. */
import { isLeaderChange } from '../api/refresh';
import type { Node } from '../api/types';
import { useRead } from '../api/use-read';
import { Badge } from './badge';

const INTERVAL_MS = 2_000;

export function useCluster() {
  const refresh = { on: isLeaderChange, everyMs: INTERVAL_MS };
  return { cluster: useRead('/cluster', {}, refresh), nodes: useRead('/cluster/nodes', {}, refresh) };
}

export function NodeStatus({ node }: { node: Node }) {
  const problem = node.failure ? 'Replica stopped' : !node.reachable && 'Unreachable';
  if (problem) return <Badge icon="cross" tone="error" label={problem} />;
  if (node.slow_stage)
    return <Badge icon="alert" tone="attention" label={node.leads.length ? 'Slow leader' : 'Slow'} />;
  if (node.leads.length) return <Badge icon="play" tone="active" label="Leader" />;
  return <Badge label={node.voter ? 'Follower' : 'Learner'} />;
}
