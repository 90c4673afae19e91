// `encode` and `decode`, which keep the rule: a value arrives as it was sent, or its sender learns which field would not.

import { unchecked } from "../guard/index.ts";
import { keptPayload } from "./kept.ts";
import { isPlainObject } from "./kinds.ts";
import { parse } from "./parse.ts";
import { BadValue, type Path } from "./problems.ts";
import { AsyncSchema, read } from "./read.ts";
import { isEnvelope, isReal, type Schema } from "./schema.ts";
import { write } from "./write.ts";

export interface Form {
  sortKeys?: true;
  /**
   * Is asked if the schema strips fields, so that there is a payload with them and one without. If it returns true, the
   * result is the one that this program does not usually send.
   */
  wantsAlternative?: () => boolean;
  isCompared?: true;
}

/**
 * The form of an input that a workflow passes on. It keeps the fields that the schema strips, because replays and
 * restarts compare it with the journal, which another release or another schema may have written.
 */
export const COMPARED: Form = { isCompared: true };

/**
 * Returns the payload of a value. `what` names it in errors and warnings, as in "the input of step charge".
 *
 * @throws {BadValue} The receiver would not get the same value.
 */
export function encode(what: string, value: unknown, schema: Schema | undefined, form: Form = {}): string {
  try {
    return encodePart(what, value, schema, [], form);
  } catch (error) {
    if (!(error instanceof BadValue || error instanceof AsyncSchema)) throw error;
    const path = error instanceof BadValue ? error.path : [];
    const options = error.cause === undefined ? undefined : { cause: error.cause };
    throw new BadValue(`${what} cannot be recorded: ${error.message}`, path, options);
  }
}

/**
 * Reads a payload. A workflow function gets the result, so the guard watches the schema for clocks and random numbers.
 *
 * @throws {BadValue} The payload does not match the schema, or has a number that would be rounded.
 * @throws {TypeError} The schema is async.
 */
export function decode<T>(text: string, schema: Schema<T> | undefined): T {
  return read(parse(text), schema, []) as T;
}

/** Reads a payload, and writes what the schema returns. It throws if the schema refuses either. */
export function reread(text: string, schema: Schema | undefined): string {
  if (!isReal(schema)) return text;
  return write(decode(text, schema), { what: "a recorded input", path: [], hasSchema: true, sortKeys: false });
}

function encodePart(what: string, value: unknown, schema: Schema | undefined, path: Path, form: Form): string {
  if (isEnvelope(schema) && isPlainObject(value)) {
    const fields = Object.entries(schema.fields).map(([key, fieldSchema]) => {
      const isAbsent = key === schema.optional && value[key] === null;
      return `"${key}":${isAbsent ? "null" : encodePart(what, value[key], fieldSchema, [...path, key], form)}`;
    });
    return `{${fields.join(",")}}`;
  }
  const hasSchema = isReal(schema) && !isEnvelope(schema);
  const { sortKeys = false, isCompared = false, wantsAlternative } = form;
  const whole = write(value, { what, path, hasSchema, sortKeys });
  if (!hasSchema) return whole;
  // What is read back here reaches no workflow function.
  return unchecked(() =>
    keptPayload(value, whole, { what, path, hasSchema, sortKeys, schema, isCompared, wantsAlternative }),
  );
}
