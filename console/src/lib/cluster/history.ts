/** The runs that have ended in the last hour or day, as the bars, axes and totals of a chart. */
import type { RunHistory } from '../../api/types';
import { statusStyle } from '../format/status';
import { formatNumber, sum } from '../format/text';
import type { Filters } from '../lists/filters';

export type Period = 'hour' | 'day';

export const OUTCOMES = ['completed', 'failed', 'timed_out', 'terminated', 'cancelled'] as const;
export type Ending = (typeof OUTCOMES)[number];
export type Counts = Record<Ending, number>;

type WorkflowCounts = Counts & { workflow: string };

/** A time with the runs that have ended in it. */
export interface Span {
  fromMs: number;
  untilMs: number;
  /** A workflow may have several entries. */
  counts: WorkflowCounts[];
}

/** All intervals, including those in which no run has ended. With a workflow, they have only its runs. */
export function intervalsOf(history: RunHistory, workflow?: string): Span[] {
  const [start, lengthMs] = [Date.parse(history.from), history.interval_seconds * 1_000];
  const length = Math.round((Date.parse(history.until) - start) / lengthMs);
  const intervals = Array.from({ length }, (_, index): Span => {
    const fromMs = start + index * lengthMs;
    return { fromMs, untilMs: fromMs + lengthMs, counts: [] };
  });
  for (const count of history.counts) {
    if (workflow && count.workflow !== workflow) continue;
    intervals[Math.floor((Date.parse(count.from) - start) / lengthMs)]?.counts.push(count);
  }
  return intervals;
}

export function wholeSpan(intervals: Span[]): Span {
  const counts = intervals.flatMap((interval) => interval.counts);
  return { fromMs: intervals[0]?.fromMs ?? 0, untilMs: intervals.at(-1)?.untilMs ?? 0, counts };
}

export function byOutcome(counts: Counts[]): Counts {
  return Object.fromEntries(
    OUTCOMES.map((outcome) => [outcome, sum(counts.map((count) => count[outcome]))]),
  ) as Counts;
}

export function totalOf(counts: Counts): number {
  return sum(OUTCOMES.map((outcome) => counts[outcome]));
}

/** Workflows with more failures come first, and then those with more runs. */
export function byWorkflow(counts: WorkflowCounts[]): WorkflowCounts[] {
  const groups = new Map<string, Counts>();
  for (const count of counts)
    groups.set(count.workflow, byOutcome([count, groups.get(count.workflow) ?? byOutcome([])]));
  const failures = ({ failed, timed_out }: Counts) => failed + timed_out;
  return [...groups]
    .map(([workflow, totals]) => ({ workflow, ...totals }))
    .sort(
      (a, b) => failures(b) - failures(a) || totalOf(b) - totalOf(a) || a.workflow.localeCompare(b.workflow),
    );
}

/** The end of the vertical axis: a round number whose half is a whole one. */
export function axisMax(most: number): number {
  const magnitude = 10 ** Math.floor(Math.log10(Math.max(1, most)));
  const ends = [1, 2, 3, 4, 6, 8, 10].map((factor) => factor * magnitude);
  return ends.find((end) => end >= most && end % 2 === 0) ?? most;
}

const QUARTER_MS = 15 * 60_000;
const TICK_MINUTES: Record<Period, number> = { hour: 15, day: 6 * 60 };

/** The round times on the clock of the reader. All time zones differ from UTC by whole quarters of an hour. */
export function timeTicks({ fromMs, untilMs }: Span, period: Period): number[] {
  const ticks = [];
  for (let at = Math.ceil(fromMs / QUARTER_MS) * QUARTER_MS; at <= untilMs; at += QUARTER_MS) {
    const time = new Date(at);
    if ((time.getHours() * 60 + time.getMinutes()) % TICK_MINUTES[period] === 0) ticks.push(at);
  }
  return ticks;
}

export function clockTime(ms: number): string {
  return new Date(ms).toLocaleTimeString('en-GB', { hour: '2-digit', minute: '2-digit' });
}

/** `09:30 to 10:00`, with the day of the week if it begins on another day than today. */
export function spanText({ fromMs, untilMs }: Span, nowMs: number): string {
  const from = new Date(fromMs);
  const isToday = from.toDateString() === new Date(nowMs).toDateString();
  const day = isToday ? '' : `${from.toLocaleDateString('en-GB', { weekday: 'short' })} `;
  return `${day}${clockTime(fromMs)} to ${clockTime(untilMs)}`;
}

/** `40 completed, 2 timed out`. */
export function countsText({ counts }: Span): string {
  const totals = byOutcome(counts);
  const parts = OUTCOMES.filter((outcome) => totals[outcome] > 0).map(
    (outcome) => `${formatNumber(totals[outcome])} ${statusStyle(outcome).label}`,
  );
  return parts.join(', ') || 'no runs';
}

/** The filters of the list with these runs. */
export function filtersOf({ fromMs, untilMs }: Span, status: Ending, workflow?: string): Filters {
  return {
    status,
    workflow,
    ended_after: new Date(fromMs).toISOString(),
    ended_before: new Date(untilMs).toISOString(),
  };
}
