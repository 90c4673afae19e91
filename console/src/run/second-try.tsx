/** What a second try has not claimed, and the choice for a call that may repeat a leftover. */
import { refreshReads } from '../api/cached-read';
import { change } from '../api/client';
import { permits } from '../api/session';
import type { Leftover, Run, UnmatchedCall } from '../api/types';
import { Dialog, DialogButton } from '../components/dialog';
import { ReasonField, textOf } from '../components/fields';
import { LeftoverFacts, LeftoverList } from '../components/leftovers';
import { perform } from '../components/notice';
import { Payload } from '../components/payload';
import { Section } from '../components/section';
import { stringify } from '../lib/format/json';
import { capitalize } from '../lib/format/text';
import { inheritanceText, isForgotten } from '../lib/run/leftovers';

export function SecondTry({ run }: { run: Run }) {
  const { unmatched, leftovers } = run;
  // An open dialog closes if somebody else has decided, and the run is paused for its next call.
  if (unmatched) return <Unmatched key={stringify(unmatched)} run={run} call={unmatched} />;
  if (!leftovers.length) return null;
  return (
    <Section title="Leftovers">
      <p>This is a second try. It has not requested these operations of earlier tries again.</p>
      <LeftoverList leftovers={leftovers} />
    </Section>
  );
}

function Unmatched({ run: { id, workflow, leftovers }, call }: { run: Run; call: UnmatchedCall }) {
  const mayChoose = permits('operator', workflow);
  return (
    <Section title="Is this call a repeat?">
      <p>
        This second try makes a call that matches no leftover of an earlier try. It may still be the same
        effect, for example if only a timestamp differs.
      </p>
      {[call, ...leftovers].some(({ input }) => input === null) && (
        <p class="faint">An input that is not shown is empty, too large, or hidden from you.</p>
      )}
      <div class="unmatched">
        <div>
          <h3>This call</h3>
          <ul class="leftovers">
            <li>
              <div>
                <strong>{capitalize(call.operation)}</strong>
                <p class="faint">It has not begun. As a new effect, it gets a new idempotency key.</p>
                {call.input !== null && <Payload value={call.input} what="input" />}
              </div>
              {mayChoose && (
                <DialogButton dialog={<NewDialog id={id} call={call} />}>New effect…</DialogButton>
              )}
            </li>
          </ul>
        </div>
        <div>
          <h3>Leftovers</h3>
          <ul class="leftovers">
            {leftovers.map((leftover) => (
              <li key={leftover.number}>
                <LeftoverFacts leftover={leftover} />
                {mayChoose && !isForgotten(leftover) && (
                  <DialogButton dialog={<SameDialog id={id} leftover={leftover} />}>
                    Same as this…
                  </DialogButton>
                )}
              </li>
            ))}
          </ul>
        </div>
      </div>
    </Section>
  );
}

function resumeWith(id: string, choice: { same_as: number } | { as_new: true }, form: FormData) {
  return perform(
    `resume ${id}`,
    () => change('post', '/runs/{id}/resume', { id }, { ...choice, reason: textOf(form, 'reason') }),
    () => `Resumed ${id}.`,
  ).finally(refreshReads);
}

function SameDialog({ id, leftover }: { id: string; leftover: Leftover }) {
  return (
    <Dialog
      title={`Is it the same as the earlier ${leftover.operation}?`}
      action="Resume as the same effect"
      onSubmit={(form) => resumeWith(id, { same_as: leftover.number }, form)}
    >
      <p>The call then {inheritanceText(leftover)}.</p>
      {leftover.input !== null && <Payload value={leftover.input} what="earlier input" />}
      <ReasonField />
    </Dialog>
  );
}

function NewDialog({ id, call }: { id: string; call: UnmatchedCall }) {
  return (
    <Dialog
      title={`Is ${call.operation} a new effect?`}
      action="Resume as a new effect"
      isDangerous
      onSubmit={(form) => resumeWith(id, { as_new: true }, form)}
    >
      <p>The call then runs with a new idempotency key. What earlier tries have done stays.</p>
      {call.input !== null && <Payload value={call.input} what="input" />}
      <ReasonField />
    </Dialog>
  );
}
