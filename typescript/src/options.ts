// The options of steps, maps, child runs and waits, and their format for the host.

import { refuseUnlessReplayed } from "./context.ts";
import { type Duration, ms } from "./duration.ts";
import type * as wire from "./host/wire.ts";
import { idOf, optionalIdOf } from "./ids.ts";

/** The largest count that the host reads. */
const COUNT_MAX = 2 ** 32 - 1;

/**
 * A retry policy, which says when a step or a child run is retried.
 *
 * When the policy of a step gives up, the run pauses by default. So `{ maxAttempts: 5 }` pauses the run after the fifth
 * failure. Add `onGiveUp: "fail"` to get {@link StepFailed} in the workflow instead.
 */
export interface RetryPolicy {
  /** The number of attempts after which it gives up, or `Infinity`. With this, the default of `giveUpAfter` does not apply. */
  maxAttempts?: number | undefined;
  /** The delay after the first failure, 200 ms by default. */
  delay?: Duration | undefined;
  /** Each delay is this many times as long as the one before, 2 by default. */
  factor?: number | undefined;
  /** The longest delay, a minute by default. */
  cap?: Duration | undefined;
  /** Whether delays vary at random, so that many runs do not retry at the same moment. They do by default. */
  jitter?: boolean | undefined;
  /** The time after which it gives up, 24 hours by default. */
  giveUpAfter?: Duration | undefined;
  /**
   * What follows when it gives up. With `"pause"`, the default, the run waits for a person. With `"fail"`, the workflow
   * gets {@link StepFailed}. With `"compensate"`, the run undoes its steps and fails.
   */
  onGiveUp?: "pause" | "fail" | "compensate" | undefined;
}

/** A retry policy, or `"never"`, with which the workflow gets {@link StepFailed} after the first failure. */
export type Retry = RetryPolicy | "never";

/** How many steps with the option `limit` may start, across all runs and workers. It needs a rate or a concurrency. */
export interface Limit {
  /** The number of steps that may start in each period `per`. */
  rate?: number | undefined;
  /** The period that `rate` refers to, a second by default. It needs a `rate`. */
  per?: Duration | undefined;
  /** How many steps may start at once after an idle period, 1 by default. It needs a `rate`. */
  burst?: number | undefined;
  /** How many steps may run at the same time. */
  concurrency?: number | undefined;
  /**
   * Whether these numbers are for all partitions of the cluster together, and not for each of them. `burst` and
   * `concurrency` must then be at least the number of partitions, which is also the default burst.
   */
  wholeCluster?: boolean | undefined;
}

/** The options that single steps and the items of a map have in common. */
export interface AttemptOptions {
  /** The retry policy. By default a step is retried for 24 hours, and then the run pauses. */
  retry?: Retry | undefined;
  /** How long one attempt may take. */
  timeout?: Duration | undefined;
  /** The name of a {@link Limit} that each attempt has to pass, or several names. */
  limit?: string | readonly string[] | undefined;
}

/** The options of {@link step} and {@link Cx.step}. */
export interface StepOptions extends AttemptOptions {
  /** An attempt fails if it does not call {@link Attempt.heartbeat} for this long. */
  heartbeat?: Duration | undefined;
  /** The queue whose workers execute the step. By default it is that of the workflow. */
  queue?: string | undefined;
  /** If the worker of its run has no room for it, another worker of the same queue may execute it. */
  movable?: boolean | undefined;
  /**
   * If its worker dies, the step is not repeated. The run pauses until a person decides, without `retry` also after
   * a timeout or a broken connection. Other errors are retried, so set `retry` too. The retry of a dead letter takes the
   * output of a completed one.
   */
  atMostOnce?: boolean | undefined;
}

/**
 * With these options, another worker may execute a step. So a step whose code only this worker has cannot have them.
 * @internal
 */
export const FOR_OTHER_WORKERS = ["queue", "movable"] as const;

/** @internal */
export function mayLeaveWorker({ queue, movable }: StepOptions): boolean {
  return queue !== undefined || Boolean(movable);
}

/** The options of {@link Cx.branches}. */
export interface BranchOptions {
  /**
   * How many branches or items run at the same time. By default all branches do, and 64 items. It has to be at
   * least 1.
   */
  maxInFlight?: number | undefined;
  /** After this many have succeeded, the others are withdrawn. */
  enough?: number | undefined;
  /** This many may fail. One more failure withdraws the others. */
  tolerate?: number | undefined;
}

/** The options of {@link Cx.map}. */
export interface MapOptions extends StepOptions, BranchOptions {}

/** The options of {@link Cx.receive}. */
export interface ReceiveOptions {
  /** After this time, the operation is rejected with {@link WaitTimedOut}. By default there is no limit. */
  timeout?: Duration | undefined;
  /**
   * Allows the operation while an earlier one for the same name is open. Without this, the function counts as broken,
   * because the earlier one has usually lost a `Promise.race`, and would take the next value unnoticed.
   */
  alongside?: boolean | undefined;
}

/** The options of {@link Cx.wait} and {@link Cx.openWait}. */
export interface WaitOptions extends ReceiveOptions {
  /** A question. The console, `holdfast wait list` and {@link Client.waits} show it, so that a person can answer. */
  ask?: string | undefined;
  /** Whether the wait accepts a failure as its answer. {@link Client.reject} then causes {@link WaitFailed}. */
  fallible?: boolean | undefined;
  /** The wait fails if {@link Client.heartbeat} is not called for this long. This implies `fallible`. */
  heartbeat?: Duration | undefined;
}

