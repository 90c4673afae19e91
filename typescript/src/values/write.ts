// Writes a value as JSON, and refuses what JSON would lose.

import { types } from "node:util";
import { isError, textOf } from "../source-lines.ts";
import { type Fields, hasToJson, isPlainArray, isPlainObject, kindOf } from "./kinds.ts";
import { BadValue, badField, type Path, warnOnce } from "./problems.ts";

/** Python and Rust have the same limit. */
const DEPTH_MAX = 100;

export const UNDEFINED_ITEM =
  "is undefined, which arrives as null; send null, or add a schema that has undefined there";

export interface Writing {
  /** Names the value in warnings. */
  what: string;
  /** Where the value is within the one that `what` names. */
  path: Path;
  /** Only a schema can read a `Date` or the like back. */
  hasSchema: boolean;
  sortKeys: boolean;
}

/** Returns the JSON of a value, or throws `BadValue`. It writes `null` for `undefined`. */
export function write(value: unknown, writing: Writing): string {
  if (value === undefined) return "null";
  return (!writing.sortKeys && writeIfOrdinary(value)) || new Writer(writing).writeAll(value);
}

/** `JSON.stringify` is several times as fast as the `Writer`, and right for most values. */
function writeIfOrdinary(value: unknown): string | undefined {
  try {
    if (!isOrdinary(value, 0)) return undefined;
    const text = JSON.stringify(value);
    // This is how it escapes half of a surrogate pair.
    return text.includes("\\ud") ? undefined : text;
  } catch {
    // A getter has thrown, and the writer finds its name.
    return undefined;
  }
}

function isOrdinary(value: unknown, depth: number): boolean {
  if (typeof value === "string" || typeof value === "boolean" || value === null) return true;
  if (typeof value === "number") return Math.abs(value) <= Number.MAX_SAFE_INTEGER;
  if (typeof value !== "object" || depth >= DEPTH_MAX || hasToJson(value)) return false;
  if (isPlainArray(value)) {
    for (const item of value) if (!isOrdinary(item, depth + 1)) return false;
    return !hasNamedProperties(value);
  }
  if (!isPlainObject(value)) return false;
  for (const key in value) {
    const field = value[key];
    if (field !== undefined && !isOrdinary(field, depth + 1)) return false;
  }
  return Object.getOwnPropertySymbols(value).length === 0;
}

function hasNamedProperties(list: unknown[]): boolean {
  return Object.values(list).length > list.length;
}

/**
 * Converts the error in a result of `Promise.allSettled`, whose status still says that it is one. Elsewhere a receiver
 * that checks with `instanceof` would take the plain object for a success.
 */
export function withPlainReason(fields: Fields): Fields {
  if (fields.status !== "rejected" || !isError(fields.reason)) return fields;
  const { name, message, code } = fields.reason as Error & Fields;
  const hasCode = typeof code === "string" || Number.isFinite(code);
  return { ...fields, reason: { name, message, code: hasCode ? code : undefined } };
}

class Writer {
  readonly #writing: Writing;
  readonly #path: (string | number)[];
  readonly #ancestors: object[] = [];

  constructor(writing: Writing) {
    this.#writing = writing;
    this.#path = [...writing.path];
  }

  writeAll(value: unknown): string {
    try {
      return this.#write(value);
    } catch (cause) {
      if (cause instanceof BadValue) throw cause;
      throw badField(this.#path, `has a getter or a toJSON that throws ${textOf(String(cause))}`, { cause });
    }
  }

  #write(value: unknown): string {
    switch (typeof value) {
      case "string":
        return this.#string(value);
      case "number":
        return this.#number(value);
      case "boolean":
        return String(value);
      case "bigint":
        this.#needSchema(value, "z.bigint()", "a string");
        return String(value);
      case "object":
        return value === null ? "null" : this.#object(value);
      case "undefined":
        // A schema may read it back.
        if (!this.#writing.hasSchema) this.#warn(UNDEFINED_ITEM);
        return "null";
      default:
        return this.#refuse(`is ${kindOf(value)}, which JSON cannot hold; send only data`);
    }
  }

  #string(text: string): string {
    if (!text.isWellFormed()) this.#warn("has half of a character, which arrives as U+FFFD");
    return JSON.stringify(text.toWellFormed());
  }

