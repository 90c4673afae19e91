/** The attempts of a step and of its undo, or those of the items of a map. */

import { isAbout } from '../api/refresh';
import type { Run } from '../api/types';
import { useRead } from '../api/use-read';
import { Badge } from '../components/badge';
import { Loaded } from '../components/loaded';
import { LogsLink, useLogsTemplate } from '../components/logs-link';
import { LongText } from '../components/long-text';
import { type Column, Table } from '../components/table';
import { now } from '../components/time';
import { joined } from '../lib/format/text';
import { formatDuration, formatMoment, formatTime, isToday } from '../lib/format/time';
import { logsLink } from '../lib/links/logs-link';
import {
  type AttemptRow,
  attemptRows,
  errorOf,
  type FailedAttempt,
  splitAtGaps,
} from '../lib/run/attempt-rows';
import type { Lane } from '../lib/timeline/timeline';

/** The cluster keeps as many of the first and of the last failed attempts of each step. */
const [FIRST_KEPT, LAST_KEPT] = [3, 10];
const ITEM_ATTEMPTS_MAX = 50;

interface Props {
  run: Run;
  lane: Lane;
  undo: Lane | undefined;
}

export function Attempts({ run: { id, generation, workflow }, lane, undo }: Props) {
  const template = useLogsTemplate();
  // The items of a map have the entries after that of the map.
  const isOwn = ({ entry }: FailedAttempt) =>
    entry >= lane.entry && entry <= lane.entry + (lane.items?.all ?? 0);
  const params = { id, generation, entry: lane.items ? undefined : lane.entry };
  const reading = useRead('/runs/{id}/attempts', params, { on: isAbout(id) });
  const table = (caption: string, all: FailedAttempt[], of: Lane | undefined) => {
    const newest = lane.items ? ofItems(all, lane) : all.toSorted(byEnd);
    const linkOf = ({ name = of?.name ?? '', attempt, started, duration_ms }: AttemptRow) => {
      const startedMs = started ? Date.parse(started) : (of?.from ?? 0);
      const endedMs = duration_ms === undefined ? (of?.to ?? now.value) : startedMs + duration_ms;
      return template && logsLink(template, { run: id, workflow, step: name, attempt, startedMs, endedMs });
    };
    const rows = attemptRows(newest, of);
    return (
      <>
        <h3>{caption}</h3>
        <Table
          kind="attempts"
          caption={caption}
          columns={columnsFor(lane, linkOf)}
          rows={lane.items ? rows : splitAtGaps(rows)}
          keyOf={(row) => `${row.entry} ${row.kind} ${row.attempt}`}
          empty="No failed attempts are stored."
        />
        {/* The nodes have forgotten the attempt that has completed the step. */}
        {!rows.length && <LogsLink to={linkOf({ attempt: Math.max(1, lane.attempts) })} />}
        {newest.length < all.length && <p class="hint">These are {newest.length} of those that failed.</p>}
        {!lane.items && all.length >= FIRST_KEPT + LAST_KEPT && (
          <p class="hint">
            The cluster keeps the first {FIRST_KEPT} and the last {LAST_KEPT} that failed.
          </p>
        )}
      </>
    );
  };
  return (
    <Loaded reading={reading} what="the attempts">
      {({ attempts }) => {
        const failed = attempts.filter(isOwn);
        const ofUndo = failed.filter(({ kind }) => kind === 'undo');
        const ofStep = failed.filter(({ kind }) => kind !== 'undo');
        const undoName = undo?.name ?? ofUndo[0]?.name;
        return (
          <>
            {table('Attempts', ofStep, lane)}
            {undoName && table(`Attempts of the undo ${undoName}`, ofUndo, undo)}
          </>
        );
      }}
    </Loaded>
  );
}

const byEnd = (a: FailedAttempt, b: FailedAttempt) => a.ended.localeCompare(b.ended);

/** Those of the items that have failed for good come first, and then the last ones of the others. */
function ofItems(attempts: FailedAttempt[], { failedItems }: Lane): FailedAttempt[] {
  const failed = new Set(failedItems.map(({ entry }) => entry));
  const first = attempts.filter(({ entry }) => failed.has(entry)).slice(0, ITEM_ATTEMPTS_MAX);
  const others = attempts.filter(({ entry }) => !failed.has(entry)).sort(byEnd);
  return [...first, ...others.slice(Math.max(0, others.length + first.length - ITEM_ATTEMPTS_MAX))];
}

function columnsFor(lane: Lane, linkOf: (row: AttemptRow) => string | undefined): Column<AttemptRow>[] {
  const duration = (ms: number | null | undefined) => (ms == null ? '–' : formatDuration(ms));
  const subjectOf = ({ entry = 0, kind, name }: AttemptRow) =>
    joined([lane.items && `item ${entry - lane.entry - 1}`, kind === 'probe' && `probe ${name}`]);
  return [
    { name: 'Attempt', kind: 'number', cell: (row) => <strong>{row.attempt}</strong> },
    {
      name: 'Time',
      cell: ({ started }) =>
        started ? (
          <time dateTime={started} title={formatMoment(started)}>
            {formatTime(started, !isToday(started))}
          </time>
        ) : (
          '–'
        ),
    },
    { name: 'Duration', kind: 'number', cell: (row) => duration(row.duration_ms) },
    { name: 'Wait', kind: 'number', cell: (row) => duration(row.wait_ms) },
    {
      name: 'Worker',
      cell: (row) => (
        <>
          {row.worker ?? '–'} {row.build && <div class="faint name">build {row.build}</div>}
          <LogsLink to={linkOf(row)} />
        </>
      ),
    },
    {
      name: 'Result',
      kind: 'long',
      cell: (row) => {
        if (row.state === 'running') return <Badge icon="play" tone="active" label={row.state} />;
        return row.state ? (
          <Badge label={row.state} />
        ) : (
          <>
            <LongText text={joined([subjectOf(row), errorOf(row)])} />
            {row.traceback && (
              <details class="traceback">
                <summary>Traceback</summary>
                <pre>{row.traceback}</pre>
              </details>
            )}
          </>
        );
      },
    },
  ];
}
