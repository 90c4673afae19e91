/** Fields for a value: one for each part of it if its schema is known, and JSON for what they cannot hold. */
import { useRef, useState } from 'preact/hooks';
import { JsonText, typedJson } from '../lib/format/json';
import { preview } from '../lib/format/preview';
import { plural } from '../lib/format/text';
import { changedPaths, differs, earlierItems } from '../lib/forms/changes';
import {
  controlOf,
  Draft,
  fieldNames,
  fieldSchema,
  fromText,
  isObject,
  partOf,
  type Schema,
  schemaOf,
  toText,
  variantOf,
  withRequired,
} from '../lib/forms/form-fields';
import { Button } from './button';
import { CHOOSE, Checkbox, type Option, SelectField, TextField } from './fields';
import { JsonField } from './json-field';
import { NumberField } from './number-field';

interface Props {
  schema: unknown;
  label: string;
  /** The name of a field that the dialog already has. */
  without?: string;
  /** The JSON that the fields begin with. */
  initial?: string | undefined;
  /** The parts that differ from this value are marked. */
  original?: unknown;
  onText?: (json: string) => void;
}

const PATHS_SHOWN = 8;

export function ValueForm({ schema: given, label, without, initial = '', original, onText }: Props) {
  const schema = schemaOf(given);
  const parsed = (text: string) => withRequired(schema, fromText(text));
  const [value, setValue] = useState(() => parsed(initial));
  if (takesNothing(schema)) return null;
  const onChange = (changed: unknown) => {
    setValue(changed);
    onText?.(toText(changed));
  };
  const text = toText(value, value instanceof Draft ? 0 : 2);
  const isJson = controlOf(schema, value) === 'json';
  const was = original === undefined ? value : original;
  const paths = differs(was, value) ? changedPaths(was, value).map((path) => path || label) : [];
  return (
    <>
      <input type="hidden" name="json" value={isJson ? text : toText(value)} />
      <Part {...{ schema, label, value, was, onChange, without }} isRequired isWhole />
      {controlOf(schema) !== 'json' && (
        <Checkbox
          label="Enter as JSON"
          isChecked={isJson}
          isDisabled={isJson && controlOf(schema, parsed(text)) === 'json'}
          onToggle={(isOn) => setValue(isOn ? new Draft(text) : parsed(text))}
        />
      )}
      {paths.length > 0 && (
        <p class="changed">
          Changed: {paths.slice(0, PATHS_SHOWN).join(', ')}
          {paths.length > PATHS_SHOWN && ` and ${paths.length - PATHS_SHOWN} more`}
        </p>
      )}
    </>
  );
}

function takesNothing(schema: unknown): boolean {
  return schemaOf(schema).type?.join() === 'null';
}

/** The entered value. */
export function valueFrom(schema: unknown, form: FormData): JsonText {
  return typedJson(takesNothing(schema) ? 'null' : String(form.get('json')));
}

interface PartProps {
  schema: Schema;
  label: string;
  /** `undefined` if nothing is entered. */
  value: unknown;
  was: unknown;
  onChange: (value: unknown) => void;
  /** Whether the part cannot be left out. Its type may still allow `null`. */
  isRequired: boolean;
  /** Whether the fields of an object need no frame around them. */
  isWhole?: boolean;
  without?: string | undefined;
}

function Part(props: PartProps) {
  const { schema, label, value, was, onChange, isRequired } = props;
  const control = controlOf(schema, value);
  const required = isRequired && !schema.type?.includes('null');
  const nothing = isRequired && !required ? null : undefined;
  if (control === 'list') return <List {...props} />;
  if (control === 'object')
    return <Fields {...props} {...(!required && { onRemove: () => onChange(nothing) })} />;
  const isChanged = differs(was, value);
  const hint = isChanged ? `Was ${was == null ? 'empty' : preview(was)}` : required ? '' : 'Optional';
  const common = { label, hint, isChanged, required };
  const setter = (convert: (text: string) => unknown) => (text: string) =>
    onChange(text ? convert(text) : nothing);
  if (control === 'json') {
    const toDraft = (text: string) => new Draft(text);
    // The whole value stays JSON until the user asks for its fields.
    const onText = props.isWhole ? (text: string) => onChange(toDraft(text)) : setter(toDraft);
    const text = value === nothing && !props.isWhole ? '' : toText(value, 2);
    return <JsonField {...common} required={required || !!props.isWhole} text={text} onText={onText} />;
  }
  if (control === 'enum') {
    const { 'x-words': words = [], 'x-variants': variants = [] } = schema;
    const name = variantOf(schema, value);
    return (
      <>
        <SelectField
          {...common}
          options={[CHOOSE, ...[...words, ...variants].map((name): Option => [name, name])]}
          value={name}
          onChoose={setter((name) => (words.includes(name) ? name : { [name]: undefined }))}
        />
        {isObject(value) && (
          <Part
            schema={{}}
            label={name}
            value={value[name]}
            was={partOf(was, name)}
            onChange={(part) => onChange({ [name]: part })}
            isRequired
          />
        )}
      </>
    );
  }
  const text = `${value ?? ''}`;
  if (control === 'boolean') {
    return <SelectField {...common} options={YES_OR_NO} value={text} onChoose={setter(fromText)} />;
  }
  if (control === 'number') {
    const kind = schema.type?.includes('number') ? 'number' : 'integer';
    return (
      <NumberField {...common} kind={kind} text={text} onText={setter((digits) => new JsonText(digits))} />
    );
  }
  const onText = setter(String);
  return (
    <TextField
      {...common}
      required={required && value !== ''} // An empty text that was given is a value.
      value={text}
      onInput={(event) => onText(event.currentTarget.value)}
    />
  );
}

