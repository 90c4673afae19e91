// A worker for `kills.test.ts`. Each attempt prints its effect with its key. The charge lasts until the file GATE exists.

import { existsSync } from "node:fs";
import { serve, step, workflow } from "holdfast";

const { GATE = "" } = process.env;

const act = step("act", async (effect: string, attempt) => {
  console.log(`effect ${effect} ${attempt.idempotencyKey}`);
  while (effect === "charge" && !existsSync(GATE)) await attempt.sleep(20);
  return effect;
});

const order = workflow("order", async (cx) => [
  await cx.step(act, "reserve"),
  await cx.step(act, "charge"),
  await cx.step(act, "ship"),
]);

await serve({ queue: "orders", workflows: [order], steps: [act] });
