// A program that `tools.test.ts` joins with its logger in one file, or loads with tsx.

import { workflow } from "holdfast";
import { testCluster } from "holdfast/testing";
import { pino } from "pino";

const logger = pino();

const logs = workflow("logs", async (cx) => {
  logger.info("in the workflow");
  // Other loggers write their lines later.
  setImmediate(() => logger.flush());
  return await cx.run("answer", () => 42);
});

const waits = workflow("waits", async () => await new Promise<void>((resolve) => setTimeout(resolve, 1)));

async function main(): Promise<void> {
  const holdfast = await testCluster();
  await holdfast.serve({ workflows: [logs, waits] });
  for (const run of [await holdfast.start(logs, "logs"), await holdfast.start(waits, "waits")]) {
    logger.info(`${run.id}: ${await run.result().catch((error) => error.message)}`);
  }
  await holdfast.close();
}

void main();
