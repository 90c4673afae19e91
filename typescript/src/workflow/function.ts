// `WorkflowFunction`: one execution of a workflow function. In each turn it gets an event, and answers with its actions.

import { context } from "../context.ts";
import type { AnyEntity } from "../definitions/entity.ts";
import type { AnyStep } from "../definitions/step.ts";
import type { AnyWorkflow } from "../definitions/workflow.ts";
import { Cancelled, Fail, Withdrawn } from "../errors.ts";
import { fieldsOf } from "../failures.ts";
import { placeOfAwait } from "../guard/awaits.ts";
import * as guard from "../guard/index.ts";
import { Losers } from "../guard/losers.ts";
import type * as wire from "../host/wire.ts";
import { report, warnOnce } from "../log.ts";
import { setImmediate } from "../real.ts";
import { currentSourceLine, describe, textOf } from "../source-lines.ts";
import type { WatchdogThread } from "../thread/watchdog-thread.ts";
import { BadValue, reread, type Schema } from "../values/index.ts";
import { type Invocation, prepare } from "./invocation.ts";
import { LookAhead } from "./look-ahead.ts";
import type { Closure, OpenOperation } from "./operation.ts";
import { isWork } from "./outer-cx.ts";
import { Scope } from "./scope.ts";
import { ScopedCx } from "./scoped-cx.ts";

/** The host has the same limit. */
const ACTIONS_MAX = 100_000;
/** The watchdog does not see a loop over branches, because each of them lets the event loop run. */
const SLICES_MAX = 3 * ACTIONS_MAX;
const AFTER_ERROR = "fix the code and resume the run, or throw a Fail where a run should fail";

/** What a function needs to know of its worker. */
export interface Surroundings {
  workflow: AnyWorkflow | AnyEntity;
  /** The steps that the worker has registered. */
  localSteps: ReadonlyMap<string, AnyStep>;
  /** What happens if the function reads a clock or a random number. */
  findings: "refuse" | "warn" | undefined;
  /** The number that the host has given the function. */
  number: number;
  /** The thread that ends a turn which blocks for `blockedAfterMs`. */
  thread: WatchdogThread | undefined;
  blockedAfterMs: number;
  /** Reports that the function is broken, although it is not its turn. */
  onBrokenBetweenTurns(why: string): void;
}

export class WorkflowFunction {
  readonly start: wire.EventStart;
  readonly surroundings: Surroundings;
  readonly open = new Map<number, OpenOperation>();
  readonly openByPromise = new Map<Promise<unknown>, OpenOperation>();
  /** The open waits and receives, which are among `open`. */
  readonly waits = new Set<OpenOperation>();
  /** The steps of `cx.run`, by their operations. */
  readonly closures = new Map<number, Closure>();
  readonly patches = new Map<string, boolean>();
  hasReadFold = false;
  readonly lookAhead: LookAhead = new LookAhead(this);
  readonly losers: Losers = new Losers(this);
  /** The places of the operations that have failed, by their errors. */
  placesOfFailures: WeakMap<Error, string> | undefined;
  readonly root = new Scope(undefined);
  /** The branch whose function is being called. */
  startingBranch: Scope | undefined;
  /** The number of entries in the journal that the function has not requested yet. */
  recorded = 0;
  nowMs = 0;
  /** The recorded time zone of its schedule. It is empty if there is none. */
  scheduleZone: string | undefined;
  turns = 0;
  /** The ID of the latest call `turn` of the host. */
  callId = 0;
  isSilent = false;
  isOver = false;
  broken: string | undefined;
  /** Whether it is broken by I/O that could not be prevented, and which another try would repeat. */
  hasHadEffect = false;
  /** The error that has broken the function, if it was one. */
  thrown: unknown;
  /** The recorded values and tokens that the function has not requested yet, by name, with the next one last. */
  #values = new Map<string, (string | null)[]>();
  /** The schemas of the inputs that were requested in the replay, by their operations. */
  #inputSchemas: Map<number, Schema> | undefined;
  #actions: wire.Request[] = [];
  #isInTurn = false;
  #idleWaiters: (() => void)[] = [];
  #slices = 0;
  #lastOp = 0;
  #lastPlace: string | undefined;
  #cancelReason: string | undefined;
  #invocation: Invocation | undefined;
  /** The state of an entity after a turn in which a function of `cx.run` could reach it. */
  #stateAfterTurn: string | undefined;

  constructor(start: wire.EventStart, surroundings: Surroundings) {
    this.start = start;
    this.surroundings = surroundings;
  }

  /** The place of its latest action, or else that of its definition. */
  get lastPlace(): string {
    return this.#lastPlace ?? this.surroundings.workflow.place;
  }

