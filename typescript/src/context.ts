// What is running now: the turn of a workflow function, or an attempt. All copies of this package share it.

import { AsyncLocalStorage } from "node:async_hooks";
import type { Logger } from "./log.ts";
import type { RunningAttempt } from "./step/running-attempt.ts";
import type { WorkflowFunction } from "./workflow/function.ts";

interface Context {
  /** The function whose turn it is. */
  function: WorkflowFunction | undefined;
  readonly attempts: AsyncLocalStorage<RunningAttempt>;
  logger: Logger | undefined;
}

/** Returns the one value with this name in the process, even if a bundler has loaded this package twice. */
export function shared<T>(name: string, create: () => T, holder: object = globalThis): T {
  const values = holder as Record<symbol, unknown>;
  const key = Symbol.for(`holdfast.${name}`);
  values[key] ??= create();
  return values[key] as T;
}

/** Jest deletes the properties of globals after each file of tests, when the wrappers in Node's modules still use them. */
export function sharedFields<T extends object>(name: string, create: () => T): T {
  return shared(name, () => Object.seal(create()));
}

export const context = sharedFields<Context>("context", () => ({
  function: undefined,
  attempts: new AsyncLocalStorage(),
  logger: undefined,
}));

/** Breaks the workflow function that calls this, and throws. Elsewhere it does nothing. */
export function refuseInWorkflow(what: string): void {
  context.function?.refuse(what);
}

/**
 * Refuses a call that the journal of an open run may have all the same, because an earlier release has accepted it.
 * It returns only in a workflow function whose journal goes on.
 */
export function refuseUnlessReplayed(problem: string): void {
  if (!context.function) throw new TypeError(problem);
  context.function.refuseUnlessReplayed(problem);
}
