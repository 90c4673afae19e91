// Waits for a condition that another process makes true.

import { setTimeout as sleep } from "node:timers/promises";

export const WAIT_MS_MAX = 60_000;
const PAUSE_MS_MIN = 20;
const PAUSE_MS_MAX = 250;

/** Polls until `check` returns a truthy value, and returns that value. A long wait checks less often. */
export async function until<T>(
  check: () => T | Promise<T>,
  withinMs = WAIT_MS_MAX,
): Promise<NonNullable<Exclude<T, false>>> {
  const signal = AbortSignal.timeout(withinMs);
  for (let pauseMs = PAUSE_MS_MIN; ; pauseMs = Math.min(pauseMs * 1.1, PAUSE_MS_MAX)) {
    const found = await check();
    if (found) return found as NonNullable<Exclude<T, false>>;
    if (signal.aborted) throw new Error(`this never became true: ${check}`);
    await sleep(pauseMs);
  }
}
