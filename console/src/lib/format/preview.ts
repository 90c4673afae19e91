/** Values in a few words. */

import { isObject } from '../forms/form-fields';
import { sizeOf } from './encoded';
import { plural } from './text';

const CHARACTERS_MAX = 60;

/** `ada`, `42`, `300 items` or `{sku: widget, units: 2}`. */
export function preview(value: unknown): string {
  if (Array.isArray(value)) return plural(value.length, 'item');
  if (sizeOf(value) !== null) return 'encoded';
  const text = isObject(value)
    ? `{${Object.entries(value)
        .map(([name, part]) => `${name}: ${preview(part)}`)
        .join(', ')}}`
    : String(value);
  return text.length > CHARACTERS_MAX ? `${text.slice(0, CHARACTERS_MAX)}…` : text;
}

/** Names and values that say what a run is about: its attributes, and the fields of its input that are not the same. */
export function runFacts({ attributes, input }: { attributes: object; input: unknown }): string[][] {
  const fields = isObject(input) && sizeOf(input) === null ? input : { input };
  const isRepeated = ([name, value]: [string, unknown]) => `${attributes[name as never]}` === preview(value);
  // Nodes put `$hidden` in the place of a payload that the API key may not see.
  const others = Object.entries(fields).filter(
    (field) => field[1] != null && field[0] !== '$hidden' && !isRepeated(field),
  );
  return [...Object.entries(attributes), ...others].map(([name, value]) => [name, preview(value)]);
}
