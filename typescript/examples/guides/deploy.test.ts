// Tests of the examples of docs/workflows/deploy.md. A real node exports the runs of the code from before a change.

import assert from "node:assert/strict";
import { test } from "node:test";
import { step, workflow } from "holdfast";
import { replay, testCluster } from "holdfast/testing";
import { TestNode } from "../../test/support/cluster.ts";
import { Program } from "../../test/support/program.ts";
import * as guide from "./deploy.ts";

const code = { workflows: guide, steps: guide };

test("changed code fits the runs from before the change", async (t) => {
  const node = await TestNode.start(t);
  const pay = step("pay-purchase", (_: { item: string }) => "chair paid in EUR");
  const news = workflow("news", async (cx, [reader = ""]: string[]) => {
    await cx.step(guide.mail, reader);
  });
  const purchase = workflow("purchase", { version: 2 }, async (cx, input: { item: string }) => cx.step(pay, input));
  await node.serve({ workflows: [news, purchase], steps: [guide.mail, pay] });

  await t.test("if the worker registers both versions", async (t) => {
    const worker = new Program(t, new URL("deploy.ts", import.meta.url), { env: node.env });
    await worker.printed(/order@v1, order@v2/);
    await node.command(["deploy", "set", "order@v1"]);
    const run = await node.client.start(guide.order, "order-1", "1");
    assert.deepEqual([await run.result(), (await run.describe()).version], ["receipt-1", 1]);
  });

  await t.test("if the change is patched", async () => {
    await (await node.client.start(news, "news-1", ["ada"])).result();
    await replay(await node.command(["run", "export", "news-1"]), code);
  });

  await t.test("if a new field has a default", async () => {
    await (await node.client.start(purchase, "purchase-1", { item: "chair" })).result();
    await replay(await node.command(["run", "export", "purchase-1"]), code);
  });
});

test("new runs get the highest version, and a patched change", async (t) => {
  const holdfast = await testCluster(t);
  await holdfast.serve(code);
  assert.equal(await (await holdfast.start(guide.orderV1, "order-1", "1")).result(), "receipt-1");
  assert.match(await holdfast.journal("order-1"), /step reserve/);
  await (await holdfast.start(guide.news, "news-1", ["ada"])).result();
  assert.match(await holdfast.journal("news-1"), /step check-address/);
  const purchase = await holdfast.start(guide.purchaseV2, "purchase-1", { item: "chair", currency: "USD" });
  assert.equal(await purchase.result(), "chair paid in USD");
});

test("the first version of a purchase takes the name of an item", async (t) => {
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [guide.purchaseV1], steps: [guide.payV1] });
  assert.equal(await (await holdfast.start(guide.purchaseV1, "purchase-1", "chair")).result(), "chair paid in EUR");
});
