/** The actions for a run, and for one of its steps. */

import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { ApiError, change, read } from '../api/client';
import { permits } from '../api/session';
import type { JournalRow, Run } from '../api/types';
import { Button } from '../components/button';
import { Dialog, DialogButton, OnClose } from '../components/dialog';
import { ReasonField, textOf } from '../components/fields';
import { perform } from '../components/notice';
import { pause, resume } from '../components/pause';
import { workflowHref } from '../lib/cluster/versions';
import { isEnded, STUCK_STATUSES } from '../lib/format/status';
import { capitalize, listOf } from '../lib/format/text';
import { runAgainHref } from '../lib/links/start-link';
import {
  attemptedIn,
  canBeSet,
  isFailing,
  isHeldBack,
  isInProgress,
  lacksOnlyOutput,
  nameOf,
} from '../lib/run/attempts';
import type { Lane } from '../lib/timeline/timeline';
import { DeleteDialog } from './delete';
import { OutcomeDialog } from './outcome';
import { RequestDialog } from './request';
import { ContinueDialog, RestartDialog } from './restart';
import { SignalDialog } from './signal';

export type RunAction = 'pause' | 'resume' | 'retry' | 'cancel' | 'terminate';

export function changeRun(
  id: string,
  action: RunAction,
  body: { reason?: string; step?: string | undefined } = {},
) {
  return change('post', `/runs/{id}/${action}`, { id }, body);
}

/** Without the name of a step or an undo, it retries all of them. */
export function retry(id: string, step?: string) {
  return perform(
    `retry ${step ?? id}`,
    () => retryNow(id, step),
    () => `Retrying ${step ?? id} now.`,
  );
}

/** The status of the run does not allow the change. */
const WRONG_STATUS = 'HF2002';
const RETRY_REQUESTS_MAX = 5;

/** A step may pause between attempts for only milliseconds. If the next attempt has already started, that is what was requested. */
async function retryNow(id: string, name: string | undefined) {
  for (let requests = 1; ; requests++) {
    try {
      return await changeRun(id, 'retry', { step: name });
    } catch (error) {
      const isTooEarly = error instanceof ApiError && error.code === WRONG_STATUS;
      if (!isTooEarly || requests === RETRY_REQUESTS_MAX) throw error;
      const steps = attemptedIn(await read('/runs/{id}', { id })).filter(
        (step) => !name || nameOf(step) === name,
      );
      if (steps.some((step) => step.last_error !== null && isInProgress(step))) return;
      if (!steps.some(isHeldBack)) throw error;
    }
  }
}

export function Actions({ run, rows = [] }: { run: Run; rows?: JournalRow[] }) {
  // A reply often ends the run, so the dialog that shows it has to outlast its button.
  const [isRequesting, setIsRequesting] = useState(false);
  return (
    <>
      {isEnded(run.status) ? (
        <EndedRunActions run={run} rows={rows} />
      ) : (
        <OpenRunActions run={run} onRequest={() => setIsRequesting(true)} />
      )}
      {isRequesting && (
        <OnClose.Provider value={() => setIsRequesting(false)}>
          <RequestDialog run={run} />
        </OnClose.Provider>
      )}
    </>
  );
}

function EndedRunActions({ run, rows }: { run: Run; rows: JournalRow[] }) {
  return (
    <>
      <DialogButton
        dialog={run.entity ? <ContinueDialog id={run.id} /> : <RestartDialog run={run} rows={rows} />}
      >
        Restart…
      </DialogButton>
      <a class="button" href={runAgainHref(run.id)}>
        Run again…
      </a>
      {permits('admin') && <DialogButton dialog={<DeleteDialog id={run.id} />}>Delete…</DialogButton>}
    </>
  );
}