  /** If the half of a character were replaced here, two keys could become one. */
  #key(key: string): string {
    if (key.isWellFormed()) return JSON.stringify(key);
    return this.#refuse("is a key with half of a surrogate pair; call toWellFormed() after slice()");
  }

  #number(number: number): string {
    if (!Number.isFinite(number)) this.#refuse(`is ${number}, which JSON cannot hold; send null or a string instead`);
    // Without an exponent, 2 ** 60 would be 1152921504606847000, which other languages read as another integer.
    return Math.abs(number) > Number.MAX_SAFE_INTEGER ? number.toExponential() : String(number);
  }

  #object(value: object): string {
    if (this.#ancestors.includes(value)) this.#refuse("refers to an object that contains it; send an ID instead");
    if (this.#ancestors.length >= DEPTH_MAX) this.#refuse(`is nested more than ${DEPTH_MAX} levels deep; flatten it`);
    this.#ancestors.push(value);
    let text: string;
    if (isPlainArray(value)) text = this.#list(value);
    else if (isPlainObject(value)) text = this.#fields(value);
    else text = this.#instance(value);
    this.#ancestors.pop();
    return text;
  }

  #list(list: unknown[]): string {
    let text = "";
    for (let position = 0; position < list.length; position++) {
      this.#path.push(position);
      text += (position > 0 ? "," : "") + this.#write(list[position]);
      this.#path.pop();
    }
    if (hasNamedProperties(list)) {
      for (const key of Object.keys(list).slice(list.length)) this.#leaveOut(key, "a list has only items");
    }
    return `[${text}]`;
  }

  #fields(given: Fields): string {
    const fields = withPlainReason(given);
    if (fields !== given)
      this.#warn("is an error, which arrives as a plain object with its name, message and code", "reason");
    const keys = Object.keys(fields);
    let text = "";
    for (const key of this.#writing.sortKeys ? keys.sort() : keys) {
      this.#path.push(key);
      const field = fields[key];
      if (field !== undefined) text += `${text && ","}${this.#key(key)}:${this.#write(field)}`;
      this.#path.pop();
    }
    for (const key of Object.getOwnPropertySymbols(fields)) {
      if (Object.prototype.propertyIsEnumerable.call(fields, key)) this.#leaveOut(String(key), "its key is a symbol");
    }
    return `{${text}}`;
  }

  #instance(value: object): string {
    if (types.isDate(value)) {
      if (Number.isNaN(value.getTime())) this.#refuse("is an invalid Date; send null instead");
      this.#needSchema(value, "z.date()", "its toISOString()");
      return `"${value.toISOString()}"`;
    }
    if (types.isMap(value) || types.isSet(value)) {
      this.#needSchema(value, types.isMap(value) ? "z.map(…)" : "z.set(…)", "an array");
      return this.#list([...value]);
    }
    if (types.isUint8Array(value)) {
      this.#needSchema(value, "z.instanceof(Uint8Array)", "a string in Base64");
      return `"${Buffer.from(value.buffer, value.byteOffset, value.length).toString("base64")}"`;
    }
    if (hasToJson(value)) {
      this.#needSchema(value, "a transform that creates the instance", "its toJSON()");
      return this.#write(value.toJSON());
    }
    if (types.isPromise(value)) this.#refuse("is a promise; await it first");
    const instead = Symbol.iterator in value ? "an array, as in [...value]" : "a plain object with its data";
    return this.#refuse(`is ${kindOf(value)}, which JSON cannot hold; send ${instead}`);
  }

  #needSchema(value: unknown, example: string, instead: string): void {
    if (this.#writing.hasSchema) return;
    this.#refuse(`is ${kindOf(value)}, which only a schema can read back; add one with ${example}, or send ${instead}`);
  }

  #leaveOut(key: string, reason: string): void {
    this.#warn(`is left out, because ${reason}`, key);
  }

  #warn(problem: string, ...keys: Path): void {
    warnOnce(this.#writing.what, [...this.#path, ...keys], problem);
  }

  #refuse(problem: string): never {
    throw badField(this.#path, problem);
  }
}
