// Durations and times as the host reads them.

/** A unit of a {@link Duration}. */
export type DurationUnit =
  | ("ms" | "s" | "m" | "h" | "d" | "w")
  | `${"millisecond" | "second" | "sec" | "minute" | "min" | "hour" | "day" | "week"}${"" | "s"}`;

/** A time span: a number of milliseconds, or a string such as `"500ms"`, `"30s"`, `"1h30m"` or `"3 days"`. */
export type Duration =
  number | `${number}${"" | " "}${DurationUnit}` | `${number}${"w" | "d" | "h" | "m" | "s"}${string}${DurationUnit}`;

const UNITS: [names: RegExp, ms: number][] = [
  [/^(ms|milliseconds?)$/, 1],
  [/^(s|secs?|seconds?)$/, 1000],
  [/^(m|mins?|minutes?)$/, 60_000],
  [/^(h|hours?)$/, 3_600_000],
  [/^(d|days?)$/, 86_400_000],
  [/^(w|weeks?)$/, 604_800_000],
];
const PART = /\s*(\d+(?:\.\d+)?)\s*([a-z]+)\s*/gy;
const MS_MAX = Number.MAX_SAFE_INTEGER;

/**
 * Returns a duration in milliseconds. A part of a millisecond counts as a whole one, and a negative duration as none.
 *
 * @internal
 */
export function ms(duration: Duration): number;
/** @internal */
export function ms(duration: Duration | undefined): number | undefined;
export function ms(duration: Duration | undefined): number | undefined {
  if (duration === undefined) return undefined;
  const exact = typeof duration === "string" ? parseDuration(duration) : duration;
  if (typeof exact !== "number" || Number.isNaN(exact)) {
    const shown = typeof duration === "string" ? JSON.stringify(duration) : String(duration);
    throw new TypeError(
      `${shown} is no duration; write milliseconds as a number, or a string such as "30s" or "3 days"`,
    );
  }
  // 1.1 s are 1100.0000000000002 ms.
  return Math.min(Math.ceil(Math.round(Math.max(exact, 0) * 1000) / 1000), MS_MAX);
}

/**
 * Returns the milliseconds of a string such as `1h30m`, or NaN.
 *
 * @internal
 */
export function parseDuration(text: string): number {
  let total = 0;
  let length = 0;
  for (const [part, count, unit = ""] of text.matchAll(PART)) {
    total += Number(count) * (UNITS.find(([names]) => names.test(unit))?.[1] ?? Number.NaN);
    length += part.length;
  }
  return length > 0 && length === text.length ? total : Number.NaN;
}

/**
 * Returns a time in milliseconds since 1970.
 *
 * @internal
 */
export function epochMs(time: Date): number {
  const sinceEpoch = typeof time?.getTime === "function" ? time.getTime() : Number.NaN;
  if (Number.isNaN(sinceEpoch)) throw new TypeError(`${String(time)} is no valid Date`);
  return Math.max(sinceEpoch, 0);
}
