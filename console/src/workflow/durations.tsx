/** How long the runs and steps of a workflow have taken, how often they have failed, and what was deployed meanwhile. */
import { useState } from 'preact/hooks';
import { useLocation } from 'preact-iso/router';
import type { WorkflowHistory } from '../api/types';
import { useRead } from '../api/use-read';
import { Button } from '../components/button';
import { Checkbox } from '../components/fields';
import { Empty, Loaded } from '../components/loaded';
import { Section } from '../components/section';
import { type Column, numberColumn, Table } from '../components/table';
import { ClockTime } from '../components/time';
import { type Figures, mostTelling, PERIODS, type Period, type Row, rowsOf } from '../lib/cluster/durations';
import { workflowHref } from '../lib/cluster/versions';
import { formatNumber } from '../lib/format/text';
import { formatDuration } from '../lib/format/time';
import { DurationChart } from './duration-chart';
import '../style/history.css';
import '../style/durations.css';

const INTERVAL_MS = 5_000;
const DEPLOYS_SHOWN_AT_FIRST = 8;

export function Durations({ workflow }: { workflow: string }) {
  const { query, route } = useLocation();
  const period = PERIODS.find((known) => known === query.last) ?? 'hour';
  const [isTable, setIsTable] = useState(false);
  const [chosen, choose] = useState<string>();
  const reading = useRead(
    '/workflows/{name}/history',
    { name: workflow, last: period },
    { everyMs: INTERVAL_MS },
  );
  const controls = (
    <div class="history-controls">
      <div class="buttons" role="group" aria-label="Period">
        {PERIODS.map((last) => (
          <Button
            key={last}
            aria-pressed={last === period}
            onClick={() => route(`${workflowHref(workflow)}?last=${last}`, true)}
          >
            Last {last}
          </Button>
        ))}
      </div>
      <Checkbox label="Table view" isChecked={isTable} onToggle={setIsTable} />
    </div>
  );
  return (
    <Section title="Durations" aside={controls}>
      <Loaded reading={reading} what="the durations">
        {(history) => (
          <>
            <Series {...{ history, period, isTable, chosen, choose }} />
            <Deploys history={history} />
          </>
        )}
      </Loaded>
    </Section>
  );
}

interface SeriesProps {
  history: WorkflowHistory;
  period: Period;
  isTable: boolean;
  /** The key of the row that the chart shows. */
  chosen: string | undefined;
  choose: (key: string) => void;
}

function Series({ history, period, isTable, chosen, choose }: SeriesProps) {
  const rows = rowsOf(history).filter(({ total }) => total.count > 0);
  const shown = rows.find(({ key }) => key === chosen) ?? mostTelling(rows);
  if (!shown) return <Empty>No run and no step has ended in the last {period}.</Empty>;
  const columns: Column<Row>[] = [
    {
      name: 'Step',
      kind: 'name',
      cell: ({ key, label }) => (
        <Button class="quiet" aria-pressed={key === shown.key} onClick={() => choose(key)}>
          {label}
        </Button>
      ),
    },
    { name: 'Change', kind: 'long', cell: Change },
    ...figureColumns<Row>(({ total }) => total),
  ];
  return (
    <>
      {isTable ? (
        <Table
          kind="history-table"
          caption={`${shown.label} in each interval`}
          columns={INTERVAL_COLUMNS}
          rows={shown.intervals.toReversed()}
          keyOf={({ from }) => from}
        />
      ) : (
        <DurationChart history={history} period={period} row={shown} />
      )}
      <Table
        kind="history-table steps"
        caption="Durations of each step"
        columns={columns}
        rows={rows}
        keyOf={({ key }) => key}
      />
    </>
  );
}

function figureColumns<T>(figuresOf: (row: T) => Figures): Column<T>[] {
  const duration = (name: string, field: 'median_ms' | 'p95_ms' | 'longest_ms'): Column<T> => ({
    name,
    kind: 'number',
    cell: (row) => formatDuration(figuresOf(row)[field]),
  });
  return [
    numberColumn('Ended', (row) => figuresOf(row).count),
    numberColumn('Failed', (row) => figuresOf(row).failed),
    duration('Median', 'median_ms'),
    duration('95th percentile', 'p95_ms'),
    duration('Longest', 'longest_ms'),
  ];
}

const INTERVAL_COLUMNS: Column<Figures>[] = [
  { name: 'From', kind: 'name', cell: ({ from }) => <ClockTime at={from} /> },
  ...figureColumns<Figures>((figures) => figures),
];

function Change({ slowdown }: Row) {
  if (!slowdown) return null;
  const { factor, before_ms, after_ms, from } = slowdown;
  return (
    <>
      <strong class="slower">{formatNumber(factor)} times slower</strong> at <ClockTime at={from} />, from{' '}
      {formatDuration(before_ms)} to {formatDuration(after_ms)}
    </>
  );
}

function Deploys({ history: { builds, rollouts } }: { history: WorkflowHistory }) {
  const [showsAll, setShowsAll] = useState(false);
  const all = [
    ...builds.map(({ name, queue, arrived, left }) => ({
      at: arrived,
      left,
      text: `Build ${name} arrived on queue ${queue}`,
    })),
    ...rollouts.map(({ at, version, percent }) => ({
      at,
      left: null,
      text: `v${version} got ${percent}% of the new runs`,
    })),
  ].sort((a, b) => b.at.localeCompare(a.at));
  if (!all.length) return null;
  const shown = showsAll ? all : all.slice(0, DEPLOYS_SHOWN_AT_FIRST);
  return (
    <>
      <ul class="lines deploys" aria-label="Builds and versions, the newest first">
        {shown.map(({ at, left, text }) => (
          <li key={at + text}>
            <span class="name">{text}</span>
            <span class="faint">
              <ClockTime at={at} />
              {left && (
                <>
                  , left <ClockTime at={left} />
                </>
              )}
            </span>
          </li>
        ))}
      </ul>
      {shown.length < all.length && <Button onClick={() => setShowsAll(true)}>Show earlier ones</Button>}
    </>
  );
}