  /** Shows the function an event. If it is `broken` afterwards, its actions do not count. */
  turn(turn: Omit<wire.HostCallTurn, "function">, onEnd: (actions: wire.Request[]) => void): void {
    this.#actions = [];
    this.#isInTurn = true;
    this.#slices = 0;
    this.#slice(() => this.#show(turn), onEnd);
  }

  /**
   * Runs code of the function, with all microtasks that follow from it.
   *
   * Node runs the microtasks, ticks and handlers of rejections after each immediate, and nothing else between two that
   * were queued together.
   */
  #slice(begin: () => void, onEnd: (actions: wire.Request[]) => void): void {
    const run = () => {
      try {
        if (!this.isOver) begin();
      } catch (error) {
        this.breakWith(describe(error), error);
      }
    };
    setImmediate(() => {
      // If the watchdog terminated an immediate instead of a microtask, Node would lose all immediates behind it.
      void Promise.resolve().then(run);
      context.function = this;
      guard.enter(this);
      const { thread, number, blockedAfterMs } = this.surroundings;
      thread?.enterTurn({ id: this.callId, function: number, run: this.start.run, blockedAfterMs });
    });
    // After a termination, Node runs the next immediate before the ticks that are left. They belong to this turn.
    setImmediate(() => {});
    setImmediate(() => {
      this.surroundings.thread?.leaveTurn();
      guard.leave(this);
      context.function = undefined;
      const waiter = this.isOver ? undefined : this.#idleWaiters.pop();
      if (waiter && ++this.#slices < SLICES_MAX) return this.#slice(waiter, onEnd);
      if (waiter) this.breakWith(`after ${this.lastPlace} it begins branches without end, and awaits no operation`);
      if (!this.isOver && this.open.size === 0) {
        const place = placeOfAwait(this);
        const where = place ? `at ${place}` : `after ${this.lastPlace}`;
        const advice = "runs must not share promises, and I/O and import() belong in steps";
        this.breakWith(`${where} it waits for something that is no operation of cx; ${advice}`);
      }
      if (!this.broken) guard.endTurn(this);
      this.#stateAfterTurn = this.closures.size > 0 ? this.#invocation?.snapshot?.() : undefined;
      this.#isInTurn = false;
      onEnd(this.#actions);
    });
  }

  /** Returns within this turn, once nothing else can continue. The caller that has begun to wait last goes first. */
  idle(): Promise<void> {
    return new Promise((resolve) => this.#idleWaiters.push(resolve));
  }

  #show({ event, recorded, now_ms, values }: Omit<wire.HostCallTurn, "function">): void {
    this.turns += 1;
    this.recorded = recorded;
    this.nowMs = now_ms;
    this.isSilent = recorded > 0 || this.start.is_check;
    if (recorded === 0) this.#inputSchemas = undefined;
    if (values) this.#values = new Map(Object.entries(values).map(([name, list]) => [name, list.toReversed()]));
    this.#warnOfChangedState();
    if (event.start) void this.#execute();
    else if (event.cancel) this.#cancel(event.cancel.reason);
    else if (event.ended) this.#endOperation(event.ended.op, event.ended);
  }

  /** No code of a handler runs between two turns, so a change in that time comes from a step. */
  #warnOfChangedState(): void {
    if (this.#stateAfterTurn === undefined || this.#stateAfterTurn === this.#invocation?.snapshot?.()) return;
    const why = "a function of cx.run has changed the state, which a replay after a crash does not repeat";
    this.warn("change of the state", `${why}; return the value, and assign it in the handler`);
  }

  async #execute(): Promise<void> {
    const { workflow } = this.surroundings;
    try {
      const invocation = prepare(workflow, this.start);
      if ("end" in invocation) return this.end(invocation.end, workflow.place);
      this.#invocation = invocation;
      if (this.start.checks_input) this.#notify({ unread_input_fields: { fields: invocation.unreadInput() } });
      const output = await invocation.call(new ScopedCx(this, this.root));
      if (this.#mayEnd()) this.#complete(invocation, output);
    } catch (error) {
      if (this.#mayEnd()) this.#fail(error);
    }
  }

  #mayEnd(): boolean {
    if (context.function !== this) this.#breakOutOfTurn(`the function at ${this.surroundings.workflow.place} ends`);
    return !this.isOver;
  }

  #complete(invocation: Invocation, output: unknown): void {
    const { place } = this.surroundings.workflow;
    this.#warnOfOpenWork();
    try {
      this.end(invocation.finish(output), place);
    } catch (error) {
      this.breakWith(error instanceof BadValue ? `${error.message} (${place})` : describe(error));
    }
  }

