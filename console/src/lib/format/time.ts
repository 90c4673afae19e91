/** Durations, dates and times as people write them. `holdfast run explain` writes durations in the same way. */

const SECOND = 1_000;
const MINUTE = 60 * SECOND;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

/** The two largest units: `2 h 10 min`. */
export function formatDuration(ms: number): string {
  const whole = Math.max(0, Math.round(ms));
  if (whole < SECOND) return `${whole} ms`;
  if (whole < 10 * SECOND) return `${Number((whole / SECOND).toFixed(1))} s`;
  const days = Math.floor(whole / DAY);
  const hours = Math.floor(whole / HOUR) % 24;
  const minutes = Math.floor(whole / MINUTE) % 60;
  const seconds = Math.floor(whole / SECOND) % 60;
  if (days) return twoUnits(`${days} d`, hours, 'h');
  if (hours) return twoUnits(`${hours} h`, minutes, 'min');
  if (minutes) return twoUnits(`${minutes} min`, seconds, 's');
  return `${seconds} s`;
}

function twoUnits(large: string, small: number, unit: string): string {
  return small ? `${large} ${small} ${unit}` : large;
}

/** How long ago, in the largest unit: `2 h ago`. */
export function formatAge(ms: number): string {
  if (ms < SECOND) return 'just now';
  if (ms < MINUTE) return `${Math.floor(ms / SECOND)} s ago`;
  if (ms < HOUR) return `${Math.floor(ms / MINUTE)} min ago`;
  if (ms < 2 * DAY) return `${Math.floor(ms / HOUR)} h ago`;
  return `${Math.floor(ms / DAY)} d ago`;
}

const UNITS: Record<string, number> = { ms: 1, s: SECOND, m: MINUTE, h: HOUR, d: DAY };

/** A duration of the API, such as `250ms` or `3d`, as people write it. */
export function formatApiDuration(duration: string): string {
  const [, number, unit = ''] = /^([\d.]+)(\D+)$/.exec(duration) ?? [];
  const unitMs = UNITS[unit];
  return unitMs ? formatDuration(Number(number) * unitMs) : duration;
}

const TIME = {
  hour: '2-digit',
  minute: '2-digit',
  second: '2-digit',
  fractionalSecondDigits: 3,
} satisfies Intl.DateTimeFormatOptions;
const DATE = { day: 'numeric', month: 'short' } satisfies Intl.DateTimeFormatOptions;

/** Everything that is known of a moment, in the time zone of the reader: `1 Mar 2026, 09:30:00.250 UTC`. */
export function formatMoment(iso: string): string {
  return new Date(iso).toLocaleString('en-GB', { ...DATE, year: 'numeric', ...TIME, timeZoneName: 'short' });
}

export function isToday(iso: string): boolean {
  return new Date(iso).toDateString() === new Date().toDateString();
}

/**
 * A time of a schedule, on the clock of that schedule: `2026-12-23T09:00:00+01:00` is `Wed, 23 Dec 2026, 09:00 UTC+1`.
 * The offset may be missing.
 */
export function formatScheduled(iso: string): string {
  const [, clock, sign, hours, minutes] = /^(.*?)(?:Z|([-+])(\d\d):(\d\d))?$/.exec(iso) ?? [];
  const time = new Date(`${clock}Z`);
  const text = time.toLocaleString('en-GB', {
    weekday: 'short',
    ...DATE,
    year: 'numeric',
    hour: '2-digit',
    minute: '2-digit',
    second: time.getUTCSeconds() ? '2-digit' : undefined,
    timeZone: 'UTC',
  });
  if (clock === iso) return text;
  const offset = `${sign}${Number(hours)}:${minutes}`.replace(':00', '');
  return `${text} UTC${Number(hours) || Number(minutes) ? offset : ''}`;
}

/** `09:30:00.250`, or with its day `1 Mar, 09:30:00.250`. */
export function formatTime(iso: string, hasDay: boolean): string {
  return new Date(iso).toLocaleString('en-GB', hasDay ? { ...DATE, ...TIME } : TIME);
}
