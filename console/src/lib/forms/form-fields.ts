/** Forms for values whose schema is known: which control edits which part of a value. */
import { JsonText, parse, stringify, typedJson } from '../format/json';

/** The part of JSON Schema that Holdfast writes. The OpenAPI document allows any value here. */
export interface Schema {
  type?: ('null' | 'boolean' | 'integer' | 'number' | 'string' | 'array' | 'object')[];
  required?: string[];
  properties?: Record<string, Schema>;
  items?: Schema;
  /** Other names of fields. */
  'x-aliases'?: string[];
  /** The variants of an enum without a value, such as `"cash"`, and those with one, such as `{"card": 7}`. */
  'x-words'?: string[];
  'x-variants'?: string[];
}

/** Without a schema, a value may be anything. */
export function schemaOf(schema: unknown): Schema {
  return schema ?? {};
}

/** What a field for JSON contains. It may be invalid while the user types. */
export class Draft extends JsonText {}

/** The value of a text, with all digits. Invalid JSON stays a draft, and an empty text is no value. */
export function fromText(text: string): unknown {
  try {
    return parse(typedJson(text).text);
  } catch {
    return text ? new Draft(text) : undefined;
  }
}

export function toText(value: unknown, indent?: number): string {
  return value === undefined ? '' : stringify(value, indent);
}

export function isObject(value: unknown): value is Record<string, unknown> {
  return value != null && Object.getPrototypeOf(value) === Object.prototype;
}

/** A field of an object. Names such as `constructor` are ordinary ones here. */
export function partOf(value: unknown, name: string): unknown {
  return isObject(value) && Object.hasOwn(value, name) ? value[name] : undefined;
}

/** The required fields in their order, then the optional ones, then those that only the value has, so that none is sent unseen. */
export function fieldNames({ required = [], properties = {} }: Schema, value?: unknown): string[] {
  return [...new Set([...required, ...Object.keys(properties), ...Object.keys(value ?? {})])];
}

/** The name of the variant of an enum. Empty if the value is none of the schema. */
export function variantOf(schema: Schema, value: unknown): string {
  const [names, known] = isObject(value)
    ? [Object.keys(value), schema['x-variants']]
    : [[value], schema['x-words']];
  return known?.find((name) => names.length === 1 && name === names[0]) ?? '';
}

export type Control = 'object' | 'list' | 'enum' | 'boolean' | 'number' | 'text' | 'json';

/** A longer list would make typing slow. */
const ITEMS_MAX = 1_000;

/** The control for a type. It is a field for JSON if no other one can show the value without changing it. */
export function controlOf(schema: Schema, value?: unknown): Control {
  const ifFits = (control: Control, fits: boolean) => (fits || value == null ? control : 'json');
  const types = schema.type?.filter((type) => type !== 'null').join() ?? '';
  if (value instanceof Draft) return 'json';
  if (schema['x-words'] || schema['x-variants']) return ifFits('enum', variantOf(schema, value) !== '');
  if (fieldNames(schema).length) {
    const hasAlias = schema['x-aliases']?.some((alias) => partOf(value, alias) !== undefined);
    return ifFits('object', isObject(value) && !hasAlias);
  }
  if (types === 'array' && schema.items && controlOf(schema.items) !== 'json') {
    return ifFits('list', Array.isArray(value) && value.length <= ITEMS_MAX);
  }
  if (types === 'boolean') return ifFits(types, typeof value === types);
  if (types === 'string') return ifFits('text', typeof value === 'string' && !/[\r\n]/.test(value));
  if (/^(,?(integer|number))+$/.test(types)) {
    return ifFits('number', typeof value === 'number' || value instanceof JsonText);
  }
  return 'json';
}

/** A value that has to be there, with the lists and objects in it that have to be there as well. Only people fill in the rest. */
export function withRequired(schema: Schema, value?: unknown): unknown {
  if (value == null && schema.type?.includes('null')) return null;
  const control = controlOf(schema, value);
  if (control === 'list') {
    return ((value ?? []) as unknown[]).map((item) => withRequired(schemaOf(schema.items), item));
  }
  if (control !== 'object') return value;
  const parts = fieldNames(schema, value).map((name) => {
    const part = partOf(value, name);
    const isLeftOut = part === undefined && !schema.required?.includes(name);
    return [name, isLeftOut ? part : withRequired(fieldSchema(schema, name), part)];
  });
  // The fields of the value keep their order.
  return { ...(value as object), ...Object.fromEntries(parts) };
}

export function fieldSchema(schema: Schema, name: string): Schema {
  return schemaOf(partOf(schema.properties, name));
}
