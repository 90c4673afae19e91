// The options of starts and lists, and their format for the host.

import type { AnyEntity } from "../definitions/entity.ts";
import { checkKind, type Signal } from "../definitions/names.ts";
import type { AnyWorkflow } from "../definitions/workflow.ts";
import { type Duration, epochMs, ms } from "../duration.ts";
import type * as wire from "../host/wire.ts";
import { type Id, idOf, optionalIdOf } from "../ids.ts";
import { count, refuseUnknown } from "../options.ts";
import { BadValue, encode, encodeInput, encodeItem } from "../values/index.ts";
import { repeatable } from "./repeats.ts";
import type { Status } from "./status.ts";

const ID_FIRST = 'write the ID and then the input, as in client.start(workflow, "order-7", input)';

/** Up to eight values by which {@link Client.runs} finds a run. Numbers have to be whole. */
export type Attributes = Readonly<Record<string, string | number | boolean>>;

/**
 * What a start does if a run with its ID has ended.
 *
 * - `return_result` starts nothing.
 * - `reject` throws a {@link ClientError}.
 * - `new_generation` starts the run again.
 * - `retry_failed` starts it again only if it has failed or timed out.
 */
export type IfEnded = "return_result" | "reject" | "new_generation" | "retry_failed";

/** The settings of a run, which a client or a schedule starts. */
export interface RunSettings {
  /** How long the run may take. After that, it undoes its steps and ends as timed out. */
  timeout?: Duration | undefined;
  /** Up to eight values by which {@link Client.runs} finds the run. */
  attributes?: Attributes | undefined;
  /** Runs with the same key run one after another, in the order of their starts. */
  serialKey?: string | undefined;
  /** If workers are busy, runs with a higher number go first. It is from -100 to 100, and 0 by default. */
  priority?: number | undefined;
  /**
   * The customer or team that the run works for. Within a priority, tenants take turns at workers and at limits. The
   * children of the run, and the entities that it creates, inherit it.
   */
  tenant?: string | number | bigint | undefined;
}

/** The options of {@link Client.entity} for a workflow. */
export interface EntityOptions extends RunSettings {
  /**
   * What happens if the run has ended. The default is `"return_result"` for {@link Client.start}, and
   * `"new_generation"` for {@link Client.entity}.
   */
  ifEnded?: IfEnded | undefined;
  /** The HTTP header `traceparent` of the caller. A new run, and the handlers of an entity, join its trace. */
  traceparent?: string | undefined;
}

/**
 * What a start does if its workflow has an open run with the same serial key.
 *
 * - `wait` starts a run that waits for its turn.
 * - `skip` starts nothing, and returns the open run.
 * - `latest` replaces the input and the options of the run that waits. A run that has begun is not changed.
 * - `cancel` cancels the open run, and begins after its undos. A run that has not begun gets the new input instead.
 * - {@link DebounceOptions} work like `latest`, and the run begins after a quiet time.
 *
 * Only runs that were started with the same rule are replaced or cancelled.
 *
 * @example
 * ```ts
 * await new Client().start(workflow<string>("save-draft"), "draft-7~edit-31", "Dear Ada", {
 *   serialKey: "draft-7",
 *   overlap: { debounce: "2s", maxWait: "30s" },
 * });
 * ```
 */
export type StartOverlap = "wait" | "skip" | "latest" | "cancel" | DebounceOptions;

/** The times of the {@link StartOverlap} that debounces starts. */
export interface DebounceOptions {
  /** The quiet time. The run begins once no start has come for this long. */
  debounce: Duration;
  /** The run waits for a quiet time at most this long after its first start. */
  maxWait: Duration;
}

/** The options of {@link Client.collect}. An item with other options than the waiting run begins a new list. */
export interface CollectOptions extends Omit<EntityOptions, "ifEnded"> {
  /** Each key has lists of its own, whose runs go one after another. */
  serialKey: string;
  /** The run begins once it has this many items, from 1 to 10,000, or 2 MiB. */
  maxItems: number;
  /** The run waits for further items at most this long after its first one. */
  maxWait: Duration;
}

/** The options of {@link Client.start}. */
export interface StartOptions<T = unknown> extends EntityOptions {
  /** The time at which the run begins. By default it begins now. */
  at?: Date | undefined;
  /**
   * What happens if the workflow has an open run with the same `serialKey`. The default is `"wait"`.
   *
   * With another rule, the ID names an event. The call and its repeats return the run that has taken the event, which has
   * the ID of its first start. Such a rule cannot be combined with `at`, `withSignal` or `ifEnded`.
   */
  overlap?: StartOverlap | undefined;
  /** A signal and its value, which the run gets whether it is new or not. */
  withSignal?: readonly [signal: Signal<T>, value: NoInfer<T>] | undefined;
  /** An ID for that signal. The run gets signals with the same ID only once. */
  signalId?: string | number | bigint | undefined;
  /** An idempotency key. You need it to repeat a start with `"new_generation"` or `"retry_failed"` safely. */
  request?: string | number | bigint | undefined;
}

