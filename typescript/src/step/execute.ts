// Calls the function of a step for one attempt, and says how it has ended.

import type { StepCode } from "../definitions/step.ts";
import { ms, parseDuration } from "../duration.ts";
import { Fail, NotYet, type RetryAfter, Stopped, Throttled, TryAgain, Unsure } from "../errors.ts";
import { fieldsOf } from "../failures.ts";
import type { Answer } from "../host/protocol.ts";
import type * as wire from "../host/wire.ts";
import { log } from "../log.ts";
import { describe, isError, textOf, traceOf } from "../source-lines.ts";
import { BadValue, decodeInput, encodeOutput } from "../values/index.ts";
import { isPlainObject } from "../values/kinds.ts";
import type { Attempt } from "./attempt.ts";
import type { RunningAttempt } from "./running-attempt.ts";
import { isUnanswered } from "./unanswered.ts";

const THROTTLED_BY_DEFAULT_MS = 60_000;
const NO_OUTPUT = "its output is null, because an undo also runs if its step has failed; find the effect by its key";
/** A test cluster makes the attempts of a whole day at once, which are about 2,000. */
const LOGGED_ATTEMPTS_IN_TEST = 3;
/** The names that outcomes have in the logs and metrics of Rust. */
const OUTCOMES: Record<string, string> = {
  retry: "retryable",
  fail: "terminal",
  crashed: "panicked",
  unreadable: "terminal",
};

/**
 * Runs around each attempt of a step. It has to call `next` once, which executes the step. The outcome of the attempt is
 * that of `next`, unless the hook throws.
 */
export type AttemptHook = (attempt: Attempt, next: () => Promise<unknown>) => unknown;

export interface Execution {
  attempt: RunningAttempt;
  /** The function of the step, or what a test has put in its place. */
  code: StepCode<never, unknown>;
  hook: AttemptHook | undefined;
}

/** Returns the answer for the host. It is never rejected. */
export async function execute(execution: Execution): Promise<Answer> {
  const { attempt } = execution;
  let answer = await perform(execution);
  const notEmitted = await attempt.finish();
  if (notEmitted && "answer" in answer) answer = { error: explain(attempt, notEmitted) };
  const kind = "error" in answer ? answer.error.kind : "done";
  log.debug(OUTCOMES[kind] ?? kind);
  return attempt.hasReadKey ? { ...answer, read_key: true } : answer;
}

async function perform(execution: Execution): Promise<Answer> {
  const { attempt, hook } = execution;
  const step = attempt.definition;
  try {
    attempt.input = decodeInput(step, attempt.call.input);
  } catch (error) {
    return {
      error: { kind: "unreadable", message: error instanceof BadValue ? textOf(error.message) : describe(error) },
    };
  }
  let output: unknown;
  try {
    attempt.check();
    output = await (hook ? callInHook(execution, hook) : call(execution));
  } catch (error) {
    return { error: explain(attempt, error) };
  }
  try {
    return { answer: encodeOutput(step, output) };
  } catch (error) {
    // The step is done, so not even a getter that throws may repeat it.
    const message = error instanceof BadValue ? `${textOf(error.message)} (${step.place})` : describe(error);
    return { error: { kind: "unrecorded", message } };
  }
}

/** `once` may find the output that an undo lacks. The outcome of the first call does not count then. */
async function call(execution: Execution): Promise<unknown> {
  const { attempt, code } = execution;
  attempt.hasNewInput = false;
  try {
    const output = await code(attempt.input as never, attempt);
    // This fails only if the attempt has to stop, and its output counts all the same.
    if (attempt.hasMarkWithoutRow) await attempt.save(null).catch(() => {});
    return attempt.hasNewInput ? call(execution) : output;
  } catch (error) {
    if (attempt.hasNewInput) return call(execution);
    // This is within the hook, whose scope or span the line belongs to.
    const isRepetitive = attempt.pipe.options.isTest && attempt.number > LOGGED_ATTEMPTS_IN_TEST;
    if (!isRepetitive && !hasFollowedStop(attempt, error) && !meantOutcome(error)) {
      log.error(`attempt ${attempt.number} of step ${attempt.step} has thrown`, { error });
    }
    throw error;
  }
}

