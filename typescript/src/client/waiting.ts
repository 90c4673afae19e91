// Ends calls and loops that wait: after a timeout, when a signal is aborted, or when their reader leaves.

import type { Duration } from "../duration.ts";
import { clearTimeout, setTimeout } from "../real.ts";
import { ClientError } from "./errors.ts";

/** The options of a call that may take long. */
export interface WaitingOptions {
  /**
   * How long to wait. After that, the call is rejected with a {@link ClientError} of the kind `timed_out`. By default
   * there is no limit.
   */
  timeout?: Duration | undefined;
  /** Ends the waiting, and rejects the call with the reason of the signal. The run is not affected. */
  signal?: AbortSignal | undefined;
}

/** The limits of a call that waits. */
export interface Waiting {
  timeoutMs?: number | undefined;
  signal?: AbortSignal | undefined;
  /** Creates the error for the timeout. */
  tooLate?: () => Error;
}

/** A longer timer of Node would fire at once. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/**
 * Calls `work` with a signal that is aborted when the waiting has to end.
 *
 * @internal
 */
export async function within<T>(waiting: Waiting, work: (signal: AbortSignal | undefined) => Promise<T>): Promise<T> {
  waiting.signal?.throwIfAborted();
  if (waiting.timeoutMs === undefined && waiting.signal === undefined) return await work(undefined);
  const limit = new Limit(waiting);
  try {
    return await work(limit.signal);
  } finally {
    limit.release();
  }
}

/** @internal */
export function untilAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (!signal) return promise;
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal.reason);
    signal.addEventListener("abort", abort);
    promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
  });
}

/**
 * Returns an iterator whose `return` also ends a `next` that waits. That of a generator would queue behind it, so a web
 * stream that is cancelled would keep its call open until the run emits again.
 *
 * @internal
 */
export function follow<T>(waiting: Waiting, read: (signal: AbortSignal) => AsyncIterable<T>): AsyncIterableIterator<T> {
  let limit: Limit | undefined;
  let hasLeft = false;
  async function* generate(): AsyncGenerator<T, undefined> {
    limit = new Limit(waiting);
    try {
      for await (const value of read(limit.signal)) {
        limit.signal.throwIfAborted();
        yield value;
      }
    } catch (error) {
      if (!hasLeft) throw error;
    } finally {
      limit.release();
    }
  }
  const generator = generate();
  const iterator: AsyncIterableIterator<T> = {
    next: () => generator.next(),
    return: () => {
      hasLeft = true;
      limit?.abort();
      return generator.return(undefined);
    },
    [Symbol.asyncIterator]: () => iterator,
  };
  return iterator;
}

/** Many calls may share a signal. They share one listener, because Node warns of a leak at the eleventh. */
const followers = new WeakMap<AbortSignal, Set<AbortController>>();

function followersOf(signal: AbortSignal): Set<AbortController> {
  const known = followers.get(signal);
  if (known) return known;
  const controllers = new Set<AbortController>();
  followers.set(signal, controllers);
  signal.addEventListener("abort", () => {
    for (const controller of controllers) controller.abort(signal.reason);
  });
  return controllers;
}

/** Joins a timeout and a signal. */
class Limit extends AbortController {
  readonly #siblings: Set<AbortController> | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor({ timeoutMs, signal, tooLate }: Waiting) {
    super();
    if (signal?.aborted) this.abort(signal.reason);
    this.#siblings = signal && followersOf(signal).add(this);
    if (timeoutMs === undefined) return;
    const timedOut = () => new ClientError("timed_out", "", `the timeout of ${timeoutMs} ms has passed`);
    this.#abortAfter(timeoutMs, tooLate ?? timedOut);
  }

  release(): void {
    clearTimeout(this.#timer);
    this.#siblings?.delete(this);
  }

  #abortAfter(delayMs: number, reason: () => Error): void {
    const leftMs = delayMs - TIMER_MS_MAX;
    const onTime = () => (leftMs > 0 ? this.#abortAfter(leftMs, reason) : this.abort(reason()));
    // An open call holds the process by itself.
    this.#timer = setTimeout(onTime, Math.min(delayMs, TIMER_MS_MAX)).unref();
  }
}
