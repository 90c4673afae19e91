/** Fills in the setting `logs.link`, as `node/src/settings/logs_link.rs` does for the attempts that the cluster stores. */

export interface LoggedAttempt {
  run: string;
  workflow: string;
  step: string;
  attempt: number;
  startedMs: number;
  endedMs: number;
}

/** The clocks of workers and of the system that keeps their logs differ from that of the cluster. */
const MARGIN_MS = 60_000;

export function logsLink(template: string, { startedMs, endedMs, ...names }: LoggedAttempt): string {
  const [from_ms, to_ms] = [Math.max(0, startedMs - MARGIN_MS), endedMs + MARGIN_MS];
  const [from, to] = [new Date(from_ms).toISOString(), new Date(to_ms).toISOString()];
  const values: Record<string, string | number> = { ...names, from, to, from_ms, to_ms };
  return template.replace(/\{\{(.*?)\}\}/g, (_, placeholder: string) => {
    const [name = '', ...options] = placeholder.split('|');
    return encoded(options.reduce(quoted, String(values[name.trim()] ?? '')));
  });
}

function quoted(value: string): string {
  return value.replace(/[\\"]/g, '\\$&');
}

function encoded(value: string): string {
  const asHex = (character: string) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`;
  return encodeURIComponent(value).replace(/[.!~*'()]/g, asHex);
}
