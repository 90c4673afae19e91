/** The numbers of the chart, each with a link to its runs: the legend, a table by workflow, and a table by time. */
import { useState } from 'preact/hooks';
import { Button } from '../components/button';
import { type Column, Table } from '../components/table';
import {
  byOutcome,
  byWorkflow,
  type Counts,
  type Ending,
  filtersOf,
  OUTCOMES,
  type Span,
  spanText,
} from '../lib/cluster/history';
import { statusStyle } from '../lib/format/status';
import { capitalize, formatNumber, plural } from '../lib/format/text';
import { runsHref } from '../lib/lists/filters';

const WORKFLOWS_SHOWN = 5;

/** The runs of one workflow or of all that have ended in a time. */
interface Row {
  name: string;
  span: Span;
  workflow: string | undefined;
  totals: Counts;
}

export function Legend({ span, workflow }: { span: Span; workflow: string | undefined }) {
  const totals = byOutcome(span.counts);
  return (
    <ul class="history-legend" aria-label="Runs by outcome">
      {OUTCOMES.map((outcome) => {
        const text = `${formatNumber(totals[outcome])} ${statusStyle(outcome).label}`;
        return (
          <li key={outcome}>
            <span class={`swatch ended-${outcome}`} />
            {totals[outcome] ? (
              <a href={runsHref(filtersOf(span, outcome, workflow))}>{text}</a>
            ) : (
              <span class="faint">{text}</span>
            )}
          </li>
        );
      })}
    </ul>
  );
}

export function WorkflowTable({ span }: { span: Span }) {
  const [isWhole, setIsWhole] = useState(false);
  const rows = byWorkflow(span.counts).map(
    ({ workflow, ...totals }): Row => ({ name: workflow, span, workflow, totals }),
  );
  const hidden = isWhole ? 0 : rows.length - WORKFLOWS_SHOWN;
  if (!rows.length) return null;
  return (
    <>
      <CountTable
        caption="Ended runs by workflow"
        heading="Workflow"
        rows={hidden > 0 ? rows.slice(0, WORKFLOWS_SHOWN) : rows}
      />
      {hidden > 0 && (
        <Button class="quiet" onClick={() => setIsWhole(true)}>
          Show {plural(hidden, 'more workflow')}
        </Button>
      )}
    </>
  );
}

export function IntervalTable({ intervals, workflow }: { intervals: Span[]; workflow: string | undefined }) {
  const rows = intervals
    .filter(({ counts }) => counts.length > 0)
    .map(
      (span): Row => ({ name: spanText(span, Date.now()), span, workflow, totals: byOutcome(span.counts) }),
    );
  return <CountTable caption="Ended runs by time, newest first" heading="Time" rows={rows.toReversed()} />;
}

function CountTable({ caption, heading, rows }: { caption: string; heading: string; rows: Row[] }) {
  const columns: Column<Row>[] = [
    { name: heading, kind: 'name', cell: ({ name }) => name },
    ...OUTCOMES.map(countColumn),
  ];
  return (
    <Table
      kind="history-table"
      {...{ caption, columns, rows }}
      keyOf={({ name, span }) => `${span.fromMs} ${name}`}
      empty="No runs have ended in this time."
    />
  );
}

function countColumn(outcome: Ending): Column<Row> {
  const { label } = statusStyle(outcome);
  const cell = ({ name, span, workflow, totals }: Row) => {
    const count = formatNumber(totals[outcome]);
    if (!totals[outcome]) return <span class="faint">{count}</span>;
    return (
      <a href={runsHref(filtersOf(span, outcome, workflow))} aria-label={`${count} ${label}, ${name}`}>
        {count}
      </a>
    );
  };
  return { name: capitalize(label), kind: 'number', cell };
}
