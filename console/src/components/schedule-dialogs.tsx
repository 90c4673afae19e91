/** The dialogs that add a schedule and that edit one. They have the same fields. */
import { useState } from 'preact/hooks';
import { refreshReads } from '../api/cached-read';
import { change } from '../api/client';
import type { Schedule } from '../api/types';
import { sizeOf } from '../lib/format/encoded';
import {
  changesOf,
  creationOf,
  DEFAULT_CATCH_UP,
  type Definition,
  definitionOf,
  newDefinition,
} from '../lib/schedules/schedule-form';
import { OVERLAP_LABELS, timingFrom } from '../lib/schedules/schedules';
import { Dialog } from './dialog';
import { AttributesField, Checkbox, SelectField, TextField, textOf } from './fields';
import { JsonField } from './json-field';
import { perform } from './notice';

export function AddScheduleDialog() {
  const [definition, setDefinition] = useState(() =>
    newDefinition(Intl.DateTimeFormat().resolvedOptions().timeZone),
  );
  const save = (form: FormData) => {
    const name = textOf(form, 'name');
    return perform(
      `add schedule ${name}`,
      () => change('post', '/schedules', {}, creationOf(name, definition)),
      () => `Added schedule ${name}.`,
    ).finally(refreshReads);
  };
  return (
    <Dialog title="Add schedule" action="Save" onSubmit={save}>
      <TextField name="name" label="Name" required hint="The IDs of its runs begin with it." />
      <DefinitionFields definition={definition} onChange={setDefinition} />
    </Dialog>
  );
}

export function EditScheduleDialog({ schedule }: { schedule: Schedule }) {
  const { name } = schedule;
  // The page reads the schedule again while the dialog is open.
  const [before] = useState(() => definitionOf(schedule));
  const [definition, setDefinition] = useState(before);
  const update = async () => {
    const changes = changesOf(before, definition);
    if (!Object.keys(changes).length) return 'Nothing was changed.';
    await change('post', '/schedules/{name}/update', { name }, changes);
    return `Changed schedule ${name}.`;
  };
  const save = () => perform(`change schedule ${name}`, update, (result) => result).finally(refreshReads);
  return (
    <Dialog title={`Edit ${name}`} action="Save" onSubmit={save}>
      <p>
        Runs that have started stay as they are. Those that wait for an earlier one start with the new input.
      </p>
      {sizeOf(schedule.input) !== null && (
        <p class="warning">
          A codec has encoded the input. If you change it here, it is stored as plain JSON.
        </p>
      )}
      <DefinitionFields definition={definition} before={before} onChange={setDefinition} />
    </Dialog>
  );
}

interface FieldsProps {
  definition: Definition;
  /** The fields that differ from it are marked. */
  before?: Definition;
  onChange: (update: (current: Definition) => Definition) => void;
}

type TextName = Exclude<keyof Definition, 'isTemplate'>;

function DefinitionFields({ definition, before = definition, onChange }: FieldsProps) {
  const set = (changes: Partial<Definition>) => onChange((current) => ({ ...current, ...changes }));
  const isChanged = (name: TextName) => definition[name] !== before[name];
  const bound = (name: TextName) => ({
    value: definition[name],
    isChanged: isChanged(name),
    onInput: (event: { currentTarget: HTMLInputElement }) => set({ [name]: event.currentTarget.value }),
  });
  const isInterval = !!timingFrom(definition.times.trim(), '').every;
  return (
    <>
      <TextField label="Workflow" required {...bound('workflow')} />
      <JsonField
        label="Input"
        hint="JSON. Optional."
        text={definition.input}
        isChanged={isChanged('input')}
        onText={(input) => set({ input })}
      />
      <TextField
        label="Times"
        required
        hint="Minute, hour, day of the month, month and day of the week, such as 0 9 * * MON-FRI. Or an interval, such as 15m."
        {...bound('times')}
      />
      {isInterval && (
        <TextField
          label="First time"
          hint="Optional. The interval counts from it, such as 2027-01-08 09:00."
          {...bound('from')}
        />
      )}
      <TextField label="Time zone" hint="An interval without a first time ignores it." {...bound('zone')} />
      <SelectField
        label="While an earlier run is open"
        options={Object.entries(OVERLAP_LABELS)}
        value={definition.overlap}
        isChanged={isChanged('overlap')}
        onChoose={(overlap) => set({ overlap: overlap as Schedule['overlap'] })}
      />
      <TextField
        label="Catch-up window"
        hint={`How late a run may start, for example after a failure. ${DEFAULT_CATCH_UP} by default.`}
        {...bound('catchUp')}
      />
      {/* The browser can only point at an invalid field that is visible. */}
      <details onInvalidCapture={(event) => (event.currentTarget.open = true)}>
        <summary>More options</summary>
        <Checkbox
          label="Replace {{time}}, {{date}} and {{month}} in the input"
          isChecked={definition.isTemplate}
          onToggle={(isTemplate) => set({ isTemplate })}
        />
        <TextField
          label="Random delay"
          hint="Each run starts up to this much later, such as 5m."
          {...bound('jitter')}
        />
        <TextField label="Timeout" hint="The time limit of each run, such as 3d." {...bound('timeout')} />
        <TextField
          label="Priority"
          type="number"
          min={-100}
          max={100}
          hint="From -100 to 100. The highest comes first."
          {...bound('priority')}
        />
        <TextField label="Tenant" hint="A customer or a team. Tenants take turns." {...bound('tenant')} />
        <TextField
          label="Serial key"
          hint="Runs with the same key run one after the other."
          {...bound('serialKey')}
        />
        <AttributesField
          hint="One on each line, such as team=billing."
          text={definition.attributes}
          isChanged={isChanged('attributes')}
          onText={(attributes) => set({ attributes })}
        />
      </details>
    </>
  );
}
