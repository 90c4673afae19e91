/** What needs attention, how much is running, and whether the cluster is healthy. */

import type { Overview } from '../api/types';
import { useRead } from '../api/use-read';
import {
  AttentionItem,
  StuckRun,
  useApprovals,
  useAttention,
  useOverview,
  useStuckRuns,
} from '../components/attention';
import { Icon } from '../components/badge';
import { EndedRunsChart } from '../components/ended-runs-chart';
import { Empty, Loaded } from '../components/loaded';
import { NodeStatus, useCluster } from '../components/node-status';
import { PageHeader } from '../components/page-header';
import { RunLink, RunsSection } from '../components/run-table';
import { Section } from '../components/section';
import { Ago } from '../components/time';
import { OrUnknown } from '../components/unknown';
import { href } from '../lib/base-path';
import { replicationLag } from '../lib/cluster-summary';
import { runsHref } from '../lib/filters';
import { isOverdue, scheduleHref } from '../lib/schedules';
import { OPEN_STATUSES, statusStyle } from '../lib/status';
import { formatNumber, plural, sum, toNumber } from '../lib/text';

const RUNS_SHOWN = 6;
const SCHEDULES_INTERVAL_MS = 15_000;

export function OverviewPage() {
  const overview = useOverview();
  return (
    <>
      <PageHeader title="Overview">{overview.data && <Summary overview={overview.data} />}</PageHeader>
      <Loaded reading={overview} what="the overview">
        {(data) => (
          <>
            <OpenRuns overview={data} />
            <div class="columns">
              <div>
                <NeedsAttention overview={data} />
                <RunsSection
                  title="Newest runs"
                  query={{ page_size: RUNS_SHOWN }}
                  link={<a href={href('/runs')}>All runs</a>}
                  empty="No runs yet."
                />
                <RunsSection
                  title="Recent failures"
                  query={{ status: 'failed', page_size: RUNS_SHOWN }}
                  link={<a href={href('/errors')}>Errors by cause</a>}
                  empty="No failed runs."
                />
              </div>
              <div>
                <EndedRunsChart />
                <Nodes />
                <Workflows overview={data} />
              </div>
            </div>
          </>
        )}
      </Loaded>
    </>
  );
}

/** A line for each schedule that starts no runs, and for each workflow whose runs all fail. */
function useFailureItems({ failing_workflows }: Overview) {
  const hasSchedules = useCluster().cluster.data?.groups.length === 1; // not with several partitions
  const schedules = useRead(hasSchedules ? '/schedules' : null, {}, { everyMs: SCHEDULES_INTERVAL_MS });
  const overdue = schedules.data?.schedules.filter((schedule) => isOverdue(schedule, Date.now())) ?? [];
  return [
    ...overdue.map(({ name, blocking_run, overdue_since }) => (
      <AttentionItem
        key={`schedule ${name}`}
        badge={{ icon: 'alert', label: 'overdue' }}
        name={<a href={scheduleHref(name)}>{name}</a>}
        detail={
          <>
            This schedule starts no runs
            {blocking_run && (
              <>
                {' '}
                while <RunLink id={blocking_run} /> is open
              </>
            )}
          </>
        }
      >
        {overdue_since && <Ago at={overdue_since} />}
      </AttentionItem>
    )),
    ...Object.entries(failing_workflows).map(([workflow, count]) => (
      <AttentionItem
        key={`workflow ${workflow}`}
        badge={{ icon: 'alert', label: 'failing' }}
        name={<a href={runsHref({ workflow })}>{workflow}</a>}
        detail={`Its last ${plural(count, 'run')} have failed`}
      />
    )),
  ];
}

