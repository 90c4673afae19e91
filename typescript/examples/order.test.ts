// Tests what the tutorial says about `order.ts`, and its commands do not show.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { type TestCluster, testCluster } from "holdfast/testing";
import { approval, bank, charge, code, fetchOrder, processOrder } from "./order.ts";

async function serveOrders(t: TestContext): Promise<TestCluster> {
  bank.charges.clear();
  const holdfast = await testCluster(t);
  await holdfast.serve(code);
  return holdfast;
}

test("an order without an answer is refunded", async (t) => {
  const holdfast = await serveOrders(t);
  const run = await holdfast.start(processOrder, "order-1", "1");
  await holdfast.advance("2d");
  assert.equal(bank.charges.size, 1);
  await assert.rejects(run.result(), { code: "APPROVAL_TIMEOUT" });
  assert.equal(bank.charges.size, 0);
});

test("a charge is found after its worker has died", async (t) => {
  const holdfast = await serveOrders(t);
  const calls = t.mock.method(bank, "charge");
  await holdfast.crashWorkerAfter(charge);
  const run = await holdfast.start(processOrder, "order-1", "1");
  await run.signal(approval, { by: "ada", approved: true });
  assert.deepEqual(await run.result(), { charge: "charge of order 1" });
  assert.equal(calls.mock.callCount(), 1);
});

test("a declined card ends the order", async (t) => {
  const holdfast = await serveOrders(t);
  holdfast.mock(fetchOrder, (id) => ({ id, units: 1, cents: 0, email: "ada@example.com" }));
  const run = await holdfast.start(processOrder, "order-1", "1");
  await assert.rejects(run.result(), { code: "CARD_DECLINED" });
});
