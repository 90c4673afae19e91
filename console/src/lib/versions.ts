/** Versions of workflows, and which new runs use them. */
import type { Status, Workflow } from '../api/types';
import { href, pathWith } from './base-path';

type Version = Pick<Workflow, 'current' | 'ramp'> & { version: number };

/** Such as `order@v2`. A child run has no version while it waits for the first worker of its workflow. */
export function versionOf({ workflow, version }: { workflow: string; version: number }): string {
  return version ? `${workflow}@v${version}` : workflow;
}

/** `Default`, or a share such as `10%` while a version gets only some of the new runs. */
export function newRunsOf({ current, ramp, version }: Version): string {
  if (version === current) return ramp ? `Default, ${100 - ramp.percent}%` : 'Default';
  return ramp?.version === version ? `${ramp.percent}%` : '';
}

export function workflowHref(name: string): string {
  return href(pathWith('/workflows/{name}', { name }));
}

/** A run has a `reason`, and a run in a list with `explain=true` has a `sentence`. */
interface Explained {
  status: Status;
  reason?: string | null;
  sentence?: string | null;
}

/**
 * Whether a run is quarantined because the code of the workers does not fit its journal. Resuming it does not help, and the page of its
 * workflow says what does. Nodes store these words, so they do not change.
 */
export function needsOtherCode({ status, reason, sentence }: Explained): boolean {
  return status === 'quarantined' && /^(quarantined: )?replay diverged at /.test(reason ?? sentence ?? '');
}
