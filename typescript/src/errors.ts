// The errors that programs throw and catch.

import type { Duration } from "./duration.ts";
import { warnOnce } from "./log.ts";

/**
 * Marks a failure whose details are meant for other programs. A subclass may have a property of the same name.
 *
 * @internal
 */
export const SENDS_DETAILS: symbol = Symbol.for("holdfast.sendsDetails");

/** @internal */
export function setDetails<T extends Error>(fail: T, details: unknown): T {
  Reflect.set(fail, "details", details); // unlike an assignment, it does not throw if a subclass has only a getter
  return Object.defineProperty(fail, SENDS_DETAILS, { value: true });
}

/** This only warns, because a `TypeError` would replace the error that the program wants to throw. */
function warnOfOptions(what: string, options: unknown, known: string): void {
  if (options === undefined || options === null) return;
  const example = `{ ${known}: … }`;
  if (typeof options !== "object") warnOnce(`${what} needs its options as an object, such as ${example}`);
  else if (options instanceof Error) warnOnce(`${what} has got an error as its options; write { cause: error }`);
  else {
    const unknown = Object.keys(options).find((name) => name !== known && name !== "cause");
    if (unknown) warnOnce(`${what} has no option ${unknown}; write ${example}`);
  }
}

/**
 * Names an error class, and lets `instanceof` recognize the errors of another copy of this package. Bundlers may load a
 * module twice.
 *
 * @internal
 */
export function brand(errorClass: abstract new (...args: never[]) => Error, name: string): void {
  const mark = Symbol.for(`holdfast.${name}`);
  Object.defineProperty(errorClass.prototype, "name", { value: name, writable: true, configurable: true });
  Object.defineProperty(errorClass.prototype, mark, { value: true });
  Object.defineProperty(errorClass, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      if (this !== errorClass) return Function.prototype[Symbol.hasInstance].call(this, value);
      return typeof value === "object" && value !== null && mark in value;
    },
  });
}

/**
 * Throw this to fail a step without a retry, or to fail a run.
 *
 * If a step throws it, the workflow gets {@link StepFailed}. If the workflow function throws it or does not catch it,
 * the run undoes its steps and ends as failed.
 *
 * @example
 * ```ts
 * const withdraw = step("withdraw", (cents: number) => {
 *   if (cents > 10_000) throw new Fail("LIMIT_EXCEEDED", "the daily limit is 100 euros", { details: { limit: 10_000 } });
 * });
 * ```
 */
export class Fail extends Error {
  static {
    brand(Fail, "Fail");
  }

  /** A short name of the cause for programs, such as `CARD_DECLINED`. */
  readonly code: string;
  /** Up to 1 KiB of JSON for programs, such as the amount that is missing. A codec encodes neither this nor the message. */
  declare readonly details?: unknown;

  /**
   * @param code A short name of the cause for programs.
   * @param message A description of the cause for people.
   * @param options Its `details` arrive with the error. Its `cause` appears in the stack trace of the attempt.
   */
  constructor(code: string, message = "", options?: ErrorOptions | (ErrorOptions & { details?: unknown })) {
    super(message, options);
    this.code = code;
    // A subclass may pass on options of its own.
    if (new.target === Fail) warnOfOptions("a Fail or a refusal", options, "details");
    const details = (options as { details?: unknown } | undefined)?.details;
    if (details !== undefined && !(options instanceof Error)) setDetails(this, details);
  }
}

/** A step has failed, and is not retried any more. */
export class StepFailed extends Fail {
  static {
    brand(StepFailed, "StepFailed");
  }

  /** The name of the step. */
  readonly step: string;
  /** The number of its attempts. */
  readonly attempts: number;
  /** The position of the item that has failed, if the step belongs to a map. */
  readonly item: number | undefined;

  /** Holdfast creates this error. A test may do so as well. */
  constructor(code: string, message: string, details: { step: string; attempts: number; item?: number | undefined }) {
    super(code, message);
    this.step = details.step;
    this.attempts = details.attempts;
    this.item = details.item;
  }
}

/** A child run did not complete, or could not start. */
export class ChildFailed extends Fail {
  static {
    brand(ChildFailed, "ChildFailed");
  }

  /** The ID of the child run. */
  readonly run: string;

  /** Holdfast creates this error. A test may do so as well. */
  constructor(code: string, message: string, details: { run: string }) {
    super(code, message);
    this.run = details.run;
  }
}

/** A wait has ended without a value: it was rejected with a code, or its heartbeats have stopped. */
export class WaitFailed extends Fail {
  static {
    brand(WaitFailed, "WaitFailed");
  }
}

/** No signal or request has arrived within the timeout of {@link Cx.wait} or {@link Cx.receive}. */
export class WaitTimedOut extends WaitFailed {
  static {
    brand(WaitTimedOut, "WaitTimedOut");
  }
}

/**
 * The run was cancelled or has timed out.
 *
 * Each later operation is rejected with this again. To act on a cancellation, give steps an undo, or call
 * {@link Cx.addUndo}.
 */
export class Cancelled extends Error {
  static {
    brand(Cancelled, "Cancelled");
  }
}

/** An operation was withdrawn, for example because its branch has lost a {@link Cx.race}. Let it end the branch. */
export class Withdrawn extends Error {
  static {
    brand(Withdrawn, "Withdrawn");
  }
}

/** A delay, or the value of the HTTP header `Retry-After`. `null` stands for a missing header. */
export type RetryAfter = Duration | (string & {}) | null;

/** Retries a step, as any other error does, but without a stack trace in the log. */
export class TryAgain extends Error {
  static {
    brand(TryAgain, "TryAgain");
  }

  /** Replaces the delay of the retry policy. */
  readonly after: RetryAfter | undefined;

  /**
   * @param message A description of the cause for people.
   * @param options `after` replaces the delay of the retry policy.
   */
  constructor(message = "", options: ErrorOptions & { after?: RetryAfter | undefined } = {}) {
    super(message, options);
    this.after = options.after;
    if (new.target === TryAgain) warnOfOptions("TryAgain", options, "after");
  }
}

/** Closes a limit of the step for all runs, because a service is overloaded. The attempt does not count. */
export class Throttled extends TryAgain {
  static {
    brand(Throttled, "Throttled");
  }

  /** The name of the limit. */
  readonly limit: string;

  /**
   * @param limit The name of the limit.
   * @param after How long the limit stays closed, a minute by default.
   * @param message A description of the cause for people.
   */
  constructor(limit: string, after?: RetryAfter, message = "") {
    super(message, { after });
    this.limit = limit;
  }
}

/** Throw this in a step that polls. The step is executed again later, and no failure is counted. */
export class NotYet extends TryAgain {
  static {
    brand(NotYet, "NotYet");
  }

  /** @param after When the step is executed again. */
  constructor(after: Duration) {
    super("not yet", { after });
  }
}

/** The attempt has to stop, because its lease or its time ends, or because its run does not need it any more. */
export class Stopped extends Error {
  static {
    brand(Stopped, "Stopped");
  }

  /** A step may throw it when its worker shuts down, to continue on another one. That does not count as a failure. */
  constructor(message = "the attempt has to stop") {
    super(message);
  }
}

/** The program `holdfast-host` is missing, is too old, or has ended. */
export class HostError extends Error {
  static {
    brand(HostError, "HostError");
  }
}

/**
 * Pauses the run, because only a person can decide whether its step or undo has to run.
 *
 * @internal
 */
export class Unsure extends Error {
  static {
    brand(Unsure, "Unsure");
  }
}
