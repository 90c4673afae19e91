import { expect, test } from 'vitest';
import {
  formatAge,
  formatApiDuration,
  formatDuration,
  formatMoment,
  formatScheduled,
  formatTime,
} from './time';

test('a duration has its two largest units', () => {
  const durations = [0, 850, 1_500, 9_960, 59_000, 60_000, 3_725_000, 252_000_000];
  const texts = ['0 ms', '850 ms', '1.5 s', '10 s', '59 s', '1 min', '1 h 2 min', '2 d 22 h'];
  expect(durations.map(formatDuration)).toEqual(texts);
});

test('an age has one unit', () => {
  const ages = [400, 59_999, 3_599_000, 47 * 3_600_000, 49 * 3_600_000];
  expect(ages.map(formatAge)).toEqual(['just now', '59 s ago', '59 min ago', '47 h ago', '2 d ago']);
});

test('durations of the API are written like all others', () => {
  const texts = ['250 ms', '10 s', '1 min 30 s', '5 min', '2 h', '3 d'];
  expect(['250ms', '10s', '90s', '5m', '2h', '3d'].map(formatApiDuration)).toEqual(texts);
});

test('a moment is written with its milliseconds and its time zone', () => {
  const moment = '2026-03-01T09:30:00.250Z';
  expect(formatMoment(moment)).toBe('1 Mar 2026, 09:30:00.250 UTC');
  expect([formatTime(moment, false), formatTime(moment, true)]).toEqual([
    '09:30:00.250',
    '1 Mar, 09:30:00.250',
  ]);
});

test('a time of a schedule is written on the clock of that schedule', () => {
  const texts = {
    '2026-12-23T09:00:00+01:00': 'Wed, 23 Dec 2026, 09:00 UTC+1',
    '2026-12-23T23:30:15.512-03:30': 'Wed, 23 Dec 2026, 23:30:15 UTC-3:30',
    '2026-12-23T00:00:00+00:00': 'Wed, 23 Dec 2026, 00:00 UTC',
    '2026-12-23T09:00:00': 'Wed, 23 Dec 2026, 09:00',
  };
  expect(Object.keys(texts).map(formatScheduled)).toEqual(Object.values(texts));
});
