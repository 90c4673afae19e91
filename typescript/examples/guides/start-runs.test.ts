// Tests of the code of docs/workflows/start-runs.md.

import assert from "node:assert/strict";
import { test } from "node:test";
import { testCluster } from "holdfast/testing";
import * as guide from "./start-runs.ts";

const tea = { item: "tea", cents: 450 };

test("a client starts orders once, and learns their outcomes", async (t) => {
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [guide.checkout] });
  assert.equal(await guide.placeOrder(holdfast, 1, tea), "receipt for tea");
  assert.equal(await guide.orderElsewhere(holdfast, tea), "receipt for tea");

  assert.equal(await guide.tryToStart(holdfast, "order-2", { item: "piano", cents: 900_000 }), "started");
  assert.equal(await guide.tryToStart(holdfast, "order-2", tea), "another order has this ID");
  assert.equal(await guide.outcome(holdfast, "order-2", 0), "still open");
  assert.equal(await guide.outcome(holdfast, "order-2", "1h"), "failed with CARD_DECLINED");
});

test("a client finds a delivery, sends its address and reads its stage", async (t) => {
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [guide.delivery] });
  holdfast.redirect();
  const client = guide.connect();
  const run = await client.start(guide.delivery, "delivery-1", "ada");
  await client.start(guide.delivery, "delivery-2", "grace");
  await holdfast.advance();
  assert.deepEqual(await guide.deliveriesOf(client, "ada"), ["delivery-1"]);
  await guide.sendAddress(client, run.id, "Main Street");
  await run.result();
  assert.equal(await guide.stageOf(client, run.id), "sent to Main Street");
});
