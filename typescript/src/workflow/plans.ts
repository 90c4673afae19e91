// Checks the arguments of the operations of `Cx`, and turns them into actions for the host.

import { checkKind, type RequestType, type Signal } from "../definitions/names.ts";
import type { AnyStep } from "../definitions/step.ts";
import type { AnyWorkflow } from "../definitions/workflow.ts";
import { ms } from "../duration.ts";
import type { StepFailed } from "../errors.ts";
import type * as wire from "../host/wire.ts";
import { type Id, idOf, keyNameOf, optionalIdOf } from "../ids.ts";
import {
  bound,
  type ChildOptions,
  FOR_OTHER_WORKERS,
  type MapOptions,
  mayLeaveWorker,
  type ReceiveOptions,
  refuseNumber,
  refuseUnknown,
  retryFields,
  type StepOptions,
  stepFields,
  type WaitOptions,
  withDefaults,
} from "../options.ts";
import { defaultsOf, warnOfRole } from "../step/options.ts";
import {
  COMPARED,
  checkInputFor,
  checkOutputFor,
  decode,
  decodeAnswer,
  encode,
  encodeFor,
  encodeInput,
  inputSchemaFor,
  type Schema,
  shapeOf,
} from "../values/index.ts";
import { isReal } from "../values/schema.ts";
import { checkRules } from "./branches.ts";
import type { Settled } from "./cx.ts";
import { FINGERPRINT } from "./fingerprint.ts";
import type { WorkflowFunction } from "./function.ts";
import { childFailure, type Plan, stepFailure, waitFailure } from "./operation.ts";
import { received } from "./received.ts";

/** The host has the same limit. */
const REQUEST_TYPES_MAX = 16;

export interface AnyCallOptions extends StepOptions {
  undo?: AnyStep | undefined;
  reconcile?: AnyStep | undefined;
  keyName?: Id | undefined;
  [FINGERPRINT]?: string;
}

type AnyMapOptions = MapOptions & Pick<AnyCallOptions, "undo" | "reconcile">;

/** The types of a definition are those of the values that its schema returns. */
function reader<T>(schema: Schema | undefined): (outcome: wire.Outcome) => T {
  return ({ done = "null" }) => decode(done, schema) as T;
}

/** Plans an operation that has no output. */
export function plain(what: string, action: wire.Action): Plan<void> {
  return { action, what, read: () => {}, failure: (failed) => stepFailure(what, failed) };
}

function checkRoles(owner: WorkflowFunction, { undo, reconcile, queue }: AnyCallOptions): void {
  const { localSteps } = owner.surroundings;
  if (undo) checkKind(undo, "step", "the option undo");
  if (reconcile) checkKind(reconcile, "step", "the option reconcile");
  if (undo) warnOfRole(undo, localSteps, "undo", queue);
  if (reconcile) warnOfRole(reconcile, localSteps, "probe", queue);
}

export function planStep<Out>(
  owner: WorkflowFunction,
  step: AnyStep,
  input: unknown,
  options: AnyCallOptions | undefined,
  kind: "registered" | "inline",
): Plan<Out> {
  checkKind(step, "step", "cx.step");
  const { name } = step;
  const { localSteps } = owner.surroundings;
  const isInline = kind === "inline";
  refuseNumber(`step ${name}`, options);
  const defaults = isInline ? step.options : defaultsOf(step, localSteps);
  const { undo, reconcile, keyName, ...stepOptions } = withDefaults(defaults, options);
  checkRoles(owner, { undo, reconcile, queue: stepOptions.queue });
  for (const option of FOR_OTHER_WORKERS) {
    if (isInline && stepOptions[option])
      throw new TypeError(`cx.run has no option ${option}, because only this worker has the code`);
  }
  const isElsewhere = !isInline && (mayLeaveWorker(stepOptions) || !localSteps.has(name));
  // The input of `cx.run` has no schema, and only an undo or a probe reads it.
  const readerOfInput = isInline ? (undo ?? reconcile) : undefined;
  const text = readerOfInput ? encodeFor(readerOfInput, input) : encodeInput(step, input, COMPARED);
  checkInputFor(undo, step, input);
  checkInputFor(reconcile, step, input);
  const fields: wire.StepRequest = {
    name,
    input: text,
    inline: isInline || undefined,
    fingerprint: options?.[FINGERPRINT],
    output: isElsewhere ? shapeOf(step.output) : undefined,
    undo: undo?.name,
    reconcile: reconcile?.name,
    key_name: keyNameOf(keyName),
    ...stepFields(stepOptions),
  };
  return {
    action: { step: fields },
    what: name,
    read(outcome) {
      const output = reader<Out>(step.output)(outcome);
      checkOutputFor(undo, step, output);
      return output;
    },
    failure: (failed) => stepFailure(name, failed),
    inputSchema: readerOfInput ? inputSchemaFor(readerOfInput) : step.input,
    closure: isInline ? { ...step, input: readerOfInput && inputSchemaFor(readerOfInput) } : undefined,
  };
}