async function callInHook(execution: Execution, hook: AttemptHook): Promise<unknown> {
  let called: Promise<unknown> | undefined;
  const next = () => {
    called ??= call(execution);
    called.catch(() => {});
    return called;
  };
  try {
    await hook(execution.attempt, next);
  } finally {
    // The attempt counts as running until the step has ended, whatever the hook does.
    await called?.catch(() => {});
  }
  if (!called) throw new Error("the hook aroundAttempt has returned without calling next");
  return called;
}

/** Recognizes the errors of `node:assert` and of the `expect` of vitest and Jest. */
export function isAssertion(error: unknown): error is Error {
  return isError(error) && (error.name === "AssertionError" || "matcherResult" in error);
}

function hasFollowedStop(attempt: RunningAttempt, error: unknown): boolean {
  return attempt.isStopped || error instanceof Stopped;
}

/**
 * Finds the error with which the step has said what follows. `Promise.any` may have collected several, and needs only one
 * success, so it fails for good only if all of them say so.
 */
function meantOutcome(error: unknown): Fail | TryAgain | undefined {
  const all: unknown[] = error instanceof AggregateError ? error.errors : [error];
  const errors = all.filter((one) => !(one instanceof Fail));
  if (errors.length === 0) return all.find((one) => one instanceof Fail);
  const throttled = errors.find((one) => one instanceof Throttled);
  if (throttled) return throttled;
  const retries = errors.filter((one) => one instanceof TryAgain);
  return retries.length === errors.length ? (retries.find((one) => !(one instanceof NotYet)) ?? retries[0]) : undefined;
}

function explain(attempt: RunningAttempt, error: unknown): wire.CallError {
  if (hasFollowedStop(attempt, error)) return { kind: "stopped", message: "" };
  if (error instanceof Unsure) return { kind: "unsure", message: textOf(error.message) };
  const traceback = traceOf(error, { withMessages: !attempt.pipe.options.hasCodec });
  const meant = meantOutcome(error);
  if (!meant) {
    const kind = isAssertion(error) ? "crashed" : "retry";
    const message = mayHaveReadMissingOutput(attempt, error) ? `${describe(error)}; ${NO_OUTPUT}` : describe(error);
    return { kind, message, traceback, is_unanswered: isUnanswered(error) || undefined };
  }
  if (meant instanceof Fail) return { kind: "fail", ...fieldsOf(meant), traceback };
  const message = textOf(meant.message);
  const after_ms = delayMs(meant.after);
  if (meant instanceof Throttled) {
    const limit = textOf(meant.limit);
    return { kind: "throttled", message, limit, after_ms: after_ms ?? THROTTLED_BY_DEFAULT_MS, traceback };
  }
  return meant instanceof NotYet
    ? { kind: "not_yet", message, after_ms }
    : { kind: "retry", message, after_ms, traceback };
}

function mayHaveReadMissingOutput({ input }: RunningAttempt, error: unknown): boolean {
  const lacksOutput = isPlainObject(input) && input.output === null && "input" in input && "key" in input;
  return lacksOutput && isError(error) && error.name === "TypeError" && /\bnull\b/.test(textOf(error.message));
}

function delayMs(after: RetryAfter | undefined): number | undefined {
  if (after === undefined || after === null) return undefined;
  const delay = typeof after === "string" ? parseRetryAfter(after.trim()) : after;
  if (typeof delay === "number" && !Number.isNaN(delay)) return ms(delay);
  log.warn(`${textOf(after)} is neither a duration nor a date, so the next attempt begins in a minute`);
  return THROTTLED_BY_DEFAULT_MS;
}

/** Reads a duration, or the header Retry-After, which has seconds or a date. It returns NaN for anything else. */
function parseRetryAfter(text: string): number {
  if (/^\d+(\.\d+)?$/.test(text)) return Number(text) * 1000;
  // `Date.parse` finds a date in almost any string with a number.
  return /\d\d:\d\d:\d\d/.test(text) ? Date.parse(text) - Date.now() : parseDuration(text);
}
