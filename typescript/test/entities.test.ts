// Tests of entities, `cx.request`, `cx.send` and named keys in test clusters.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { type Cx, entity, Fail, type HandlerCode, type Run, request, setLogger, step, undo, workflow } from "holdfast";
import { testCluster } from "holdfast/testing";
import { z } from "zod";
import { refuse, warningsOf } from "./support/shared-cluster.ts";

setLogger(() => {});

const PATIENT = { timeout: Infinity };
const deposit = request<number, number>("deposit");
const act = request<unknown, unknown>("act");

/** Serves accounts whose handler `act` is this code, and gives Ada 100 cents. */
async function setUp(t: TestContext, code: HandlerCode<{ cents: number }, unknown, unknown> = () => null) {
  const account = entity("account", {
    state: () => ({ cents: 0 }),
    inputs: { deposit: z.int() },
    handlers: {
      deposit: (_cx, state, cents) => (state.cents += cents),
      withdraw(_cx, state, cents: number) {
        if (cents > state.cents) throw new Fail("NO_FUNDS", "too little");
        state.cents -= cents;
      },
      act: code,
    },
  });
  const holdfast = await testCluster(t);
  const effects: string[] = [];
  await holdfast.serve({ workflows: [account], steps: [wire, recall, refuse] });
  holdfast.mock(recall, () => void effects.push("recall"));
  const [ada, bob] = [holdfast.entity(account, "ada"), holdfast.entity(account, "bob")];
  await ada.request(deposit, 100);

  async function start(code: (cx: Cx) => Promise<unknown>): Promise<Run> {
    const caller = workflow("caller", code);
    await holdfast.serve({ queue: "callers", workflows: [caller], steps: [wire, recall] });
    return await holdfast.start(caller, "caller-1");
  }
  async function balances(): Promise<number[]> {
    await holdfast.advance();
    return [(await ada.state()).cents, (await bob.state()).cents];
  }
  return { holdfast, account, ada, bob, effects, start, balances };
}

const wire = step("wire", (_cents: number, attempt) => attempt.idempotencyKey);
const recall = undo("recall", wire, () => {});

test("a failed step undoes and refuses its request, which sends and ends nothing, and the entity goes on", async (t) => {
  const { ada, effects, balances } = await setUp(t, async (cx, state, fails) => {
    state.cents -= 10;
    cx.send("ada", deposit, 1);
    await cx.step(wire, 10, { undo: recall });
    if (!fails) return;
    cx.endEntity();
    await cx.step(refuse, "DECLINED");
  });
  await ada.request(act, false);
  await assert.rejects(ada.request(act, true), { name: "RequestRefused", code: "DECLINED" });
  assert.deepEqual(effects, ["recall"]);
  assert.deepEqual(await balances(), [91, 0]);
  assert.equal(await ada.request(deposit, 1), 92);
});

test("a bug before the first operation refuses the request, and leaves a warning with the stack", async (t) => {
  function miscalculate(): never {
    throw new RangeError("no such rate");
  }
  const { ada } = await setUp(t, (_cx, state, readsClock) => {
    state.cents = 0;
    return readsClock ? Date.now() : miscalculate();
  });
  await assert.rejects(ada.request(act, false), { code: "HANDLER_BUG" });
  assert.match(await warningsOf(ada), /no such rate.*at miscalculate/s);
  await assert.rejects(ada.request(act, true), { code: "HANDLER_BUG" });
  assert.equal(await ada.request(deposit, 1), 101);
});

test("a bug after an operation quarantines the entity, until a person refuses that one request", async (t) => {
  const { holdfast, ada, effects } = await setUp(t, async (cx, state) => {
    state.cents = 0;
    await cx.step(wire, 100, { undo: recall });
    throw new RangeError("no such rate");
  });
  const [broken, next] = [await ada.sendRequest(act), await ada.sendRequest(deposit, 1)];
  await holdfast.advance("1h");
  assert.equal(await ada.status(), "quarantined");
  await ada.cancel();
  await assert.rejects(broken.result(), { code: "CANCELLED" });
  assert.deepEqual([await next.result(), effects], [101, ["recall"]]);
});

test("a cancellation refuses the request in progress, even if its handler catches it", async (t) => {
  const { holdfast, ada, effects } = await setUp(t, async (cx, state) => {
    state.cents = 0;
    await cx.step(wire, 100, { undo: recall });
    await cx.sleep("1d").catch(() => {});
  });
  const sent = await ada.sendRequest(act);
  await holdfast.advance();
  assert.equal((await ada.describe()).entity?.requestInProgress, sent.id);
  await ada.cancel();
  await assert.rejects(sent.result(), { code: "CANCELLED" });
  assert.deepEqual([await ada.request(deposit, 1), effects], [101, ["recall"]]);
});

