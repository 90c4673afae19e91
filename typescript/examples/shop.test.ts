// Tests of `shop.ts`. They need no server, and three days pass in milliseconds.

import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";
import { testCluster } from "holdfast/testing";
import { approval, charge, charges, fetchOrder, purchase, shop, stage } from "./shop.ts";

beforeEach(() => charges.clear());

test("an order without an answer is refunded after three days", async (t) => {
  const holdfast = await testCluster(t);
  await holdfast.serve(shop);
  const begin = await holdfast.now();
  const run = await holdfast.start(purchase, "purchase-1", "1");
  await assert.rejects(run.result(), { code: "APPROVAL_TIMEOUT" });
  assert.equal((await holdfast.now()).getTime() - begin.getTime(), 3 * 86_400_000);
  assert.equal(charges.size, 0);
});

test("an order waits for its approval although the bank fails twice", async (t) => {
  const holdfast = await testCluster(t);
  await holdfast.serve(shop);
  holdfast.failTimes(charge, 2, new Error("the bank does not answer"));
  const run = await holdfast.start(purchase, "purchase-1", "1");
  await holdfast.advance("1d");
  assert.equal(await run.view(stage), "awaiting approval");
  await run.signal(approval, true);
  assert.deepEqual(await run.result(), { number: "receipt-1" });
});

test("a declined card ends the order", async (t) => {
  const holdfast = await testCluster(t);
  await holdfast.serve(shop);
  holdfast.mock(fetchOrder, (id) => ({ id, cents: 0, people: [] }));
  const run = await holdfast.start(purchase, "purchase-1", "1");
  await assert.rejects(run.result(), { code: "CARD_DECLINED" });
});

test("a person who says no ends the order", async (t) => {
  const holdfast = await testCluster(t);
  await holdfast.serve(shop);
  const run = await holdfast.start(purchase, "purchase-1", "1");
  await holdfast.advance();
  const [question] = await holdfast.waits();
  assert.ok(question?.token);
  await holdfast.reject(question.token, "out of stock");
  await assert.rejects(run.result(), { code: "REJECTED" });
});