function mapFields(
  owner: WorkflowFunction,
  step: AnyStep,
  items: Iterable<unknown>,
  options: AnyMapOptions | undefined,
): wire.MapRequest {
  checkKind(step, "step", "cx.map");
  refuseNumber(`the map over ${step.name}`, options);
  const { localSteps } = owner.surroundings;
  const defaults = defaultsOf(step, localSteps);
  const { maxInFlight, enough, tolerate, undo, reconcile, ...stepOptions } = withDefaults(defaults, options);
  checkRoles(owner, { undo, reconcile, queue: stepOptions.queue });
  const inputs = Array.from(items, (item, position) => {
    const text = encodeInput(step, item, COMPARED, `item [${position}] of step ${step.name}`);
    checkInputFor(undo, step, item);
    checkInputFor(reconcile, step, item);
    return text;
  });
  checkRules({ maxInFlight, enough, tolerate }, inputs.length);
  return {
    name: step.name,
    items: inputs,
    max_in_flight: maxInFlight === 0 ? 1 : bound("maxInFlight", maxInFlight),
    enough,
    tolerate: bound("tolerate", tolerate),
    output: mayLeaveWorker(stepOptions) ? shapeOf(step.output) : undefined,
    undo: undo?.name,
    reconcile: reconcile?.name,
    ...stepFields(stepOptions),
  };
}

export function planMap<Out>(
  owner: WorkflowFunction,
  step: AnyStep,
  items: Iterable<unknown>,
  options: AnyMapOptions | undefined,
): Plan<Out[]> {
  return {
    action: { map: mapFields(owner, step, items, options) },
    what: step.name,
    read: ({ items = [] }) => items.map(reader<Out>(step.output)),
    failure: (failed) => stepFailure(step.name, failed),
    inputSchema: step.input,
  };
}

export function planSettledMap<Out>(
  owner: WorkflowFunction,
  step: AnyStep,
  items: Iterable<unknown>,
  options: AnyMapOptions | undefined,
): Plan<Settled<Out, StepFailed>[]> {
  const settle = (item: wire.Outcome): Settled<Out, StepFailed> =>
    item.failed
      ? { status: "rejected", reason: stepFailure(step.name, item.failed) }
      : { status: "fulfilled", value: reader<Out>(step.output)(item) };
  return {
    action: { map: { ...mapFields(owner, step, items, options), settle: true } },
    what: step.name,
    read: ({ items = [] }) => items.map(settle),
    failure: (failed) => stepFailure(step.name, failed),
    inputSchema: step.input,
  };
}

