/** Tables of runs, with the reason for each status. */
import type { ComponentChildren } from 'preact';
import { RUN_DETAILS } from '../api/refresh';
import type { Params, RunSummary } from '../api/types';
import { useRead } from '../api/use-read';
import { runHref } from '../lib/filters';
import { shownStatus } from '../lib/status';
import { capitalize } from '../lib/text';
import { versionOf } from '../lib/versions';
import { StatusBadge } from './badge';
import { Loaded } from './loaded';
import { Section } from './section';
import { type Column, type RowGroup, Table } from './table';
import { Ago, Duration } from './time';

const COLUMNS: Column<RunSummary>[] = [
  { name: 'Status', kind: 'run-status', cell: (run) => <StatusBadge status={shownStatus(run)} /> },
  { name: 'Run', kind: 'run-id', cell: (run) => <RunLink id={run.id} /> },
  {
    name: 'Status detail',
    kind: 'long',
    cell: (run) => <p class="detail">{capitalize(run.sentence ?? '')}</p>,
  },
  { name: 'Workflow', kind: 'run-workflow wide faint', cell: versionOf },
  {
    name: 'Started',
    kind: 'number',
    // The link that covers the row would hide the tooltip with the exact time.
    cell: (run) => (
      <a class="above" href={runHref(run.id)} tabIndex={-1}>
        <Ago at={run.started} />
      </a>
    ),
  },
  {
    name: 'Duration',
    kind: 'number wide faint',
    cell: (run) => <Duration from={run.started} to={run.ended} />,
  },
];

interface Props {
  caption: string;
  runs: RunSummary[] | RowGroup<RunSummary>[];
  empty?: string | undefined;
  /** A column before the others. */
  first?: Column<RunSummary>;
}

export function RunTable({ runs, first, ...props }: Props) {
  const columns = first ? [first, ...COLUMNS] : COLUMNS;
  return <Table kind="runs" columns={columns} rows={runs} keyOf={(run) => run.id} {...props} />;
}

interface SectionProps {
  title: string;
  query: Params<'get', '/runs'>;
  /** A link to more runs. */
  link?: ComponentChildren;
  empty?: string;
}

export function RunsSection({ title, query, link, empty }: SectionProps) {
  const runs = useRead('/runs', { ...query, explain: true }, RUN_DETAILS);
  return (
    <Section title={title} aside={link}>
      <Loaded reading={runs} what="runs">
        {({ runs, next_page_token }) => (
          <>
            <RunTable caption={title} runs={runs} empty={empty} />
            {!link && next_page_token && <p class="faint">Showing the newest {runs.length}.</p>}
          </>
        )}
      </Loaded>
    </Section>
  );
}

export function RunLink({ id }: { id: string }) {
  return (
    <a class="id" data-row href={runHref(id)}>
      {id}
    </a>
  );
}
