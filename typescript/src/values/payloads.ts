// `encode` and `decode`, which keep the rule: a value arrives as it was sent, or its sender learns which field would not.

import { isDeepStrictEqual } from "node:util";
import { unchecked } from "../guard/index.ts";
import { compare } from "./compare.ts";
import { isPlainObject } from "./kinds.ts";
import { parse } from "./parse.ts";
import { BadValue, type Path, warnOnce } from "./problems.ts";
import { AsyncSchema, read } from "./read.ts";
import { partAt } from "./revive.ts";
import { isEnvelope, isReal, type Schema } from "./schema.ts";
import { write } from "./write.ts";

/**
 * Returns the payload of a value. `what` names it in errors and warnings, as in "the input of step charge".
 *
 * @throws {BadValue} The receiver would not get the same value.
 */
export function encode(what: string, value: unknown, schema: Schema | undefined, form?: { sortKeys: true }): string {
  try {
    return encodePart(what, value, schema, [], form?.sortKeys ?? false);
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

function encodePart(what: string, value: unknown, schema: Schema | undefined, path: Path, sortKeys: boolean): string {
  if (isEnvelope(schema) && isPlainObject(value)) {
    const fields = Object.entries(schema.fields).map(([key, fieldSchema]) => {
      const isAbsent = key === schema.optional && value[key] === null;
      return `"${key}":${isAbsent ? "null" : encodePart(what, value[key], fieldSchema, [...path, key], sortKeys)}`;
    });
    return `{${fields.join(",")}}`;
  }
  const hasSchema = isReal(schema) && !isEnvelope(schema);
  const text = write(value, { what, path, hasSchema, sortKeys });
  // What is read back here reaches no workflow function.
  if (hasSchema) unchecked(() => readBack(what, value, text, schema, path));
  return text;
}

function readBack(what: string, value: unknown, text: string, schema: Schema, path: Path): void {
  const arrived = read(parse(text), schema, path);
  const filled = compare(what, value, arrived, path);
  if (filled.length === 0) return;
  const again = read(parse(text), schema, path);
  for (const field of filled) {
    const inner = field.slice(path.length);
    if (!isDeepStrictEqual(partAt(arrived, inner), partAt(again, inner))) warnOfVaryingDefault(what, field);
  }
}

export function warnOfVaryingDefault(what: string, path: Path): void {
  warnOnce(
    what,
    path,
    "has a default that differs each time, so each replay gets another value; let the sender set it",
  );
}
