/** Versions of workflows, and which new runs use them. */
import type { Workflow } from '../../api/types';
import { sum, toNumber } from '../format/text';
import { href, pathWith } from '../links/base-path';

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

/** Such as `New runs use v1`, or `90% of new runs use v1, and 10% use v2`. */
export function describeShares({ current, ramp }: Pick<Workflow, 'current' | 'ramp'>): string {
  if (!ramp) return `New runs use v${current}`;
  return `${100 - ramp.percent}% of new runs use v${current}, and ${ramp.percent}% use v${ramp.version}`;
}

export function openRunsOf({ versions }: Workflow): number {
  return sum(versions.map((version) => toNumber(version.open_runs)));
}

/** One workflow from what each partition has of it, with the newest version first. */
export function overPartitions(parts: Workflow[]): Workflow | undefined {
  const versions = new Map<number, Workflow['versions'][number]>();
  for (const part of parts.flatMap((workflow) => workflow.versions)) {
    const known = versions.get(part.version);
    versions.set(part.version, {
      ...part,
      open_runs: String(toNumber(part.open_runs) + toNumber(known?.open_runs)),
      stranded: part.stranded || !!known?.stranded,
    });
  }
  const paused_since = parts.find((part) => part.paused_since)?.paused_since ?? null;
  return (
    parts[0] && {
      ...parts[0],
      paused_since,
      versions: [...versions.values()].sort((a, b) => b.version - a.version),
    }
  );
}

export function workflowHref(name: string): string {
  return href(pathWith('/workflows/{name}', { name }));
}
