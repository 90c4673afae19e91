/** Workflow versions: which one is the default for new runs, and the open runs of each. */

import { refreshReads } from '../api/cached-read';
import { change } from '../api/client';
import { isRunChange, isWorkerChange, type Refresh } from '../api/refresh';
import { permits } from '../api/session';
import type { Workflow } from '../api/types';
import { useRead } from '../api/use-read';
import { Badge } from '../components/badge';
import { Button } from '../components/button';
import { Loaded } from '../components/loaded';
import { perform } from '../components/notice';
import { PageHeader } from '../components/page-header';
import { type Column, partitionColumn, Table } from '../components/table';
import { newRunsOf, workflowHref } from '../lib/cluster/versions';
import { formatNumber, listOf, plural } from '../lib/format/text';
import { runsHref } from '../lib/lists/filters';

export const WORKFLOWS: Refresh = {
  on: (event) => isRunChange(event) || isWorkerChange(event),
  everyMs: 5_000,
};

export function WorkflowsPage() {
  const workflows = useRead('/workflows', {}, WORKFLOWS);
  return (
    <>
      <PageHeader title="Workflows">{workflows.data && summaryOf(workflows.data.workflows)}</PageHeader>
      <section class="sheet">
        <Loaded reading={workflows} what="workflows">
          {(data) => {
            const versions = versionsOf(data.workflows);
            return (
              <Table
                caption="Workflow versions"
                columns={columnsFor(versions)}
                rows={versions}
                keyOf={({ partition, name, version }) => `${partition} ${name} ${version}`}
                empty="No workflows yet. They appear when a worker registers them."
              />
            );
          }}
        </Loaded>
      </section>
    </>
  );
}

function summaryOf(workflows: Workflow[]): string {
  const stranded = versionsOf(workflows).filter((version) => version.stranded);
  const names = [...new Set(stranded.map(({ name, version }) => `${name}@v${version}`))];
  if (names.length) return `${listOf(names)}: open runs but no worker`;
  const paused = new Set(workflows.filter((workflow) => workflow.paused_since).map(({ name }) => name));
  if (paused.size) return `${listOf([...paused])}: paused`;
  const count = new Set(workflows.map((workflow) => workflow.name)).size;
  return `${plural(count, 'workflow')} · every version with open runs has a worker`;
}

type Version = Workflow['versions'][number] & Omit<Workflow, 'versions'>;

/** All versions, the newest of each workflow first. */
function versionsOf(workflows: Workflow[]): Version[] {
  return workflows.flatMap(({ versions, ...workflow }) =>
    versions.toReversed().map((version) => ({ ...workflow, ...version })),
  );
}

function makeDefault({ name, current }: Pick<Version, 'name' | 'current'>, version: number) {
  perform(
    `change the default version of ${name}`,
    () => change('put', '/workflows/{name}', { name }, { current: version }),
    () => `New runs of ${name} use v${version}.`,
    { label: `Revert to v${current}`, run: () => makeDefault({ name, current: version }, current) },
  ).finally(refreshReads);
}

function columnsFor(versions: Version[]): Column<Version>[] {
  return [
    { name: 'Status', cell: (version) => <VersionStatus version={version} /> },
    {
      name: 'Version',
      cell: ({ name, version }) => (
        <a data-row href={workflowHref(name)}>
          {`${name}@v${version}`}
        </a>
      ),
    },
    ...partitionColumn(versions),
    { name: 'Queue', kind: 'long', cell: (version) => version.queue },
    {
      name: 'Open runs',
      kind: 'number',
      cell: ({ name, version, open_runs }) => (
        <a href={runsHref({ workflow: name, version })}>{formatNumber(open_runs)}</a>
      ),
    },
    {
      name: 'New runs',
      cell: (version) => (
        <>
          {newRunsOf(version)}{' '}
          {version.current !== version.version && permits('admin') && (
            <Button onClick={() => makeDefault(version, version.version)}>Make default</Button>
          )}
        </>
      ),
    },
  ];
}

export function VersionStatus({ version: { stranded, served } }: { version: Workflow['versions'][number] }) {
  if (stranded) return <Badge icon="alert" tone="attention" label="No worker" />;
  if (served) return <Badge label="Active" />;
  return <Badge icon="hourglass" tone="neutral" label="Inactive" />;
}
