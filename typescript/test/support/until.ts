// Waits for a condition that another process makes true.

import { setTimeout as sleep } from "node:timers/promises";

export const WAIT_MS_MAX = 60_000;

/** Polls until `check` returns a truthy value, and returns that value. */
export async function until<T>(
  check: () => T | Promise<T>,
  withinMs = WAIT_MS_MAX,
): Promise<NonNullable<Exclude<T, false>>> {
  const signal = AbortSignal.timeout(withinMs);
  for (;;) {
    const found = await check();
    if (found) return found as NonNullable<Exclude<T, false>>;
    if (signal.aborted) throw new Error(`this never became true: ${check}`);
    await sleep(20);
  }
}
