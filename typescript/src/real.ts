// The timers and clocks of Node as they are when this package loads, before a test replaces them with fakes.

import timers from "node:timers";

export const { setImmediate, setTimeout, clearTimeout, setInterval, clearInterval } = timers;

const hrtime = process.hrtime.bigint;

/** Milliseconds by a clock that never jumps, and that all threads share. */
export function monotonicMs(): number {
  return Number(hrtime() / 1000n) / 1000;
}
