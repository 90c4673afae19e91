import { afterEach, expect, test, vi } from 'vitest';
import type { RunHistory } from '../../api/types';
import {
  axisMax,
  byOutcome,
  byWorkflow,
  clockTime,
  countsText,
  filtersOf,
  intervalsOf,
  type Span,
  spanText,
  timeTicks,
  wholeSpan,
} from './history';

const NONE = byOutcome([]);
const HOUR: RunHistory = {
  from: '2026-03-01T09:07:00Z',
  until: '2026-03-01T10:07:00Z',
  interval_seconds: 60,
  counting: true,
  counts: [
    { ...NONE, from: '2026-03-01T09:07:00Z', workflow: 'order', completed: 40 },
    { ...NONE, from: '2026-03-01T09:07:00Z', workflow: 'refund', timed_out: 2 },
    { ...NONE, from: '2026-03-01T10:06:00Z', workflow: 'order', completed: 1_200 },
  ],
};
const FIRST = intervalsOf(HOUR)[0] as Span;

afterEach(() => vi.unstubAllEnvs());

test('an hour has sixty intervals, also if runs have ended in only two of them', () => {
  const texts = intervalsOf(HOUR).map(countsText);
  expect(texts).toEqual(['40 completed, 2 timed out', ...Array(58).fill('no runs'), '1,200 completed']);
});

test('the chart of a workflow has only its runs', () => {
  expect(countsText(wholeSpan(intervalsOf(HOUR, 'refund')))).toBe('2 timed out');
});

test('workflows with failures come first, each with the sum of its intervals', () => {
  expect(byWorkflow(HOUR.counts)).toEqual([
    { ...NONE, workflow: 'refund', timed_out: 2 },
    { ...NONE, workflow: 'order', completed: 1_240 },
  ]);
});

test('the vertical axis ends at a round number whose half is a whole one', () => {
  expect([0, 1, 3, 9, 10, 11, 21, 61, 1_200].map(axisMax)).toEqual([2, 2, 4, 10, 10, 20, 30, 80, 2_000]);
});

test('the time axis has round times on the clock of the reader', () => {
  expect(timeTicks(wholeSpan(intervalsOf(HOUR)), 'hour').map(clockTime)).toEqual([
    '09:15',
    '09:30',
    '09:45',
    '10:00',
  ]);
  vi.stubEnv('TZ', 'Asia/Kathmandu');
  const day = { ...FIRST, untilMs: FIRST.fromMs + 24 * 3_600_000 };
  expect(timeTicks(day, 'day').map(clockTime)).toEqual(['18:00', '00:00', '06:00', '12:00']);
});

test('an interval of another day says so', () => {
  expect(spanText(FIRST, FIRST.untilMs)).toBe('09:07 to 09:08');
  expect(spanText(FIRST, Date.parse('2026-03-02T08:00:00Z'))).toBe('Sun 09:07 to 09:08');
});

test('a count leads to the runs that have ended in its interval', () => {
  expect(filtersOf(FIRST, 'timed_out', 'refund')).toEqual({
    status: 'timed_out',
    workflow: 'refund',
    ended_after: '2026-03-01T09:07:00.000Z',
    ended_before: '2026-03-01T09:08:00.000Z',
  });
});
