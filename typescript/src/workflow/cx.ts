// `Cx`: the operations of a workflow function.

import type { AnyEntity } from "../definitions/entity.ts";
import type { RequestType, Signal, Stream, View } from "../definitions/names.ts";
import type { Step } from "../definitions/step.ts";
import type { Found, Probe, Undo } from "../definitions/undo.ts";
import type { AnyWorkflow, Workflow } from "../definitions/workflow.ts";
import type { Duration } from "../duration.ts";
import type { Fail, StepFailed } from "../errors.ts";
import type {
  BranchOptions,
  ChildOptions,
  DetachOptions,
  FoldOptions,
  MapOptions,
  ReceiveOptions,
  StepOptions,
  WaitOptions,
} from "../options.ts";
import type { Attempt } from "../step/attempt.ts";
import type { Arriving, IfJson, Inferred, JsonOrSchema, Schema, Sent } from "../values/index.ts";
import type { Only, Received } from "./received.ts";

/** The promise of an operation of {@link Cx}. The operation starts at the call, and not when it is awaited. */
export interface Operation<T> extends Promise<T> {
  /**
   * Ends the operation because the function does not need it any more, and rejects it with {@link Withdrawn}.
   *
   * @returns `false` if it has ended before.
   */
  withdraw(): boolean;
}

/** A wait that {@link Cx.openWait} has opened. Await it for its value. */
export interface OpenWait<T> extends Operation<T> {
  /** Anyone who has this string can answer the wait, for example with {@link Client.resolve}. */
  readonly token: string;
}

/** A part of a workflow function that runs beside others. It has to use the `cx` that it gets. */
export type Branch<T> = (cx: Cx) => T | PromiseLike<T>;

/** How an item or a branch has ended, in the format of `Promise.allSettled`. */
export type Settled<T, Failure = Fail> = { status: "fulfilled"; value: T } | { status: "rejected"; reason: Failure };

/** A place in a workflow function, to which {@link Cx.undoTo} goes back. */
export type Mark = number;

/** The arguments after a definition. The input may be left out if its type allows `undefined`. */
export type InputAnd<In, Options> = undefined extends In
  ? [input?: NoInfer<In>, options?: Options]
  : [input: NoInfer<In>, options?: Options];

/** The last argument of a call, which may be left out if its type allows `undefined`. */
export type OptionalIfVoid<T> = undefined extends T ? [value?: NoInfer<T>] : [value: NoInfer<T>];

/** The options of one call of a step. They replace those of its definition. */
export interface CallOptions<In, Out> extends StepOptions {
  /**
   * A step that reverses the effect if the run fails, is cancelled or times out. See {@link undo}. If you catch the
   * failure of a step that may have happened, call {@link Cx.undoTo} to take it back.
   */
  undo?: Step<Undo<In, Out>, unknown> | undefined;
  /** A step that looks for the effect after a failed or lost attempt. See {@link probe}. */
  reconcile?: Step<Probe<In>, Found<Out>> | undefined;
  /**
   * Names the idempotency key after your own data, such as the number of a bill. The same run ID, step and name give the
   * same key in any order, also after a restore from a backup, and in a retry or a restart. The key is new after an undo,
   * and in a restart after a {@link Fail}.
   */
  keyName?: string | number | bigint | undefined;
}

/** The options of one map. Those of a step apply to each item. */
export interface ItemOptions<In, Out> extends MapOptions, Pick<CallOptions<In, Out>, "undo" | "reconcile"> {}

/** The options that {@link Cx.request} and {@link Cx.send} have in common. */
export interface DeliveryOptions {
  /** Derives the ID of the request from your own data, as {@link CallOptions.keyName} does for the key of a step. */
  keyName?: string | number | bigint | undefined;
  /** What is started, without an input, unless the run is open. A {@link Handler} starts its entity without this. */
  start?: AnyWorkflow | AnyEntity | undefined;
}

