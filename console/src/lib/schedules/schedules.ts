/** How schedules are described. */
import type { Schedule } from '../../api/types';
import { formatScheduled } from '../format/time';
import { href, pathWith } from '../links/base-path';

export function scheduleHref(name: string): string {
  return href(pathWith('/schedules/{name}', { name }));
}

/** The schedule that has started a run. The ID of the run then has the time after this name, and with several partitions a `~` before it. */
export function scheduleOf(run: string): string | null {
  const time = /^(.+?)~?\/\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{3})?[-+]\d\d:\d\d$/;
  return run.match(time)?.[1] ?? null;
}

type Timing = Pick<Schedule, 'cron' | 'zone' | 'every' | 'from'>;

/** `0 9 * * MON-FRI in Europe/Berlin`, `every 15m`, or `every 14d from Fri, 8 Jan 2027, 09:00 in UTC`. */
export function timesOf({ cron, zone, every, from }: Timing): string {
  return `${cron ?? `every ${every}`}${from ? ` from ${formatScheduled(from)}` : ''}${zone ? ` in ${zone}` : ''}`;
}

/** The alert in `deploy/monitoring/alerts.yml` waits as long. */
const OVERDUE_MS = 15 * 60_000;

/** Whether a schedule should have started a run so long ago that it needs attention. */
export function isOverdue({ overdue_since }: Pick<Schedule, 'overdue_since'>, nowMs: number): boolean {
  return !!overdue_since && nowMs - Date.parse(overdue_since) > OVERDUE_MS;
}

/** A cron expression begins with `@` or with two fields without letters. Any other text is an interval. */
export function timingFrom(text: string, zone: string) {
  return /@|^[^a-z]+ [^a-z ]/i.test(text) ? { cron: text, zone } : { every: text };
}

export const OVERLAP_LABELS: Record<Schedule['overlap'], string> = {
  skip: 'Start no run',
  queue: 'Start one run after it',
  allow: 'Start a run at the same time',
  cancel: 'Cancel it, and then start a run',
};

type Outcome = Schedule['recent'][number]['outcome'];

/** Why a time started no run. */
export const REASONS: Record<Exclude<Outcome, 'started'> | 'superseded', string> = {
  overlapped: 'An earlier run was open.',
  missed: 'The time had passed too long ago.',
  superseded: 'A newer time was due as well.',
  paused: 'The schedule was paused.',
  refused: 'Another run has its ID.',
};
