// What the two programs share. With the argument `begin` they leave open runs, and with `finish` they continue these.

import { Client, type Run, startWorker, type WorkerOptions } from "holdfast";
import { until } from "../../../test/support/dev-node.ts";

export { until };
export const isBeginning = process.argv[2] === "begin";
export const YEARS = "900d";
export const PATIENTLY = { timeout: "90s", unlessHeld: true } as const;
export const client = new Client();

export async function untilPolling(run: Run): Promise<void> {
  await until(async () => (await run.describe()).open.some((step) => step.state === "polling"));
}

/** Executes the tasks of this phase beside a worker, which then dies in the middle of its work. */
export async function play(worker: WorkerOptions, tasks: Record<"begin" | "finish", (() => Promise<void>)[]>) {
  await startWorker({ name: worker.queue, ...worker });
  for (const task of isBeginning ? tasks.begin : tasks.finish) await task();
  process.exit(0);
}
