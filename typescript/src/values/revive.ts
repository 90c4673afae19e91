// Gives a schema the `Date`, `bigint`, `Map`, `Set` or bytes that it asks for in the place of their JSON.
//
// Standard Schema has no way to look into a schema. But Zod, Valibot and ArkType say in each issue what they expected.

import { types } from "node:util";
import { type Fields, isPlainObject, ownField } from "./kinds.ts";
import type { Path } from "./problems.ts";

/** A time without an offset would depend on the machine. Python may add the name of a zone. */
const INSTANT = /^((?:\d{4}|[+-]\d{6})-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d))(?:\[[^\]]+\])?$/;

export interface Issue {
  readonly message: string;
  readonly path?: readonly unknown[] | undefined;
  readonly expected?: unknown;
  /** Zod lists the issues of each member of a union here. */
  readonly errors?: unknown;
}

/** Each returns `undefined` for a value that is not the JSON of its type. */
const REVIVERS = new Map<string, (value: unknown) => unknown>([
  ["date", toDate],
  ["bigint", (value) => (Number.isSafeInteger(value) ? BigInt(value as number) : undefined)],
  ["number", toLargeNumber],
  ["set", (value) => (Array.isArray(value) ? new Set(value) : undefined)],
  ["map", toMap],
  ["buffer", toBuffer],
  ["uint8array", toBytes],
]);

export function isExact(number: number, integer: bigint): boolean {
  return Number.isInteger(number) && BigInt(number) === integer;
}

export function pathOf(issue: Issue): Path {
  return (issue.path ?? []).map((segment) => {
    const key = typeof segment === "object" && segment !== null && "key" in segment ? segment.key : segment;
    return typeof key === "number" ? key : String(key);
  });
}

/** Returns the part of a value at a path, or `undefined`. */
export function partAt(value: unknown, path: Path): unknown {
  return path.reduce((holder, key) => (types.isMap(holder) ? holder.get(key) : ownField(holder, key)), value);
}

/** Replaces the parts of `root.value` that the issues are about, and returns whether there were any. */
export function revive(root: { value: unknown }, issues: readonly Issue[], prefix: Path = ["value"]): boolean {
  let hasChanged = false;
  for (const issue of issues) {
    const path = [...prefix, ...pathOf(issue)];
    if (typeof issue.expected === "string" && reviveAt(root, path, issue.expected)) hasChanged = true;
    if (Array.isArray(issue.errors) && revive(root, issue.errors.flat(), path)) hasChanged = true;
  }
  return hasChanged;
}

function reviveAt(root: object, path: Path, expected: string): boolean {
  const holder = partAt(root, path.slice(0, -1));
  const key = path.at(-1) as string | number;
  for (const word of expected.toLowerCase().split(/\W+/)) {
    const revived = REVIVERS.get(word)?.(partAt(holder, [key]));
    if (revived === undefined) continue;
    if (types.isMap(holder)) holder.set(key, revived);
    else (holder as Fields)[key] = revived;
    return true;
  }
  return false;
}

/** A small `bigint` stays one, or a union of both types could change it back and forth forever. */
function toLargeNumber(value: unknown): number | undefined {
  if (typeof value !== "bigint") return undefined;
  const number = Number(value);
  return !Number.isSafeInteger(number) && isExact(number, value) ? number : undefined;
}

function toDate(value: unknown): Date | undefined {
  const [, instant] = (typeof value === "string" && INSTANT.exec(value)) || [];
  return instant === undefined ? undefined : new Date(instant);
}

function toMap(value: unknown): Map<unknown, unknown> | undefined {
  if (isPlainObject(value)) return new Map(Object.entries(value));
  const isPairs = Array.isArray(value) && value.every((pair) => Array.isArray(pair) && pair.length === 2);
  return isPairs ? new Map(value) : undefined;
}

function toBuffer(value: unknown): Buffer | undefined {
  if (typeof value !== "string") return undefined;
  const bytes = Buffer.from(value, "base64");
  return bytes.toString("base64") === value ? bytes : undefined;
}

function toBytes(value: unknown): Uint8Array | undefined {
  const bytes = toBuffer(value);
  return bytes && new Uint8Array(bytes);
}