export function StepActions({ run, rows, lane }: { run: Run; rows: JournalRow[]; lane: Lane }) {
  const steps = attemptedIn(run).filter(({ entry }) => entry === lane.entry);
  const failing = steps.find(isFailing);
  const settable = steps.filter(canBeSet);
  const canRestart = !run.entity && isEnded(run.status) && ['step', 'map', 'child'].includes(lane.kind);
  // Without a key name, only a restart from what has failed keeps the key of a step that may have taken effect.
  const hasFailed = run.status !== 'completed' && lane.outcome !== 'done';
  const restart = <RestartDialog run={run} rows={rows} entry={hasFailed ? undefined : lane.entry} />;
  return (
    <div class="actions">
      {failing && (
        <Button onClick={() => retry(run.id, nameOf(failing))}>
          {lacksOnlyOutput(failing.last_error) ? 'Repeat its effect' : 'Retry now'}
        </Button>
      )}
      <DialogButton isHidden={!settable.length} dialog={<OutcomeDialog run={run} failing={settable} />}>
        Set outcome…
      </DialogButton>
      <DialogButton isHidden={!canRestart} dialog={restart}>
        Restart from here…
      </DialogButton>
    </div>
  );
}

function OpenRunActions({ run, onRequest }: { run: Run; onRequest: () => void }) {
  const { id, status } = run;
  const isStuck = STUCK_STATUSES.some((stuck) => stuck === status);
  const canPause = !isStuck && status !== 'undoing' && status !== 'scheduled';
  const steps = attemptedIn(run);
  const settable = steps.filter(canBeSet);
  const needsOutput = settable.some((step) => step.state === 'held' && lacksOnlyOutput(step.last_error));
  return (
    <>
      {run.diverged && (
        <a class="button primary" href={workflowHref(run.workflow)}>
          Fix the deploy
        </a>
      )}
      {isStuck && !run.diverged && !needsOutput && (
        <Button class={run.unmatched ? '' : 'primary'} onClick={() => resume(id, changeRun)}>
          Resume
        </Button>
      )}
      {steps.some(isFailing) && !needsOutput && <Button onClick={() => retry(id)}>Retry now</Button>}
      <DialogButton
        class={needsOutput ? 'primary' : ''}
        isHidden={!settable.length}
        dialog={<OutcomeDialog run={run} failing={settable} />}
      >
        Set outcome…
      </DialogButton>
      <DialogButton dialog={<SignalDialog run={run} />}>Send signal…</DialogButton>
      <Button onClick={onRequest}>Send request…</Button>
      {canPause && <Button onClick={() => pause(id, changeRun)}>Pause</Button>}
      <DialogButton isHidden={status === 'undoing' || !!run.entity} dialog={<CancelDialog run={run} />}>
        Cancel…
      </DialogButton>
      <DialogButton dialog={<TerminateDialog run={run} />}>Terminate…</DialogButton>
    </>
  );
}

function CancelDialog({ run: { id, undos } }: { run: Run }) {
  const undoNames = undos.toReversed().map((pending) => pending.undo);
  return (
    <EndDialog id={id} action="cancel" result={`Cancellation of ${id} requested.`}>
      The run stops at its next step.{' '}
      {undoNames.length
        ? `Its completed steps are undone by ${listOf(undoNames)}.`
        : 'So far there is nothing to undo.'}
    </EndDialog>
  );
}

function TerminateDialog({ run: { id, undos, entity } }: { run: Run }) {
  const steps = undos.toReversed().map((pending) => pending.step);
  return (
    <EndDialog id={id} action="terminate" result={`Terminated ${id}.`}>
      The run ends immediately, and nothing is undone.
      {steps.length > 0 &&
        ` The effects of ${listOf(steps)} remain. To undo them, ${entity ? 'refuse the request' : 'cancel the run'} instead.`}
      {entity &&
        ' The entity keeps its state until the run expires, and takes no requests until you restart it.'}
    </EndDialog>
  );
}

interface EndDialogProps {
  id: string;
  action: 'cancel' | 'terminate';
  /** The notice after it. */
  result: string;
  /** What happens to the completed steps. */
  children: ComponentChildren;
}

function EndDialog({ id, action, result, children }: EndDialogProps) {
  const end = (form: FormData) =>
    perform(
      `${action} ${id}`,
      () => changeRun(id, action, { reason: textOf(form, 'reason') }),
      () => result,
    );
  return (
    <Dialog
      title={`${capitalize(action)} ${id}?`}
      action={`${capitalize(action)} run`}
      isDangerous
      dismiss="Keep running"
      onSubmit={end}
    >
      <p>{children}</p>
      <ReasonField required={action === 'terminate'} />
    </Dialog>
  );
}
