// The workflows that the server offers as tools.

import { Fail, signal, step, workflow } from "holdfast";
import { z } from "zod";

export const Order = z.object({ order: z.int().positive().describe("The number of the order.") });

export const approval = signal("approval", z.boolean());

export const askCarrier = step("ask-carrier", (order: number) => `Order ${order} arrives tomorrow.`);
export const payBack = step("pay-back", (order: number) => `Order ${order} is refunded.`);

export const track = workflow("track", { input: Order }, async (cx, { order }) => await cx.step(askCarrier, order));

export const refund = workflow("refund", { input: Order }, async (cx, { order }) => {
  const isApproved = await cx.wait(approval, { ask: `Refund order ${order}?` });
  if (!isApproved) throw new Fail("DENIED", "a person has denied the refund");
  return await cx.step(payBack, order);
});
