/** Puts the name of the responder into the payload of a response to an approval. */

import { JsonText } from '../format/json';
import { schemaOf } from './form-fields';

/** Adds the name of the responder, unless the payload is not an object, has a name already or has no field for it. */
export function withResponder(payload: JsonText, by: string, schema?: unknown): JsonText {
  const value: unknown = JSON.parse(payload.text);
  if (value === null || typeof value !== 'object' || Array.isArray(value)) return payload;
  const { properties = {}, 'x-aliases': aliases = [] } = schemaOf(schema);
  const fields = Object.keys(properties);
  const hasName = ['by', ...aliases].some((name) => Object.hasOwn(value, name));
  if (hasName || (fields.length && !fields.includes('by'))) return payload;
  const comma = Object.keys(value).length ? ',' : '';
  return new JsonText(`{"by":${JSON.stringify(by)}${comma}${payload.text.slice(1)}`);
}
