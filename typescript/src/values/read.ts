// Reads parsed JSON through a schema.

import { isError, textOf } from "../source-lines.ts";
import { type Fields, isPlainObject } from "./kinds.ts";
import type { LongNumber, Parsed } from "./parse.ts";
import { BadValue, badField, nameOf, type Path } from "./problems.ts";
import { type Issue, isExact, partAt, pathOf, revive, reviveObjects, reviveUndefined, wishesOf } from "./revive.ts";
import { type Envelope, isEnvelope, isReal, type Schema, type SchemaResult } from "./schema.ts";

const ISSUES_SHOWN_MAX = 3;

/** It is no `BadValue`, because a wait would then ignore every signal, although the mistake is in the code. */
export class AsyncSchema extends TypeError {}

/** Returns what the receiver gets, or throws `BadValue`. `path` says where the value is within its payload. */
export function read(parsed: Parsed, schema: Schema | undefined, path: Path): unknown {
  if (isEnvelope(schema) && isPlainObject(parsed.value)) return readEnvelope(parsed, schema, path);
  if (!isReal(schema) || isEnvelope(schema)) {
    const [long] = parsed.longNumbers;
    if (long) throw wouldRound(long, path);
    return parsed.value;
  }
  const result = parsed.value === null ? readNull(schema, path) : readReviving(parsed.value, schema, path);
  if (result.issues) throw mismatch(result.issues, path);
  for (const long of parsed.longNumbers) {
    const part = partAt(result.value, long.path);
    const isRounded = typeof long.value === "bigint" && typeof part === "number" && !isExact(part, long.value);
    if (isRounded) throw wouldRound(long, path);
  }
  return result.value;
}

function readEnvelope({ value, longNumbers }: Parsed, { fields, optional }: Envelope, path: Path): Fields {
  const envelope = value as Fields;
  for (const [key, schema] of Object.entries(fields)) {
    const field = {
      value: envelope[key] ?? null,
      longNumbers: longNumbers.flatMap((long) => (long.path[0] === key ? { ...long, path: long.path.slice(1) } : [])),
    };
    try {
      envelope[key] = key === optional && field.value === null ? null : read(field, schema, [...path, key]);
    } catch (error) {
      if (key !== optional || !(error instanceof BadValue)) throw error;
      envelope[key] = null;
    }
  }
  return envelope;
}

/** `undefined` is sent as `null`, so a schema that does not keep `null` is asked for `undefined`. */
function readNull(schema: Schema, path: Path): SchemaResult<unknown> {
  const ofNull = validate(null, schema, path);
  if (!ofNull.issues && ofNull.value === null) return ofNull;
  const ofUndefined = validate(undefined, schema, path);
  return ofUndefined.issues ? ofNull : ofUndefined;
}

function readReviving(value: unknown, schema: Schema, path: Path): SchemaResult<unknown> {
  const root = { value };
  const check = () => validate(root.value, schema, path);
  /** Its issues still speak of `null`, which is what the payload has. */
  let refusal: SchemaResult<unknown> | undefined;
  for (;;) {
    const result = check();
    if (!result.issues) return result;
    const wishes = wishesOf(result.issues);
    if (revive(root, wishes) || reviveObjects(root, wishes, () => wishesOf(check().issues ?? []))) continue;
    refusal ??= result;
    if (!reviveUndefined(root, wishes)) return refusal;
  }
}

export function validate(value: unknown, schema: Schema, path: Path): SchemaResult<unknown> {
  try {
    const result = schema["~standard"].validate(value);
    if (!("then" in result)) return result;
    result.then(undefined, () => {});
    // Zod also returns a promise if a transform has thrown. Its own method throws that error.
    if ("parse" in schema && typeof schema.parse === "function") schema.parse(value);
  } catch (cause) {
    const message = isError(cause) ? cause.message : textOf(cause);
    if (!/during synchronous parse/.test(message))
      throw badField(path, `makes its schema throw: ${message}`, { cause });
  }
  throw new AsyncSchema("its schema is async; move the async checks into a step");
}

function mismatch(issues: readonly Issue[], path: Path): BadValue {
  const shown = issues.slice(0, ISSUES_SHOWN_MAX).map((issue) => ({ issue, path: [...path, ...pathOf(issue)] }));
  const parts = shown.map(({ issue, path }) => `${nameOf(path)} does not match the schema (${textOf(issue.message)})`);
  if (issues.length > shown.length) parts.push(`and ${issues.length - shown.length} more`);
  return new BadValue(parts.join(", "), shown[0]?.path ?? path);
}

function wouldRound({ path, value }: LongNumber, prefix: Path): BadValue {
  const problem =
    typeof value === "bigint"
      ? "is an integer beyond 2^53, which a number would round; read it with a schema that has z.bigint() there"
      : "is a decimal that a number cannot hold; send it as a string, or read it with z.string() or z.coerce.number()";
  return badField([...prefix, ...path], problem);
}
