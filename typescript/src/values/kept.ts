// Finds the payload that has only what a schema keeps of a value.
//
// Invariant: the schema reads that payload as it reads the whole one. Defaults stay out of it, because they may vary.

import { isDeepStrictEqual, types } from "node:util";
import { type Change, compare } from "./compare.ts";
import { asJson, changedField } from "./fields.ts";
import { type Fields, isPlainObject, kindOf, ownField } from "./kinds.ts";
import { parse } from "./parse.ts";
import { BadValue, badField, type Path, warnOfVaryingDefault, warnOnce } from "./problems.ts";
import { read, validate } from "./read.ts";
import { partAt } from "./revive.ts";
import type { Schema } from "./schema.ts";
import { type Writing, write } from "./write.ts";

const CHANGED = "is changed by its schema each time it is read; move that transform out of the schema";
const STORED_FOR_REPLAYS = "is stored, although the schema does not have it, because a replay compares the whole input";
const STORE_ALL_FIELDS = "HOLDFAST_STORE_ALL_FIELDS";
const STORED_ON_REQUEST = "is stored, although it does not arrive, because the schema does not have it";
const NOT_STORED = `is not stored, because the schema does not have it; to store it, set ${STORE_ALL_FIELDS}=1`;
/** Each try reads the whole value, and a record may have any number of names. */
const NAMES_TRIED_MAX = 100;

export interface Keeping extends Writing {
  schema: Schema;
  isCompared: boolean;
  /** See `Form`. */
  wantsAlternative: (() => boolean) | undefined;
}

/** Replaces a part of a payload. A field without `arrived` is left out. */
type Edit = { path: Path; arrived?: unknown };

/** Gets a value with its whole payload, and returns the payload to store. It throws `BadValue`. */
export function keptPayload(value: unknown, whole: string, keeping: Keeping): string {
  const { what, path: prefix } = keeping;
  const payload = new Payload(whole, keeping);
  const { filled, stripped, changed } = compare(what, prefix, value, payload.arrived);
  if (filled.length > 0) payload.warnOfVaryingDefaults(filled);
  if (stripped.length === 0 && changed.length === 0) return whole;

  if (changed.length > 0) {
    refuseChangesOfJson(value, changed, keeping);
    // Such a part may be a result of the schema already, so the schema has to leave its results as they are.
    const unstable = payload.tryEdits(changed.filter(keepsKind));
    if (unstable) throw badField(unstable, CHANGED);
    payload.tryEdits(changed.filter((change) => !keepsKind(change)));
  }
  if (keeping.isCompared) {
    for (const path of stripped) warnOnce(what, [...prefix, ...path], STORED_FOR_REPLAYS);
    return payload.text;
  }
  const storesAll = process.env[STORE_ALL_FIELDS] === "1";
  const withAll = payload.text;
  const needed = new Set(payload.strip(stripped));
  if (payload.text !== withAll && keeping.wantsAlternative?.()) return storesAll ? payload.text : withAll;
  const ofUnneeded = storesAll ? STORED_ON_REQUEST : NOT_STORED;
  for (const path of stripped) {
    const problem = needed.has(path)
      ? "is stored, although it does not arrive, because the schema may compute another field from it"
      : ofUnneeded;
    warnOnce(what, [...prefix, ...path], problem);
  }
  return storesAll ? withAll : payload.text;
}

function keepsKind({ sent, arrived }: Change): boolean {
  return kindOf(sent) === kindOf(arrived);
}

/** A change is meant only if the schema also makes it without the way through JSON. */
function refuseChangesOfJson(value: unknown, changed: Change[], { schema, path: prefix }: Keeping): void {
  const direct = validate(value, schema, prefix);
  for (const change of changed) {
    const { path, sent, arrived } = change;
    // A schema that creates an instance from its JSON may refuse the instance itself.
    const isMeant = direct.issues
      ? typeof sent === "string" && keepsKind(change)
      : !changedField(jsonPartAt(direct.value, path), arrived) && mayConvert(change, jsonPartAt(direct.value, path));
    if (isMeant) continue;
    const problem = `is ${kindOf(sent)}, but its schema reads it back as ${kindOf(arrived)}`;
    const advice = "send what the schema returns, or change the schema";
    throw badField([...prefix, ...path], keepsKind(change) ? CHANGED : `${problem}; ${advice}`);
  }
}