function Summary({ overview }: { overview: Overview }) {
  const { summary, isKnown } = useAttention();
  const hasFailures = useFailureItems(overview).length > 0;
  const open = sum(OPEN_STATUSES.map((status) => toNumber(overview.open_runs[status])));
  return (
    <>
      {open ? plural(open, 'open run') : 'No open runs'}.{' '}
      {summary ? (
        <>
          <a href={href('/waits')}>{summary}</a>.
        </>
      ) : (
        isKnown && !hasFailures && 'Nothing needs attention.'
      )}
    </>
  );
}

function NeedsAttention({ overview }: { overview: Overview }) {
  const stuck = useStuckRuns().data ?? [];
  const approvals = useApprovals().data?.waits ?? [];
  const stranded = overview.workflows.filter((version) => version.stranded);
  const failures = useFailureItems(overview);
  const isEmpty = !failures.length && !stuck.length && !approvals.length && !stranded.length;
  return (
    <Section title="Needs attention" aside={!isEmpty && <a href={href('/waits')}>Review all</a>}>
      {isEmpty && (
        <Empty>
          Nothing needs attention. Stuck runs, pending approvals and workflow versions without a worker appear
          here.
        </Empty>
      )}
      <ul class="items">
        {failures}
        {stranded.map((version) => (
          <AttentionItem
            key={`${version.name}@${version.version}`}
            badge={{ icon: 'alert', label: 'no worker' }}
            name={<VersionLink version={version} />}
            detail={`${plural(version.open_runs, 'open run')}, but no worker for this version on queue ${version.queue}`}
          />
        ))}
        {stuck.slice(0, RUNS_SHOWN).map((run) => (
          <StuckRun key={run.id} run={run} />
        ))}
        {approvals.slice(0, RUNS_SHOWN).map(({ run_id, signal, ask, since }) => (
          <AttentionItem
            key={`${run_id} ${signal}`}
            badge={{ icon: 'hourglass', label: 'approval' }}
            name={<RunLink id={run_id} />}
            detail={ask}
          >
            <Ago at={since} />
          </AttentionItem>
        ))}
      </ul>
    </Section>
  );
}

function OpenRuns({ overview: { open_runs } }: { overview: Overview }) {
  return (
    <ul class="counts" aria-label="Open runs by status">
      {OPEN_STATUSES.map((status) => {
        const { label, icon, tone } = statusStyle(status);
        const runs = toNumber(open_runs[status]);
        return (
          <li key={status} class={runs ? `tone-${tone}` : 'none'}>
            <a href={runsHref({ status })}>
              <strong>{formatNumber(runs)}</strong> <Icon name={icon} /> {label}
            </a>
          </li>
        );
      })}
    </ul>
  );
}

function Nodes() {
  const { cluster, nodes } = useCluster();
  return (
    <Section title="Cluster" aside={<a href={href('/cluster')}>Details</a>}>
      <ul class="lines">
        {nodes.data?.nodes.map((node) => (
          <li key={node.node}>
            <span>
              <strong>n{node.node}</strong> <NodeStatus node={node} />
            </span>
            <span class="faint">
              <OrUnknown>{replicationLag(node, cluster.data?.groups ?? [])}</OrUnknown>
            </span>
          </li>
        ))}
      </ul>
    </Section>
  );
}

function Workflows({ overview }: { overview: Overview }) {
  const versions = overview.workflows.filter((v) => v.current || toNumber(v.open_runs) > 0);
  if (!versions.length) return null;
  return (
    <Section title="Workflows" aside={<a href={href('/workflows')}>Versions</a>}>
      <ul class="lines">
        {versions.map((version) => (
          <li key={`${version.name}@${version.version}`}>
            <VersionLink version={version} />
            <span class="faint">
              {plural(version.open_runs, 'open run')}
              {!version.served && ', no worker'}
            </span>
          </li>
        ))}
      </ul>
    </Section>
  );
}

function VersionLink({ version: { name, version } }: { version: Overview['workflows'][number] }) {
  return (
    <a data-row href={runsHref({ workflow: name, version })}>
      {name}@v{version}
    </a>
  );
}
