// A worker for `stalled.test.ts`. Its step blocks the event loop until the file GATE exists.

import { existsSync } from "node:fs";
import { serve, step, workflow } from "holdfast";

const { GATE = "" } = process.env;

const block = step("block", async () => {
  while (!existsSync(GATE)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
  return "done";
});

const job = workflow("job", async (cx) => await cx.step(block));

await serve({ queue: "jobs", workflows: [job], steps: [block] });