/** The options of {@link Cx.request}. */
export interface CxRequestOptions<UndoIn = unknown> extends DeliveryOptions {
  /**
   * How long the request may wait in the queue before it is withdrawn. One that was received keeps its real outcome. The
   * default is 60 seconds in a handler, and no limit in a workflow.
   */
  timeout?: Duration | undefined;
  /** A request to the same run that reverses this one. It gets the same input, and is sent only if this one got a reply. */
  undo?: RequestType<UndoIn, unknown> | undefined;
}

/** Accepts nothing if an undo cannot take the input of its request. */
type IfUndoFits<In, UndoIn> = [In] extends [UndoIn] ? unknown : { undoHasToAccept: In };

/** The options of {@link Cx.send}. */
export interface CxSendOptions extends DeliveryOptions {
  /** The request is sent after this time. */
  delay?: Duration | undefined;
}

/** The {@link Cx} of a handler. It must not call {@link Cx.fold} or {@link Cx.receive}. */
export interface HandlerCx extends Cx {
  /** The ID of the request that is being handled. */
  readonly requestId: string;

  /**
   * Starts a workflow together with the reply of this handler, so a handler that fails starts nothing.
   *
   * Nothing happens if a run with this ID and input exists, or has ended. If the cluster refuses the start, for example for
   * another input, the entity keeps it as a dead letter. The input can have up to 256 KiB.
   */
  start<In, Given = never>(
    workflow: Workflow<In, unknown, Given>,
    id: string | number | bigint,
    ...input: OptionalIfVoid<In | Given>
  ): void;
}

/** The options of {@link Cx.run}. */
export interface RunOptions<In, Out> extends Omit<CallOptions<NoInfer<In>, NoInfer<Out>>, "queue" | "movable"> {
  /**
   * A value that the journal records as the input. A replay compares it, and an undo reads it with its schema. Without it
   * or a `keyName`, a retry or a restart tells calls with the same name apart only by their order.
   */
  input?: In;
  /** Checks and reads the output. A value that is not plain JSON, such as a `Date`, needs a schema. */
  output?: Schema<Out> | undefined;
}

/** The time for which a schedule has started a run. */
export interface ScheduledTime {
  /** The instant. */
  readonly time: Date;
  /** The day in the time zone of the schedule, such as `2026-12-21`. */
  readonly date: string;
  /** The time with the offset of that zone, such as `2026-12-21T09:00:00+01:00`. */
  readonly iso: string;
  /** The name of that zone, such as `Europe/Berlin`. It is missing for UTC. */
  readonly zone: string | undefined;
}

/** The result of one competitor of {@link Cx.race}. */
export type ResultOf<Competitor> = Competitor extends Branch<infer T> ? T : Awaited<Competitor>;

/** What {@link Cx.receive} returns for a type of request, or for a list of them. */
export type ReceivedOf<Types> =
  Types extends RequestType<infer In, infer Reply>
    ? Received<In, Reply>
    : Types extends readonly [RequestType, ...RequestType[]]
      ? ReceivedOfEach<Types, never>
      : Types extends readonly (infer Type)[]
        ? ReceivedOf<Type>
        : never;

/** {@link Received.is} can rule out only a request whose types no other one in the list has. */
type ReceivedOfEach<Types, Earlier> = Types extends readonly [RequestType<infer In, infer Reply>, ...infer Later]
  ?
      | (Received<In, Reply> & (Only<In, Reply> extends Earlier | OnlyOf<Later[number]> ? unknown : Only<In, Reply>))
      | ReceivedOfEach<Later, Earlier | Only<In, Reply>>
  : never;

type OnlyOf<Type> = Type extends RequestType<infer In, infer Reply> ? Only<In, Reply> : never;

/**
 * What a workflow function can do. The function is replayed after a crash, so all I/O belongs in steps.
 *
 * After the run was cancelled or has timed out, each operation is rejected with {@link Cancelled}. A wrong option, or a
 * value that cannot be recorded, is a bug that the function cannot catch: the run is quarantined until the code is fixed.
 */
export interface Cx {
  /** The ID of this run. */
  readonly runId: string;

