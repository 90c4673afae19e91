/** The nodes, sites and partitions of the cluster: leaders, replication lag and disks. */

import type { Node, Partition } from '../api/types';
import { Badge } from '../components/badge';
import { DemoShow } from '../components/demo-show';
import { Loaded } from '../components/loaded';
import { NodeStatus, useCluster } from '../components/node-status';
import { PageHeader } from '../components/page-header';
import { Section } from '../components/section';
import { Sites } from '../components/sites';
import { type Column, numberColumn, Table } from '../components/table';
import { OrUnknown } from '../components/unknown';
import { clusterSummary, replicationLag } from '../lib/cluster/cluster-summary';
import { formatNumber, plural, sum, toNumber } from '../lib/format/text';
import { formatApiDuration } from '../lib/format/time';

/** Below this, the node will soon refuse to start new runs. */
const DISK_LOW_PERCENT = 15;

export function ClusterPage() {
  const { cluster, nodes } = useCluster();
  const partitions = cluster.data?.groups ?? [];
  const lostRuns = sum(partitions.map((partition) => toNumber(partition.runs_without_wake_source)));
  return (
    <>
      <PageHeader title="Cluster">
        {cluster.data && nodes.data && clusterSummary(cluster.data, nodes.data.nodes)}
      </PageHeader>
      {cluster.data?.insecure && (
        <p class="warning">
          This cluster runs with --insecure: anyone who can reach a node has full control of it.
        </p>
      )}
      {lostRuns > 0 && (
        <p class="error">
          {plural(lostRuns, 'run')} cannot continue. This is a bug in Holdfast. Please report it.
        </p>
      )}
      <Loaded reading={nodes} what="nodes">
        {({ nodes }) => (
          <div class="nodes">
            {nodes.map((node) => (
              <NodeSheet key={node.node} node={node} partitions={partitions} />
            ))}
          </div>
        )}
      </Loaded>
      <Sites nodes={nodes.data?.nodes ?? []} preferred={cluster.data?.preferred_site} />
      <DemoShow />
      <Section title="Partitions">
        <Loaded reading={cluster} what="partitions">
          {({ groups }) => (
            <Table
              caption="Partitions"
              columns={[...COLUMNS, ...lagColumns(groups)]}
              rows={groups}
              keyOf={(partition) => partition.partition}
            />
          )}
        </Loaded>
      </Section>
    </>
  );
}

function NodeSheet({ node, partitions }: { node: Node; partitions: Partition[] }) {
  const { api, failure, fsync_p99, version, disk_free_percent: diskFree } = node;
  const name = `n${node.node}`;
  const isDiskLow = diskFree !== null && diskFree < DISK_LOW_PERCENT;
  const facts = {
    ...(node.site && { Site: node.site }),
    Replication: replicationLag(node, partitions),
    'fsync p99': fsync_p99 && formatApiDuration(fsync_p99),
    Version: version,
    'Disk free': isDiskLow ? (
      <Badge icon="alert" tone="attention" label={`Low, ${diskFree}%`} />
    ) : (
      diskFree && `${diskFree}%`
    ),
  };
  return (
    <Section title={name} aside={<NodeStatus node={node} />}>
      <p class="faint code">{api}</p>
      {failure && <p class="error">{failure}</p>}
      <dl class="facts">
        {Object.entries(facts).map(([label, value]) => (
          <div key={label}>
            <dt>{label}</dt>
            <dd>
              <OrUnknown>{value}</OrUnknown>
            </dd>
          </div>
        ))}
      </dl>
      {diskFree !== null && (
        <meter
          aria-label={`Free disk space of ${name}`}
          min={0}
          max={100}
          low={DISK_LOW_PERCENT}
          optimum={100}
          value={diskFree}
        />
      )}
    </Section>
  );
}

const COLUMNS: Column<Partition>[] = [
  { name: 'Partition', kind: 'first', cell: ({ partition }) => partition },
  {
    name: 'Leader',
    cell: ({ leader }) => (leader ? `n${leader}` : <Badge icon="alert" tone="error" label="None" />),
  },
  numberColumn('Term', ({ term }) => term),
  {
    name: 'Applied',
    kind: 'number',
    cell: ({ applied, committed }) =>
      `${formatNumber(applied)}${applied === committed ? '' : ` of ${formatNumber(committed)}`}`,
  },
  numberColumn('Snapshot', ({ snapshot }) => snapshot, 'number wide'),
  {
    name: 'Last quorum ack',
    kind: 'number',
    cell: ({ quorum_ack_age: age }) => <OrUnknown>{age && `${formatApiDuration(age)} ago`}</OrUnknown>,
  },
  numberColumn('Open runs', ({ open_runs }) => open_runs),
];

/** How many log entries each replica is behind. */
function lagColumns(partitions: Partition[]): Column<Partition>[] {
  const nodes = partitions.flatMap(({ replicas }) => replicas.map((replica) => replica.node));
  return [...new Set(nodes)].sort().map((node) => ({
    name: `n${node} lag`,
    kind: 'number',
    cell: ({ replicas }) => {
      const lag = replicas.find((replica) => replica.node === node)?.lag;
      return <OrUnknown>{lag && formatNumber(lag)}</OrUnknown>;
    },
  }));
}
