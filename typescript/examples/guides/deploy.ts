// The examples of docs/workflows/deploy.md: two versions, a change inside one version, and types that change.

import { serve, step, workflow } from "holdfast";
import { z } from "zod";

export const charge = step("charge", (id: string) => `receipt-${id}`);
export const reserve = step("reserve", (_id: string) => {});

export const orderV1 = workflow("order", { version: 1 }, async (cx, id: string) => {
  return await cx.step(charge, id);
});

export const order = workflow("order", { version: 2 }, async (cx, id: string) => {
  await cx.step(reserve, id);
  return await cx.step(charge, id);
});

async function main(): Promise<void> {
  await serve({ queue: "orders", workflows: [orderV1, order], steps: [charge, reserve] });
}

export const checkAddress = step("check-address", (_reader: string) => {});
export const mail = step("mail", (_reader: string) => {});

export const news = workflow("news", async (cx, readers: string[]) => {
  if (cx.patched("check-addresses")) {
    await Promise.all(readers.map((reader) => cx.step(checkAddress, reader)));
  }
  await Promise.all(readers.map((reader) => cx.step(mail, reader)));
});

export const Purchase = z.object({
  item: z.string(),
  currency: z.string().default("EUR"), // This field is new. Purchases from before have none, and are paid in euros.
});

export const payV1 = step("pay", (item: string) => `${item} paid in EUR`);

// A step has no versions, so the one with another input has another name.
export const pay = step("pay-purchase", { input: Purchase }, ({ item, currency }) => {
  return `${item} paid in ${currency}`;
});

export const purchaseV1 = workflow("purchase", { version: 1, input: z.string() }, async (cx, item) => {
  return await cx.step(payV1, item);
});

export const purchaseV2 = workflow("purchase", { version: 2, input: Purchase }, async (cx, purchase) => {
  return await cx.step(pay, purchase);
});

if (import.meta.main) await main();
