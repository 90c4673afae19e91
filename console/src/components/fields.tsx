/** The form fields of dialogs and pages. */
import type { ComponentChildren, InputHTMLAttributes } from 'preact';
import { useId } from 'preact/hooks';
import { sessionState } from '../api/session';
import { preference } from './preference';

export interface Labels {
  label: string;
  hint?: string | null;
  /** Whether the value differs from that of an earlier run. */
  isChanged?: boolean | undefined;
}

/** A control with a label above it and a hint below it. */
export function Field({
  label,
  hint,
  isChanged,
  control,
  children,
}: Labels & { control: (id: string) => ComponentChildren; children?: ComponentChildren }) {
  const id = useId();
  return (
    <div class={isChanged ? 'field changed' : 'field'}>
      <label for={id}>{label}</label>
      {control(id)}
      {hint && (
        <p class="hint" aria-live="polite">
          {hint}
        </p>
      )}
      {children}
    </div>
  );
}

export function TextField({
  label,
  hint,
  isChanged,
  ...input
}: Labels & InputHTMLAttributes<HTMLInputElement>) {
  const control = (id: string) => <input id={id} autocomplete="off" {...input} />;
  return <Field {...{ label, hint, isChanged, control }} />;
}

interface AttributesProps extends Omit<Labels, 'label'> {
  text: string;
  onText: (text: string) => void;
}

/** Has a line such as `customer=ada` for each attribute. */
export function AttributesField({ text, onText, ...labels }: AttributesProps) {
  const control = (id: string) => (
    <textarea
      id={id}
      class="code"
      rows={text.split('\n').length + 1}
      spellcheck={false}
      value={text}
      onInput={(event) => onText(event.currentTarget.value)}
    />
  );
  return <Field label="Attributes" {...labels} control={control} />;
}

/** The value and the label of a choice. */
export type Option = [string, string];

interface SelectProps extends Labels {
  options: Option[];
  name?: string;
  value?: string;
  required?: boolean;
  onChoose?: (value: string) => void;
}

export function SelectField({ label, hint, isChanged, options, onChoose, ...select }: SelectProps) {
  const control = (id: string) => (
    <select id={id} {...select} onChange={(event) => onChoose?.(event.currentTarget.value)}>
      {options.map(([value, label]) => (
        <option key={value} value={value}>
          {label}
        </option>
      ))}
    </select>
  );
  return <Field {...{ label, hint, isChanged, control }} />;
}

/** The first choice where there is no default. */
export const CHOOSE: Option = ['', 'Choose…'];

const userName = preference('who', '');

/** Asks for a name only if the cluster does not know the person. */
export function NameField() {
  const { session } = sessionState.value;
  if (session?.person) {
    return (
      <p class="field hint">
        You are signed in as {session.display_name ?? session.person}. This is stored with the run.
        <input type="hidden" name="by" value={session.key} />
      </p>
    );
  }
  return (
    <TextField
      name="by"
      label="Your name"
      hint="Stored with the run."
      required
      autocomplete="name"
      defaultValue={userName.peek()}
      onChange={(event) => (userName.value = event.currentTarget.value.trim())}
    />
  );
}

/** With `isFirst`, the dialog begins at this field if the name of the user is known. */
export function ReasonField({ required = false, isFirst = false }) {
  const hint = required ? 'Stored with the run.' : 'Optional. Stored with the run.';
  return (
    <TextField
      name="reason"
      label="Reason"
      hint={hint}
      required={required}
      autofocus={isFirst && !!(sessionState.peek().session?.person || userName.peek())}
    />
  );
}

export function textOf(form: FormData, name: string): string {
  return String(form.get(name) ?? '').trim();
}

interface CheckboxProps {
  label: string;
  isChecked: boolean;
  isDisabled?: boolean;
  onToggle: (isChecked: boolean) => void;
}

export function Checkbox({ label, isChecked, isDisabled, onToggle }: CheckboxProps) {
  return (
    <label class="choice">
      <input
        type="checkbox"
        checked={isChecked}
        disabled={isDisabled}
        onChange={(event) => onToggle(event.currentTarget.checked)}
      />
      {label}
    </label>
  );
}

export function DeletionReasonField() {
  return (
    <TextField
      name="reason"
      label="Reason"
      hint="Optional. It stays in the audit log, so leave out personal data."
    />
  );
}
