// Shares the line of a call such as `execSync` with other threads, because the inspector cannot look into it.

import { context, shared } from "../context.ts";
import { type Callee, currentSourceLine } from "../source-lines.ts";

const BYTES_MAX = 1024;

/** A sentence in UTF-8 that ends at the first zero. */
export const nativeCall = shared("nativeCall", () => new Uint8Array(new SharedArrayBuffer(BYTES_MAX)));

/** Wraps a function that waits for another process. */
export function announcing(name: string, original: Callee): Callee {
  function apply(target: Callee, receiver: unknown, args: unknown[]): unknown {
    const attempt = context.attempts.getStore();
    if (!attempt || nativeCall[0]) return Reflect.apply(target, receiver, args);
    const sentence = `step ${attempt.step} of run ${attempt.runId} waits in ${name} at ${currentSourceLine(apply)}`;
    nativeCall.set(Buffer.from(sentence).subarray(0, BYTES_MAX - 1));
    try {
      return Reflect.apply(target, receiver, args);
    } finally {
      nativeCall.fill(0);
    }
  }
  return new Proxy(original, { apply });
}
