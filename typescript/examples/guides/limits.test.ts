// Tests of the examples of docs/workflows/limits.md.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { Limit } from "holdfast";
import { type TestCluster, testCluster } from "holdfast/testing";
import * as guide from "./limits.ts";
import { limits, syncCustomer, syncCustomers } from "./limits.ts";

async function serveGuide(t: TestContext, limits: Record<string, Limit>): Promise<TestCluster> {
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: guide, steps: guide, limits });
  return holdfast;
}

/** Returns the milliseconds that a run takes by the clock of the cluster. */
async function timeOf(holdfast: TestCluster, start: () => Promise<{ result(): Promise<unknown> }>): Promise<number> {
  const begin = await holdfast.now();
  await (await start()).result();
  return (await holdfast.now()).getTime() - begin.getTime();
}

test("the CRM gets ten calls per second", async (t) => {
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [syncCustomers], steps: [syncCustomer], limits });
  const begin = await holdfast.now();
  const customers = Array.from({ length: 11 }, (_, number) => `customer-${number}`);
  const run = await holdfast.start(syncCustomers, "sync-1", customers);
  assert.equal(await run.result(), 11);
  assert.equal((await holdfast.now()).getTime() - begin.getTime(), 1000); // the first call starts at once
});

test("a status 429 closes the limit for other runs", async (t) => {
  const holdfast = await serveGuide(t, limits);
  guide.crm.refusals = 1;
  await holdfast.start(syncCustomers, "sync-1", ["ada"]);
  await holdfast.advance();
  const ms = await timeOf(holdfast, () => holdfast.start(syncCustomers, "sync-2", ["grace"]));
  assert.ok(ms >= 30_000 && ms < 32_000, `${ms} ms`);
});

test("each account has a rate of its own", async (t) => {
  const holdfast = await serveGuide(t, guide.stripeLimits);
  const accounts = ["acct_42", "acct_43", "acct_44", "acct_42"];
  assert.equal(await timeOf(holdfast, () => holdfast.start(guide.billAccounts, "bill-1", accounts)), 50);
  await holdfast.checkKeys();
});

test("a small campaign does not wait for a large one", async (t) => {
  const holdfast = await serveGuide(t, guide.mailLimits);
  await guide.startCampaign(holdfast, "large", "acme", Array(100).fill("mary@example.com"));
  await holdfast.advance("1s");
  const to = ["grace@example.com", "edsger@example.com"];
  const ms = await timeOf(holdfast, () => guide.startCampaign(holdfast, "small", "ada", to));
  assert.equal(ms, 400); // every second mail is one of these
});

test("deposits to one account do not overlap", async (t) => {
  const holdfast = await serveGuide(t, {});
  await guide.acceptDeposit(holdfast, "deposit-1", "account-7", 500);
  await guide.acceptDeposit(holdfast, "deposit-2", "account-7", 250);
  assert.equal(await holdfast.run("deposit-2").result(), 750);
});

test("a later run passes the limit before one with a low priority", async (t) => {
  const holdfast = await serveGuide(t, limits);
  const background = await guide.syncInBackground(holdfast, ["ada", "grace", "mary", "edsger"]);
  await holdfast.advance();
  const urgent = await holdfast.start(syncCustomers, "sync-2", ["barbara"]);
  await holdfast.advance(100);
  assert.deepEqual([await urgent.status(), await background.status()], ["completed", "waiting"]);
});
