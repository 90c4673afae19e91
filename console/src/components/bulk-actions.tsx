/** The confirmation of an action for many runs. It says what takes effect again, and which runs are left out. */

import { signal } from '@preact/signals';
import { useEffect, useState } from 'preact/hooks';
import { BulkChange, RUNS_MAX } from '../api/bulk-change';
import { forgetRuns, refreshReads } from '../api/cached-read';
import type { RunSummary } from '../api/types';
import { workflowHref } from '../lib/cluster/versions';
import { capitalize, formatNumber, joined, plural } from '../lib/format/text';
import { ACTIONS, type BulkAction, countOf } from '../lib/lists/bulk';
import { eachFilter, type Filters, labelOf } from '../lib/lists/filters';
import { Dialog, OnClose } from './dialog';
import { DeletionReasonField, ReasonField, textOf } from './fields';
import { perform } from './notice';
import '../style/runs.css';

const NAMED_MAX = 12;

interface Request {
  change: BulkChange;
  onDone?: () => void;
}

const request = signal<Request>();

/** Asks whether to change all runs that match the filters, or those of them that are selected. The page needs a `BulkConfirmation`. */
export function confirmForAll(
  action: BulkAction,
  filters: Filters,
  selected?: RunSummary[],
  onDone?: () => void,
) {
  request.value = { change: new BulkChange(action, filters, selected), onDone };
}

const close = () => {
  request.value = undefined;
};

export function BulkConfirmation() {
  useEffect(() => close, []);
  return (
    <OnClose.Provider value={close}>{request.value && <Confirmation {...request.value} />}</OnClose.Provider>
  );
}

function Confirmation({ change, onDone }: Request) {
  const [isPlanned, setIsPlanned] = useState(false);
  const [error, setError] = useState<Error>();
  useEffect(() => {
    change.plan().then(() => setIsPlanned(true), setError);
    return () => {
      change.isStopped = true;
    };
  }, []);
  const { action, remaining, changed, unclear } = change;
  const verb = capitalize(action);
  const runs = [...changed, ...unclear, ...remaining];
  const isReady = isPlanned && runs.length > 0;
  // The key of a cause means nothing to a person.
  const filters = eachFilter({ ...change.filters, cause: undefined });
  const submit = async (form: FormData) => {
    if (!isReady) return false;
    const apply = () => change.apply(textOf(form, 'reason') || 'from the console');
    const isDone = await perform(`${action} all runs`, apply, () => resultOf(change));
    if (action === 'delete') forgetRuns(changed.map((run) => run.id));
    refreshReads();
    if (isDone) onDone?.();
    // This dialog may be closed, and another one open.
    return isDone && !change.isStopped;
  };
  return (
    <Dialog
      title={isReady ? `${verb} ${countOf(runs)}?` : ACTIONS[action].label}
      action={remaining.length ? `${verb} ${plural(remaining.length, 'run')}` : 'Finish'}
      dismiss="Close"
      isDangerous={action === 'restart' || action === 'cancel' || action === 'delete'}
      onSubmit={submit}
    >
      <div class={isReady ? 'plan' : 'plan unready'} aria-live="polite">
        <p class="faint">{filters.length > 0 && `Filters: ${joined(filters.map(labelOf))}`}</p>
        {error && <p class="error">Could not check the runs: {error.message}</p>}
        {isPlanned && <Plan change={change} runs={runs} />}
      </div>
      {!error && <Progress change={change} isPlanned={isPlanned} />}
      {action === 'delete' ? (
        <DeletionReasonField />
      ) : (
        action !== 'restart' && action !== 'retry' && <ReasonField />
      )}
    </Dialog>
  );
}

function Plan({
  change: { action, effects, leftOut, isCut },
  runs,
}: {
  change: BulkChange;
  runs: RunSummary[];
}) {
  return (
    <>
      <p>{runs.length ? ACTIONS[action].note : `There is no run to ${action}.`}</p>
      <ul>
        {[...effects]
          .sort(([, one], [, other]) => other.runs.size - one.runs.size)
          .map(([key, { about, runs }]) => (
            <li key={key}>
              <strong>
                {about.text} for {plural(runs.size, 'run')}.
              </strong>{' '}
              <span class="caution">{about.warning}</span>
            </li>
          ))}
        {[...leftOut].map(([key, { about, runs }]) => (
          <li key={key}>
            Leaves out {namesOf([...runs], 3)}: {about.message}.{' '}
            {about.needsDeploy && <a href={workflowHref(key)}>Fix the deploy</a>}
          </li>
        ))}
      </ul>
      {isCut && <p>These are the newest {formatNumber(RUNS_MAX)} runs. More may match.</p>}
      <p class="faint id">{namesOf(runs, NAMED_MAX)}</p>
    </>
  );
}

function Progress({ change, isPlanned }: { change: BulkChange; isPlanned: boolean }) {
  const { done, all } = change.progress.value;
  if (!isPlanned) return <p class="loading">Checking the runs… {all > 0 && `${done} of ${all}`}</p>;
  return change.changed.length || change.unclear.length ? <p class="hint">{resultOf(change)}</p> : null;
}

/** `a, b and 7 more`. */
function namesOf(runs: RunSummary[], max: number): string {
  const names = runs.slice(0, max).map((run) => run.id);
  return names.join(', ') + (runs.length > max ? ` and ${formatNumber(runs.length - max)} more` : '');
}

function resultOf({ action, changed, remaining, unclear, leftOut }: BulkChange): string {
  const sentences = [`${ACTIONS[action].pastTense} ${countOf(changed)}.`];
  if (remaining.length) sentences.push(`${plural(remaining.length, 'run remains', 'runs remain')}.`);
  if (unclear.length) sentences.push(`There was no clear answer for ${namesOf(unclear, NAMED_MAX)}.`);
  const groups = [...leftOut.values()];
  if (groups.length > 3)
    sentences.push(
      `Left out ${namesOf(
        groups.flatMap(({ runs }) => [...runs]),
        3,
      )}.`,
    );
  else
    for (const { about, runs } of groups)
      sentences.push(`Left out ${namesOf([...runs], 3)}: ${about.message}.`);
  return sentences.join(' ');
}
