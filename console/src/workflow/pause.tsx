/** Pauses and resumes all runs of a workflow. */
import { refreshReads } from '../api/cached-read';
import { change } from '../api/client';
import type { Workflow } from '../api/types';
import { Button } from '../components/button';
import { perform } from '../components/notice';

export function PauseButton({ workflow: { name, paused_since } }: { workflow: Workflow }) {
  return (
    <Button onClick={() => setPaused(name, !paused_since)}>
      {paused_since ? 'Resume workflow' : 'Pause workflow'}
    </Button>
  );
}

function setPaused(name: string, isPaused: boolean) {
  const verb = isPaused ? 'pause' : 'resume';
  perform(
    `${verb} ${name}`,
    () => change('post', `/workflows/{name}/${verb}`, { name }),
    () => (isPaused ? `Paused ${name}. Starts are kept, and undos still run.` : `Resumed ${name}.`),
    { label: 'Revert', run: () => setPaused(name, !isPaused) },
  ).finally(refreshReads);
}