  /** The ID of the request that a handler is handling. It is `undefined` in a workflow. */
  readonly requestId: string | undefined;

  /** Whether the function is being replayed. Use it for metrics and spans, never to decide what the run does. */
  readonly isReplaying: boolean;

  /** Is aborted when the run is cancelled, or when this branch is withdrawn. Pass it to libraries that take a signal. */
  readonly abortSignal: AbortSignal;

  /**
   * Runs a step, records its output, and returns it.
   *
   * @throws {StepFailed} The step has thrown {@link Fail}, or its retry policy has given up with `"fail"`.
   * @example
   * ```ts
   * const charge = step("charge", (cents: number) => `receipt for ${cents}`);
   * const refund = undo("refund", charge, ({ key }) => console.log(`refunding ${key}`));
   * const buy = workflow("buy", async (cx) => await cx.step(charge, 500, { undo: refund, timeout: "30s" }));
   * ```
   */
  step<In, Out, Given = never>(
    step: Step<In, Out, Given>,
    ...rest: InputAnd<In | Given, CallOptions<NoInfer<In>, NoInfer<Out>>>
  ): Operation<Out>;

  /**
   * Runs a function as a step, without registering it. It always runs on the worker that executes the workflow.
   *
   * A replay does not call the function, so it must not change variables of the workflow. Return what it has found.
   *
   * @param name The name of the step in the journal.
   * @param code Gets the {@link Attempt}.
   * @throws {StepFailed} The function has thrown {@link Fail}, or its retry policy has given up with `"fail"`.
   * @example
   * ```ts
   * const locate = workflow("locate", async (cx) => await cx.run("find-folder", () => process.cwd()));
   * ```
   */
  run<Out>(
    name: string,
    code: ((attempt: Attempt) => Out | PromiseLike<Out>) & IfJson<Out, "output">,
  ): Operation<Sent<Out>>;

  /**
   * Runs a function as a step with options, such as an undo, or a schema for its output.
   *
   * @param name The name of the step in the journal.
   * @param code Gets the {@link Attempt}.
   * @throws {StepFailed} The function has thrown {@link Fail}, or its retry policy has given up with `"fail"`.
   */
  run<Out, In = null, Output = unknown>(
    name: string,
    code: (attempt: Attempt) => Out | PromiseLike<Out>,
    options: ((RunOptions<In, Out> & { output?: Inferred<Output> }) | undefined) & JsonOrSchema<Out, "output">,
  ): Operation<Arriving<Out, Output>>;

  /**
   * Runs a step for up to 100,000 items, and returns the outputs in their order.
   *
   * This costs far less than a call of {@link Cx.step} for each item, unless it has other options of steps than
   * `retry`, `timeout` and `limit`. With the option `enough` or `tolerate`, the list has only the outputs of the items
   * that have succeeded.
   *
   * @throws {StepFailed} More items have failed than the map tolerates. Its property `item` has the position.
   */
  map<In, Out, Given = never>(
    step: Step<In, Out, Given>,
    items: Iterable<NoInfer<In | Given>>,
    options?: ItemOptions<In, Out>,
  ): Operation<Out[]>;

  /**
   * Runs a step for up to 100,000 items, and returns the output or the failure of each, in their order.
   *
   * An item that has no outcome because the map has ended early has a failure with the code `STOPPED`.
   */
  mapSettled<In, Out, Given = never>(
    step: Step<In, Out, Given>,
    items: Iterable<NoInfer<In | Given>>,
    options?: ItemOptions<In, Out>,
  ): Operation<Settled<Out, StepFailed>[]>;

  /**
   * Starts a child run, and waits for its output. The child run is cancelled if this run ends first.
   *
   * @throws {ChildFailed} The child run did not complete, or could not start.
   */
  child<In, Out, Given = never>(
    workflow: Workflow<In, Out, Given>,
    ...rest: InputAnd<In | Given, ChildOptions>
  ): Operation<Out>;

