/** What is broken, what needs attention, how much is running, and whether the cluster is healthy. */

import { useEffect, useState } from 'preact/hooks';
import { useLocation } from 'preact-iso/router';
import { hasNoLeader } from '../api/client';
import { connection } from '../api/events';
import { RUN_DETAILS } from '../api/refresh';
import { permits } from '../api/session';
import type { Overview } from '../api/types';
import { type Causes, FAILURES_INTERVAL_MS, useCauses } from '../api/use-causes';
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
import { BulkConfirmation } from '../components/bulk-actions';
import { CauseRows } from '../components/causes';
import { useWarnings } from '../components/cluster-warnings';
import { DemoShow } from '../components/demo-show';
import { EndedRunsChart } from '../components/ended-runs-chart';
import { FirstSteps } from '../components/first-steps';
import { Loaded } from '../components/loaded';
import { NodeStatus, useCluster } from '../components/node-status';
import { PageHeader } from '../components/page-header';
import { isPhone } from '../components/phone';
import { RunLink, RunsSection } from '../components/run-table';
import { Section } from '../components/section';
import { Ago } from '../components/time';
import { OrUnknown } from '../components/unknown';
import { RunHistorySection } from '../history/section';
import { replicationLag } from '../lib/cluster/cluster-summary';
import { workflowHref } from '../lib/cluster/versions';
import { OPEN_STATUSES, type ShownStatus, statusStyle } from '../lib/format/status';
import { formatNumber, plural, sum, toNumber } from '../lib/format/text';
import { href } from '../lib/links/base-path';
import { type Filters, queryOf, runsHref } from '../lib/lists/filters';
import { lossesText } from '../lib/run/losses';
import { isOverdue, scheduleHref } from '../lib/schedules/schedules';
import '../style/causes.css';

const runsShown = () => (isPhone.value ? 3 : 6);
const OVERDUE_SCHEDULES_MAX = 100;
const SCHEDULES_INTERVAL_MS = 15_000;

export function OverviewPage() {
  const overview = useOverview(FAILURES_INTERVAL_MS);
  const causes = useCauses();
  const newest = useRead('/runs', { page_size: runsShown(), explain: true }, RUN_DETAILS).data;
  const isFirstUse = permits('operator') && newest?.runs.length === 0 && !newest.next_page_token;
  // A chart that the user looks at stays when the phone is turned.
  const [isOpenedOnPhone] = useState(isPhone.peek());
  const isShort = isOpenedOnPhone && !isFirstUse;
  // The last page may have read it less often.
  useEffect(overview.refresh, []);
  return (
    <>
      <PageHeader title="Overview">
        {overview.data && <Summary overview={overview.data} causes={causes.data} />}
      </PageHeader>
      <DemoShow />
      <Loaded reading={causes} what="the causes of errors">
        {(data) => <CauseRows causes={data} />}
      </Loaded>
      <BulkConfirmation />
      <Loaded reading={overview} what="the overview">
        {(data) => (
          <>
            {!isFirstUse && <OpenRuns overview={data} />}
            <div class="columns">
              <div>
                <NeedsAttention overview={data} />
                {!isFirstUse && !isShort && <RunHistorySection />}
                {isFirstUse ? <FirstSteps /> : <NewestRuns />}
                {!isFirstUse && !isShort && <RecentFailures />}
              </div>
              {isShort ? <FoldedSections overview={data} /> : <SideColumn overview={data} />}
            </div>
          </>
        )}
      </Loaded>
    </>
  );
}

function SideColumn({ overview }: { overview: Overview }) {
  return (
    <div>
      <EndedRunsChart />
      <Nodes />
      <Workflows overview={overview} />
    </div>
  );
}

/** What a phone shows only on request, or if the address is about the chart. */
function FoldedSections({ overview }: { overview: Overview }) {
  const { last, workflow } = useLocation().query;
  const [isOpen, setIsOpen] = useState(!!(last || workflow));
  return (
    <details class="folded" open={isOpen} onToggle={(event) => setIsOpen(event.currentTarget.open)}>
      <summary>Charts, failures, nodes and workflows</summary>
      {isOpen && (
        <>
          <RunHistorySection />
          <RecentFailures />
          <SideColumn overview={overview} />
        </>
      )}
    </details>
  );
}

function NewestRuns() {
  return (
    <RunsSection
      title="Newest runs"
      query={{ page_size: runsShown() }}
      link={<a href={href('/runs')}>All runs</a>}
      empty="No runs yet."
    />
  );
}

function RecentFailures() {
  return (
    <RunsSection
      title="Recent failures"
      query={{ status: ['failed'], page_size: runsShown() }}
      link={<a href={href('/errors')}>Errors by cause</a>}
      empty="No failed runs."
    />
  );
}

