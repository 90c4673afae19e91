// A deploy changes the schema of the inputs that a run has recorded.

import assert from "node:assert/strict";
import { test } from "node:test";
import { entity, type Schema, signal, step, workflow } from "holdfast";
import { replay } from "holdfast/testing";
import { z } from "zod";
import { TestNode } from "./support/cluster.ts";

type Order = Record<string, unknown>;

const Before = z.object({ cents: z.number(), cart: z.record(z.string(), z.number()), due: z.coerce.date() });
const After = Before.extend({ note: z.string().default(""), discount: z.number().default(0) });

/** A workflow that passes its input to each kind of operation. */
function program(input: Schema<Order>, { change = (order: Order) => order, ofStep = input } = {}) {
  const charge = step("charge", { input: ofStep }, () => {});
  const shipment = workflow("shipment", { input }, async () => {});
  const stock = entity("stock", {
    state: () => ({}),
    inputs: { reserve: input },
    handlers: { reserve(_cx, _state, _order) {} },
  });
  const order = workflow("order", { input }, async (cx, given) => {
    const order = change(given);
    await cx.step(charge, order);
    await cx.map(charge, [order, { ...order, cents: 7 }]);
    await cx.child(shipment, order);
    await cx.request("berlin", stock.handlers.reserve, order);
    cx.send("berlin", stock.handlers.reserve, order);
    await cx.signal("order", signal("copy", input), order);
  });
  return { order, code: { workflows: [order, shipment, stock], steps: [charge] } };
}

test("a run from before the change", async (t) => {
  const node = await TestNode.start(t);
  const before = program(Before);
  await node.serve(before.code);
  await (await node.client.start(before.order, "order", { cents: 5, cart: { tea: 1 }, due: new Date(0) })).result();
  const exported = await node.command(["run", "export", "order"]);

  await t.test("fits new fields with defaults", async () => {
    await replay(exported, program(After).code);
  });

  await t.test("fits them also if the schema of the step leaves out a field that has not changed", async () => {
    await replay(exported, program(After, { ofStep: After.omit({ cart: true }) }).code);
  });

  await t.test("does not fit a passed value, a grown cart, a renamed amount or a field without a schema", async () => {
    const renamed = Before.omit({ cents: true }).extend({ amount: z.number().default(0) });
    for (const [{ code }, expected] of [
      [program(After, { change: (order) => ({ ...order, discount: 10 }) }), /cx.patched.*`discount` is new/],
      [program(Before, { change: (order) => ({ ...order, cart: { tea: 1, jam: 0 } }) }), /`cart.jam` is new/],
      [program(renamed), /only if it was empty.*`cents` is gone/],
      [program(After, { ofStep: Before }), /the type or the schema.*`discount` is new/],
    ] as const) {
      await assert.rejects(replay(exported, code), expected);
    }
  });
});