  /**
   * Starts a child run that continues without this one, and returns its ID.
   *
   * In a handler, use {@link HandlerCx.start}. A detached run goes on even if the request is refused afterwards.
   *
   * @throws {ChildFailed} The child run could not start.
   */
  detach<In, Given = never>(
    workflow: Workflow<In, unknown, Given>,
    ...rest: InputAnd<In | Given, DetachOptions>
  ): Operation<string>;

  /**
   * Waits for a signal, or for a person's answer to a question, and returns its value.
   *
   * The run needs no worker while it waits. A signal that arrives early is buffered. A signal whose value does not match
   * the schema is ignored. A question needs a signal with a schema, such as {@link yesOrNo}.
   *
   * @throws {WaitTimedOut} The timeout has passed.
   * @throws {WaitFailed} A fallible wait was rejected with a code, or its heartbeats have stopped.
   * @example
   * ```ts
   * const approval = signal("approval", yesOrNo);
   * const review = workflow("review", async (cx) => await cx.wait(approval, { ask: "Ship order 7?", timeout: "3d" }));
   * ```
   */
  wait<T>(signal: Signal<T>, options?: WaitOptions): Operation<T>;

  /**
   * Opens a wait like {@link Cx.wait}, with a token that a step can send to someone. Await the wait after that step.
   *
   * @example
   * ```ts
   * const confirmed = signal<boolean>("confirmed");
   * const mail = step("mail", (link: string) => console.log(`Please confirm: ${link}`));
   * const confirm = workflow("confirm", async (cx) => {
   *   const answer = cx.openWait(confirmed, { timeout: "1d" });
   *   await cx.step(mail, `https://example.com/confirm/${answer.token}`);
   *   return await answer;
   * });
   * ```
   */
  openWait<T>(signal: Signal<T>, options?: WaitOptions): OpenWait<T>;

  /**
   * Waits for the oldest request of one type, or of up to 16. The function then replies to it, or refuses it.
   *
   * The run needs no worker while it waits. Requests that arrive early are queued, also over a fold. One whose input
   * does not match the schema is refused with the code `INPUT_TYPE`. A receive that is withdrawn takes no request.
   *
   * @throws {WaitTimedOut} The timeout has passed.
   * @example
   * ```ts
   * const take = request<number, number>("take");
   * const close = request<void, number>("close");
   * const stock = workflow("stock", async (cx, left: number) => {
   *   for (;;) {
   *     const received = await cx.receive([take, close]);
   *     if (received.is(close)) return received.reply(left);
   *     if (received.input > left) received.refuse("SOLD_OUT", `only ${left} are left`);
   *     else left = received.reply(left - received.input);
   *   }
   * });
   * ```
   */
  receive<const Types extends RequestType | readonly RequestType[]>(
    types: Types,
    options?: ReceiveOptions,
  ): Operation<ReceivedOf<Types>>;

  /**
   * Sends a request to an entity or to another run, and returns its reply. It is handled once, and the waiting occupies
   * no worker.
   *
   * @param run The ID of the entity or the run.
   * @param request A handler of the entity, or a request that the run receives.
   * @throws {StepFailed} It has the code of the refusal. Other codes are `TIMED_OUT` if the request was withdrawn and is
   *   not handled, `NOT_FOUND`, `RUN_ENDED`, `UNANSWERED` and `REFUSED`.
   * @example
   * ```ts
   * const seats = entity("seats", {
   *   state: () => ({ taken: 0 }),
   *   handlers: {
   *     take: (_cx, state, count: number) => (state.taken += count),
   *     release: (_cx, state, count: number) => (state.taken -= count),
   *   },
   * });
   * const book = workflow("book", async (cx, flight: string) => {
   *   await cx.request(flight, seats.handlers.take, 2, { undo: seats.handlers.release, timeout: "1m" });
   * });
   * ```
   */
  request<In, Reply, UndoIn = unknown, Given = never>(
    run: string | number | bigint,
    request: RequestType<In, Reply, Given>,
    ...rest: InputAnd<In | Given, CxRequestOptions<UndoIn> & NoInfer<IfUndoFits<In, UndoIn>>>
  ): Operation<Reply>;

