/** A field for JSON that shows syntax errors while the user types. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { jsonProblem } from '../lib/forms/json-problem';
import { Field, type Labels } from './fields';

interface Props extends Labels {
  name?: string;
  required?: boolean;
  /** Without these two, the field keeps its text itself. */
  text?: string;
  onText?: (text: string) => void;
}

const ROWS_MAX = 16;

export function JsonField({ name, required = false, text, onText, hint, ...labels }: Props) {
  const field = useRef<HTMLTextAreaElement>(null);
  const [ownText, setOwnText] = useState('');
  const value = text ?? ownText;
  const error = jsonProblem(value);
  useLayoutEffect(() => field.current?.setCustomValidity(error), [error]);
  const control = (id: string) => (
    <textarea
      ref={field}
      id={id}
      name={name}
      class="code"
      rows={Math.max(2, value.split('\n', ROWS_MAX).length)}
      required={required}
      spellcheck={false}
      aria-invalid={error !== ''}
      value={value}
      onInput={(event) => (onText ?? setOwnText)(event.currentTarget.value)}
    />
  );
  return <Field {...labels} hint={error || hint || 'JSON'} control={control} />;
}
