/** Sends a signal to a run. If the signal responds to an approval, the dialog has the fields for that. */
import { useRef, useState } from 'preact/hooks';
import { change } from '../api/client';
import type { Approval, Run } from '../api/types';
import { type Decision, DecisionFields, decide, decisionsFor } from '../components/approval';
import { useApprovals } from '../components/attention';
import { Dialog } from '../components/dialog';
import { CHOOSE, type Option, SelectField, TextField, textOf } from '../components/fields';
import { perform } from '../components/notice';
import { ValueForm, valueFrom } from '../components/value-form';
import { capitalize, listOf } from '../lib/format/text';

export function SignalDialog({ run }: { run: Run }) {
  const waits = run.open.filter((step) => step.state === 'wait');
  const names = waits.map((wait) => wait.name);
  const [name, setName] = useState(names[0] ?? '');
  const [chosen, setChosen] = useState<Decision>();
  const latest = useApprovals(run.id).data?.waits.find((wait) => wait.signal === name);
  // A question stays as it was first shown, as in `DecisionDialog`.
  const questions = useRef(new Map<string, Approval>()).current;
  if (latest && !questions.has(name)) questions.set(name, latest);
  const approval = questions.get(name);
  const decisions = approval ? decisionsFor(approval) : [];
  const decision =
    decisions.find((possible) => possible === chosen) ?? decisions.find((possible) => possible === 'answer');
  const schema = waits.find((wait) => wait.name === name)?.schema;
  const submit = (form: FormData) => {
    if (approval && decision) return decide(approval, decision, form);
    const params = { id: run.id, name: textOf(form, 'name') };
    return perform(
      `send ${name}`,
      () => change('post', '/runs/{id}/signals/{name}', params, { payload: valueFrom(schema, form) }),
      () => `Sent ${name} to ${run.id}.`,
    );
  };
  return (
    <Dialog title={`Send a signal to ${run.id}`} action="Send" onSubmit={submit}>
      <TextField
        name="name"
        label="Name"
        required
        list="signals"
        value={name}
        onInput={(event) => setName(event.currentTarget.value)}
        spellcheck={false}
        hint={
          approval?.ask ??
          (names.length
            ? `The run is waiting for ${listOf(names)}.`
            : 'The run is not waiting for a signal. The signal is stored until the run reads it.')
        }
      />
      <datalist id="signals">
        {names.map((name) => (
          <option key={name} value={name} />
        ))}
      </datalist>
      {decisions.length > 1 && (
        <SelectField
          label="Response"
          options={[CHOOSE, ...decisions.map((choice): Option => [choice, capitalize(choice)])]}
          value={decision ?? ''}
          onChoose={(choice) => setChosen(choice as Decision)}
          required
        />
      )}
      {approval ? (
        decision && <DecisionFields key={decision} approval={approval} decision={decision} />
      ) : (
        <ValueForm key={schema ? name : null} schema={schema} label="Payload" />
      )}
    </Dialog>
  );
}