function jsonPartAt(value: unknown, path: Path): unknown {
  return path.reduce((holder, key) => ownField(asJson(holder), key), value);
}

/** A converted object does not show which fields it has lost, and no `null` means the year 1970. */
function mayConvert(change: Change, direct: unknown): boolean {
  const { sent, arrived } = change;
  if (keepsKind(change)) return true;
  if (kindOf(direct) !== kindOf(arrived)) return false;
  return sent === null ? !types.isDate(arrived) : typeof sent !== "object";
}

class Payload {
  text: string;
  /** What the schema reads from the whole payload. */
  readonly arrived: unknown;
  readonly #whole: string;
  readonly #keeping: Keeping;

  constructor(whole: string, keeping: Keeping) {
    this.text = whole;
    this.#whole = whole;
    this.#keeping = keeping;
    this.arrived = this.#read(whole);
  }

  warnOfVaryingDefaults(filled: Path[]): void {
    const { what, path: prefix } = this.#keeping;
    const again = this.#read(this.#whole);
    for (const path of filled) {
      if (isDeepStrictEqual(partAt(this.arrived, path), partAt(again, path))) continue;
      warnOfVaryingDefault(what, [...prefix, ...path]);
    }
  }

  /** Leaves fields out, and returns those that have to stay. Fields with the same name stay or go together. */
  strip(fields: Path[]): Path[] {
    const areNeeded = (paths: Path[]) => this.tryEdits(paths.map((path) => ({ path }))) !== undefined;
    if (!areNeeded(fields)) return [];
    const names = [...new Set(fields.map((path) => path.at(-1)))].sort().slice(0, NAMES_TRIED_MAX);
    const gone = names.filter((name) => !areNeeded(fields.filter((path) => path.at(-1) === name)));
    return fields.filter((path) => !gone.includes(path.at(-1)));
  }

  /** Makes the edits, unless another value would arrive. Then it returns the field that would differ. */
  tryEdits(edits: Edit[]): Path | undefined {
    if (edits.length === 0) return undefined;
    try {
      const text = write(edited(this.text, edits), this.#keeping);
      const different = steadyDifference(this.arrived, this.#read(text), this.#read(this.#whole));
      if (different) return [...this.#keeping.path, ...different];
      this.text = text;
      return undefined;
    } catch (error) {
      if (error instanceof BadValue) return error.path;
      throw error;
    }
  }

  #read(text: string): unknown {
    return read(parse(text), this.#keeping.schema, this.#keeping.path);
  }
}

function edited(text: string, edits: Edit[]): unknown {
  const root = parse(text);
  for (const { path, arrived } of edits) {
    const keys = ["value", ...path];
    const key = keys.pop() as string | number;
    (partAt(root, keys) as Fields)[key] = arrived;
  }
  return root.value;
}

/** Finds a field in which `other` differs from two reads of one payload. If those differ too, it is a varying default. */
function steadyDifference(before: unknown, other: unknown, after: unknown): Path | undefined {
  if (before === other) return undefined;
  if (kindOf(before) !== kindOf(other)) return [];
  const [first, second, third] = [asJson(before), asJson(other), asJson(after)];
  if (typeof first !== "object" && typeof first !== "function")
    return first !== second && first === third ? [] : undefined;
  if (!isPlainObject(first) && !Array.isArray(first)) return [];
  if (Array.isArray(first) && first.length !== ownField(second, "length")) return [];
  for (const key of Object.keys({ ...first, ...(second as object) })) {
    const path = steadyDifference(ownField(first, key), ownField(second, key), ownField(third, key));
    if (path) return [Array.isArray(first) ? Number(key) : key, ...path];
  }
  return undefined;
}
