import { expect, test } from 'vitest';
import { isOverdue, scheduleOf, timesOf, timingFrom } from './schedules';

test('a text that begins with two fields of numbers is a cron expression, and any other one is an interval', () => {
  expect(timingFrom('0 9 * * MON-FRI', 'UTC')).toEqual({ cron: '0 9 * * MON-FRI', zone: 'UTC' });
  expect(timingFrom('@daily', 'UTC')).toEqual({ cron: '@daily', zone: 'UTC' });
  for (const every of ['15m', '5 minutes', '1h 30m']) expect(timingFrom(every, 'UTC')).toEqual({ every });
});

test('the ID of a run says which schedule has started it', () => {
  expect(scheduleOf('daily/2026-12-21T09:00:00+01:00')).toBe('daily');
  expect(scheduleOf('shop/daily/2026-12-21T09:00:00.512-03:30')).toBe('shop/daily');
  expect(scheduleOf('daily~/2026-12-21T09:00:00+01:00')).toBe('daily');
  for (const other of ['daily', 'daily/7', 'daily/2026-12-21T09:00:00+01:00~ship'])
    expect(scheduleOf(other)).toBeNull();
});

test('the times of a schedule are described with their zone', () => {
  expect(timesOf({ cron: '@daily', zone: 'UTC', every: null, from: null })).toBe('@daily in UTC');
  expect(timesOf({ cron: null, zone: null, every: '15m', from: null })).toBe('every 15m');
  const from = '2027-01-08T09:00:00';
  expect(timesOf({ cron: null, zone: 'UTC', every: '14d', from })).toBe(
    'every 14d from Fri, 8 Jan 2027, 09:00 in UTC',
  );
});

test('a schedule needs attention once a run is overdue for 15 minutes', () => {
  const overdue_since = '2026-12-21T09:00:00Z';
  expect(isOverdue({ overdue_since }, Date.parse('2026-12-21T09:14:00Z'))).toBe(false);
  expect(isOverdue({ overdue_since }, Date.parse('2026-12-21T09:16:00Z'))).toBe(true);
  expect(isOverdue({ overdue_since: null }, Date.now())).toBe(false);
});