/** A line for each schedule that starts no runs, for each workflow whose runs all fail, and for each one that no worker has. */
function useFailureItems({ failing_workflows, missing_workflows }: Overview) {
  const schedules = useRead(
    '/schedules',
    { overdue: true, page_size: OVERDUE_SCHEDULES_MAX },
    { everyMs: SCHEDULES_INTERVAL_MS },
  );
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
    ...missing_workflows.map(({ name, open_runs, nearest }) => (
      <AttentionItem
        key={`missing ${name}`}
        badge={{ icon: 'alert', label: 'no worker' }}
        name={<a href={runsHref({ workflow: name })}>{name}</a>}
        detail={`${plural(open_runs, 'open run')}, but no worker has registered this workflow.${nearest ? ` Did you mean ${nearest}?` : ''}`}
      />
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

/** Runs that have timed out have no error, and so no cause. They are news only for so long. */
const RECENT_MINUTES = 15;
const TIMED_OUT = { status: 'timed_out', ended_after: `${RECENT_MINUTES}m ago` } satisfies Filters;

function Summary({ overview, causes }: { overview: Overview; causes: Causes | undefined }) {
  const { summary, isKnown } = useAttention();
  const timedOut = useRead('/run-counts', queryOf(TIMED_OUT), { everyMs: FAILURES_INTERVAL_MS }).data?.total;
  const failed = sum(causes?.current.map((cause) => cause.failed) ?? []);
  const others =
    useFailureItems(overview).length + overview.workflows.filter((version) => version.stranded).length;
  const open = sum(OPEN_STATUSES.map((status) => toNumber(overview.open_runs[status])));
  const { retrying, missing_workflows: missing } = overview;
  const warnings = useWarnings();
  const unserved = sum(
    [...missing, ...overview.workflows.filter(({ stranded }) => stranded)].map(({ open_runs }) =>
      toNumber(open_runs),
    ),
  );
  const letters = sum(overview.workflows.map(({ dead_letters }) => toNumber(dead_letters)));
  const dropped = sum(overview.workflows.map(({ dropped }) => toNumber(dropped)));
  const losses = lossesText({ dead_letters: letters, dropped });
  const problems = [
    retrying.count > 0 && [
      runsHref({ activity: 'retrying' }),
      `${countOf(retrying)} ${retrying.count === 1 ? 'is' : 'are'} retrying`,
    ],
    failed > 0 && [
      href('/errors'),
      `${causes?.isComplete ? '' : 'At least '}${plural(failed, 'failed run is', 'failed runs are')} left to repair`,
    ],
    !!timedOut?.count && [
      runsHref(TIMED_OUT),
      `${countOf(timedOut)} timed out in the last ${RECENT_MINUTES} minutes`,
    ],
    unserved > 0 && [href('/workers'), `${plural(unserved, 'has', 'have')} no worker`],
    !!losses && [href('/errors'), losses],
    !!summary && [href('/waits'), summary],
    !!warnings?.length && [href('/cluster'), `The cluster has ${plural(warnings.length, 'warning')}`],
  ].filter((problem) => problem !== false);
  const isLive = connection.value === 'live' && !hasNoLeader.value;
  const isWell =
    isLive && isKnown && warnings && timedOut && causes?.current.length === 0 && !problems.length && !others;
  return (
    <>
      {open ? plural(open, 'open run') : 'No open runs'}.{' '}
      {problems.map(([link, text]) => (
        <span key={text}>
          <a href={link}>{text}</a>.{' '}
        </span>
      ))}
      {isWell && 'Nothing needs attention.'}
    </>
  );
}

function countOf({ count, exact }: Overview['retrying']): string {
  return formatNumber(count) + (exact ? '' : '+');
}

function NeedsAttention({ overview }: { overview: Overview }) {
  const stuck = useStuckRuns().data ?? [];
  const approvals = useApprovals().data?.waits ?? [];
  const stranded = overview.workflows.filter((version) => version.stranded);
  const failures = useFailureItems(overview);
  if (!failures.length && !stuck.length && !approvals.length && !stranded.length) return null;
  return (
    <Section
      title="Needs attention"
      aside={stuck.length + approvals.length > 0 && <a href={href('/waits')}>Review all</a>}
    >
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
        {stuck.slice(0, runsShown()).map((run) => (
          <StuckRun key={run.id} run={run} />
        ))}
        {approvals.slice(0, runsShown()).map(({ run_id, signal, ask, since }) => (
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

function OpenRuns({ overview: { open_runs, retrying } }: { overview: Overview }) {
  return (
    <ul class="counts" aria-label="Open runs by status">
      <Count status="retrying" runs={retrying} />
      {OPEN_STATUSES.map((status) => (
        <Count key={status} status={status} runs={{ count: toNumber(open_runs[status]), exact: true }} />
      ))}
    </ul>
  );
}

function Count({ status, runs }: { status: ShownStatus; runs: Overview['retrying'] }) {
  const { label, icon, tone } = statusStyle(status);
  const isRetrying = status === 'retrying';
  return (
    <li class={runs.count ? `tone-${tone}` : 'none'}>
      <a
        href={runsHref(isRetrying ? { activity: status } : { status })}
        title={isRetrying ? 'These runs also count under their status, such as waiting.' : undefined}
      >
        <strong>{countOf(runs)}</strong> <Icon name={icon} /> {label}
      </a>
    </li>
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
            <a data-row href={workflowHref(version.name)}>
              {version.name}@v{version.version}
            </a>
            <span class="faint">
              <a href={runsHref({ workflow: version.name, version: version.version })}>
                {plural(version.open_runs, 'open run')}
              </a>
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
