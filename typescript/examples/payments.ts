// Payments that report their effects to `jepsen prove`, which finds those that happen twice.
//
// Make a proof with `jepsen prove --worker 'node payments.ts' --start 'pay="{run}"' --kills 10`.

import { serve, step, workflow } from "holdfast";
import { reportEffect } from "./report-effect.ts";

const charge = step("charge", async (order: string, attempt) => {
  await reportEffect(attempt, "charge"); // where a real step calls the bank, with the same key
  return `${order} is paid`;
});

const pay = workflow("pay", async (cx, order: string) => await cx.step(charge, order));

await serve({ queue: "payments", workflows: [pay], steps: [charge] });