/** The options of {@link Client.run} and {@link Client.schedule}. */
export interface HandleOptions {
  /** An idempotency key. A change that is repeated with the same one has no further effect. */
  request?: string | number | bigint | undefined;
}

/** What {@link Client.runs} and {@link Client.batch} select. A run has to match all filters. */
export interface RunFilter {
  /** The largest number of runs. The default is 1,000 for a list, and 10,000 for a batch. */
  limit?: number | undefined;
  /** Its status, or several of which it has one. */
  status?: Status | readonly Status[] | undefined;
  /** Its workflow or entity, or the name of it. */
  workflow?: AnyWorkflow | AnyEntity | string | undefined;
  /** The version of its workflow. */
  version?: number | undefined;
  /** The ID of the run that has started it. */
  parent?: string | undefined;
  /** Its tenant. */
  tenant?: Id | undefined;
  /** Attributes that it has. */
  attributes?: Attributes | undefined;
  /** With `true`, one of its steps has failed and is retried. */
  retrying?: boolean | undefined;
  /** With `true`, it has dead letters, or has dropped something in the last seven days. */
  losses?: boolean | undefined;
  /** The name of the step that is failing, or that has made the run fail. */
  step?: string | undefined;
  /** The code of its error. */
  code?: string | undefined;
  /** The key of the cause of its error, as in {@link RunError.cause}. */
  cause?: string | undefined;
  /** A part of its ID or of its error message, in upper or lower case. */
  text?: string | undefined;
  /** It was started after this time. */
  startedAfter?: Date | undefined;
  /** It was started before this time. */
  startedBefore?: Date | undefined;
  /** It has ended after this time. */
  endedAfter?: Date | undefined;
  /** It has ended before this time. */
  endedBefore?: Date | undefined;
}

/**
 * Returns the options if they have only these names.
 *
 * @internal
 */
export function only<Options extends object>(what: string, options: Options, ...names: (keyof Options)[]): Options {
  if (typeof options !== "object" || options === null) {
    throw new TypeError(`${what} takes its options as an object, such as { ${String(names[0])}: … }`);
  }
  if (options instanceof AbortSignal) throw new TypeError(`${what} takes an AbortSignal as { signal }`);
  const unknown = Object.entries(options).filter(([name]) => !names.includes(name as keyof Options));
  refuseUnknown(what, Object.fromEntries(unknown));
  return options;
}

/**
 * Checks an ID, a name or a token. JSON would leave out one that is `undefined`.
 *
 * @internal
 */
export function checkString(what: string, value: string): string {
  if (typeof value !== "string") {
    throw new TypeError(`${what} has to be a string, and is ${value === null ? "null" : typeof value}`);
  }
  if (!value.isWellFormed()) throw new TypeError(`${what} has half of a character: ${JSON.stringify(value)}`);
  return value;
}

/**
 * Returns a reason as the host can read it. `slice` may have cut a character in half, which must not fail the call.
 *
 * @internal
 */
export function reasonOf(reason: string): string {
  return checkString("the reason", typeof reason === "string" ? reason.toWellFormed() : reason);
}

/** @internal */
export function runFields(
  what: string,
  settings: RunSettings,
): Pick<wire.NewRun, "timeout_ms" | "attributes" | "serial_key" | "priority" | "tenant"> {
  const { timeout, attributes, serialKey, priority, tenant, ...rest } = settings;
  refuseUnknown(what, rest);
  if (priority !== undefined && !Number.isInteger(priority)) {
    throw new TypeError(`priority is ${String(priority)}, and has to be a whole number from -100 to 100`);
  }
  return {
    timeout_ms: ms(timeout),
    attributes: checkAttributes(attributes),
    serial_key: optionalIdOf("serialKey", serialKey),
    priority,
    tenant: optionalIdOf("tenant", tenant),
  };
}

/** @internal */
export function startFields(
  workflow: AnyWorkflow | AnyEntity,
  id: Id,
  input: unknown,
  options: EntityOptions & { ifEnded: IfEnded },
): wire.NewRun {
  const { ifEnded, traceparent, ...settings } = options;
  if (typeof id === "object" && id !== null) {
    throw new TypeError(`the ID of a run has to be a string or an integer, and is an object; ${ID_FIRST}`);
  }
  return {
    ...runFields("a start", settings),
    workflow: workflow.name,
    id: idOf("the ID of a run", id),
    input: workflow.kind === "entity" ? "null" : startInput(workflow, input),
    if_ended: ifEnded,
    traceparent,
  };
}

