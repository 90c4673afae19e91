/** The versions of a workflow side by side: their share of the new runs, and how their runs fare. */
import { RUN_DETAILS } from '../api/refresh';
import type { Status, Workflow } from '../api/types';
import { useRead } from '../api/use-read';
import { Loaded } from '../components/loaded';
import { Section } from '../components/section';
import { type Column, Table } from '../components/table';
import { newRunsOf } from '../lib/cluster/versions';
import { OPEN_STATUSES } from '../lib/format/status';
import { formatNumber, sum, toNumber } from '../lib/format/text';
import { href, pathWith } from '../lib/links/base-path';
import { type Filters, runsHref } from '../lib/lists/filters';
import { lossesText } from '../lib/run/losses';
import { VersionStatus } from '../pages/workflows';

const FAILED: Status[] = ['failed', 'timed_out'];
const ended_after = '24h ago';

export function Versions({ workflow }: { workflow: Workflow }) {
  const { name } = workflow;
  const ended = useRead('/run-counts', { workflow: name, ended_after }, RUN_DETAILS);
  const retrying = useRead('/run-counts', { workflow: name, activity: 'retrying' }, RUN_DETAILS).data;
  const link = (version: number, filters: Filters, count: string | number, isExact = true) => (
    <a href={runsHref({ workflow: name, version, ...filters })}>
      {formatNumber(count)}
      {!isExact && '+'}
    </a>
  );
  return (
    <Section title="Versions">
      <Loaded reading={ended} what="the counts of runs">
        {({ by_version, by_status }) => {
          const count = (version: number, statuses: Status[]) =>
            sum(
              statuses.map(
                (status) => by_version.find((row) => row.version === version)?.by_status[status] ?? 0,
              ),
            );
          const isExact = (statuses: Status[]) => statuses.every((status) => by_status[status]?.exact);
          const endedColumn = (name: string, status: Status[]): Column<Version> => ({
            name,
            kind: 'number',
            cell: ({ version }) =>
              link(version, { status, ended_after }, count(version, status), isExact(status)),
          });
          const columns: Column<Version>[] = [
            { name: 'Version', cell: ({ version }) => <strong>v{version}</strong> },
            { name: 'Status', cell: (version) => <VersionStatus version={version} /> },
            {
              name: 'New runs',
              kind: 'first',
              cell: ({ version }) => newRunsOf({ ...workflow, version }) || '0%',
            },
            {
              name: 'Open',
              kind: 'number',
              cell: ({ version, open_runs }) => link(version, { status: OPEN_STATUSES }, open_runs),
            },
            {
              name: 'Retrying',
              kind: 'number',
              cell: ({ version }) => {
                const count = retrying?.by_version.find((row) => row.version === version)?.retrying ?? 0;
                return retrying && link(version, { activity: 'retrying' }, count, retrying.retrying.exact);
              },
            },
            endedColumn('Completed in 24 h', ['completed']),
            endedColumn('Failed in 24 h', FAILED),
            {
              name: 'Failure rate',
              kind: 'number',
              cell: ({ version }) => {
                const all: Status[] = ['completed', ...FAILED];
                const rate = count(version, FAILED) / count(version, all);
                return isExact(all) && rate >= 0 ? `${Number((rate * 100).toFixed(1))}%` : '–';
              },
            },
            ...(workflow.versions.some(lossesOf) ? [lossesColumn(name)] : []),
          ];
          return (
            <Table
              caption="Versions"
              columns={columns}
              rows={workflow.versions}
              keyOf={(row) => row.version}
            />
          );
        }}
      </Loaded>
    </Section>
  );
}

function lossesOf({ dead_letters, dropped }: Version): string {
  return lossesText({ dead_letters: toNumber(dead_letters), dropped: toNumber(dropped) });
}

function lossesColumn(workflow: string): Column<Version> {
  const errors = href(pathWith('/errors', { workflow }));
  return {
    name: 'Losses',
    cell: (version) => (lossesOf(version) ? <a href={errors}>{lossesOf(version)}</a> : '–'),
  };
}

type Version = Workflow['versions'][number];
