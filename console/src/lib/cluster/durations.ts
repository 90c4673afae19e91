/** The history of a workflow as the columns, axes and marks of a chart. */
import type { DurationSeries, WorkflowHistory } from '../../api/types';
import { formatNumber, joined } from '../format/text';
import { formatDuration } from '../format/time';
import { axisMax, timeTicks } from './history';

export const PERIODS = ['hour', 'day', 'week'] as const;
export type Period = (typeof PERIODS)[number];
export type Figures = DurationSeries['total'];

export interface Row extends DurationSeries {
  /** Differs from those of all other rows, whatever the steps are called. */
  key: string;
  label: string;
}

export function rowsOf({ runs, steps }: WorkflowHistory): Row[] {
  return [
    { ...runs, key: 'runs', label: 'Whole runs' },
    ...steps.map((series) => ({
      ...series,
      key: `step ${series.step ?? ''}`,
      label: series.step ?? 'Other steps',
    })),
  ];
}

/** A step that has become slower says more than the runs, which are slower because of it. */
export function mostTelling(rows: Row[]): Row | undefined {
  return rows.find(({ step, slowdown }) => step && slowdown) ?? rows[0];
}

/** The position of a time, from 0 to 1. */
export function positionIn({ from, until }: WorkflowHistory, atMs: number): number {
  return (atMs - Date.parse(from)) / (Date.parse(until) - Date.parse(from));
}

export interface Deploy {
  at: string;
  label: string;
}

/** Builds that have arrived and versions that were rolled out in the time of the chart, the earliest first. */
export function deploysOf({ builds, rollouts, from }: WorkflowHistory): Deploy[] {
  const deploys = [
    ...builds.map(({ name, arrived }) => ({ at: arrived, label: name })),
    ...rollouts.map(({ at, version, percent }) => ({
      at,
      label: percent < 100 ? `v${version} for ${percent}%` : `v${version}`,
    })),
  ];
  return deploys.filter(({ at }) => at >= from).sort((a, b) => a.at.localeCompare(b.at));
}

const UNITS_MS = [86_400_000, 3_600_000, 60_000, 1_000, 1];

/** The end of the vertical axis, which is a round number in the largest unit that fits. */
export function axisMaxMs(longestMs: number): number {
  const unitMs = UNITS_MS.find((ms) => ms <= longestMs) ?? 1;
  return axisMax(longestMs / unitMs) * unitMs;
}

/** A week has a tick at each midnight. */
export function ticksOf({ from, until }: WorkflowHistory, period: Period): { atMs: number; label: string }[] {
  const span = { fromMs: Date.parse(from), untilMs: Date.parse(until), counts: [] };
  const isWeek = period === 'week';
  const format = isWeek ? ({ weekday: 'short' } as const) : ({ hour: '2-digit', minute: '2-digit' } as const);
  return timeTicks(span, isWeek ? 'day' : period)
    .filter((atMs) => !isWeek || new Date(atMs).getHours() === 0)
    .map((atMs) => ({ atMs, label: new Date(atMs).toLocaleString('en-GB', format) }));
}

export function figuresText({ count, failed, median_ms, p95_ms }: Figures): string {
  return joined([
    `${formatNumber(count)} ended`,
    failed > 0 && `${formatNumber(failed)} failed`,
    `median ${formatDuration(median_ms)}`,
    `95% within ${formatDuration(p95_ms)}`,
  ]);
}
