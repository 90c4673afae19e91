// The workflow of docs/workflows/http-steps.md, whose step `python/http_worker/worker.py` executes.

import { step, workflow } from "holdfast";
import { z } from "zod";

const Summary = z.object({ mean: z.number(), deviation: z.number() });

// This is only a name and types, without code.
export const summarize = step("summarize", { input: z.array(z.number()), output: Summary });

export const analysis = workflow("analysis", async (cx, numbers: number[]) => {
  const summary = await cx.step(summarize, numbers, { queue: "statistics" });
  return `${summary.mean.toFixed(1)} ± ${summary.deviation.toFixed(1)}`;
});
