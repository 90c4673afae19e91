/** Tables of runs, with the reason for each status. */
import type { ComponentChildren } from 'preact';
import { RUN_DETAILS } from '../api/refresh';
import type { Params, RunSummary } from '../api/types';
import { useRead } from '../api/use-read';
import { versionOf } from '../lib/cluster/versions';
import { shownStatus } from '../lib/format/status';
import { capitalize, plural } from '../lib/format/text';
import { attributeFilter, runHref, runsHref } from '../lib/lists/filters';
import { StatusBadge } from './badge';
import { Loaded } from './loaded';
import { Section } from './section';
import { type Column, type RowGroup, Table } from './table';
import { Ago, Duration, Until } from './time';

/** With more attributes than this, the duration gives way to them. */
const ATTRIBUTES_WITH_DURATION_MAX = 1;

const columnsWith = (attributes: string[]): Column<RunSummary>[] => [
  { name: 'Status', kind: 'run-status', cell: (run) => <StatusBadge status={shownStatus(run)} /> },
  {
    name: 'Run',
    kind: 'run-id',
    cell: (run) => (
      <>
        <RunLink id={run.id} />
        {run.start_count > 1 && <p class="faint">{plural(run.start_count, 'start')}</p>}
      </>
    ),
  },
  {
    name: 'Status detail',
    kind: 'long',
    cell: (run) => (
      <>
        <StatusDetail run={run} />
        <AttributeLine run={run} names={attributes} />
      </>
    ),
  },
  ...attributes.map((name) => ({
    name,
    kind: 'run-attribute wide',
    cell: (run: RunSummary) => <AttributeLink run={run} name={name} />,
  })),
  { name: 'Workflow', kind: 'run-workflow wide faint', cell: versionOf },
  {
    name: 'Started',
    kind: 'number run-started',
    // The link that covers the row would hide the tooltip with the exact time.
    cell: (run) => (
      <a class="above" href={runHref(run.id)} tabIndex={-1}>
        {run.starts ? <Until at={run.starts} /> : <Ago at={run.started} />}
      </a>
    ),
  },
  ...(attributes.length > ATTRIBUTES_WITH_DURATION_MAX ? [] : [DURATION]),
];

const DURATION: Column<RunSummary> = {
  name: 'Duration',
  kind: 'number wide faint',
  cell: (run) => (run.starts ? '–' : <Duration from={run.started} to={run.ended} />),
};

/** The badge says that a run retries or has failed, so its error comes first. */
function StatusDetail({ run: { id, status, retrying, error, sentence } }: { run: RunSummary }) {
  if (!error || !(retrying || status === 'failed')) return <p class="detail">{capitalize(sentence ?? '')}</p>;
  const { message, code, step, next_try } = error;
  return (
    <p class="detail">
      {/* The link that covers the row would hide the tooltip. */}
      <a class="above message" href={runHref(id)} tabIndex={-1} title={message}>
        {message || code}
      </a>
      {[message && code, step].map((part) => part && ` · ${part}`)}
      {retrying && <> · next try {next_try ? <Until at={next_try} /> : 'now'}</>}
    </p>
  );
}

/** Takes the place of the columns of the workflow and the attributes on narrow pages. */
function AttributeLine({ run, names }: { run: RunSummary; names: string[] }) {
  const present = names.filter((name) => Object.hasOwn(run.attributes, name));
  return (
    <p class="attribute-line">
      <span class="faint">{versionOf(run)}</span>
      {present.map((name) => (
        <span key={name}>
          <span class="faint">{name}</span> <AttributeLink run={run} name={name} />
        </span>
      ))}
    </p>
  );
}

function AttributeLink({ run: { attributes }, name }: { run: RunSummary; name: string }) {
  const value = Object.hasOwn(attributes, name) ? attributes[name] : undefined;
  if (value === undefined) return null;
  const filter = attributeFilter(name, value);
  return (
    <a class="above" href={runsHref({ attribute: filter })} tabIndex={-1} title={`All runs with ${filter}`}>
      {String(value)}
    </a>
  );
}

interface Props {
  caption: string;
  runs: RunSummary[] | RowGroup<RunSummary>[];
  empty?: string | undefined;
  /** A column before the others. */
  first?: Column<RunSummary>;
  /** The names of the attributes that are columns. */
  attributes?: string[];
}

export function RunTable({ runs, first, attributes = [], ...props }: Props) {
  const columns = [...(first ? [first] : []), ...columnsWith(attributes)];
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
