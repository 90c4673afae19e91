// The state of an entity. No stored field is lost when it is read, and only a state that can be read again is written.

import type { AnyEntity } from "../definitions/entity.ts";
import { unchecked } from "../guard/index.ts";
import { describe } from "../source-lines.ts";
import { asJson, changedField, dropField, lacksField, type ReadState, readLike, readWithSchema } from "./fields.ts";
import { isPlainObject, kindOf } from "./kinds.ts";
import { type Parsed, parse } from "./parse.ts";
import { decode, encode } from "./payloads.ts";
import { BadValue, badField } from "./problems.ts";
import { isReal } from "./schema.ts";
import { shapeOf } from "./shape.ts";
import { write } from "./write.ts";

const FIELDS_SHOWN_MAX = 5;

/** Throws unless the initial state of a new definition can be stored. */
export function checkState(entity: AnyEntity): void {
  const { state, schema, dropped = [] } = entity.settings;
  const what = `the initial state of entity ${entity.name}`;
  const initial = state();
  if (!isPlainObject(initial)) throw new TypeError(`${what} is ${kindOf(initial)}; write state: () => ({ … })`);
  const { value } = parse(encode(what, initial, schema));
  const used = dropped.find((field) => dropField(value, field));
  if (used !== undefined) throw new TypeError(`${what} has the field ${used}, so remove it from the option dropped`);
}

/**
 * Returns a new copy of a stored state, or of the initial one for `null`. It throws `BadValue` if the code does not fit.
 *
 * A client stores nothing, so it ignores the fields that newer code has added, unless one may be a renamed one.
 */
export function decodeState(entity: AnyEntity, text: string | null, reader: "handler" | "client" = "handler"): object {
  if (text === null) return initialState(entity);
  const what = `the stored state does not fit entity ${entity.name}`;
  const { state, unread } = explained(what, "; convert it in the option migrate", () => load(entity, text));
  if (unread.length === 0) return state as object;
  const mayBeRenamed = () => lacksField(migrated(entity, parse(text)).value, state, shapeOf(entity.settings.schema));
  if (reader === "client" && !mayBeRenamed()) return state as object;
  const advice = "convert it in the option migrate, or list it in the option dropped";
  throw new BadValue(`${what}: nothing reads the field ${listOf(unread)}; ${advice}`);
}

/** Returns the payload of a state that was read from `stored`. It throws `BadValue` unless it would be read back as it is. */
export function encodeState(entity: AnyEntity, state: object, stored: string | null): string {
  const what = `the state of entity ${entity.name}`;
  return explained(`${what} cannot be stored`, "", () => {
    const text = write(state, { what, path: [], hasSchema: isReal(entity.settings.schema), sortKeys: false });
    if (text !== stored) unchecked(() => readBack(entity, state, text));
    return text;
  });
}

/** Returns a text to compare. In the middle of a handler, the state may have a value that cannot be written. */
export function snapshotOf(state: object): string | undefined {
  try {
    return unchecked(() =>
      JSON.stringify(state, (_, value) => (typeof value === "bigint" ? `${value}n` : asJson(value))),
    );
  } catch {
    return undefined;
  }
}

function initialState({ name, settings: { state, schema } }: AnyEntity): object {
  if (!isReal(schema)) return structuredClone(state());
  return decode(encode(`the initial state of entity ${name}`, state(), schema), schema) as object;
}

function load(entity: AnyEntity, text: string): ReadState {
  const { state, schema } = entity.settings;
  const parsed = migrated(entity, parse(text));
  // A loop without a state folds with `null`, and may hand that over.
  if (parsed.value === null) return { state: initialState(entity), unread: [] };
  return isReal(schema) ? readWithSchema(parsed, schema) : readLike(parsed, state());
}

function migrated({ name, settings: { migrate, dropped = [] } }: AnyEntity, stored: Parsed): Parsed {
  // This finds the new places of long numbers, and copies the constants that a migration has put in.
  const parseAgain = (value: unknown) =>
    parse(write(value, { what: `the state of entity ${name}`, path: [], hasSchema: true, sortKeys: false }));
  const parsed = migrate && stored.value !== null ? parseAgain(callMigrate(migrate, stored.value)) : stored;
  const found = dropped.filter((field) => dropField(parsed.value, field));
  return found.length > 0 ? parseAgain(parsed.value) : parsed;
}

function callMigrate(migrate: (stored: unknown) => object, stored: unknown): object {
  let value: unknown;
  try {
    value = migrate(stored);
  } catch (cause) {
    throw new BadValue(`migrate has thrown ${describe(cause)}`, [], { cause });
  }
  if (!isPlainObject(value)) throw new BadValue(`migrate has returned ${kindOf(value)} instead of the state`);
  return value;
}

function readBack(entity: AnyEntity, written: object, text: string): void {
  const hasSchema = isReal(entity.settings.schema);
  const { state, unread } = load(entity, text);
  if (unread.length > 0) {
    const advice = hasSchema
      ? "add it there"
      : "add it there, begin an object with varying keys as {}, or use a schema";
    throw new BadValue(`the ${hasSchema ? "schema" : "initial state"} lacks the field ${listOf(unread)}; ${advice}`);
  }
  const path = changedField(written, state);
  if (!path) return;
  const advice = hasSchema
    ? "the schema, migrate and dropped"
    : "set it to null instead of deleting it; migrate and dropped";
  throw badField(path, `would have another value in the next request; ${advice} have to leave a new state as it is`);
}

function listOf(fields: string[]): string {
  const more = fields.length - FIELDS_SHOWN_MAX;
  return fields.slice(0, FIELDS_SHOWN_MAX).join(", ") + (more > 0 ? ` and ${more} more` : "");
}

function explained<T>(what: string, advice: string, convert: () => T): T {
  try {
    return convert();
  } catch (error) {
    if (!(error instanceof BadValue)) throw error;
    throw new BadValue(`${what}: ${error.message}${advice}`, error.path, { cause: error.cause });
  }
}
