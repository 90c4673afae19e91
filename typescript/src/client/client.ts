// `Client`: starts runs, finds them, answers their questions, and manages schedules.

import type { AnyEntity, Entity } from "../definitions/entity.ts";
import { checkKind, type Signal } from "../definitions/names.ts";
import { type AnyWorkflow, type Workflow, workflowOf } from "../definitions/workflow.ts";
import { ms } from "../duration.ts";
import type * as wire from "../host/wire.ts";
import { type Id, idOf, optionalIdOf } from "../ids.ts";
import { sourceLineOfCall } from "../source-lines.ts";
import { decode, encode } from "../values/index.ts";
import type { InputAnd } from "../workflow/cx.ts";
import { Batch, checkBatchFilter } from "./batch.ts";
import { type ClientOptions, CONNECTION, Connection } from "./connection.ts";
import { EntityRun, type EntityRunOptions } from "./entity.ts";
import {
  type CollectOptions,
  checkString,
  collectFields,
  type EntityOptions,
  filterFields,
  type HandleOptions,
  only,
  overlapField,
  type RunFilter,
  reasonOf,
  type StartOptions,
  signalFields,
  startFields,
  timeField,
} from "./options.ts";
import { repeatable } from "./repeats.ts";
import {
  type Question,
  type RunSummary,
  readQuestion,
  readRunSummary,
  readScheduleDescription,
  type ScheduleDescription,
} from "./results/resources.ts";
import { Run } from "./run.ts";
import { Schedule, type ScheduleOptions, scheduleFields, scheduleInput } from "./schedule.ts";
import type { WaitingOptions } from "./waiting.ts";

/** The options of {@link Client.approve}. */
export interface AnswerOptions {
  /** Who has answered. The run records it. */
  by?: string | undefined;
}

/** The options of {@link Client.resolve}. */
export interface ResolveOptions<T = unknown> extends AnswerOptions {
  /** The signal of the wait, so that the value is checked against its type and its schema. */
  signal?: Signal<T> | undefined;
}

/** The options of {@link Client.reject}. */
export interface RejectOptions extends AnswerOptions {
  /** With a code, the wait is rejected with {@link WaitFailed}. The wait needs the option `fallible` for this. */
  code?: string | undefined;
}

const RUNS_OF_LIST_MAX = 1000;
const RUNS_OF_BATCH_MAX = 10_000;

/**
 * A client of a cluster. Create one, and use it in the whole program.
 *
 * A call that a node does not answer is retried on other nodes, and takes effect only once. A call that fails throws a
 * {@link ClientError}. The first call starts a child process, which keeps the program from ending only while a call is
 * open.
 *
 * @example
 * ```ts
 * const greeting = workflow<string, string>("greeting");
 * const client = new Client({ endpoints: "127.0.0.1:7100" });
 * const run = await client.start(greeting, "greeting-ada", "Ada");
 * console.log(await run.result());
 * ```
 */
export class Client implements AsyncDisposable {
  readonly #connection: Connection;