test("an input, a reply or a state that cannot be carried refuses the request after its undos", async (t) => {
  const { ada, effects, balances } = await setUp(t, async (cx, state, code) => {
    await cx.step(wire, 1, { undo: recall });
    state.cents = code === "STATE_TYPE" ? Number.NaN : 0;
    return code === "REPLY_TYPE" ? new Map() : "x".repeat(300_000);
  });
  await assert.rejects(ada.request(deposit, 0.5), { code: "INPUT_TYPE" });
  for (const code of ["STATE_TYPE", "REPLY_TYPE", "REPLY_TOO_LARGE"])
    await assert.rejects(ada.request(act, code), { code });
  assert.deepEqual([await balances(), effects.length], [[100, 0], 3]);
});

test("a state above the limit is refused, and the old one keeps the order of its keys", async (t) => {
  const notes = entity("notes", {
    state: () => ({ byTitle: {} as Record<string, string> }),
    handlers: {
      add(cx, state, length: number = 1) {
        state.byTitle[cx.requestId] = "x".repeat(length);
      },
    },
  });
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: { notes } });
  const mine = holdfast.entity(notes, "mine");
  for (const id of ["z", "a"]) await mine.request(notes.handlers.add, undefined, { id });
  await assert.rejects(mine.request(notes.handlers.add, 3_000_000), { code: "STATE_TOO_LARGE" });
  assert.equal(JSON.stringify(await mine.state()), '{"byTitle":{"z":"x","a":"x"}}');
});

test("a handler cannot fold or receive, and a workflow cannot end an entity", async (t) => {
  const { ada, start } = await setUp(t, (cx, _state, folds) => (folds ? cx.fold(1) : cx.receive(deposit)));
  await assert.rejects(ada.request(act, true), { code: "HANDLER_BUG" });
  await assert.rejects(ada.request(act, false), { code: "HANDLER_BUG" });
  await assert.rejects((await start(async (cx) => cx.endEntity())).result(), /cx\.endEntity is for handlers/);
});

test("a name that no handler has is refused, and a handler of another entity is not sent", async (t) => {
  const { ada } = await setUp(t);
  await assert.rejects(ada.request(request("toString")), { code: "NO_HANDLER" });
  const other = entity("other", { state: () => ({}), handlers: { act() {} } });
  await assert.rejects(ada.request(other.handlers.act), /handler of entity other, so it cannot be sent to account/);
});

test("a number or a bigint is the same ID as its digits", async (t) => {
  const { holdfast, account, ada } = await setUp(t, (cx) => [cx.runId, cx.requestId]);
  for (const id of [7, 7n, "7"]) assert.equal(await ada.request(deposit, 1, { id }), 101);
  assert.equal(await ada.sentRequest(7).result(), 101);
  assert.deepEqual(await holdfast.entity(account, 0).request(act, null, { id: 2n ** 64n }), [
    "0",
    "18446744073709551616",
  ]);
  await assert.rejects(ada.request(deposit, 1, { id: 2 ** 53 }), /an integer below 2\^53/);
});

test("an entity forgets IDs and its state after the stated times", async (t) => {
  const visits = entity("visits", {
    state: () => ({ count: 0 }),
    idleTimeout: "10d",
    rememberIds: "3d",
    handlers: { add: (_cx, state) => ++state.count },
  });
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [visits] });
  const visit = (id: string) => holdfast.entity(visits, "page").request(visits.handlers.add, undefined, { id });
  await visit("first");
  await holdfast.advance("2d");
  // A new request deletes the IDs whose time has passed.
  assert.deepEqual([await visit("second"), await visit("first")], [2, 1]);
  await holdfast.advance("9d");
  assert.deepEqual([await visit("third"), await visit("first")], [3, 4]);
  await holdfast.advance("11d");
  assert.equal(await visit("fourth"), 1);
});

test("an entity that has ended itself begins again with the initial state", async (t) => {
  const { ada, balances } = await setUp(t, (cx, state) => {
    cx.endEntity();
    return state.cents;
  });
  assert.equal(await ada.request(act), 100);
  assert.deepEqual(await balances(), [0, 0]);
  assert.equal(await ada.request(deposit, 1), 1);
});

test("a terminated entity keeps its state for its restart", async (t) => {
  const { ada } = await setUp(t);
  await ada.terminate();
  await assert.rejects(ada.request(deposit, 1));
  await ada.restart();
  assert.equal(await ada.request(deposit, 1), 101);
});

test("a test deploys a version, and rolls it back", async (t) => {
  const { holdfast, ada } = await setUp(t, () => 1);
  const second = entity("account", { version: 2, state: () => ({ cents: 0 }), handlers: { act: () => 2 } });
  await holdfast.serve({ workflows: [second] });
  for (const version of [2, 1]) {
    await holdfast.deploy("account", version);
    assert.equal(await ada.request(act), version);
  }
  await assert.rejects(holdfast.deploy("account", 3), { name: "ClientError" });
});

test("the journal shows a request with its steps", async (t) => {
  const { ada } = await setUp(t, (cx) => cx.step(wire, 1));
  await ada.request(act);
  const kinds = (await ada.journal()).flatMap(({ intents }) => intents.map(({ kind }) => kind));
  assert.match(kinds.join(" "), /handle step commit/);
});

