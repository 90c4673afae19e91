/** Times and durations that stay up to date, with the exact time as a tooltip. */
import { signal } from '@preact/signals';
import { formatAge, formatDuration, formatMoment, isToday } from '../lib/format/time';

export const now = signal(Date.now());
setInterval(() => {
  if (!document.hidden) now.value = Date.now();
}, 1_000);

/** `5 min ago`. */
export function Ago({ at }: { at: string }) {
  return (
    <time dateTime={at} title={formatMoment(at)}>
      {formatAge(now.value - Date.parse(at))}
    </time>
  );
}

/** `in 5 min 20 s`. */
export function Until({ at }: { at: string }) {
  const left = Date.parse(at) - now.value;
  return (
    <time dateTime={at} title={formatMoment(at)}>
      {left > 0 ? `in ${formatDuration(left)}` : 'now'}
    </time>
  );
}

/** `5 min 20 s`, until now if there is no end. */
export function Duration({ from, to }: { from: string; to?: string | null }) {
  const end = to ? Date.parse(to) : now.value;
  return <span title={`since ${formatMoment(from)}`}>{formatDuration(end - Date.parse(from))}</span>;
}

/** `1 Mar 2026, 09:30:00`. */
export function Moment({ at }: { at: string }) {
  return (
    <time dateTime={at} title={formatMoment(at)}>
      {new Date(at).toLocaleString('en-GB', { dateStyle: 'medium', timeStyle: 'medium' })}
    </time>
  );
}

/** `13:07`, with the day if it is not today. */
export function ClockTime({ at }: { at: string }) {
  const day = isToday(at) ? {} : ({ day: 'numeric', month: 'short' } as const);
  return (
    <time dateTime={at} title={formatMoment(at)}>
      {new Date(at).toLocaleString('en-GB', { ...day, hour: '2-digit', minute: '2-digit' })}
    </time>
  );
}
