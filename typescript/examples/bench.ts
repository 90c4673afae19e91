// The worker for `holdfast bench steps --worker 'node bench.ts'`.

import { serve, step, workflow } from "holdfast";

const noop = step("noop", async (number: number) => number);

const steps = workflow("bench-steps", async (cx, count: number) => {
  let total = 0;
  for (let number = 0; number < count; number++) total += await cx.step(noop, number);
  return total;
});

await serve({ queue: "bench", workflows: [steps], steps: [noop], slots: 1024 });