/** The options of {@link Cx.fold}. */
export interface FoldOptions {
  /** Whether the function begins again on the current version of its workflow. By default a run keeps its version. */
  upgrade?: boolean | undefined;
}

/** The options of {@link Cx.detach}. */
export interface DetachOptions {
  /** The ID of the child run. By default it is derived from that of this run. */
  id?: string | number | bigint | undefined;
  /** How long the child run may take. */
  timeout?: Duration | undefined;
}

/** The options of {@link Cx.child}. */
export interface ChildOptions extends DetachOptions {
  /**
   * The policy by which a failed child run is started again. By default it is not retried. Each attempt has new
   * idempotency keys, except for steps with a `keyName` that may have happened and were not undone.
   */
  retry?: Retry | undefined;
}

/**
 * Throws for an option that is left over after the known ones were taken. It may be a misspelled one.
 *
 * @internal
 */
export function refuseUnknown(what: string, rest: object): void {
  for (const name in rest) throw new TypeError(`${what} has no option ${name}`);
}

/**
 * Refuses a value that has no properties, and would pass for an empty object, as in `cx.wait(paid, 5000)`.
 *
 * @internal
 */
export function refuseNumber(what: string, options: unknown): void {
  if (typeof options === "number")
    refuseUnlessReplayed(`${what} has got a number as its options; write { timeout: … }`);
}

/**
 * Checks an argument that JSON would leave out.
 *
 * @internal
 */
export function required<T>(what: string, value: T): T {
  if (value === undefined || value === null) throw new TypeError(`${what} is ${value}`);
  return value;
}

/**
 * Returns the defaults of a step with the options of one call. An option that is `undefined` keeps its default.
 *
 * @internal
 */
export function withDefaults<Options extends object>(defaults: StepOptions, options?: Options): StepOptions & Options {
  if (options === undefined) return defaults as StepOptions & Options;
  const given = Object.entries(options).filter(([, value]) => value !== undefined);
  return { ...defaults, ...Object.fromEntries(given) } as StepOptions & Options;
}

/** @internal */
export function retryFields(retry: Retry | undefined): wire.RetryRequest | undefined {
  if (retry === undefined) return undefined;
  if (retry === "never") return { never: true };
  if (typeof retry !== "object" || retry === null)
    throw new TypeError('a retry policy is "never", or an object such as { maxAttempts: 5 }');
  const { maxAttempts, delay, factor, cap, jitter, giveUpAfter, onGiveUp, ...rest } = retry;
  refuseUnknown("a retry policy", rest);
  if (factor !== undefined && !(Number.isFinite(factor) && factor >= 1)) {
    throw new TypeError(`factor is ${String(factor)}, and has to be a number that is at least 1`);
  }
  if (onGiveUp !== undefined && !["pause", "fail", "compensate"].includes(onGiveUp)) {
    throw new TypeError(`onGiveUp is ${String(onGiveUp)}, and has to be "pause", "fail" or "compensate"`);
  }
  return {
    max_attempts: bound("maxAttempts", maxAttempts),
    delay_ms: ms(delay),
    factor,
    cap_ms: ms(cap),
    without_jitter: jitter === false,
    give_up_after_ms: ms(giveUpAfter),
    // biome-ignore lint/suspicious/noThenProperty: this is the name in the protocol, and its value is a string
    then: onGiveUp,
  };
}

/** @internal */
export function stepFields(options: StepOptions): Omit<wire.StepRequest, "name" | "input"> {
  const { retry, timeout, limit, heartbeat, queue, movable, atMostOnce, ...rest } = options;
  refuseUnknown("a step", rest);
  return {
    retry: retryFields(retry),
    timeout_ms: ms(timeout),
    limits: limit === undefined ? undefined : [limit ?? []].flat().map((name) => idOf("limit", name)),
    heartbeat_ms: ms(heartbeat),
    queue: optionalIdOf("queue", queue),
    movable: movable || undefined,
    at_most_once: atMostOnce || undefined,
  };
}

/** @internal */
export function limitFields(name: string, limit: Limit): wire.Limit {
  const { rate, per = "1s", burst, concurrency, wholeCluster = false, ...rest } = limit;
  refuseUnknown(`limit ${name}`, rest);
  if (rate === undefined && concurrency === undefined)
    throw new TypeError(`limit ${name} needs a rate or a concurrency`);
  if (rate === undefined && burst !== undefined) throw new TypeError(`the burst of limit ${name} needs a rate`);
  if (rate === undefined && limit.per !== undefined) throw new TypeError(`the period of limit ${name} needs a rate`);
  return {
    rate: count("rate", rate),
    per_ms: ms(per),
    burst: count("burst", burst),
    concurrency: count("concurrency", concurrency),
    whole_cluster: wholeCluster,
  };
}

/**
 * Checks a maximum, which may be `Infinity`.
 *
 * @internal
 */
export function bound(name: string, value: number | undefined): number | undefined {
  return typeof value === "number" && value > COUNT_MAX ? COUNT_MAX : count(name, value);
}

/**
 * Checks a whole number. JSON would turn `NaN` and `Infinity` into `null`, which stands for the default.
 *
 * @internal
 */
export function count<Value extends number | undefined>(name: string, value: Value): Value {
  if (value === undefined || (Number.isInteger(value) && value >= 0)) return value;
  throw new TypeError(`${name} is ${String(value)}, and has to be a whole number that is not negative`);
}
