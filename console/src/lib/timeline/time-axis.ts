/**
 * The time axis of a run. Steps take milliseconds and waits take days, and one picture has to show both.
 *
 * The axis is linear, except for long waits which would leave no room for the rest. Those are cut: they have a fixed width, with their
 * duration written on them. A time in which a step runs is never cut, so a slow step is always wider than a quick one.
 */
import { formatDuration } from '../format/time';

export interface AxisSection {
  from: number;
  to: number;
  /** The position and the width are fractions of the whole axis. */
  left: number;
  width: number;
  isCut: boolean;
}

/** A gap is cut when it is longer than this many times everything that is left. */
const CUT_FACTOR = 1.5;
const CUT_WIDTH = 0.12;
const CUTS_MAX = 4;

/** The sections between the moments at which something happened. `work` has the times in which steps ran. */
export function timeAxis(moments: number[], work: Gap[] = []): AxisSection[] {
  const sorted = [...new Set(moments)].sort((a, b) => a - b);
  const gaps = sorted.slice(1).map((to, index) => ({ from: sorted[index] as number, to }));
  if (!gaps.length) return [];
  const cut = cutGaps(gaps, work);
  const linearMs = totalMs(gaps.filter((gap) => !cut.has(gap)));
  const linearWidth = 1 - cut.size * CUT_WIDTH;
  const sections: AxisSection[] = [];
  let left = 0;
  for (const gap of gaps) {
    const isCut = cut.has(gap);
    const width = isCut ? CUT_WIDTH : ((gap.to - gap.from) / linearMs) * linearWidth;
    const previous = sections.at(-1);
    if (previous && !previous.isCut && !isCut) {
      previous.to = gap.to;
      previous.width += width;
    } else {
      sections.push({ ...gap, left, width, isCut });
    }
    left += width;
  }
  return sections;
}

type Gap = Pick<AxisSection, 'from' | 'to'>;

function totalMs(gaps: Gap[]): number {
  return gaps.reduce((total, gap) => total + gap.to - gap.from, 0);
}

function cutGaps(gaps: Gap[], work: Gap[]): Set<Gap> {
  const cut = new Set<Gap>();
  let remainingMs = totalMs(gaps);
  for (const gap of [...gaps].sort((a, b) => totalMs([b]) - totalMs([a]))) {
    const othersMs = remainingMs - totalMs([gap]);
    if (othersMs <= 0 || totalMs([gap]) < CUT_FACTOR * othersMs || cut.size === CUTS_MAX) break;
    if (work.some(({ from, to }) => from < gap.to && gap.from < to)) continue;
    cut.add(gap);
    remainingMs = othersMs;
  }
  return cut;
}

/** The position of a moment, from 0 to 1. */
export function positionOf(sections: AxisSection[], moment: number): number {
  const section = sections.findLast((s) => s.from <= moment) ?? sections[0];
  if (!section) return 0;
  const fraction = (moment - section.from) / (section.to - section.from);
  return section.left + section.width * Math.min(1, Math.max(0, fraction));
}

export interface Tick {
  moment: number;
  /** Since the start of the axis. */
  elapsedMs: number;
}

const ROUND = [1, 2, 5, 10, 20, 50, 100, 200, 500];
const MINUTES = [1, 5, 15, 60, 360, 1_440, 10_080];
const INTERVALS_MS = [
  ...ROUND,
  ...ROUND.map((seconds) => seconds * 1_000),
  ...MINUTES.map((minutes) => minutes * 60_000),
].sort((a, b) => a - b);

/** At most `most` ticks at round times, on the widest linear section. */
export function ticksOf(sections: AxisSection[], most: number): Tick[] {
  const start = sections[0]?.from ?? 0;
  const widest = sections.filter((s) => !s.isCut).sort((a, b) => b.width - a.width)[0];
  if (!widest) return [];
  const interval = INTERVALS_MS.find((ms) => (widest.to - widest.from) / ms <= most * widest.width);
  if (!interval) return [];
  const ticks: Tick[] = [];
  const first = Math.ceil((widest.from - start) / interval) * interval;
  for (let elapsedMs = first; start + elapsedMs <= widest.to; elapsedMs += interval)
    ticks.push({ moment: start + elapsedMs, elapsedMs });
  return ticks;
}

/** Each label is the time since the start. If two would be equal, as after a long wait, they count from the first tick. */
export function tickLabels(ticks: Tick[]): string[] {
  const labels = ticks.map(({ elapsedMs }) => (elapsedMs ? formatDuration(elapsedMs) : '0'));
  if (new Set(labels).size === labels.length) return labels;
  const first = ticks[0]?.moment ?? 0;
  return ticks.map(({ moment }, index) => (index ? `+${formatDuration(moment - first)}` : (labels[0] ?? '')));
}

/** The row for each label, so that no label covers another one. Labels have to be in the order of their positions. */
export function labelRows(labels: Pick<AxisSection, 'left' | 'width'>[]): number[] {
  const rowEnds: number[] = [];
  return labels.map(({ left, width }) => {
    const free = rowEnds.findIndex((end) => end <= left);
    const row = free < 0 ? rowEnds.length : free;
    rowEnds[row] = left + width;
    return row;
  });
}
