// The details of failures, on their way to workflow functions and clients.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Fail, RunFailed, request, workflow } from "holdfast";
import { SharedCluster } from "./support/shared-cluster.ts";

const cluster = await SharedCluster.start();
const DETAILS = { missing: 250, accounts: ["müller"] };
let children = 0;

/** Lets a step of a child run fail, and returns what the client of the parent gets. */
async function failureOf(fail: Fail): Promise<RunFailed> {
  children += 1;
  const child = workflow(`child-${children}`, async (cx) => {
    await cx.run("pay", () => Promise.reject<void>(fail));
  });
  const output = cluster.outputOf(async (cx) => await cx.child(child), { workflows: [child] });
  const failed = await output.catch((error: unknown) => error);
  assert.ok(failed instanceof RunFailed);
  assert.equal(failed.code, "NO_FUNDS");
  return failed;
}

test("details pass from a step through a child to the client", async () => {
  for (const details of [DETAILS, 0]) {
    const failed = await failureOf(new Fail("NO_FUNDS", "too low", { details }));
    assert.match(failed.message, /pay: too low$/);
    assert.deepEqual(failed.details, details);
  }
});

test("a failure says that its details are left out", async () => {
  for (const details of [{ missing: Number.NaN }, "x".repeat(2000)]) {
    const failed = await failureOf(new Fail("NO_FUNDS", "too low", { details }));
    assert.match(failed.message, /too low \(its details are left out: /);
    assert.equal(failed.details, undefined);
  }
});

test("the log names the properties that do not arrive", async () => {
  class NoFunds extends Fail {
    readonly missing = 250;
  }
  await failureOf(new NoFunds("NO_FUNDS"));
  const warnings = cluster.records.map(({ message }) => message).filter((line) => line.includes("arrives without"));
  assert.deepEqual(warnings, ["NoFunds arrives without missing; pass what is needed to Fail as `details`"]);
});

test("a property that is only named details is not sent", async () => {
  class Declined extends Fail {
    override readonly details = { card: "4242" };
  }
  const cause = Object.assign(new Error("declined"), { details: "card 4242" });
  for (const fail of [new Declined("NO_FUNDS"), new Fail("NO_FUNDS", "", cause)]) {
    assert.equal((await failureOf(fail)).details, undefined);
  }
  assert.ok(cluster.records.some(({ message }) => message.startsWith("Declined arrives without details")));
});

test("a refusal has its details", async () => {
  const ask = request<number, void>("ask");
  const run = await cluster.run(async (cx) => {
    (await cx.receive(ask)).refuse("NO_FUNDS", "too low", { details: DETAILS });
  });
  await assert.rejects(run.request(ask, 1), { name: "RequestRefused", message: "too low", details: DETAILS });
});
