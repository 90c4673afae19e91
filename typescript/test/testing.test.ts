// The test kit: `testCluster`, `crashEverywhere` and `replay`, under node:test and under vitest.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { type TestContext, test } from "node:test";
import { Client, type LogRecord, setLogger, signal, startWorker, step, TryAgain, workflow } from "holdfast";
import { crashEverywhere, replay, type TestCluster, testCluster } from "holdfast/testing";
import { Program } from "./support/program.ts";

// A client that misses its test cluster is refused, and reaches no node on this machine.
process.env.HOLDFAST_ENDPOINTS = "not an address";

const records: LogRecord[] = [];
setLogger((record) => records.push(record));

const double = step("double", (number: number) => 2 * number);
const doubling = workflow("doubling", (cx, number: number) => cx.step(double, number));

async function serving(t: TestContext): Promise<TestCluster> {
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [doubling], steps: [double] });
  return holdfast;
}

async function doubled(client: Client, number: number): Promise<number> {
  return await (await client.start(doubling, `doubling-${number}`, number)).result();
}

test("a wait of three days passes with fake timers, logs nothing, and ends with its test", async (t) => {
  let holdfast!: TestCluster;
  await t.test("the wait", async (t) => {
    t.mock.timers.enable();
    const waiting = workflow("waiting", (cx) => cx.wait(signal("never"), { timeout: "3d" }).catch(({ code }) => code));
    holdfast = await testCluster(t);
    await holdfast.serve({ workflows: [waiting] });
    const run = await holdfast.start(waiting, "run");
    await holdfast.advance("2d23h");
    assert.equal(await run.status(), "waiting");
    assert.equal(await run.result(), "TIMED_OUT");
    assert.equal((await holdfast.now()).toISOString(), "2026-01-04T00:00:00.000Z");
  });
  await assert.rejects(holdfast.now(), { name: "HostError", message: /this test cluster has ended/ });
  await assert.rejects(holdfast.runs(), /this test cluster has ended/);
  assert.ok(records.every(({ level }) => level === "debug"));
});

test("a cluster without a context is disposable, and stops its steps", async () => {
  const holdfast = await testCluster();
  let onBegin!: (signal: AbortSignal) => void;
  const begun = new Promise<AbortSignal>((resolve) => (onBegin = resolve));
  const slow = workflow("slow", (cx) =>
    cx.run("slow", (attempt) => {
      onBegin(attempt.signal);
      return attempt.sleep("1h");
    }),
  );
  await holdfast.serve({ workflows: [slow] });
  await holdfast.start(slow, "run");
  const signal = await begun;
  await holdfast[Symbol.asyncDispose]();
  assert.ok(signal.aborted);
  await assert.rejects(testCluster({ codec: true } as object), /a test cluster has no option codec/);
});

test("errors come before a mock, which may be async and gets the attempt", async (t) => {
  const holdfast = await serving(t);
  holdfast.mock(double, async (number, attempt) => number + attempt.number);
  holdfast.failTimes(double, 2, new TryAgain());
  holdfast.failTimes("double", 1, new TryAgain());
  assert.deepEqual([await doubled(holdfast, 10), await doubled(holdfast, 20)], [14, 21]);

  holdfast.failTimes(double, Number.POSITIVE_INFINITY, new TryAgain());
  const run = await holdfast.start(doubling, "down", 1);
  await holdfast.advance("5s");
  assert.ok((await run.failedAttempts()).length > 2);

  // @ts-expect-error: the output of the step is a number.
  holdfast.mock(double, () => "four");
  assert.throws(() => holdfast.mock(double, 4 as never), /a mock is a function/);
  assert.throws(() => holdfast.failTimes(step("other"), 1, new Error()), /no worker of this cluster has step other/);
});

