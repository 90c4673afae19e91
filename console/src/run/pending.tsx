/** What a run waits for, if there is more than its summary says. */

import { isWorkerChange } from '../api/refresh';
import type { Run } from '../api/types';
import { useRead } from '../api/use-read';
import { useOverview } from '../components/attention';
import { beginningOf } from '../components/long-text';
import { Section } from '../components/section';
import { now } from '../components/time';
import { plural } from '../lib/format/text';
import { missingStepText, openStepText } from '../lib/run/attempts';

export function Pending({ run }: { run: Run }) {
  const { open, crashes, signals_buffered, workflow, version } = run;
  const queued = open.filter((step) => step.state === 'scheduled');
  const workers = useRead(queued.length ? '/workers' : null, {}, { on: isWorkerChange }).data?.workers;
  const versions = useOverview().data?.workflows ?? [];
  // Steps without a queue of their own use that of the workflow.
  const queue = versions.find((v) => v.name === workflow && v.version === version)?.queue ?? '';
  const lines = [
    ...open.map((step) => openStepText(step, now.value)),
    ...(workers ? queued.map((step) => missingStepText(step, step.queue ?? queue, workers)) : []),
    crashes > 0 && `${plural(crashes, 'worker')} crashed while running it`,
    signals_buffered > 0 && plural(signals_buffered, 'unread signal'),
  ].filter(Boolean);
  if (lines.length < 2) return null;
  return (
    <Section title="Pending">
      <ul class="lines pending">
        {lines.map((line, index) => (
          <li key={index}>{beginningOf(String(line))}</li>
        ))}
      </ul>
    </Section>
  );
}
