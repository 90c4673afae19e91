// Tests that mistakes of the code lose no request, and that each loss is reported.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { entity, Fail, type HandlerCode, request, setLogger, step, troubleAndLossNotices, workflow } from "holdfast";
import { testCluster } from "holdfast/testing";

setLogger(() => {});

type Code = HandlerCode<{ cents: number; note: string }, number, unknown>;

const act = request<number, unknown>("act");
const wired = new Map<string, number>();
const wire = step("wire", (cents: number, { idempotencyKey }) => void wired.set(idempotencyKey, cents));
const payout = workflow("payout", (cx, cents: number) => cx.step(wire, cents));

function walletOf(code: Code, version = 1, name = "wallet") {
  return entity(name, { version, state: () => ({ cents: 100, note: "" }), handlers: { act: code } });
}

const broken: Code = () => {
  throw new TypeError("no currency");
};

const monthlyFee: Code = async (cx, _state, cents) => {
  await cx.step(wire, cents);
  cx.send(cx.runId, act, cents, { delay: "30d" });
};

/** Version 1 has this code and is the current one. Version 2 is broken. */
async function setUp(t: TestContext, code: Code) {
  wired.clear();
  const holdfast = await testCluster(t);
  const wallet = walletOf(code);
  await holdfast.serve({ workflows: [wallet, walletOf(broken, 2), payout], steps: [wire] });
  await holdfast.deploy("wallet", 1);
  const ada = holdfast.entity(wallet, "ada");
  async function losses(): Promise<string[]> {
    await holdfast.advance();
    return (await ada.describe()).losses.map(({ code }) => code);
  }
  return { holdfast, ada, losses };
}

for (const [code, change] of Object.entries({
  STATE_TYPE: { cents: "0" },
  STATE_TOO_LARGE: { note: "x".repeat(3e6) },
})) {
  test(`${code} after a payment holds the entity, so that three clicks pay once`, async (t) => {
    const { holdfast, ada } = await setUp(t, async (cx, state, cents) => {
      Object.assign(state, change);
      await cx.step(wire, cents);
    });
    for (const id of [1, 2, 3]) await ada.sendRequest(act, 100, { id });
    await holdfast.advance("1d");
    assert.deepEqual([await ada.status(), ...wired.values()], ["quarantined", 100]);
    assert.match((await ada.explain()).sentence, new RegExp(code));
  });
}

test("a monthly fee survives a broken version, which the trouble workflow reports", async (t) => {
  const { holdfast, ada, losses } = await setUp(t, monthlyFee);
  const seen: string[] = [];
  const report = workflow("report", { input: troubleAndLossNotices }, (cx, notices) =>
    cx.run("post", () => seen.push(...notices.map(({ status }) => status))),
  );
  await holdfast.serve({ queue: "reports", workflows: [report] });
  await holdfast.onTrouble(report);
  await holdfast.reportLosses(report);
  await ada.request(act, 5);
  assert.ok((await ada.describe()).delayedRequests[0]?.due instanceof Date);
  await holdfast.deploy("wallet", 2);
  await holdfast.advance("31d");
  const [letter] = await ada.deadLetters();
  assert.deepEqual([letter?.sender, letter?.input, letter?.automaticRetry, ...seen], ["ada", 5, true, "dead_letter"]);
  await holdfast.deploy("wallet", 1);
  await holdfast.advance("315d");
  assert.deepEqual([wired.size, await losses()], [12, []]);
});

test("the refused requests of a client wait for a person", async (t) => {
  const { holdfast, ada, losses } = await setUp(t, monthlyFee);
  await holdfast.deploy("wallet", 2);
  for (const id of [1, 2]) await assert.rejects(ada.request(act, 5, { id }), { message: /dead letter/ });
  await holdfast.deploy("wallet", 1);
  assert.deepEqual([await losses(), wired.size], [["HANDLER_BUG"], 0]);
  assert.equal((await holdfast.runs({ losses: true })).length, 1);
  assert.deepEqual([await ada.discardDeadLetters(1), await ada.retryDeadLetters(1, 2)], [1, 1]);
  assert.deepEqual([await losses(), wired.size], [[], 1]);
});

test("a start leaves only with the commit, and starts an ID once", async (t) => {
  const { ada, losses } = await setUp(t, async (cx, state, cents) => {
    cx.start(payout, "payout-1", cents);
    await cx.sleep("1s");
    if (cents > state.cents) throw new Fail("NO_FUNDS");
  });
  await assert.rejects(ada.request(act, 101), { code: "NO_FUNDS" });
  for (const id of [1, 2]) await ada.request(act, 7, { id });
  assert.deepEqual([await losses(), ...wired.values()], [[], 7]);
});

const OVERSIGHTS: Record<string, Code> = {
  "a step that changes the state": (cx, state) => cx.run("debit", () => (state.cents = 0)),
  "a forgotten await": (cx) => void cx.request("bob", act, 1),
};
for (const [name, code] of Object.entries(OVERSIGHTS)) {
  test(`${name} is reported at the first request`, async (t) => {
    const { ada, losses } = await setUp(t, code);
    await ada.request(act, 1);
    assert.deepEqual(await losses(), ["LEFT_OUT"]);
  });
}

test("an entity of another kind with the same ID is neither read nor changed", async (t) => {
  const { holdfast, ada } = await setUp(t, monthlyFee);
  const points = walletOf(monthlyFee, 1, "points");
  await ada.request(act, 1);
  await assert.rejects(holdfast.entity(points, "ada").state(), /points-ada/);
  await assert.rejects(holdfast.run("ada").request(points.handlers.act, 1), /points-ada/);
});
