// `Invocation`: the call of a workflow function or of a handler, from its payloads to its last action.

import type { AnyEntity } from "../definitions/entity.ts";
import type { AnyWorkflow } from "../definitions/workflow.ts";
import type * as wire from "../host/wire.ts";
import { textOf } from "../source-lines.ts";
import { readWithSchema } from "../values/fields.ts";
import { BadValue, decode, decodeInput, decodeState, encode, encodeOutput, encodeState } from "../values/index.ts";
import { parse } from "../values/parse.ts";
import { isReal } from "../values/schema.ts";
import { snapshotOf } from "../values/state.ts";
import type { Cx, HandlerCx } from "./cx.ts";

export interface Invocation {
  /** The fields of the input that its schema does not keep. */
  unreadInput(): string[];
  /** The state of an entity as it is now, to compare. */
  snapshot?(): string | undefined;
  call(cx: Cx): unknown;
  /** Returns the last action of a function that has returned. */
  finish(output: unknown): wire.Action;
}

/** Reads the arguments of the function. If it cannot begin, the result has its only action instead. */
export function prepare(
  definition: AnyWorkflow | AnyEntity,
  start: wire.EventStart,
): Invocation | { end: wire.Action } {
  try {
    return definition.kind === "entity" ? prepareHandler(definition, start) : prepareWorkflow(definition, start);
  } catch (error) {
    return { end: { unreadable_input: { why: problemOf(error) } } };
  }
}

function prepareWorkflow(workflow: AnyWorkflow, start: wire.EventStart): Invocation {
  const input = decodeInput(workflow, start.input);
  return {
    unreadInput: () => readWithSchema(parse(start.input), workflow.input).unread,
    call: (cx) => workflow.code?.(cx, input as never),
    finish: (output) => ({ complete: { output: encodeOutput(workflow, output) } }),
  };
}

function prepareHandler(entity: AnyEntity, start: wire.EventStart): Invocation | { end: wire.Action } {
  if (!start.entity) throw new Error(`holdfast-host has started entity ${entity.name} as a workflow`);
  const { state: stored, request } = start.entity;
  let state: object;
  try {
    state = decodeState(entity, stored);
    // The host only checks the state.
    if (!request) return { end: { handled: { reply: "null", state: encodeState(entity, state, stored) } } };
  } catch (error) {
    return { end: { unreadable_state: { why: problemOf(error) } } };
  }

  const handler = entity.handlers[request.name];
  const code = entity.code?.[request.name];
  if (!handler || !code) throw new Error(`holdfast-host has named a handler that entity ${entity.name} does not have`);
  const input = decode(start.input, handler.input);
  // A missing input travels as `null`. The `length` of a function does not count a parameter with a default.
  const isMissing = input === null && !isReal(handler.input) && code.length <= 2;
  return {
    unreadInput: () => readWithSchema(parse(start.input), handler.input).unread,
    snapshot: () => snapshotOf(state),
    call: (cx) => code.call(entity.code, cx as HandlerCx, state as never, (isMissing ? undefined : input) as never),
    finish: (output) =>
      orRefusal("REPLY_TYPE", () => {
        const reply = encode(`the reply to request ${handler.name}`, output, handler.reply);
        return orRefusal("STATE_TYPE", () => ({ handled: { reply, state: encodeState(entity, state, stored) } }));
      }),
  };
}

function orRefusal(code: string, createAction: () => wire.Action): wire.Action {
  try {
    return createAction();
  } catch (error) {
    return { fail: { code, message: problemOf(error) } };
  }
}

/** Any other error than `BadValue` is a bug, and is thrown again. */
function problemOf(error: unknown): string {
  if (error instanceof BadValue) return textOf(error.message);
  throw error;
}
