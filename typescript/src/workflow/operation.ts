// Begins an operation that has an outcome, and gives the workflow function its promise.

import { AsyncResource } from "node:async_hooks";
import type { AnyStep } from "../definitions/step.ts";
import { ChildFailed, type Fail, StepFailed, WaitFailed, WaitTimedOut } from "../errors.ts";
import { withDetails } from "../failures.ts";
import type * as wire from "../host/wire.ts";
import { never } from "../promises.ts";
import { describe, sourceLineOfCall } from "../source-lines.ts";
import { BadValue, type Schema } from "../values/index.ts";
import type { Operation } from "./cx.ts";
import type { WorkflowFunction } from "./function.ts";
import { checkOuterWork } from "./outer-cx.ts";
import type { Scope } from "./scope.ts";

/** What an operation requests, and how its outcome is read. */
export interface Plan<T> {
  action: wire.Action;
  /** Names the operation for people. */
  what: string;
  /** It throws `BadValue` for a payload of another type. */
  read(outcome: wire.Outcome): T;
  failure(failed: wire.Failure): Fail;
  /** With it, a replay accepts a harmless change of the input. */
  inputSchema?: Schema | undefined;
  /** The step of `cx.run`. */
  closure?: AnyStep;
  /** What a wait or a receive takes, such as "signal approval". */
  takes?: { names: string[]; alongside: boolean } | undefined;
}

export interface OpenOperation extends Omit<Plan<unknown>, "closure" | "inputSchema"> {
  op: number;
  at: string;
  scope: Scope;
  /** The number of the turn that has begun it. */
  turn: number;
  promise: Promise<unknown>;
  resolve(value: unknown): void;
  reject(error: unknown): void;
}

/** The step of a `cx.run`, with the async context of that call. */
export interface Closure {
  step: AnyStep;
  caller: AsyncResource;
}

/**
 * Calls a function that checks the arguments of a call of `cx`. If it throws, the workflow function is broken, because a
 * `catch` would take the mistake for the failure of a step.
 */
export function checked<T>(owner: WorkflowFunction, at: string, check: () => T): T | undefined {
  if (!owner.admits(at)) return undefined;
  try {
    return check();
  } catch (error) {
    const isOurs = error instanceof BadValue || error instanceof TypeError;
    owner.breakWith(isOurs ? `${error.message} (${at})` : describe(error));
    return undefined;
  }
}

export function begin<T>(owner: WorkflowFunction, scope: Scope, at: string, createPlan: () => Plan<T>): Operation<T> {
  // This comes first, because the plan of a wait takes a recorded token, which belongs to a later wait.
  if (scope.withdrawn) return withoutOperation(owner.admits(at) ? scope.refuse() : never());
  const plan = checked(owner, at, () => {
    refuseOuterCx(owner, scope);
    return createPlan();
  });
  if (plan?.takes && !plan.takes.alongside) refuseSecondTaker(owner, scope, at, plan.takes.names);
  if (!plan || owner.isOver) return withoutOperation(never());

  const { promise, resolve, reject } = Promise.withResolvers<unknown>();
  const op = owner.request(plan.action, at);
  // V8 is slow at spreading an object into a larger one.
  const { action, what, read, failure, takes } = plan;
  const operation: OpenOperation = {
    action,
    what,
    read,
    failure,
    takes,
    op,
    at,
    scope,
    turn: owner.turns,
    promise,
    resolve,
    reject,
  };
  owner.open.set(op, operation);
  owner.lookAhead.note(op, plan.action);
  owner.noteInputSchema(op, plan.inputSchema);
  scope.add(operation);
  checkOuterWork(owner, operation);
  if (plan.takes) {
    owner.waits.add(operation);
    owner.losers.noteWait(operation);
  }
  if (plan.closure) owner.closures.set(op, { step: plan.closure, caller: new AsyncResource("holdfast.run") });
  owner.openByPromise.set(promise, operation);

  function withdraw(): boolean {
    const place = sourceLineOfCall(withdraw);
    return owner.admits(place) && owner.withdraw([operation], place);
  }
  return Object.assign(promise as Promise<T>, { withdraw });
}

function withoutOperation<T>(promise: Promise<T>): Operation<T> {
  return Object.assign(promise, { withdraw: () => false });
}

export function refuseOuterCx({ startingBranch }: WorkflowFunction, scope: Scope): void {
  if (!startingBranch || scope.isWithin(startingBranch)) return;
  throw new TypeError("a branch uses the cx of its caller, so nothing could withdraw it; write (cx) => cx.…");
}

/** A wait that has lost a `Promise.race` stays open, and takes the value that is meant for the next one. */
function refuseSecondTaker(owner: WorkflowFunction, scope: Scope, at: string, names: string[]): void {
  for (const earlier of owner.waits) {
    const name = earlier.takes?.names.find((one) => names.includes(one));
    if (name === undefined || earlier.turn === owner.turns || !scope.isWithin(earlier.scope)) continue;
    const advice = "use the option timeout or cx.race instead of Promise.race, or set the option alongside";
    owner.breakWith(`at ${at} it waits for ${name}, but the wait at ${earlier.at} is still open; ${advice}`);
    return;
  }
}

export function stepFailure(step: string, { code, message, details, attempts, item }: wire.Failure): StepFailed {
  return withDetails(new StepFailed(code, `${step}: ${message}`, { step, attempts, item: item ?? undefined }), details);
}

export function childFailure({ code, message, details, run }: wire.Failure): ChildFailed {
  return withDetails(new ChildFailed(code, `child run ${run}: ${message}`, { run: run ?? "" }), details);
}

export function waitFailure(what: string, { code, message }: wire.Failure): WaitFailed {
  return new (code === "TIMED_OUT" ? WaitTimedOut : WaitFailed)(code, `wait for ${what}: ${message}`);
}
