// Keeps the unhandled rejections and uncaught exceptions of a turn from the process, and from the runner of a test.

import { context } from "../context.ts";
import { Cancelled, Fail, Withdrawn } from "../errors.ts";
import { log } from "../log.ts";
import { realProcess } from "../real.ts";
import { type Callee, describe, isError } from "../source-lines.ts";
import type { WorkflowFunction } from "../workflow/function.ts";
import type { Check } from "./state.ts";
import { Swap } from "./wrappers.ts";

const WARNINGS_MAX = 10;
const IS_DENO = "deno" in process.versions;
/** Deno emits these events only if they have a listener. */
const LISTENED_EVENTS = IS_DENO ? ["unhandledRejection", "uncaughtException"] : [];

/** The reasons of the rejected promises of a function that nothing has awaited so far. */
const unawaited = new WeakMap<WorkflowFunction, Map<unknown, unknown>>();
/** Those of the promises that were rejected in the present turn. */
const rejectedInTurn = new WeakMap<WorkflowFunction, Set<unknown>>();

export function catchFailures(): Check {
  const swap = new Swap("emit", wrapEmit);
  const listener = () => {};
  return {
    enter() {
      swap.apply(realProcess);
      for (const event of LISTENED_EVENTS) process.on(event, listener);
    },
    leave(owner) {
      for (const event of LISTENED_EVENTS) process.off(event, listener);
      swap.undo();
      // Deno does not report within the turn that a rejection was awaited after all.
      if (owner.isOver && !IS_DENO) warnOfUnawaited(owner);
    },
    endTurn: warnOfBug,
  };
}

function wrapEmit(emit: Callee): Callee {
  return function (this: unknown, ...args: unknown[]) {
    return (context.function && takeEvent(context.function, args)) || Reflect.apply(emit, this, args);
  };
}

/** Returns whether the event of the process belongs to the function. */
function takeEvent(owner: WorkflowFunction, [event, first, second]: unknown[]): boolean {
  switch (event) {
    case "unhandledRejection":
      unawaited.set(owner, (unawaited.get(owner) ?? new Map()).set(second, first));
      rejectedInTurn.set(owner, (rejectedInTurn.get(owner) ?? new Set()).add(second));
      return true;
    case "rejectionHandled":
      return unawaited.get(owner)?.delete(first) ?? false;
    case "uncaughtException":
      // With `--unhandled-rejections=strict`, a rejection comes here first.
      if (second !== "unhandledRejection") owner.breakWith(describe(first), first);
      return true;
    case "uncaughtExceptionMonitor":
      return true;
    default:
      return false;
  }
}

/** Async code beside the main code has died, which a run that goes on for months must not hide until its end. */
function warnOfBug(owner: WorkflowFunction): void {
  const promises = rejectedInTurn.get(owner);
  if (!promises || owner.isOver) return;
  rejectedInTurn.delete(owner);
  const bug = [...promises].map((promise) => unawaited.get(owner)?.get(promise)).find(isBug);
  if (bug !== undefined) owner.warn("rest of a failed task", `nothing has awaited it so far: ${describe(bug)}`);
}

/** It is usual to await the failure of an operation only later. */
function isBug(error: unknown): boolean {
  if (error instanceof AggregateError) return error.errors.some(isBug);
  if (error === undefined || (isError(error) && error.name === "AbortError")) return false;
  return !(error instanceof Fail || error instanceof Cancelled || error instanceof Withdrawn);
}

function warnOfUnawaited(owner: WorkflowFunction): void {
  const reasons = unawaited.get(owner);
  if (!reasons || owner.broken) return;
  unawaited.delete(owner);
  const failures = [...new Set(reasons.values())].filter(
    (one) => !(one instanceof Cancelled || one instanceof Withdrawn),
  );
  for (const failure of failures.slice(0, WARNINGS_MAX)) {
    const place = isError(failure) ? owner.placesOfFailures?.get(failure) : undefined;
    log.warn(`the workflow function has ended without awaiting a failure: ${describe(failure, place)}`);
  }
}
