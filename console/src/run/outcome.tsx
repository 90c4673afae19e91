/** Sets the outcome of a step or an undo by hand, for example if it cannot succeed. */
import { useState } from 'preact/hooks';
import { change } from '../api/client';
import type { Run } from '../api/types';
import { Dialog } from '../components/dialog';
import {
  CHOOSE,
  NameField,
  type Option,
  ReasonField,
  SelectField,
  TextField,
  textOf,
} from '../components/fields';
import { JsonField } from '../components/json-field';
import { beginningOf } from '../components/long-text';
import { perform } from '../components/notice';
import { typedJson } from '../lib/format/json';
import { type Attempted, nameOf } from '../lib/run/attempts';

const OUTCOMES: Option[] = [CHOOSE, ['complete', 'Completed'], ['fail', 'Failed']];

interface Props {
  run: Run;
  failing: Attempted[];
}

export function OutcomeDialog({ run, failing }: Props) {
  // Stays as it was when the dialog opened, so that the index always means the same step.
  const [steps] = useState(failing);
  const [index, setIndex] = useState(0);
  const [outcome, setOutcome] = useState('');
  const step = steps[index];
  if (!step) return null;
  const isUndo = 'undo' in step;
  const hasFailed = !isUndo && outcome === 'fail';
  const submit = (form: FormData) => {
    // The entry identifies the step even if there are others with the same name.
    const params = { id: run.id, step: `#${step.entry}` };
    const [by, reason] = [textOf(form, 'by'), textOf(form, 'reason')];
    const save = async () => {
      if (hasFailed) {
        const error = { code: textOf(form, 'code'), message: textOf(form, 'message') };
        return change('post', '/runs/{id}/steps/{step}/fail', params, { ...error, by, reason });
      }
      // With an output, even null, the entry never identifies an undo.
      const output = isUndo ? undefined : typedJson(textOf(form, 'output'));
      return change('post', '/runs/{id}/steps/{step}/complete', params, { output, by, reason });
    };
    return perform(
      'set the outcome',
      save,
      () => `Marked ${nameOf(step)} as ${hasFailed ? 'failed' : 'completed'}.`,
    );
  };
  return (
    <Dialog title="Set step outcome" action="Save outcome" isDangerous onSubmit={submit}>
      <p>
        First check what really happened, for example with the payment provider. The step does not run again:
        the run continues with the outcome that you enter.
      </p>
      <SelectField
        label="Step"
        hint={beginningOf(step.last_error ?? '')}
        options={steps.map((step, index) => [String(index), nameOf(step)])}
        value={String(index)}
        onChoose={(value) => setIndex(Number(value))}
      />
      {!isUndo && (
        <SelectField label="Outcome" options={OUTCOMES} value={outcome} onChoose={setOutcome} required />
      )}
      {!isUndo && outcome === 'complete' && (
        <JsonField
          name="output"
          label="Output"
          required
          hint="The JSON that the step would have returned, or null if it returns nothing."
        />
      )}
      {hasFailed && (
        <>
          <TextField
            required
            name="code"
            label="Error code"
            hint="A code that the workflow can handle, such as CARD_DECLINED."
          />
          <TextField required name="message" label="Error message" hint="An explanation for people." />
        </>
      )}
      <NameField />
      <ReasonField />
    </Dialog>
  );
}