test("closures and steps without code have mocks, and a name that nothing has had is reported", async (t) => {
  const render = step<string, string>("render", { queue: "gpu" });
  const film = workflow("film", async (cx) => {
    const scene = await cx.run<string, string>("find", () => assert.fail("this is mocked"), { input: "intro" });
    return await cx.step(render, scene);
  });
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [film] });
  await holdfast.serve({ queue: "gpu", steps: [render] });
  holdfast.mock("find", (name: string) => `${name}.blend`);
  holdfast.mock("fnid", () => "");
  await assert.rejects((await holdfast.start(film, "unmocked")).result(), /step render has no code; give it a mock/);
  holdfast.mock(render, (scene) => `${scene}.mp4`);
  assert.equal(await (await holdfast.start(film, "mocked")).result(), "intro.blend.mp4");

  records.length = 0;
  await assert.rejects(holdfast.close(), { name: "AssertionError", message: /step render has no code/ });
  assert.deepEqual(
    records.map(({ message }) => /named a step (\w+)/.exec(message)?.[1]),
    ["fnid"],
  );
});

test("an application gets the cluster as a client, or its own client is redirected", async (t) => {
  const own = new Client();
  t.after(() => own.close());
  const holdfast = await serving(t);
  const given = holdfast.client();
  assert.equal(await doubled(given, 1), 2);
  await given.close();

  await assert.rejects(doubled(own, 2), /not an address/);
  holdfast.redirect();
  assert.equal(await doubled(own, 2), 4);
  await own.close();
  assert.equal(await holdfast.run("doubling-2").status(), "completed");
  await assert.rejects(startWorker({ queue: "shop", steps: [double] }), /a worker cannot use a test cluster/);
  const second = await testCluster(t);
  assert.throws(() => second.redirect(), /redirected to another test cluster/);

  await holdfast.close();
  await assert.rejects(doubled(own, 3), /not an address/);
});

test("a client in a step reaches the cluster of the test, whose clock jumps meanwhile", async (t) => {
  const inner = workflow("inner", (cx) => cx.sleep("1h").then(() => 7));
  const call = step("call", async () => await (await new Client().start(inner, "inner")).result());
  const outer = workflow("outer", (cx) => cx.step(call));
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [outer, inner], steps: [call] });
  assert.equal(await (await holdfast.start(outer, "outer")).result(), 7);
});

test("crashEverywhere finds a step that is not safe to repeat, and names the moment", async () => {
  let charges = 0;
  const charge = step("charge", () => void charges++);
  const buy = workflow("buy", (cx) => cx.step(charge));
  const careless = crashEverywhere(async (holdfast) => {
    charges = 0;
    await holdfast.serve({ workflows: [buy], steps: [charge] });
    await (await holdfast.start(buy, "buy")).result();
    assert.equal(charges, 1, "charged twice");
  });
  await assert.rejects(careless, /killed before commit \d \(run buy: charge ends.*\), and then: charged twice/);
  await assert.rejects(
    crashEverywhere(async () => {}),
    /no worker has recorded anything/,
  );
});

test("replay names the place at which code differs from an exported run", async () => {
  const exported = readFileSync(new URL("../examples/guides/order-17.json", import.meta.url), "utf8");
  const changed = workflow("order", (cx) => cx.sleep("1d"));
  await assert.rejects(replay(exported, { workflows: [changed] }), { name: "AssertionError", message: /charge/ });
});

test("the kit works under vitest", async (t) => {
  const vitest = new URL("../node_modules/vitest/vitest.mjs", import.meta.url);
  const config = new URL("testing/vitest.config.ts", import.meta.url).pathname;
  const program = new Program(t, vitest, { args: ["run", "--config", config], env: { NO_COLOR: "1" } });
  assert.match(await program.succeeded(), /Tests +5 passed/);
  assert.doesNotMatch(program.output, /connected/);
});

test("checkKeys names the second steps of parallel branches, and executes none", async (t) => {
  const paid: number[] = [];
  const pay = step("pay", (cents: number) => void paid.push(cents));
  const bills = workflow("bills", async (cx) => {
    await Promise.all([1, 2].map(async (bill) => await cx.step(pay, await cx.step(double, bill))));
  });
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [bills], steps: [double, pay] });
  await (await holdfast.start(bills, "bills")).result();
  await assert.rejects(holdfast.checkKeys(), /step pay of run bills/);
  assert.equal(await holdfast.checkKeys({ ignore: [pay] }), 2);
  assert.equal(paid.length, 2);
});