/** The fields of an object. With `onRemove`, the object is optional. */
function Fields(props: PartProps & { onRemove?: () => void }) {
  const { schema, label, value, was, onChange, onRemove, isWhole, without } = props;
  const isMissing = onRemove && value == null;
  const names = isMissing ? [] : fieldNames(schema, value).filter((name) => name !== without);
  const fields = names.map((name) => (
    <Part
      key={name}
      schema={fieldSchema(schema, name)}
      label={name}
      value={partOf(value, name)}
      was={partOf(was, name)}
      onChange={(part) => onChange({ ...(value as object), [name]: part })}
      isRequired={!!schema.required?.includes(name)}
    />
  ));
  if (isWhole && !onRemove) return fields;
  return (
    <fieldset class={differs(was, value) ? 'changed' : ''}>
      <legend>{label}</legend>
      {fields}
      {onRemove && (
        <Button class="quiet" onClick={isMissing ? () => onChange(withRequired(schema, {})) : onRemove}>
          {isMissing ? 'Add' : 'Remove'} {label}
        </Button>
      )}
    </fieldset>
  );
}

/** A longer list is folded at first. */
const UNFOLDED_MAX = 10;

function List({ schema, label, value, was, onChange }: PartProps) {
  const items = (value ?? []) as unknown[];
  const before = Array.isArray(was) ? was : [];
  const earlier = was === value ? items : earlierItems(before, items);
  const itemSchema = schemaOf(schema.items);
  const [isOpen, setIsOpen] = useState(items.length <= UNFOLDED_MAX);
  const list = useRef<HTMLDetailsElement>(null);
  /** The focus goes to a new item. From a removed one, it goes to the heading of the list. */
  const change = (changed: unknown[], selector: string) => {
    onChange(changed);
    setTimeout(() => list.current?.querySelector<HTMLElement>(selector)?.focus());
  };
  return (
    <details
      ref={list}
      class={differs(was, value) ? 'item-list changed' : 'item-list'}
      open={isOpen}
      onToggle={(event) => setIsOpen(event.currentTarget.open)}
      // The browser can only point at an invalid field that is visible.
      onInvalidCapture={(event) => (event.currentTarget.open = true)}
    >
      <summary>
        <strong>{label}</strong> {preview(items)}
        {before.length !== items.length && `, was ${plural(before.length, 'item')}`}
      </summary>
      <ol>
        {items.map((item, index) => (
          <li key={index} data-index={index}>
            <div role="group" aria-label={`${label}.${index}`}>
              <Part
                schema={itemSchema}
                label={label}
                value={item}
                was={earlier[index]}
                onChange={(part) => onChange(items.with(index, part))}
                isRequired
                isWhole={controlOf(itemSchema, item) === 'object'}
              />
            </div>
            <Button
              class="quiet"
              aria-label={`Remove ${label}.${index}`}
              onClick={() => change(items.toSpliced(index, 1), 'summary')}
            >
              Remove
            </Button>
          </li>
        ))}
      </ol>
      <Button
        onClick={() =>
          change(
            [...items, withRequired(itemSchema)],
            ':scope>ol>:last-child :is(input,select,textarea,button)',
          )
        }
      >
        Add to {label}
      </Button>
    </details>
  );
}

const YES_OR_NO: Option[] = [CHOOSE, ['true', 'Yes'], ['false', 'No']];
