/** What an action for many runs does to each of them, in the words of its confirmation. */
import type { Answer, RepeatedEffect, Run, RunSummary, Status } from '../../api/types';
import { ENDED_STATUSES, OPEN_STATUSES, STUCK_STATUSES } from '../format/status';
import { plural } from '../format/text';
import { attemptedIn, isHeldBack, nameOf } from '../run/attempts';
import { type Filters, statusesOf } from './filters';

export type BulkAction = 'restart' | 'retry' | 'pause' | 'resume' | 'cancel' | 'delete';

interface Action {
  label: string;
  pastTense: string;
  /** Runs with other statuses are left out. */
  statuses: Status[];
  /** What holds for all runs. */
  note: string;
  needsAdmin?: boolean;
}

export const ACTIONS: Record<BulkAction, Action> = {
  restart: {
    label: 'Restart from the failed step',
    pastTense: 'Restarted',
    statuses: ['failed', 'timed_out', 'cancelled', 'terminated'],
    note: 'Each run continues from its failed step. Results that are not listed here are kept.',
  },
  retry: {
    label: 'Retry now',
    pastTense: 'Retried',
    statuses: OPEN_STATUSES,
    note: 'Failed steps do not wait for their next attempt.',
  },
  pause: {
    label: 'Pause',
    pastTense: 'Paused',
    statuses: ['running', 'ready', 'waiting'],
    note: 'Attempts in progress finish. No others begin until you resume the runs.',
  },
  resume: {
    label: 'Resume',
    pastTense: 'Resumed',
    statuses: STUCK_STATUSES,
    note: 'Each run continues where it has stopped.',
  },
  cancel: {
    label: 'Cancel',
    pastTense: 'Cancelled',
    statuses: OPEN_STATUSES.filter((status) => status !== 'undoing'),
    note: 'Each run stops at its next step, and undoes the steps that have an undo.',
  },
  delete: {
    label: 'Delete',
    pastTense: 'Deleted',
    statuses: ENDED_STATUSES,
    note: 'This deletes each run and its child runs, with their inputs, outputs and journals. It cannot be undone.',
    needsAdmin: true,
  },
};

/** The statuses of the runs of a list that an action changes. Runs that a person has ended come back only if the list asks for them. */
export function statusesFor(action: BulkAction, filters: Filters): Status[] {
  const chosen = statusesOf(filters);
  const comesBack = (status: Status) =>
    action === 'restart' && (status === 'cancelled' || status === 'terminated');
  return ACTIONS[action].statuses.filter((status) =>
    chosen.length ? chosen.includes(status) : !comesBack(status),
  );
}

/** The sentence `charge-card runs again for 7 runs.` without its runs, and what follows it. */
export interface Effect {
  text: string;
  warning?: string;
}

/** Why an action leaves a run as it is. */
export class LeftOut extends Error {
  constructor(
    reason: string,
    /** Whether the page of the workflow has the remedy. */
    readonly needsDeploy = false,
  ) {
    super(reason);
  }
}

const WARNINGS: Partial<Record<RepeatedEffect['state'], string>> = {
  done: 'It had completed, so it happens twice.',
  unclear: 'It may have taken effect already.',
};

export function effectsOfRestart(preview: Answer<'get', '/runs/{id}/restart'>): Effect[] {
  const { repeated, incomplete, earlier_version, version } = preview;
  const effects: Effect[] = repeated.map((effect) => ({
    text: `${effect.name} runs again`,
    warning: WARNINGS[effect.state],
  }));
  if (preview.kept_child_runs.length) effects.push({ text: 'A repaired or detached child run is kept' });
  if (preview.open_child_runs.length) {
    effects.push({ text: 'A child run cannot start again', warning: 'It is still open.' });
  }
  if (incomplete) effects.push({ text: 'Other steps may run again', warning: 'The journal is incomplete.' });
  if (version !== earlier_version) effects.push({ text: `v${version} replaces v${earlier_version}` });
  return effects;
}

/** Throws `LeftOut` if the action is of no use for the run. */
export function effectsOnOpenRun(action: BulkAction, run: Run): Effect[] {
  if (action === 'cancel') return run.undos.map(({ undo, step }) => ({ text: `${undo} undoes ${step}` }));
  if (run.diverged) throw new LeftOut('the code of the workflow has changed', true);
  if (action === 'resume' && run.unmatched) {
    return [
      { text: 'A call is compared with the leftovers again', warning: 'Without a match, its run pauses.' },
    ];
  }
  const steps = attemptedIn(run).filter((step) =>
    action === 'retry' ? isHeldBack(step) : step.state === 'held',
  );
  if (action === 'retry' && !steps.length) throw new LeftOut('no step waits for another attempt');
  return steps.map((step) => ({ text: `${nameOf(step)} runs again` }));
}

/** Whether the ID still stands for the run that was confirmed. A scheduled run gets another start time when it begins. */
export function isSameRun(confirmed: RunSummary, now: Run): boolean {
  return confirmed.generation === now.generation && (!!confirmed.starts || confirmed.started === now.started);
}

/** `7 runs of order`, or `7 runs` if they have several workflows. */
export function countOf(runs: Pick<RunSummary, 'workflow'>[]): string {
  const workflow = runs[0]?.workflow;
  const isOneWorkflow = workflow && runs.every((run) => run.workflow === workflow);
  return isOneWorkflow ? runsOf(runs.length, workflow) : plural(runs.length, 'run');
}

/** The name of a workflow is shown as it is, because it may be no English noun. */
export function runsOf(count: number, workflow: string): string {
  return `${plural(count, 'run')} of ${workflow}`;
}
