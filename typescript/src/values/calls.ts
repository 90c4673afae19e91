// The inputs and outputs of steps and workflows. JSON has no `undefined`, so a missing one travels as `null`.

import { isDeepStrictEqual } from "node:util";
import type { AnyStep } from "../definitions/step.ts";
import type { AnyWorkflow } from "../definitions/workflow.ts";
import { unchecked } from "../guard/index.ts";
import { isPlainObject, ownField } from "./kinds.ts";
import { decode, encode, type Form } from "./payloads.ts";
import { BadValue, type Path, warnOfVaryingDefault, warnOnce } from "./problems.ts";
import { isReal } from "./schema.ts";

type Definition = AnyStep | AnyWorkflow;

/** The names of `cx.run` may be computed, so what is remembered about them needs a limit. */
const REMEMBERED_MAX = 10_000;

/** Whether the first value of each input and output was `undefined`. */
const wasUndefined = new Map<string, boolean>();

/** Returns the payload of an input, or throws `BadValue`. */
export function encodeInput(
  definition: Definition,
  input: unknown,
  form?: Form,
  what = nameOf("input", definition),
): string {
  if (definition.code && !isReal(definition.input)) warnOfLostInput(definition, input);
  return encode(what, input, definition.input, form);
}

/** Returns the payload of one item of an input, or throws `BadValue`. A schema can only check a whole list. */
export function encodeItem(workflow: AnyWorkflow, item: unknown, form: Form): string {
  const what = `the item for workflow ${workflow.name}`;
  const text = encode(what, [item], workflow.input, form);
  const list: unknown = JSON.parse(text);
  if (Array.isArray(list) && list.length === 1) return text.slice(1, -1);
  throw new BadValue(`${what} cannot be recorded: its schema adds or removes items; do that in the workflow function`);
}

/** Returns the argument for the function of a step or a workflow, or throws `BadValue`. */
export function decodeInput(definition: Definition, text: string): unknown {
  const input = decode(text, definition.input);
  if (!isReal(definition.input)) return input === null && parametersFromInput(definition) <= 0 ? undefined : input;
  if (definition.kind === "workflow") unchecked(() => warnOfVaryingInput(definition, text, input));
  return input;
}

/** Returns the payload of an output, or throws `BadValue`. */
export function encodeOutput(definition: Definition, output: unknown): string {
  const what = nameOf("output", definition);
  if (!isReal(definition.output) && isSometimesUndefined(what, output)) {
    warnOnce(what, [], "is sometimes undefined, which arrives as null; return null instead");
  }
  return encode(what, output, definition.output);
}

function nameOf(side: "input" | "output", { kind, name }: Definition): string {
  return `the ${side} of ${kind} ${name}`;
}

/** The `length` of a function counts only the parameters before the first one with a default. */
function parametersFromInput({ kind, code }: Definition): number {
  return code ? code.length - (kind === "workflow" ? 1 : 0) : 1;
}

function warnOfLostInput(definition: Definition, input: unknown): void {
  const what = nameOf("input", definition);
  const parameters = parametersFromInput(definition);
  if (parameters <= 0) {
    if (input === null) warnOnce(what, [], "is null, which arrives as undefined or as the default; add a schema");
    return;
  }
  // A step that needs only its attempt has a parameter for an input that it never gets.
  const isLost = parameters === 1 ? input === undefined : isSometimesUndefined(what, input);
  if (isLost) warnOnce(what, [], "is undefined, which arrives as null; pass null, or give the parameter a default");
}

function isSometimesUndefined(what: string, value: unknown): boolean {
  const first = wasUndefined.get(what);
  if (first === undefined && wasUndefined.size < REMEMBERED_MAX) wasUndefined.set(what, value === undefined);
  return first === (value !== undefined);
}

/** The sender may have had no schema, as over HTTP. */
function warnOfVaryingInput(workflow: AnyWorkflow, text: string, input: unknown): void {
  const path = firstDifference(input, decode(text, workflow.input));
  if (path) warnOfVaryingDefault(nameOf("input", workflow), path);
}

function firstDifference(one: unknown, other: unknown): Path | undefined {
  if (one === other || typeof one === "function") return undefined;
  if (!isPlainObject(one) && !Array.isArray(one)) return isDeepStrictEqual(one, other) ? undefined : [];
  for (const key of Array.isArray(one) ? one.keys() : Object.keys(one)) {
    const path = firstDifference(ownField(one, key), ownField(other, key));
    if (path) return [key, ...path];
  }
  return undefined;
}