test("two accounts that pay each other at the same time neither wait forever nor create money", async (t) => {
  const { holdfast, ada, bob, balances } = await setUp(t, async (cx, state, payee) => {
    state.cents -= 10;
    await cx.sleep("1s");
    await cx.request(String(payee), deposit, 10);
  });
  await bob.request(deposit, 100);
  const payments = [await ada.sendRequest(act, "bob"), await bob.sendRequest(act, "ada")];
  await holdfast.advance("1h");
  const outcomes = await Promise.all(
    payments.map((sent) =>
      sent.result().then(
        () => "paid",
        ({ code }) => code,
      ),
    ),
  );
  assert.ok(outcomes.includes("TIMED_OUT"));
  const toBob = (outcomes[0] === "paid" ? 10 : 0) - (outcomes[1] === "paid" ? 10 : 0);
  assert.deepEqual(await balances(), [100 - toBob, 100 + toBob]);
});

test("a refusal fails cx.request like a step, and only the requests with a reply are undone", async (t) => {
  const { account, start, balances } = await setUp(t);
  const run = await start(async (cx) => {
    await assert.rejects(cx.request("nobody", deposit, 1), { name: "StepFailed", code: "NOT_FOUND" });
    await cx.request("ada", account.handlers.withdraw, 30, { undo: deposit });
    await cx.request("bob", account.handlers.withdraw, 30, { undo: deposit });
  });
  await assert.rejects(run.result(), { code: "NO_FUNDS" });
  assert.deepEqual(await balances(), [100, 0]);
});

test("a request is not sent if its undo could not read the input", async (t) => {
  const { account, start, balances } = await setUp(t);
  const run = await start((cx) =>
    cx.request("ada", account.handlers.withdraw, 0.5, { undo: account.handlers.deposit }),
  );
  await assert.rejects(run.result(), /the input of the undo deposit/);
  assert.deepEqual(await balances(), [100, 0]);
});

test("a branch that loses a race withdraws its request, and sends nothing more", async (t) => {
  const { ada, start, balances } = await setUp(t);
  await ada.pause();
  const loser = (cx: Cx) => cx.request("ada", deposit, 1).finally(() => cx.send("ada", deposit, 2));
  await (await start((cx) => cx.race(loser, cx.sleep("1m")).then(() => cx.sleep("1m")))).result();
  await ada.resume();
  assert.deepEqual(await balances(), [100, 0]);
});

test("sent requests arrive once and in their order across replays, and a refusal warns the sender", async (t) => {
  const { holdfast, account, start, balances } = await setUp(t);
  await holdfast.crashWorkerAfter(wire);
  const run = await start(async (cx) => {
    cx.send("bob", deposit, 5, { start: account });
    cx.send("bob", account.handlers.withdraw, 5);
    cx.send("bob", account.handlers.withdraw, 1);
    const cents = await cx.request("ada", deposit, 1);
    await cx.step(wire, 1);
    await cx.sleep("1h");
    return cents;
  });
  assert.equal(await run.result(), 101);
  assert.deepEqual(await balances(), [101, 0]);
  assert.match(await warningsOf(run), /NO_FUNDS/);
});

test("a handler that is replayed after a crash gets its recorded values again, and sends once", async (t) => {
  const seen = new Set<string>();
  const { holdfast, ada, balances } = await setUp(t, async (cx, state) => {
    state.cents -= 10;
    cx.send("ada", deposit, 1);
    seen.add(`${cx.uuid()} ${await cx.run("key", (attempt) => attempt.idempotencyKey)}`);
    await cx.step(wire, 10);
  });
  await holdfast.crashWorkerAfter(wire);
  await ada.request(act, null, PATIENT);
  assert.deepEqual([seen.size, await balances()], [1, [91, 0]]);
});

test("keys in handlers and named keys are the same in any order", async (t) => {
  async function keysOf(bills: number[]): Promise<Record<string, unknown>> {
    const { ada, start } = await setUp(t, (cx) => cx.requestId);
    const keys: Record<string, unknown> = {};
    const payer = await setUp(t, (cx) => cx.step(wire, 1));
    for (const id of bills) keys[`handler ${id}`] = await payer.ada.request(act, null, { id });
    const run = await start(async (cx) => {
      for (const keyName of bills) {
        keys[`step ${keyName}`] = await cx.step(wire, 1, { keyName });
        keys[`inline ${keyName}`] = await cx.run("key", (attempt) => attempt.idempotencyKey, { keyName });
        keys[`request ${keyName}`] = await cx.request(ada.id, act, null, { keyName });
      }
    });
    await run.result();
    return keys;
  }
  const keys = await keysOf([1, 2]);
  assert.deepEqual(await keysOf([2, 1]), keys);
  assert.equal(new Set(Object.values(keys)).size, 8);
});
