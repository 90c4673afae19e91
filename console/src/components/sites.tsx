/** The sites of the cluster, if its nodes name any. */
import type { Node } from '../api/types';
import { type Site, sitesOf } from '../lib/cluster/sites';
import { sum } from '../lib/format/text';
import { Badge } from './badge';
import { Section } from './section';
import { type Column, numberColumn, Table } from './table';

const AFTER_LOSS = {
  stops: { icon: 'alert', tone: 'attention', label: 'The cluster stops' },
  'goes on': { label: 'The cluster goes on' },
  unknown: { icon: 'alert', tone: 'attention', label: 'Unknown: a node has no site' },
} as const;

export function Sites({ nodes, preferred }: { nodes: Node[]; preferred: string | null | undefined }) {
  const sites = sitesOf(nodes);
  if (!sites.length) return null;
  const columns: Column<Site>[] = [
    {
      name: 'Site',
      kind: 'name',
      cell: ({ name }) => (
        <>
          <strong>{name}</strong>{' '}
          {name === preferred && <Badge icon="play" tone="active" label="Preferred" />}
        </>
      ),
    },
    { name: 'Nodes', cell: (site) => site.nodes.map(nameOf).join(', ') },
    {
      name: 'If it is lost now',
      kind: 'first long',
      cell: ({ afterLoss }) => <Badge {...AFTER_LOSS[afterLoss]} />,
    },
    numberColumn('Leaders', (site) => sum(site.nodes.map((node) => node.leads.length))),
  ];
  return (
    <Section title="Sites">
      <Table caption="Sites" columns={columns} rows={sites} keyOf={(site) => site.name} />
    </Section>
  );
}

function nameOf({ node, reachable, failure }: Node): string {
  return reachable && !failure ? `n${node}` : `n${node} (down)`;
}
