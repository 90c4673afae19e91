import { expect, test } from 'vitest';
import { labelRows, positionOf, tickLabels, ticksOf, timeAxis } from './time-axis';

const SECOND = 1_000;
const DAY = 86_400 * SECOND;

test('the axis is linear if no gap is too long', () => {
  const axis = timeAxis([0, 1_000, 2_000, 3_000]);
  expect(axis).toEqual([{ from: 0, to: 3_000, left: 0, width: 1, isCut: false }]);
  expect(positionOf(axis, 1_500)).toBe(0.5);
});

test('a wait of days leaves room for the steps of milliseconds around it', () => {
  const axis = timeAxis([0, 80, 200, 200 + 3 * DAY, 400 + 3 * DAY]);
  expect(axis.map((section) => section.isCut)).toEqual([false, true, false]);
  expect(positionOf(axis, 200)).toBeGreaterThan(0.4);
  expect(positionOf(axis, 400 + 3 * DAY)).toBeCloseTo(1);
});

test('the sections fill the whole width without gaps or overlaps', () => {
  const axis = timeAxis([0, 50, 50 + DAY, 90 + DAY, 90 + 90 * DAY, 100 + 90 * DAY]);
  let left = 0;
  for (const section of axis) {
    expect(section.left).toBeCloseTo(left);
    left += section.width;
  }
  expect(left).toBeCloseTo(1);
});

test('a moment outside the axis is at its end', () => {
  const axis = timeAxis([1_000, 2_000]);
  expect([positionOf(axis, 0), positionOf(axis, 9_000)]).toEqual([0, 1]);
});

test('a single moment has no axis', () => {
  expect(timeAxis([5])).toEqual([]);
  expect(positionOf([], 5)).toBe(0);
  expect(ticksOf([], 6)).toEqual([]);
});

test('ticks are at round times since the start, and never too close', () => {
  const start = 1_234_567;
  const elapsed = ticksOf(timeAxis([start, start + 2_900]), 6).map((tick) => tick.elapsedMs);
  expect(elapsed).toEqual([0, 500, 1_000, 1_500, 2_000, 2_500]);
  for (const length of [3, 70, 999, 61_000, 5 * DAY, 400 * DAY]) {
    expect(ticksOf(timeAxis([0, length]), 6).length).toBeLessThanOrEqual(7);
  }
});

test('labels that would overlap are on different rows', () => {
  const labels = [0.1, 0.15, 0.2, 0.35, 0.36].map((left) => ({ left, width: 0.2 }));
  expect(labelRows(labels)).toEqual([0, 1, 2, 0, 1]);
});

test('no two ticks have the same label, however long the wait before them was', () => {
  const labelsAfter = (waitMs: number, restMs: number) =>
    tickLabels(ticksOf(timeAxis([0, 10, waitMs, waitMs + restMs / 2, waitMs + restMs]), 6));
  expect(labelsAfter(110 * SECOND, 600)).toEqual(['1 min 50 s', '+200 ms', '+400 ms', '+600 ms']);
  expect(tickLabels(ticksOf(timeAxis([0, 2_000]), 2))).toEqual(['0', '1 s', '2 s']);
  for (const waitMs of [3 * SECOND, 20 * SECOND, 7_200 * SECOND, 90 * DAY]) {
    for (const restMs of [40, 900, 70 * SECOND, DAY]) {
      const labels = labelsAfter(waitMs, restMs);
      expect(labels).toEqual([...new Set(labels)]);
    }
  }
});

test('a slow step is never cut, so it is wider than a quick one', () => {
  const axis = timeAxis([0, 22, 1_522, 1_522 + DAY], [{ from: 22, to: 1_522 }]);
  expect(axis.map((section) => section.isCut)).toEqual([false, true]);
  expect(positionOf(axis, 1_522)).toBeGreaterThan(60 * positionOf(axis, 22));
});