  /** The usual cause is a missing `await`, as in `forEach` with an async callback. */
  #warnOfOpenWork(): void {
    const work = [...this.open.values()].find(isWork);
    if (!work || this.isSilent) return;
    const what = `${work.what} at ${work.at}, which may not run or finish`;
    warnOnce(`workflow ${this.start.workflow} has returned without awaiting ${what}; await it, or withdraw it`);
    // An earlier step may only have lost a `Promise.race`.
    for (const lost of [...this.open.values()].filter(isWork)) {
      const isLost = lost.turn === this.turns || "request" in lost.action;
      if (isLost) this.warn(`${lost.what} at ${lost.at}`, "the function has returned without awaiting it");
    }
  }

  #fail(error: unknown): void {
    const { place } = this.surroundings.workflow;
    // `Promise.any` collects the failures of its operations.
    const errors: unknown[] = error instanceof AggregateError && error.errors.length > 0 ? error.errors : [error];
    const [first] = errors;
    if (first instanceof Fail && errors.every((one) => one instanceof Fail)) {
      this.end({ fail: fieldsOf(first) }, place);
    } else if (this.#cancelReason !== undefined) {
      // Libraries replace the reason of an aborted signal with errors of their own.
      this.end({ fail: { code: "CANCELLED", message: this.#cancelReason } }, place);
    } else {
      this.breakWith(this.start.entity ? describe(error) : `${describe(error)}; ${AFTER_ERROR}`, error);
    }
  }

  #endOperation(op: number, outcome: wire.Outcome): void {
    const operation = this.open.get(op);
    if (!operation) return;
    if (outcome.failed) {
      const isLate = this.#cancelReason !== undefined;
      const failure = isLate ? new Cancelled(this.#cancelReason) : operation.failure(outcome.failed);
      this.placesOfFailures ??= new WeakMap();
      this.placesOfFailures.set(failure, operation.at);
      this.#close(operation);
      operation.reject(failure);
      return;
    }
    try {
      const value = operation.read(outcome);
      this.#close(operation);
      this.losers.noteArrival(operation, outcome.request?.name);
      operation.resolve(value);
    } catch (error) {
      if (!(error instanceof BadValue)) throw error;
      this.#refuseOutcome(operation, textOf(error.message));
    }
  }

  #refuseOutcome(operation: OpenOperation, why: string): void {
    const { op, at, what } = operation;
    if (this.waits.has(operation)) {
      this.#actions.push({ op, at, do: { unreadable: { why } } });
    } else {
      const advice = "register code that can read it, then resume the run";
      this.breakWith(`the output of ${what} at ${at} is of another type: ${why}; ${advice}`);
    }
  }

  #close(operation: OpenOperation): void {
    this.open.delete(operation.op);
    this.openByPromise.delete(operation.promise);
    this.waits.delete(operation);
    this.closures.delete(operation.op);
    operation.scope.operations.delete(operation);
  }

  #cancel(reason: string): void {
    this.#cancelReason = reason;
    for (const operation of [...this.open.values()]) this.#abandon(operation, new Cancelled(reason));
    this.root.abort(new Cancelled(reason));
  }

  /** The host may still begin an attempt of the operation, so its closure stays. */
  #abandon(operation: OpenOperation, error: Error): void {
    const closure = this.closures.get(operation.op);
    this.#close(operation);
    if (closure) this.closures.set(operation.op, closure);
    operation.reject(error);
  }

  /** Withdraws those of the operations that are open, and returns whether there were any. */
  withdraw(operations: OpenOperation[], at: string): boolean {
    const open = operations.filter(({ op }) => this.open.has(op));
    if (open.length === 0) return false;
    this.request({ withdraw: { ops: open.map(({ op }) => op) } }, at);
    for (const operation of open) {
      this.#abandon(operation, new Withdrawn(`${operation.what} at ${operation.at} was withdrawn at ${at}`));
    }
    return true;
  }

  /**
   * Says whether a call of `cx` may have an effect. A call outside of the turns of this function breaks it.
   *
   * It throws only in a step, which would otherwise hang. Elsewhere an error might end the process.
   */
  admits(at: string): boolean {
    if (context.function === this) return !this.isOver;
    const attempt = context.function ? undefined : context.attempts.getStore();
    if (attempt) {
      const why = `at ${at} step ${attempt.step} uses cx, which only the workflow function can use`;
      this.breakWith(`${why}; return a value from the step instead`);
      throw new Error(why);
    }
    this.#breakOutOfTurn(`at ${at} it uses cx`);
    return false;
  }

  #breakOutOfTurn(what: string): void {
    if (this.isOver) return;
    const place = placeOfAwait(this);
    const after = `after it has awaited something${place ? ` at ${place}` : ""} that is no operation of cx`;
    this.breakWith(
      context.function
        ? `${what} in the turn of run ${context.function.start.run}, ${after}; runs must not share promises, locks or queues`
        : `${what} ${after}; move that into a step`,
    );
  }

  /** Adds an action that becomes an entry of the journal, and returns its number. */
  request(action: wire.Action, at: string): number {
    this.recorded -= 1;
    return this.addAction(action, at);
  }

  /** Adds an action without counting it as an entry of the journal, and returns its number. */
  addAction(action: wire.Action, at: string): number {
    if (this.#actions.length >= ACTIONS_MAX) {
      this.refuse(`${ACTIONS_MAX} operations without awaiting any`, "await one in each round of its loop");
    }
    this.#lastOp += 1;
    this.#lastPlace = at;
    this.#actions.push({ op: this.#lastOp, at, do: action });
    return this.#lastOp;
  }

  noteInputSchema(op: number, schema: Schema | undefined): void {
    if (!this.isSilent || !schema) return;
    this.#inputSchemas ??= new Map();
    this.#inputSchemas.set(op, schema);
  }

  /** Reads inputs with the schema that an operation has today, and writes them again. Returns `null` if it cannot. */
  reread(op: number, inputs: string[]): string[] | null {
    try {
      return inputs.map((text) => reread(text, this.#inputSchemas?.get(op)));
    } catch {
      return null; // a schema may throw anything
    }
  }

  /** Gives the run a warning about a mistake that does not stop it. The host writes it to the log. */
  warn(what: string, why: string): void {
    this.#notify({ warn: { left_out: what, reason: why } });
  }

  /** Lets a test cluster refuse the result of the run. It has no effect elsewhere. */
  failTests(why: string): void {
    this.#notify({ fail_tests: { why } });
  }

  /** The host reads nothing after the action that ends the function. */
  #notify(action: wire.Action): void {
    this.#actions.splice(this.#actions.length - Number(this.isOver), 0, { at: this.lastPlace, do: action });
  }

  /** Takes the next value or token that the journal has under this name. */
  takeValue(name: string): string | undefined {
    return this.#values.get(name)?.pop() ?? undefined;
  }

  hasValue(name: string): boolean {
    return Boolean(this.#values.get(name)?.length);
  }

  /** Returns the JSON that the journal has, or records a new one. */
  record(name: string, at: string, create: () => string): string {
    if (!this.admits(at)) return guard.unchecked(create);
    const value = this.takeValue(`cx.${name}`) ?? guard.unchecked(create);
    this.request({ record: { name, value } }, at);
    return value;
  }

  /** False while the function replays a part of the journal that earlier code has written without this value. */
  mayRecord(name: string): boolean {
    return this.hasValue(`cx.${name}`) || this.recorded <= 0;
  }

  end(action: wire.Action, at: string): void {
    if (!this.isOver) this.#actions.push({ at, do: action });
    this.isOver = true;
  }

  /** Ends the function without its run: the node retries the run, and then quarantines it with this text. */
  breakWith(why: string, error?: unknown): void {
    if (this.isOver) return;
    this.isOver = true;
    this.broken = why.toWellFormed();
    this.thrown = error;
    // A guessed event may be wrong. If it is not, the function throws again in the replay without guesses.
    if (error !== undefined && !this.lookAhead.isGuessing) {
      report("error", `the workflow function of run ${this.start.run} has thrown`, { error });
    }
    if (!this.#isInTurn) guard.unchecked(() => this.surroundings.onBrokenBetweenTurns(why.toWellFormed()));
  }

  /** Breaks the function because it uses something, and returns the reason. */
  forbid(what: string, advice = "move it into a step", place = currentSourceLine(this.forbid)): string {
    const why = `at ${place} it uses ${what}; ${advice}`;
    this.breakWith(why);
    return why;
  }

  /** Breaks the function, and throws to keep it from doing something. Catching the error changes nothing. */
  refuse(what: string, advice?: string, place = currentSourceLine(this.refuse)): never {
    throw new Error(`the workflow function is broken: ${this.forbid(what, advice, place)}`);
  }

  /** Breaks the function and throws, unless its journal goes on. Catching the error changes nothing. */
  refuseUnlessReplayed(problem: string): void {
    if (this.recorded > 0) return;
    const why = `${problem} (${currentSourceLine(this.refuseUnlessReplayed)})`;
    this.breakWith(why);
    throw new Error(`the workflow function is broken: ${why}`);
  }

  /** Forgets the promises of the function, so it never continues, and no `finally` block runs. */
  drop(): void {
    this.isOver = true;
    this.open.clear();
    this.openByPromise.clear();
    this.waits.clear();
  }
}