export function planChild<Out>(
  workflow: AnyWorkflow,
  input: unknown,
  options: ChildOptions,
  kind: "child" | "detach",
): Plan<Out> {
  checkKind(workflow, "workflow", `cx.${kind}`);
  const { id, timeout, retry, ...rest } = options;
  const detached = kind === "detach";
  refuseUnknown(`cx.${kind}`, detached && retry ? { retry } : rest);
  const what = `workflow ${workflow.name}`;
  refuseNumber(what, options);
  const text = encodeInput(workflow, input, COMPARED);
  const fields: wire.ChildRequest = {
    workflow: workflow.name,
    input: text,
    id: optionalIdOf("the ID of a child run", id),
    timeout_ms: ms(timeout),
    retry: retryFields(retry),
    detached,
  };
  return {
    action: { child: fields },
    what,
    read: reader(detached ? undefined : workflow.output),
    failure: childFailure,
    inputSchema: workflow.input,
  };
}

export function planWait<T>(signal: Signal<T>, options: WaitOptions, token: string | undefined): Plan<T> {
  checkKind(signal, "signal", "cx.wait");
  const { name, schema } = signal;
  const { ask, timeout, fallible, heartbeat, alongside, ...rest } = options;
  refuseUnknown("a wait", rest);
  refuseNumber(`the wait for ${name}`, options);
  if (ask !== undefined && !isReal(schema)) {
    // A plain no would arrive as an object, which counts as true.
    throw new TypeError(`a question needs a schema for its answer, as in signal("${name}", yesOrNo)`);
  }
  const fields: wire.WaitRequest = {
    signal: name,
    payload: shapeOf(schema),
    ask,
    token,
    timeout_ms: ms(timeout),
    heartbeat_ms: ms(heartbeat),
    fallible: heartbeat !== undefined || Boolean(fallible),
  };
  return {
    action: { wait: fields },
    what: name,
    read: ({ done = "null" }) => decodeAnswer(done, schema) as T,
    failure: (failed) => waitFailure(name, failed),
    // An answer with a token finds its own wait.
    takes: { names: [`signal ${name}`], alongside: alongside ?? token !== undefined },
  };
}

export function planReceive<T>(
  owner: WorkflowFunction,
  types: readonly RequestType[],
  options: ReceiveOptions,
): Plan<T> {
  const { timeout, alongside = false, ...rest } = options;
  refuseUnknown("cx.receive", rest);
  refuseNumber("cx.receive", options);
  const byName = new Map<string, RequestType>();
  for (const type of types) {
    checkKind(type, "request", "cx.receive");
    const other = byName.get(type.name) ?? type;
    if (other !== type) throw new TypeError(`cx.receive has got two requests with the name ${type.name}; rename one`);
    byName.set(type.name, type);
  }
  const names = [...byName.keys()];
  if (names.length === 0 || names.length > REQUEST_TYPES_MAX) {
    throw new TypeError(`cx.receive has got ${names.length} requests, and takes 1 to ${REQUEST_TYPES_MAX}`);
  }
  const what = names.join(" or ");
  return {
    action: { receive: { names, timeout_ms: ms(timeout) } },
    what,
    read({ request }) {
      const type = request && byName.get(request.name);
      if (!type) throw new Error(`the host has answered the receive of ${what} with another request`);
      return received(owner, type, request.id, decode(request.input, type.input)) as T;
    },
    failure: (failed) => waitFailure(what, failed),
    takes: { names: names.map((name) => `request ${name}`), alongside },
  };
}

export function planSignal(run: Id, signal: Signal, value: unknown): Plan<void> {
  checkKind(signal, "signal", "cx.signal");
  const text = encode(`the signal ${signal.name}`, value, signal.schema, { ...COMPARED, sortKeys: true });
  const action = { signal: { run: idOf("the ID of a run", run), name: signal.name, value: text } };
  return { ...plain("cx.signal", action), inputSchema: signal.schema };
}

export function planAddUndo(owner: WorkflowFunction, undo: AnyStep, input: unknown): Plan<void> {
  checkKind(undo, "step", "cx.addUndo");
  warnOfRole(undo, owner.surroundings.localSteps, "undo");
  const action = { add_undo: { undo: undo.name, input: encodeFor(undo, input) } };
  return { ...plain("cx.addUndo", action), inputSchema: inputSchemaFor(undo) };
}
