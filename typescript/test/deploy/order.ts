// The workflow `order` in versions that fit the runs of version 1, and in versions that do not.

import { type Cx, signal, step, undo, workflow } from "holdfast";

export const go = signal("go");

const pack = step("pack", (item: string) => `${item} packed in TypeScript`);
const charge = step("charge", ({ cents }: { id: string; cents: number; note: string }) => `${cents} in TypeScript`);
const refund = undo("refund", charge, () => {});
const check = step("check", () => {});
const ship = step("ship", () => "shipped in TypeScript");

const label = workflow("label", async (_, text: string) => text.toUpperCase());

/** This requests the same operations as `order` in `order.py`. */
async function processOrder(cx: Cx): Promise<string[]> {
  const id = cx.uuid();
  const receipt = await cx.step(charge, { id, cents: 4200, note: "für Zoë ☃" }, { undo: refund });
  const packed = await Promise.all([cx.step(pack, "desk"), cx.step(pack, "lamp")]);
  const mapped = await cx.map(pack, ["chair"]);
  if (cx.patched("pause")) await cx.sleep(10);
  const text = await cx.child(label, "fragile");
  await cx.wait(go, { timeout: "1d" });
  return [receipt, ...packed, ...mapped, text, await cx.step(ship)];
}

export const order = workflow("order", processOrder);
export const fitting = workflow("order", { version: 2 }, processOrder);

export const changed = workflow("order", { version: 3 }, async (cx) => {
  await cx.step(check); // v3 does not fit here
  return await processOrder(cx);
});

export const withClock = workflow("order", { version: 4 }, async (cx) => {
  Date.now(); // v4 does not fit here
  return await processOrder(cx);
});

export const withDice = workflow("order", { version: 5 }, async (cx) => {
  Math.random(); // v5 does not fit here
  return await processOrder(cx);
});

export const steps = [pack, charge, refund, check, ship];
export const firstBuild = { queue: "orders", workflows: [order, label], steps };
export const secondBuild = { ...firstBuild, workflows: [order, label, fitting, changed, withClock, withDice] };
