// Tests of the examples of docs/workflows/effects.md.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { TryAgain } from "holdfast";
import { type TestCluster, testCluster } from "holdfast/testing";
import * as guide from "./effects.ts";

async function serveGuide(t: TestContext): Promise<TestCluster> {
  guide.bank.reset();
  guide.billing.references.length = 0;
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: guide, steps: guide });
  return holdfast;
}

test("a charge that is repeated after a crash has one effect", async (t) => {
  const holdfast = await serveGuide(t);
  await holdfast.crashWorkerAfter(guide.charge);
  const run = await holdfast.start(guide.checkout, "order-1", { address: "Bonn", cents: 42 });
  assert.equal(await run.result(), "receipt for 42 cents");
  assert.deepEqual([guide.bank.calls, guide.bank.effects.size], [2, 1]);
});

test("an order that cannot be shipped is refunded", async (t) => {
  const holdfast = await serveGuide(t);
  const run = await holdfast.start(guide.checkout, "order-1", { address: "", cents: 42 });
  await assert.rejects(run.result(), { code: "NO_ADDRESS" });
  assert.deepEqual([guide.bank.calls, guide.bank.effects.size], [1, 0]);
});

test("each unit is reserved once under its own key", async (t) => {
  const holdfast = await serveGuide(t);
  await holdfast.crashWorkerAfter(guide.reserve);
  await (await holdfast.start(guide.restock, "restock-1", 3)).result();
  assert.deepEqual([...guide.warehouse.effects.values()], ["chair", "chair", "chair"]);
});

for (const fault of ["crashWorkerAfter", "failAfter"] as const) {
  test(`an invoice that the probe finds needs no second attempt (${fault})`, async (t) => {
    const holdfast = await serveGuide(t);
    const find = t.mock.method(guide.billing, "find");
    await holdfast[fault](guide.sendInvoice);
    const run = await holdfast.start(guide.bill, "bill-1", 42);
    assert.equal(await run.result(), "invoice-1");
    assert.deepEqual([guide.billing.references.length, find.mock.callCount()], [1, 1]);
  });
}

test("a transfer waits for a person after a crash", async (t) => {
  const holdfast = await serveGuide(t);
  await holdfast.crashWorkerAfter(guide.transfer);
  const run = await holdfast.start(guide.payout, "payout-1", 42);
  await holdfast.advance("1m");
  assert.equal(await run.status(), "paused");
  await run.completeStep(guide.transfer, "seen on the statement");
  assert.equal(await run.result(), "seen on the statement");
});

test("a transfer waits for a person after an error", async (t) => {
  const holdfast = await serveGuide(t);
  holdfast.failTimes(guide.transfer, 1, new TryAgain("no response"));
  const run = await holdfast.start(guide.payout, "payout-1", 42);
  await holdfast.advance("1m");
  assert.equal(await run.status(), "paused");
  await run.resume();
  assert.equal(await run.result(), "42 cents sent");
});

test("a trip keeps only the bookings of the plan that works", async (t) => {
  const holdfast = await serveGuide(t);
  const run = await holdfast.start(guide.trip, "trip-1", [
    ["flight", "full hotel"],
    ["train", "hostel"],
  ]);
  assert.deepEqual(await run.result(), ["train", "hostel"]);
  assert.deepEqual([...guide.bookings.values()].sort(), ["hostel", "train"]);
  await holdfast.checkKeys();
});
