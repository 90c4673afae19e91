/** A field for a number. It is a text field, so that the digits are sent as typed. */
import { useLayoutEffect, useRef } from 'preact/hooks';
import { numberProblem } from '../lib/forms/typed-number';
import { Button } from './button';
import { Field, type Labels } from './fields';

interface Props extends Labels {
  kind: 'integer' | 'number';
  required: boolean;
  text: string;
  onText: (text: string) => void;
}

export function NumberField({ kind, required, text, onText, hint, ...labels }: Props) {
  const field = useRef<HTMLInputElement>(null);
  const problem = numberProblem(text, kind);
  useLayoutEffect(() => field.current?.setCustomValidity(problem?.message ?? ''), [problem?.message]);
  const choose = (fix: string) => {
    onText(fix);
    field.current?.focus();
  };
  const control = (id: string) => (
    <input
      ref={field}
      id={id}
      autocomplete="off"
      inputMode="decimal"
      required={required}
      aria-invalid={problem !== null}
      value={text}
      onInput={(event) => onText(event.currentTarget.value)}
    />
  );
  // In many languages, the keyboard of a phone has a comma and no point.
  const fixes = problem?.fixes.map((fix) => (
    <Button key={fix} onClick={() => choose(fix)}>
      Use {fix}
    </Button>
  ));
  return (
    <Field {...labels} hint={problem?.message ?? hint} control={control}>
      {!!fixes?.length && <p class="fixes">{fixes}</p>}
    </Field>
  );
}