  /**
   * Sends a request without waiting for its reply. If it is refused, this run gets a warning.
   *
   * Requests to the same run keep their order. Those of a handler leave only if it returns, and may go to its own entity.
   * If no run takes one of them, the sending entity keeps it as a dead letter.
   *
   * @param run The ID of the entity or the run.
   * @param request A handler of the entity, or a request that the run receives.
   */
  send<In, Given = never>(
    run: string | number | bigint,
    request: RequestType<In, unknown, Given>,
    ...rest: InputAnd<In | Given, CxSendOptions>
  ): void;

  /** Ends the entity and deletes its state once this handler has returned. A later request begins with the initial state. */
  endEntity(): void;

  /**
   * Sends a signal to another run. It arrives exactly once, even if this worker crashes.
   *
   * @param run The ID of the other run.
   * @throws {StepFailed} The code is `NOT_FOUND` if there is no such run, `RUN_ENDED` if it has ended, and `REFUSED` if
   *   the value is too large or the run waits for another type.
   */
  signal<T, Given = never>(
    run: string | number | bigint,
    signal: Signal<T, Given>,
    ...value: OptionalIfVoid<T | Given>
  ): Operation<void>;

  /** Sleeps for any length of time, even years, without using a worker. */
  sleep(duration: Duration): Operation<void>;

  /** Sleeps until a time, by the clock of the cluster. */
  sleepUntil(time: Date): Operation<void>;

  /**
   * Waits for the first of several operations or branches to end, and returns its result or throws its error.
   *
   * Unlike `Promise.race`, it withdraws the others: their steps stop, and their waits take no signal.
   *
   * @example
   * ```ts
   * const paid = signal<number>("paid");
   * const collect = workflow("collect", async (cx) => {
   *   return await cx.race(cx.wait(paid), async (cx) => {
   *     await cx.sleep("30d");
   *     return 0;
   *   });
   * });
   * ```
   */
  race<Competitors extends (Operation<unknown> | Branch<unknown>)[]>(
    ...competitors: Competitors
  ): Promise<ResultOf<Competitors[number]>>;

  /**
   * Runs branches at the same time, and returns the outputs of those that have succeeded, in their order.
   *
   * By default all begin at once. Unlike with `Promise.all`, the first failure withdraws the others.
   *
   * @throws {Fail} More branches have failed than are tolerated. It is the last of their failures.
   * @example
   * ```ts
   * const ship = workflow("ship", async (cx, _parcel: string) => await cx.sleep("1d"));
   * const shipAll = workflow("ship-all", async (cx, parcels: string[]) => {
   *   const branches = parcels.map((parcel) => (cx: Cx) => cx.child(ship, parcel));
   *   await cx.branches(branches, { maxInFlight: 2 });
   * });
   * ```
   */
  branches<T>(branches: Iterable<Branch<T>>, options?: BranchOptions): Promise<T[]>;

  /**
   * Runs branches at the same time, and returns the output or the failure of each, in their order.
   *
   * By default, every failure is tolerated. A branch that has not ended has a failure with the code `STOPPED`.
   */
  branchesSettled<T>(branches: Iterable<Branch<T>>, options?: BranchOptions): Promise<Settled<T>[]>;

  /**
   * Adds an undo that belongs to no step. It runs if the run fails, is cancelled or times out later.
   *
   * It has its place among the undos of steps, which run from the newest to the oldest.
   *
   * @example
   * ```ts
   * const apologize = step("apologize", ({ input }: Undo<string>) => console.log(`Sorry, ${input}.`));
   * const deliver = workflow("deliver", async (cx, customer: string) => {
   *   await cx.addUndo(apologize, customer);
   *   await cx.sleep("2d");
   * });
   * ```
   */
  addUndo<In>(undo: Step<Undo<In, never>, unknown>, input: NoInfer<In>): Operation<void>;

  /** Marks this place, to which {@link Cx.undoTo} goes back. The mark stays valid in the state of a fold. */
  mark(): Operation<Mark>;

