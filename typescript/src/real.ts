// The timers, clocks, functions and globals of Node itself, which a test may replace with fakes.

import childProcess from "node:child_process";
import fs from "node:fs";
import timers from "node:timers";
import { runInThisContext } from "node:vm";
import { shared } from "./context.ts";

/** Jest executes tests and their packages in a sandbox with another global object. */
export const realGlobal: typeof globalThis = runInThisContext("globalThis");
/** That sandbox has a copy of `process`, which gets no events. */
export const realProcess = realGlobal.process;

export const { setImmediate, setTimeout, clearTimeout, setInterval, clearInterval } = timers;

/** Jest gives an import the mock of a module. A later copy of this package would also get the wrappers of the guard. */
export const { spawn, spawnSync, writeSync } = shared("realFunctions", findRealFunctions, realGlobal);

function findRealFunctions() {
  // Older versions of Deno and Bun lack `getBuiltinModule`.
  const { spawn, spawnSync } = realProcess.getBuiltinModule?.("node:child_process") ?? childProcess;
  const { writeSync } = realProcess.getBuiltinModule?.("node:fs") ?? fs;
  return { spawn, spawnSync, writeSync };
}

const hrtime = realProcess.hrtime.bigint;
/** In Bun and Deno, that clock begins at 0 in each thread. */
const ORIGIN_MS = "bun" in realProcess.versions || "deno" in realProcess.versions ? performance.timeOrigin : 0;

/** Milliseconds by a clock that never jumps, and that all threads share. */
export function monotonicMs(): number {
  return ORIGIN_MS + Number(hrtime() / 1000n) / 1000;
}