  /** Creates a client. This calls no node. */
  constructor(options?: ClientOptions);
  /** @internal */
  constructor(connection: Connection);
  constructor(options?: ClientOptions | Connection) {
    this.#connection = options instanceof Connection ? options : new Connection(options);
    Object.defineProperty(this, CONNECTION, { value: this.#connection });
  }

  /**
   * Starts a run, and returns once the cluster has stored it. Repeating the call starts no second run.
   *
   * @param workflow The workflow, or its name. With a name, the output is plain JSON.
   * @param id The ID of the run. Derive it from your own data, such as the number of an order.
   * @returns The run. With the option `overlap`, it may be an earlier one with another ID.
   * @throws {ClientError} The kind is `id_conflict` if the ID belongs to a run with another workflow or input, and
   * `not_found` if no worker has ever registered the workflow.
   * @throws {BadValue} The input does not match its schema, or cannot be stored as JSON without a change.
   */
  async start<In, Out, T = unknown, Given = never>(
    workflow: Workflow<In, Out, Given> | string,
    id: string | number | bigint,
    ...[input, options = {}]: InputAnd<In | Given, StartOptions<T>>
  ): Promise<Run<Out>> {
    const defined = workflowOf(workflow, "client.start");
    const start = newRun(defined, id, input, options);
    return new Run(this.#connection, await this.#connection.ask({ start }), { workflow: defined });
  }

  /**
   * Starts a run, waits for its end however long it takes, and returns its output.
   *
   * It does the same as {@link Client.start} and then {@link Run.result}, but usually needs one call to the cluster instead
   * of two. A client with a `timeout` makes both calls, because its timeout applies only to the start. The option `timeout`
   * limits the run. To limit only the wait, use {@link Run.result}.
   *
   * @param workflow The workflow, or its name. With a name, the output is plain JSON.
   * @param id The ID of the run. Repeating the call with it starts no second run, and returns the same output.
   * @throws {RunFailed} The run has failed, was cancelled or terminated, or has timed out.
   * @throws {ClientError} The cluster refuses the start, as for {@link Client.start}, or no node has answered.
   * @throws {BadValue} The input or the output does not match its schema, or the input cannot be stored as JSON without a
   * change.
   * @example
   * ```ts
   * const greeting = workflow<string, string>("greeting");
   * console.log(await new Client().execute(greeting, "greeting-ada", "Ada"));
   * ```
   */
  async execute<In, Out, T = unknown, Given = never>(
    workflow: Workflow<In, Out, Given> | string,
    id: string | number | bigint,
    ...[input, options = {}]: InputAnd<In | Given, StartOptions<T>>
  ): Promise<Out> {
    const defined = workflowOf(workflow, "client.execute");
    const connection = this.#connection;
    const start = newRun(defined, id, input, options);
    // One call reports neither when the start is stored, nor that the run is held, for which a test has to fail.
    if (connection.timeoutMs !== undefined || connection.isTest) {
      return await new Run<Out>(connection, await connection.ask({ start }), { workflow: defined }).result();
    }
    return decode(await connection.wait<string>({ execute: start }, {}), defined.output) as Out;
  }

  /**
   * Adds an item to the list of the run that waits, or starts a run with a new list.
   *
   * The schema of the workflow checks the item as a list of one. It has to accept any list of 1 to `maxItems` such items.
   *
   * @param workflow A workflow whose input is an array, or its name.
   * @param id The ID of the item, in the form `KEY~EVENT`. A repeat adds nothing, and returns the same run.
   * @param item It has at most 256 KiB.
   * @param options The serial key, the limits of a list, and the settings of its run.
   * @returns The run that has taken the item. It has the ID of its first item.
   * @throws {ClientError} The kind is `id_conflict` if the ID was used with another workflow or item, and `not_found` if
   * no worker has ever registered the workflow.
   * @throws {BadValue} The item does not match the schema, or cannot be stored as JSON without a change.
   * @example
   * ```ts
   * const exportRows = workflow<string[]>("export-rows");
   * await new Client().collect(exportRows, "crm~row-7", "Ada", { serialKey: "crm", maxItems: 100, maxWait: "5s" });
   * ```
   */
  async collect<In extends readonly unknown[], Out, Given = never>(
    workflow: Workflow<In, Out, Given> | string,
    id: string | number | bigint,
    item: NoInfer<In[number] | Extract<Given, readonly unknown[]>[number]>,
    options: CollectOptions,
  ): Promise<Run<Out>> {
    const defined = workflowOf(workflow, "client.collect");
    const start = collectFields(defined, id, item, options);
    return new Run(this.#connection, await this.#connection.ask({ start }), { workflow: defined });
  }

  /**
   * Returns a handle for a run that exists. Its output is plain JSON. This calls no node.
   *
   * @example
   * ```ts
   * await new Client().run("order-7", { request: "event-1138" }).signal(signal<boolean>("approval"), true);
   * ```
   */
  run(id: string | number | bigint, options?: HandleOptions): Run;
  /** Returns a handle for a run that exists. The workflow gives the output its type. This calls no node. */
  run<Out>(workflow: Workflow<never, Out>, id: string | number | bigint, options?: HandleOptions): Run<Out>;
  run(...given: HandleArguments): Run {
    const { workflow, name, request } = readHandle("client.run", "the ID of a run", given);
    return new Run(this.#connection, name, { workflow, request });
  }

  /**
   * Returns a handle for the entity with an ID. Its first request begins it. This calls no node.
   *
   * @param entity What {@link entity} has returned.
   * @param id Its ID, such as `"account-ada"`. All entities and runs share one set of IDs.
   * @param options They apply if a request begins the entity.
   */
  entity<State>(
    entity: Entity<State, unknown>,
    id: string | number | bigint,
    options?: EntityRunOptions,
  ): EntityRun<State>;
  /**
   * Returns a handle for a run that each request starts unless it is open, in one commit. This calls no node.
   *
   * Only {@link Run.request} and {@link Run.sendRequest} start the run. Its other methods need a run that exists. The
   * input has up to 256 KiB, and is ignored while the run is open.
   *
   * @param workflow The workflow.
   * @param id The ID of the run, such as `"cart-7"`.
   * @throws {BadValue} The input does not match its schema, or cannot be stored as JSON without a change.
   * @example
   * ```ts
   * const cart = new Client().entity(workflow("cart"), "cart-7");
   * console.log(await cart.request(request<string, number>("add"), "tea"));
   * ```
   */
  entity<In, Out, Given = never>(
    workflow: Workflow<In, Out, Given>,
    id: string | number | bigint,
    ...rest: InputAnd<In | Given, EntityOptions>
  ): Run<Out>;
  entity(workflow: AnyWorkflow | Entity<unknown, unknown>, givenId: Id, ...rest: unknown[]): Run {
    const id = idOf("the ID of a run", givenId);
    if (workflow?.kind === "entity") {
      if (rest.length > 1) throw new TypeError("an entity has no input; write client.entity(entity, id, options)");
      return new EntityRun(this.#connection, id, workflow as AnyEntity, rest[0] ?? {});
    }
    checkKind(workflow, "workflow", "client.entity");
    const [input, options = {}] = rest as [unknown, EntityOptions?];
    const start = startFields(workflow, id, input, { ...options, ifEnded: options.ifEnded ?? "new_generation" });
    return new Run(this.#connection, id, { workflow, start });
  }

  /**
   * Lists the newest runs that match all filters.
   *
   * @example
   * ```ts
   * for (const run of await new Client().runs({ workflow: "purchase", status: "waiting" })) {
   *   console.log(run.id, run.started);
   * }
   * ```
   */
  async runs(filter: RunFilter = {}): Promise<RunSummary[]> {
    return (await this.#connection.ask<object[]>({ runs: filterFields(filter, RUNS_OF_LIST_MAX) })).map(readRunSummary);
  }

  /**
   * Returns a handle for one change of all runs that match the filters. This calls no node.
   *
   * @param id A name for this change. If it is repeated with the same one, it changes no run twice.
   * @param filter Selects the runs. `{}` selects all of them. A filter that is `undefined` is left out with a warning.
   * @param options They apply to each call of the handle. A call that they end may have changed some of the runs.
   * @throws {TypeError} There are filters, but none has a value.
   * @example
   * ```ts
   * const batch = new Client().batch("sold-out", { workflow: "purchase" });
   * if ((await batch.preview("cancel")).length < 100) await batch.cancel("the product is sold out");
   * ```
   */
  batch(id: string, filter: RunFilter, options: WaitingOptions = {}): Batch {
    const { timeout, signal } = only("a batch", options, "timeout", "signal");
    checkBatchFilter(filter, sourceLineOfCall(this.batch));
    const fields = { id: checkString("the ID of a batch", id), filter: filterFields(filter, RUNS_OF_BATCH_MAX) };
    return new Batch(this.#connection, fields, { timeoutMs: ms(timeout), signal });
  }

  /**
   * Lists the open questions with their tokens.
   *
   * @param run The ID of a run, to list only its questions.
   */
  async waits(run?: string): Promise<Question[]> {
    return (await this.#connection.ask<object[]>({ waits: { run } })).map(readQuestion);
  }

  /**
   * Answers a wait with a value. Repeating the same answer has no further effect.
   *
   * @param token The token of the wait.
   * @param value The answer.
   * @param options Who has answered, and the signal of the wait.
   * @throws {ClientError} The wait has ended, has another answer, or expects another type.
   */
  async resolve<T = unknown>(token: string, value: NoInfer<T>, options: ResolveOptions<T> = {}): Promise<void> {
    const { by, signal } = only("resolve", options, "by", "signal");
    if (signal !== undefined) checkKind(signal, "signal", "the option signal of resolve");
    const answer = repeatable((form) => encode("the answer", value, signal?.schema, { ...form, sortKeys: true }));
    await this.#answer(token, { value: { value: answer } }, by);
  }

  /**
   * Answers yes to a question.
   *
   * @param token The token of the wait.
   * @param options Who has answered.
   */
  async approve(token: string, options: AnswerOptions = {}): Promise<void> {
    await this.#answer(token, { approve: {} }, only("approve", options, "by").by);
  }

  /**
   * Answers no to a question, or makes a fallible wait fail.
   *
   * @param token The token of the wait.
   * @param reason The reason for the rejection.
   * @param options Who has answered, and the code of a failure.
   */
  async reject(token: string, reason = "", options: RejectOptions = {}): Promise<void> {
    const { by, code } = only("reject", options, "by", "code");
    const message = reasonOf(reason);
    await this.#answer(token, code === undefined ? { reject: { reason: message } } : { fail: { code, message } }, by);
  }

  /**
   * Sends a heartbeat to a wait with the option `heartbeat`, to show that its answer is still being worked on.
   *
   * @param token The token of the wait.
   */
  async heartbeat(token: string): Promise<void> {
    await this.#answer(token, { heartbeat: {} }, undefined);
  }

  /**
   * Creates a schedule, which starts runs at certain times.
   *
   * If the schedule exists, its definition is replaced, and settings that you leave out get their defaults.
   *
   * @param workflow The workflow of the runs, or its name.
   * @param name The name of the schedule. The ID of each run is this name and its time.
   * @param input The input of each run.
   * @param options The times, and the settings of the runs.
   * @example
   * ```ts
   * const report = workflow<string>("report");
   * await new Client().createSchedule(report, "weekly", "sales", { cron: "0 9 * * MON", zone: "Europe/Berlin" });
   * ```
   */
  async createSchedule<In, Given = never>(
    workflow: Workflow<In, unknown, Given> | string,
    name: string,
    input: NoInfer<In | Given>,
    options: ScheduleOptions,
  ): Promise<Schedule<In>> {
    const defined = workflowOf(workflow, "client.createSchedule");
    checkString("the name of a schedule", name);
    if (options === undefined) throw new TypeError("createSchedule needs the input, and then { cron } or { every }");
    const set: wire.ScheduleSettings = {
      ...scheduleFields({ ...options, zone: options.zone ?? "", overlap: options.overlap ?? "skip" }),
      workflow: defined.name,
      input: scheduleInput(name, defined, input, options),
    };
    return new Schedule(this.#connection, await this.#connection.ask({ schedule: { name, call: { set } } }), defined);
  }

  /** Returns a handle for a schedule that exists. This calls no node. */
  schedule(name: string, options?: HandleOptions): Schedule;
  /** Returns a handle for a schedule that exists. The workflow gives a new input its type. This calls no node. */
  schedule<In>(workflow: Workflow<In, unknown>, name: string, options?: HandleOptions): Schedule<In>;
  schedule(...given: HandleArguments): Schedule {
    const { workflow, name, request } = readHandle("client.schedule", "the name of a schedule", given);
    return new Schedule(this.#connection, name, workflow, request);
  }

  /** Lists all schedules. */
  async schedules(): Promise<ScheduleDescription[]> {
    return (await this.#connection.ask<object[]>({ schedules: {} })).map(readScheduleDescription);
  }

  /**
   * Stops the child process that sends the calls. Open calls are rejected with {@link HostError}, and a later call starts
   * another process. The process also stops with the program, and once nothing refers to the client or its handles.
   */
  async close(): Promise<void> {
    await this.#connection.close();
  }

  /** Closes the client at the end of a block with `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async #answer(token: string, answer: wire.WaitAnswer, by: string | undefined): Promise<void> {
    await this.#connection.ask({ answer: { token: checkString("the token of a wait", token), answer, by } });
  }
}

type HandleArguments = [first: AnyWorkflow | Id, second?: Id | HandleOptions, third?: HandleOptions];

/** Reads `(name, options)` or `(workflow, name, options)`. */
function readHandle(caller: string, what: string, given: HandleArguments) {
  const hasWorkflow = typeof given[0] === "object";
  const workflow = hasWorkflow ? (given[0] as AnyWorkflow) : undefined;
  const [name, options = {}] = given.slice(hasWorkflow ? 1 : 0) as [Id, HandleOptions?];
  if (hasWorkflow) checkKind(workflow, "workflow", caller);
  if (options !== null && typeof options === "object" && "kind" in options) {
    throw new TypeError(`${caller} takes the workflow as its first argument`);
  }
  const { request } = only(caller, options, "request");
  return { workflow, name: idOf(what, name), request: optionalIdOf("the option request", request) };
}

function newRun<T>(workflow: AnyWorkflow, id: Id, input: unknown, options: StartOptions<T>): wire.NewRun {
  const { at, overlap, withSignal, signalId, request, ifEnded = "return_result", ...others } = options;
  if ("signal" in others) throw new TypeError("a start has no option signal; write withSignal: [signal, value]");
  if (withSignal && !Array.isArray(withSignal)) throw new TypeError("withSignal has the form [signal, value]");
  return {
    ...startFields(workflow, id, input, { ...others, ifEnded }),
    at_ms: timeField(at),
    overlap: overlapField(overlap, others),
    signal: withSignal && signalFields(withSignal[0], withSignal[1]),
    signal_id: optionalIdOf("signalId", signalId),
    request: optionalIdOf("the option request", request),
  };
}
