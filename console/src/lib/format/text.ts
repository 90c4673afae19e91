/** Numbers, lists and words as people write them. */

/** The API sends large integers as strings. */
export function toNumber(value: string | number | null | undefined): number {
  return Number(value ?? 0);
}

export function sum(numbers: number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}

/** `12,345`. */
export function formatNumber(value: string | number | null | undefined): string {
  return toNumber(value).toLocaleString('en');
}

/** `1 run`, `2 runs`. */
export function plural(value: string | number, one: string, other = `${one}s`): string {
  return `${formatNumber(value)} ${toNumber(value) === 1 ? one : other}`;
}

export function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** `a`, `a and b`, `a, b and c`. */
export function listOf(parts: string[], conjunction: 'and' | 'or' = 'and'): string {
  if (parts.length < 2) return parts.join('');
  return `${parts.slice(0, -1).join(', ')} ${conjunction} ${parts.at(-1)}`;
}

/** `a · b · c`, without empty parts. */
export function joined(parts: (string | null | undefined | false)[]): string {
  return parts.filter(Boolean).join(' · ');
}

const SIZE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];

/** `512 B`, `1.5 MiB`. */
export function formatSize(bytes: string | number): string {
  const power = Math.max(
    0,
    SIZE_UNITS.findLastIndex((_, index) => toNumber(bytes) >= 1024 ** index),
  );
  return `${Number((toNumber(bytes) / 1024 ** power).toFixed(1))} ${SIZE_UNITS[power]}`;
}

/** The message of a failure, without the last line in which it has its details as JSON. */
export function withoutDetails(message: string): string {
  return message.replace(/\n\{("holdfast\.details":.*|…)$/, '');
}

export function failureText({ code, message }: { code: string; message: string }): string {
  return `${code}: ${withoutDetails(message)}`;
}
