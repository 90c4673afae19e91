// Kills the child processes of a worker that ends itself, which would otherwise work beside the next attempt.

import { spawnSync } from "../real.ts";

const ENDED_WITHIN_MS = 2000;

/** Starts another host for this, because that of the worker may have died. `end-guest` also kills this process. */
export function endProcesses(host: string, command: "end-children" | "end-guest"): void {
  spawnSync(host, [command], { stdio: "ignore", timeout: ENDED_WITHIN_MS, killSignal: "SIGKILL" });
}