function startInput(workflow: AnyWorkflow, input: unknown): wire.Payload {
  try {
    return repeatable((form) => encodeInput(workflow, input, form));
  } catch (error) {
    if (input !== undefined || !(error instanceof BadValue)) throw error;
    throw new BadValue(`${error.message}; the call has an ID but no input, so ${ID_FIRST}`, error.path);
  }
}

/** @internal */
export function overlapField(overlap: StartOverlap | undefined, settings: RunSettings): wire.StartOverlap | undefined {
  if (overlap === undefined || overlap === "wait") return undefined;
  requireOptions("a start with overlap", settings, "serialKey");
  if (typeof overlap !== "object" || overlap === null) {
    if (["skip", "latest", "cancel"].includes(overlap)) return overlap;
    const rules = '"wait", "skip", "latest", "cancel" or { debounce, maxWait }';
    throw new TypeError(`overlap is ${String(overlap)}, and has to be ${rules}; for lists, use client.collect`);
  }
  const { debounce, maxWait } = only("overlap", overlap, "debounce", "maxWait");
  requireOptions("overlap", overlap, "debounce", "maxWait");
  return { debounce: { quiet_ms: ms(debounce), max_wait_ms: ms(maxWait) } };
}

/** @internal */
export function collectFields(workflow: AnyWorkflow, id: Id, item: unknown, options: CollectOptions): wire.NewRun {
  requireOptions("client.collect", options, "serialKey", "maxItems", "maxWait");
  const { maxItems, maxWait, traceparent, ...settings } = options;
  return {
    ...runFields("client.collect", settings),
    workflow: workflow.name,
    id: idOf("the ID of an item", id),
    input: repeatable((form) => encodeItem(workflow, item, form)),
    overlap: { collect: { max_items: count("maxItems", maxItems), max_wait_ms: ms(maxWait) } },
    if_ended: "return_result",
    traceparent,
  };
}

function requireOptions<Options>(what: string, options: Options, ...names: (keyof Options & string)[]): void {
  const missing = names.find((name) => options?.[name] === undefined);
  if (missing) throw new TypeError(`${what} needs the option ${missing}`);
}

/** @internal */
export function signalFields(signal: Signal | string, value: unknown): wire.Signal {
  if (typeof signal !== "string") checkKind(signal, "signal", "sending a signal");
  const { name, schema } = typeof signal === "string" ? { name: signal, schema: undefined } : signal;
  return {
    name,
    value: repeatable((form) => encode(`the signal ${name}`, value, schema, { ...form, sortKeys: true })),
  };
}

/** @internal */
export function filterFields(filter: RunFilter, defaultLimit: number): wire.Filter {
  const { limit, status, workflow, version, parent, attributes, retrying, losses, step, code, cause, text, ...others } =
    filter;
  const { tenant, startedAfter, startedBefore, endedAfter, endedBefore, ...rest } = others;
  refuseUnknown("a filter of runs", rest);
  if (typeof workflow !== "string" && workflow !== undefined && workflow?.kind !== "entity")
    checkKind(workflow, "workflow", "the filter workflow");
  return {
    limit: limit === Number.POSITIVE_INFINITY ? Number.MAX_SAFE_INTEGER : (count("limit", limit) ?? defaultLimit),
    status: typeof status === "string" ? [status] : (status as Status[] | undefined),
    workflow: typeof workflow === "string" ? workflow : workflow?.name,
    version: count("version", version),
    parent: optionalIdOf("parent", parent),
    tenant: optionalIdOf("tenant", tenant),
    attributes: checkAttributes(attributes),
    retrying,
    losses,
    step,
    code: optionalIdOf("code", code),
    cause,
    text: optionalIdOf("text", text),
    started_after: timeField(startedAfter),
    started_before: timeField(startedBefore),
    ended_after: timeField(endedAfter),
    ended_before: timeField(endedBefore),
  };
}

/** @internal */
export function timeField(time: Date | undefined): number | undefined {
  return time === undefined ? undefined : epochMs(time);
}

/** JSON would leave out an attribute that is `undefined`, and a batch would then select more runs. */
function checkAttributes(attributes: Attributes | undefined): Attributes | undefined {
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (typeof value === "string") checkString(`the attribute ${name}`, value);
    if (typeof value === "string" || typeof value === "boolean" || Number.isSafeInteger(value)) continue;
    const allowed = "a string, a boolean or a whole number below 2^53";
    throw new TypeError(`the attribute ${name} is ${String(value)}, and has to be ${allowed}`);
  }
  return attributes;
}
