/** Links into the logs of the company, if the setting `logs.link` says where they are. */
import { useRead } from '../api/use-read';

const INTERVAL_MS = 60_000;

export function useLogsTemplate(): string | undefined {
  const { data } = useRead('/cluster/settings', {}, { everyMs: INTERVAL_MS });
  return data?.settings.find(({ name, is_set }) => name === 'logs.link' && is_set)?.value ?? undefined;
}

/** Nodes accept only such templates, but a link must never run a script. */
export function LogsLink({ to }: { to: string | null | undefined }) {
  if (!to || !/^https?:\/\//i.test(to)) return null;
  return (
    <a href={to} target="_blank" rel="noreferrer">
      Logs
    </a>
  );
}

/** The logs of the attempt at this step that has failed last in a run. */
export function LogsOfLastFailure({ id, step }: { id: string; step: string | null }) {
  const hasLogs = !!useLogsTemplate() && !!step;
  const { data } = useRead(hasLogs ? '/runs/{id}/attempts' : null, { id }, { everyMs: INTERVAL_MS });
  const ofStep = data?.attempts.filter(({ name }) => name === step);
  return <LogsLink to={ofStep?.sort((a, b) => a.ended.localeCompare(b.ended)).at(-1)?.logs_link} />;
}
