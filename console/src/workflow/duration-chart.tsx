/** The durations and failures of the runs or of one step in each interval, with a mark for each build and version. */
import type { WorkflowHistory } from '../api/types';
import {
  axisMaxMs,
  deploysOf,
  figuresText,
  type Period,
  positionIn,
  type Row,
  ticksOf,
} from '../lib/cluster/durations';
import { spanText } from '../lib/cluster/history';
import { formatDuration } from '../lib/format/time';
import { labelRows } from '../lib/timeline/time-axis';

/** As in the style sheet: the part of the chart's width that a label may take. */
const LABEL_WIDTH = 0.24;
/** Older marks have only their line if there is no room. The list below the chart names them all. */
const LABEL_ROWS_MAX = 3;

interface Props {
  history: WorkflowHistory;
  period: Period;
  row: Row;
}

export function DurationChart({ history, period, row }: Props) {
  const lengthMs = history.interval_seconds * 1_000;
  const maxMs = axisMaxMs(Math.max(0, ...row.intervals.map(({ p95_ms }) => p95_ms)));
  const left = (atMs: number) => percent(positionIn(history, atMs));
  const deploys = deploysOf(history).reverse();
  const positions = deploys.map(({ at }) => positionIn(history, Date.parse(at)));
  // Labels stand left of their lines, because the newest marks are at the right edge.
  const rows = labelRows(positions.map((position) => ({ left: 1 - position, width: LABEL_WIDTH })));
  const rowCount = Math.min(LABEL_ROWS_MAX, Math.max(-1, ...rows) + 1);
  return (
    <div class="history-chart durations" style={{ '--rows': rowCount }}>
      <p class="history-unit">
        <strong class="name">{row.label}</strong>
        <span>
          <span class="swatch median" /> median
        </span>
        <span>
          <span class="swatch p95" /> 95th percentile
        </span>
        <span>
          <span class="swatch ended-failed" /> share that failed
        </span>
      </p>
      <div class="history-counts" aria-hidden="true">
        {[maxMs, maxMs / 2].map((ms) => (
          <span key={ms}>{formatDuration(ms)}</span>
        ))}
        <span>0</span>
      </div>
      <div class="duration-bars" role="img" aria-label={`${row.label}: ${figuresText(row.total)}`}>
        {row.intervals.map((figures) => {
          const fromMs = Date.parse(figures.from);
          const time = spanText({ fromMs, untilMs: fromMs + lengthMs, counts: [] }, Date.now());
          return (
            <div
              key={fromMs}
              style={{ left: left(fromMs), width: left(Date.parse(history.from) + lengthMs) }}
              title={`${time}: ${figuresText(figures)}`}
            >
              <span class="p95" style={{ height: percent(figures.p95_ms / maxMs) }} />
              <span class="median" style={{ height: percent(figures.median_ms / maxMs) }} />
              {figures.failed > 0 && (
                <span class="ended-failed" style={{ '--share': figures.failed / figures.count }} />
              )}
            </div>
          );
        })}
        {deploys.map(({ at, label }, index) => (
          <p
            key={at + label}
            class={(positions[index] ?? 0) < LABEL_WIDTH ? 'deploy early' : 'deploy'}
            style={{ left: left(Date.parse(at)), '--row': Math.min(rows[index] ?? 0, rowCount - 1) }}
            title={label}
          >
            {(rows[index] ?? 0) < rowCount && <span>{label}</span>}
          </p>
        ))}
      </div>
      <div class="history-times" aria-hidden="true">
        {ticksOf(history, period).map(({ atMs, label }) => (
          <span key={atMs} style={{ left: left(atMs) }}>
            {label}
          </span>
        ))}
      </div>
    </div>
  );
}

function percent(fraction: number): string {
  return `${(fraction * 100).toFixed(2)}%`;
}
