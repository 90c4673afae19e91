// Tests of the examples of docs/workflows/entities.md.

import assert from "node:assert/strict";
import { test } from "node:test";
import { crashEverywhere, type TestCluster, testCluster } from "holdfast/testing";
import * as guide from "./entities.ts";

const { account, accountV2, balanceOf, card, paid, payBill, transfer } = guide;
const { close, deposit, pay, subscribe, withdraw } = account.handlers;
const rent = { id: "bill-1", payee: "landlord", cents: 30 };
const toBob = { source: "account-ada", target: "account-bob", cents: 10 };

async function openAccount(holdfast: TestCluster) {
  paid.clear();
  await holdfast.serve({ workflows: [account, transfer, guide.collectFee], steps: guide });
  const ada = holdfast.entity(account, "account-ada");
  await ada.request(deposit, 100, { timeout: Infinity });
  return ada;
}

test("a bill is paid once, and only with enough money", async (t) => {
  const holdfast = await testCluster(t);
  await openAccount(holdfast);
  assert.equal(await payBill(holdfast, "ada", rent), "You have 70 cents left.");
  assert.equal(await payBill(holdfast, "ada", rent), "You have 70 cents left.");
  assert.equal(await payBill(holdfast, "ada", { ...rent, id: "bill-2", cents: 71 }), "Sorry, the balance is too low.");
  assert.deepEqual([await balanceOf(holdfast, "ada"), ...paid.values()], [70, 30]);
  await holdfast.checkKeys();
});

test("a payment that fails halfway is recalled", async (t) => {
  const holdfast = await testCluster(t);
  await openAccount(holdfast);
  assert.match(await payBill(holdfast, "ada", { ...rent, payee: "" }), /the bill names no payee/);
  assert.deepEqual([await balanceOf(holdfast, "ada"), paid.size], [100, 0]);
});

test("no crash loses money", async () => {
  await crashEverywhere(async (holdfast) => {
    const ada = await openAccount(holdfast);
    await ada.request(pay, rent, { id: rent.id, timeout: Infinity });
    await (await holdfast.start(transfer, "transfer-1", toBob)).result();
    assert.deepEqual([(await ada.state()).cents, await balanceOf(holdfast, "bob"), ...paid.values()], [60, 10, 30]);
  });
});

test("a transfer that does not reach its target is paid back", async (t) => {
  const holdfast = await testCluster(t);
  await openAccount(holdfast);
  const bob = holdfast.entity(account, "account-bob");
  await bob.request(deposit, 1);
  await bob.pause();
  await assert.rejects((await holdfast.start(transfer, "transfer-1", toBob)).result(), { code: "TIMED_OUT" });
  await bob.resume();
  await holdfast.advance();
  assert.deepEqual([await balanceOf(holdfast, "ada"), await balanceOf(holdfast, "bob")], [100, 1]);
  await holdfast.checkKeys();
});

test("one fee is charged each month until the account is closed", async (t) => {
  const holdfast = await testCluster(t);
  const ada = await openAccount(holdfast);
  await ada.request(subscribe);
  await ada.request(subscribe);
  await holdfast.advance("75d");
  await assert.rejects(ada.request(close), { code: "NOT_SETTLED" });
  assert.equal(await ada.request(withdraw, 100), 0);
  await ada.request(close);
  await holdfast.advance("60d");
  assert.deepEqual(await ada.state(), { cents: 0, plan: null });
  assert.deepEqual([...paid.values()], [5, 5]);
});

test("version 2 continues with the balance of version 1", async (t) => {
  const holdfast = await testCluster(t);
  await openAccount(holdfast);
  await holdfast.serve({ workflows: [accountV2] });
  await holdfast.deploy("account", 2);
  const ada = holdfast.entity(accountV2, "account-ada");
  assert.deepEqual(await ada.state(), { balance: 100 });
  assert.equal(await ada.request(accountV2.handlers.deposit, 1), 101);
  assert.equal(await ada.request(accountV2.handlers.deposit, 1), 102);
  await assert.rejects(balanceOf(holdfast, "ada"), { name: "BadValue", message: /nothing reads the field balance/ });
});

test("schemas check an input, and keep a date in the state", async (t) => {
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [card] });
  const ada = holdfast.entity(card, "card-ada");
  await ada.request(card.handlers.collect, 3);
  await assert.rejects(ada.request(card.handlers.collect, -1), { name: "BadValue" });
  assert.deepEqual(await ada.state(), { points: 3, lastUsed: await holdfast.now() });
});
