/** Pending undos in the order in which they run, and what a terminated run did not undo. */

import type { Run } from '../api/types';
import { beginningOf } from '../components/long-text';
import { Section } from '../components/section';
import { stateLabel } from '../lib/run/attempts';
import type { JournalContext } from '../lib/run/journal';

export function Undos({ run, context }: { run: Run; context: JournalContext }) {
  const { status, undos, not_undone } = run;
  if (!undos.length && !not_undone.length) return null;
  return (
    <Section title={undos.length ? 'Pending undos' : 'Not undone'}>
      {undos.length > 0 && (
        <>
          <p class="faint">
            {status === 'undoing'
              ? 'Running in this order.'
              : `Run in this order if the ${run.entity ? 'request' : 'run'} fails or is cancelled.`}
          </p>
          <ol class="undos">
            {undos.toReversed().map(({ entry, undo, step, state, attempt, last_error }) => (
              <li key={entry}>
                <strong>{undo}</strong> undoes {step}:{' '}
                <span class="faint">
                  {stateLabel(state)}
                  {attempt > 0 && `, attempt ${attempt}`}
                  {last_error && `: ${beginningOf(last_error)}`}
                </span>
              </li>
            ))}
          </ol>
        </>
      )}
      {not_undone.length > 0 && (
        <>
          <p class="faint">The run was terminated. The effects of these steps remain:</p>
          <ul class="undos">
            {not_undone.map((text) => (
              <li key={text}>{context.wording.get(text) ?? text}</li>
            ))}
          </ul>
        </>
      )}
    </Section>
  );
}
