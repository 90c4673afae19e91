// Tests of the code of docs/workflows/requests.md.

import assert from "node:assert/strict";
import { test } from "node:test";
import { testCluster } from "holdfast/testing";
import * as guide from "./requests.ts";

const tea = { name: "tea", cents: 450 };
const code = { workflows: [guide.cart, guide.birthday], steps: [guide.charge] };

test("a cart counts each click once, and is paid once", async (t) => {
  const holdfast = await testCluster(t);
  await holdfast.serve(code);
  await holdfast.start(guide.cart, "cart-ada");
  assert.equal(await guide.checkOut(holdfast, "ada", "order-1"), "Sorry, the cart is empty.");
  assert.equal(await guide.addToCart(holdfast, "ada", tea, "click-1"), 1);
  assert.equal(await guide.addToCart(holdfast, "ada", tea, "click-1"), 1);
  assert.equal(await guide.addOrGiveUp(holdfast, "ada", tea, "click-2"), 2);
  assert.equal(await guide.checkOut(holdfast, "ada", "order-2"), "You have paid 900 cents.");
  assert.equal(await guide.checkOut(holdfast, "ada", "order-3"), "This cart is closed.");
  await assert.rejects(guide.addToCart(holdfast, "ada", tea, "click-3"), /has ended|completed/);
  await holdfast.checkKeys();
});

test("a caller withdraws a request that is still queued, and an unused cart ends", async (t) => {
  const holdfast = await testCluster(t);
  await holdfast.serve(code);
  const run = await holdfast.start(guide.cart, "cart-ada", undefined, { at: new Date("2026-01-02") });
  assert.equal(await guide.addOrGiveUp(holdfast, "ada", tea, "click-1"), null);
  assert.equal(await guide.checkOut(holdfast, "ada", "order-1"), "We are still working on your order.");
  assert.equal(await run.result(), null);
  assert.equal(await run.view(guide.contents), undefined);
});

test("a workflow starts a cart, and adds one gift", async (t) => {
  const holdfast = await testCluster(t);
  await holdfast.serve(code);
  assert.equal(await (await holdfast.start(guide.birthday, "birthday-ada", "ada")).result(), 1);
  assert.deepEqual(await holdfast.run("cart-ada").view(guide.contents), [{ name: "gift", cents: 0 }]);
});
