// The worker of Holdfast for the loads `orders` and `counter`.

import { serve, step, workflow } from "holdfast";
import { counter } from "./counter.ts";
import { newOrder, totalCents } from "./orders.ts";

const fetchOrder = step("fetch-order", async (number: number) => newOrder(number));

// `holdfast bench steps` starts the workflow with this name.
const orders = workflow("bench-steps", async (cx, count: number) => {
  let cents = 0;
  for (let number = 0; number < count; number++) cents += totalCents(await cx.step(fetchOrder, number));
  return cents;
});

await serve({ queue: "bench", workflows: [orders, counter], steps: [fetchOrder], slots: 1024 });