  /** Undoes all steps since a mark, the newest first, and cancels the child runs since then. The run continues. */
  undoTo(mark: Mark): Operation<void>;

  /**
   * Returns `false` for runs that had passed this place before the code was changed, and `true` for all others.
   *
   * @param change A name for the change of the code.
   */
  patched(change: string): boolean;

  /**
   * Discards the journal and starts the function again, so that a loop can run for years. Write `return cx.fold(…)`.
   *
   * @param state What {@link Cx.folded} returns when the function starts again.
   * @example
   * ```ts
   * const countDays = workflow("count-days", async (cx): Promise<number> => {
   *   const days = cx.folded<number>() ?? 0;
   *   if (days === 3) return days;
   *   await cx.sleep("1d");
   *   return cx.fold(days + 1);
   * });
   * ```
   */
  fold<T>(state: T & IfJson<T, "state">, options?: FoldOptions): Promise<never>;

  /**
   * Folds with a state that is not plain JSON. Pass the same schema to {@link Cx.folded}.
   *
   * @param state What {@link Cx.folded} returns when the function starts again.
   * @param schema Checks and reads the state.
   */
  fold<T>(state: NoInfer<T>, schema: Schema<T>, options?: FoldOptions): Promise<never>;

  /**
   * Returns the state of the last {@link Cx.fold}, or `undefined` if the run has not folded.
   *
   * Nothing checks its fields. For an object, pass an initial state or a schema, so that a renamed field is noticed.
   */
  folded<T = unknown>(this: IfJson<T, "state">): T | undefined;

  /**
   * Returns the state of the last {@link Cx.fold}, or a copy of `initial` if the run has not folded.
   *
   * The initial state says which fields exist, as {@link EntitySettings.state} does. A stored field that it lacks stays in
   * the state, but the run gets a warning, and `holdfast deploy check` names the field.
   *
   * @throws {BadValue} A field has another JSON type than in the initial state.
   */
  folded<T>(options: { initial: T } & IfJson<T, "initial">): T;

  /**
   * Reads the state of the last {@link Cx.fold} with a schema, or returns `undefined` if the run has not folded.
   *
   * If the schema leaves out a stored field, the run gets a warning, and `holdfast deploy check` names the field.
   *
   * @throws {BadValue} The state does not match the schema.
   */
  folded<T>(schema: Schema<T>): T | undefined;

  /**
   * Publishes a value of up to 256 KiB, which clients read with {@link Run.view} even while no worker runs.
   *
   * It replaces the previous value. A value that cannot be recorded is left out, and the run gets a warning.
   */
  publish<T>(view: View<T>, value: NoInfer<T>): void;

  /**
   * Adds a piece of up to 256 KiB to a stream, exactly once. One that cannot be recorded is left out with a warning.
   *
   * Each piece is recorded in the journal, so use this for a few events. Emit many pieces with {@link Attempt.emit}.
   */
  emit<T>(stream: Stream<T>, piece: NoInfer<T>): void;

  /**
   * Sets one of at most eight attributes, by which {@link Client.runs} finds the run.
   *
   * @param value A string of up to 200 bytes, an integer or a boolean. Another value is left out with a warning.
   */
  setAttribute(name: string, value: string | number | boolean): void;

  /** Returns the current time. It is recorded, so that every replay gets the same time. */
  now(): Date;

  /** Returns a random number from 0 to below 1. It is recorded, so that every replay gets the same one. */
  random(): number;

  /** Returns a random UUID. It is recorded, so that every replay gets the same one. */
  uuid(): string;

  /**
   * Returns the time for which a schedule has started this run, or `undefined` for other runs.
   *
   * The time is read from the end of the run ID. To test it, start a run with an ID such as
   * `daily/2026-12-21T09:00:00+01:00`.
   */
  scheduledFor(): ScheduledTime | undefined;

  /** Allows clocks and I/O in a callback that is not async, and whose results change no decision, such as metrics. */
  unchecked<T>(callback: () => T): T;
}
