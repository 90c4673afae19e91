/** The sites of a cluster, and whether it goes on without each of them. */
import type { Node } from '../../api/types';
import { lostMajority } from './cluster-summary';

export interface Site {
  name: string;
  nodes: Node[];
  /** What becomes of the cluster if it loses this site now. */
  afterLoss: 'stops' | 'goes on' | 'unknown';
}

export function sitesOf(nodes: Node[]): Site[] {
  const names = [...new Set(nodes.flatMap((node) => node.site ?? []))].sort();
  return names.map((name) => ({
    name,
    nodes: nodes.filter((node) => node.site === name),
    afterLoss: afterLossOf(name, nodes),
  }));
}

function afterLossOf(name: string, nodes: Node[]): Site['afterLoss'] {
  const stopsWithout = (isLost: (node: Node) => boolean) =>
    lostMajority(nodes.map((node) => (isLost(node) ? { ...node, reachable: false } : node)));
  if (stopsWithout(({ site }) => site === name)) return 'stops';
  // A node that names no site may be in this one.
  return stopsWithout(({ site }) => !site || site === name) ? 'unknown' : 'goes on';
}
