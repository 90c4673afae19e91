/** The dialog that restarts a finished run. It names the effects that happen again. */

import { useState } from 'preact/hooks';
import { ApiError, change } from '../api/client';
import type { JournalRow, RepeatedEffect, Run } from '../api/types';
import { useRead } from '../api/use-read';
import { Dialog } from '../components/dialog';
import { CHOOSE, type Option, SelectField } from '../components/fields';
import { LeftoverList } from '../components/leftovers';
import { Loaded } from '../components/loaded';
import { perform } from '../components/notice';
import { intentName } from '../lib/run/journal';

/** The choice that repeats only what has failed. Steps are chosen by `#` and their entry. */
const FAILURE = 'failure';
const BEGINNING = 'beginning';

interface Props {
  run: Run;
  rows: JournalRow[];
  /** The entry of the step that is chosen at first. */
  entry?: number | undefined;
}

export function RestartDialog({ run: { id, status }, rows, entry }: Props) {
  // Any restart of a completed run repeats effects, so there is no default for it.
  const first: Option = status === 'completed' ? CHOOSE : [FAILURE, 'What has failed'];
  const choices: Option[] = [first, [BEGINNING, 'The beginning']];
  for (const intent of rows.flatMap((row) => row.intents)) {
    const step = `#${intent.entry}`;
    if (['step', 'map', 'child'].includes(intent.kind)) choices.push([step, `${intentName(intent)} ${step}`]);
  }
  const [choice, choose] = useState(entry === undefined ? first[0] : `#${entry}`);
  const from =
    choice === FAILURE ? { from_failure: true } : { from: choice === BEGINNING ? undefined : choice };
  const preview = useRead(choice ? '/runs/{id}/restart' : null, { id, ...from });
  const isRefused = preview.error instanceof ApiError && !preview.error.isRetryable;
  const restart = () =>
    perform(
      `restart ${id}`,
      () => change('post', '/runs/{id}/restart', { id }, from),
      () => `Restarted ${id}.`,
    );
  return (
    <Dialog title={`Restart ${id}?`} action="Restart run" isDangerous onSubmit={restart}>
      <p>The run gets the same input and timeout.</p>
      <SelectField
        name="from"
        label="Restart from"
        options={choices}
        value={choice}
        onChoose={choose}
        required
      />
      {isRefused && <p class="restart-effects">This is not possible: {preview.error?.message}.</p>}
      {choice && !isRefused && (
        <Loaded reading={preview} what="what runs again">
          {({ repeated, incomplete, kept_child_runs, open_child_runs, leftovers }) => (
            <div class="restart-effects">
              <p>{repeated.length ? 'These steps run again:' : 'No step runs again.'}</p>
              <ul>
                {repeated.map((effect) => (
                  <Repeated key={effect.entry + effect.state} effect={effect} />
                ))}
              </ul>
              {kept_child_runs.map((child) => (
                <p key={child}>Child run {child} is kept, unless it gets another input.</p>
              ))}
              {open_child_runs.map((child) => (
                <p key={child}>Child run {child} is still open, so it cannot start again.</p>
              ))}
              {incomplete && <p>Others may run again, because the journal is incomplete.</p>}
              {leftovers.length > 0 && (
                <>
                  <p class="restart-effects">
                    These are taken over if they have the same input or key name. Otherwise they get a new
                    key, although the old effect may stand.
                  </p>
                  <LeftoverList leftovers={leftovers} />
                </>
              )}
            </div>
          )}
        </Loaded>
      )}
    </Dialog>
  );
}

function Repeated({ effect }: { effect: RepeatedEffect }) {
  const { name, state, entry, count, child_run, failed_items } = effect;
  return (
    <li>
      {child_run ?? name} #{entry}
      {count > 1 && ` and ${count - 1} more`}
      {failed_items.length > 0 && `, ${itemsOf(failed_items, count)}`}: {STATES[state]}
    </li>
  );
}

export function ContinueDialog({ id }: { id: string }) {
  const restart = () =>
    perform(
      `restart ${id}`,
      () => change('post', '/runs/{id}/restart', { id }, {}),
      () => `Restarted ${id}.`,
    );
  return (
    <Dialog title={`Restart ${id}?`} action="Restart entity" onSubmit={restart}>
      <p>The entity continues with its state. No request is handled again.</p>
    </Dialog>
  );
}

/** `items 3, 17`. The preview has only the first positions if many items have failed. */
function itemsOf(positions: number[], count: number): string {
  const more = positions.length < count ? ', …' : '';
  return `${positions.length === 1 ? 'item' : 'items'} ${positions.join(', ')}${more}`;
}

const STATES: Record<RepeatedEffect['state'], string> = {
  done: 'completed, so it happens twice',
  unclear: 'may have happened',
  failed: 'failed',
  undone: 'undone, or not begun',
};
