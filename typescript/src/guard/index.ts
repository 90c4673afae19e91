// Watches what a workflow function does during its turns. There is no sandbox.

import nodeModule from "node:module";
import type { WorkflowFunction } from "../workflow/function.ts";
import { traceAwaits } from "./awaits.ts";
import { checkClocks } from "./clocks.ts";
import { checkEnvironment } from "./environment.ts";
import { catchFailures } from "./failures.ts";
import { checkIo } from "./io.ts";
import { watchRaces } from "./losers.ts";
import { state } from "./state.ts";
import { restoreMethods } from "./wrappers.ts";

export { unchecked } from "./state.ts";

/** Bun reports a rejection only after its turn, so a failed step that a function awaits later would end the process. */
export function refuseBun(): void {
  if (!("bun" in process.versions)) return;
  throw new Error(
    "Bun cannot execute workflows or entities; start this program with Node.js. Clients, and workers that have only " +
      "steps, work in Bun",
  );
}

/** Prepares the process for workflow functions. A worker or a test cluster calls it before its first turn. */
export function install(): void {
  if (state.checks.length > 0) return;
  restoreMethods();
  state.checks = [checkIo(), checkClocks(), checkEnvironment(), catchFailures(), traceAwaits(), watchRaces()];
  // Named imports, as in `import { readFileSync } from "node:fs"`, get the wrappers too.
  nodeModule.syncBuiltinESMExports();
}

/** Code of this function is about to run. */
export function enter(owner: WorkflowFunction): void {
  for (const check of state.checks) check.enter(owner);
}

/** All of its microtasks have run. */
export function leave(owner: WorkflowFunction): void {
  // A function that the watchdog has ended has not run its `finally` blocks.
  state.isUnchecked = false;
  for (const check of state.checks) check.leave(owner);
}

/** The function waits for its next event, or has ended. */
export function endTurn(owner: WorkflowFunction): void {
  for (const check of state.checks) check.endTurn?.(owner);
}
