// Options that come from several places, that are empty, or that have no limit.

import assert from "node:assert/strict";
import { beforeEach, describe, test } from "node:test";
import {
  Client,
  type Cx,
  entity,
  Fail,
  type RunFilter,
  request,
  type StepOptions,
  signal,
  step,
  TryAgain,
  type Undo,
  workflow,
} from "holdfast";
import { crashEverywhere, testCluster } from "holdfast/testing";
import { z } from "zod";
import { echo, SharedCluster } from "../support/shared-cluster.ts";

const cluster = await SharedCluster.start();
const { holdfast } = cluster;
const ONCE: StepOptions = { atMostOnce: true, retry: "never" };
const go = signal("go");

beforeEach(() => void cluster.records.splice(0));

function warnings(): string {
  return cluster.records.flatMap(({ level, message }) => (level === "warn" ? message : [])).join("\n");
}

function busy(): never {
  throw new TryAgain("the bank is busy", { after: 1 });
}

describe("a step whose declaration and code are separate", () => {
  const transfer = step("transfer");
  const payout = workflow("payout", (cx) => cx.step(transfer).catch(() => {}));

  test("no crash repeats it if only its code is atMostOnce", async () => {
    const counts = new Set<number>();
    await crashEverywhere(async (holdfast) => {
      let transfers = 0;
      await holdfast.serve({ workflows: [payout], steps: [step(transfer.name, ONCE, () => void transfers++)] });
      await (await holdfast.start(payout, "payout-1")).result();
      counts.add(transfers);
    });
    assert.equal(Math.max(...counts), 1);
  });

  test("its mock has the options of its code", async (t) => {
    const holdfast = await testCluster(t);
    let transfers = 0;
    await holdfast.serve({ workflows: [payout], steps: [step(transfer.name, ONCE, () => {})] });
    holdfast.mock(transfer, () => void transfers++);
    await holdfast.crashWorkerAfter(transfer);
    await (await holdfast.start(payout, "payout-1")).result();
    assert.equal(transfers, 1);
  });

  test("the call overrules the declaration, which overrules the code with a warning", async () => {
    const tries = (maxAttempts: number): StepOptions => ({ retry: { maxAttempts, onGiveUp: "fail" } });
    const attempts = (declared: StepOptions, called: StepOptions) =>
      cluster.outputOf((cx) => cx.step(step("ask", declared), undefined, called).catch((failed) => failed.attempts), {
        steps: [step("ask", tries(1), busy)],
      });
    assert.deepEqual([await attempts(tries(1), {}), await attempts(tries(1), tries(3))], [1, 3]);
    assert.doesNotMatch(warnings(), /declaration/);
    assert.equal(await attempts(tries(2), {}), 2);
    assert.match(warnings(), /option retry of step ask at .*rules.test.ts:\d+ has no effect, because its declaration/);
  });

  test("the worker of another queue reports each option of its code that the call lacks", async () => {
    const options: StepOptions = { ...ONCE, timeout: "1m", heartbeat: "1m", limit: "bank" };
    const wire = step("wire", options, () => {});
    await holdfast.serve({ queue: "bank", steps: [wire], limits: { bank: { concurrency: 1 } } });
    await cluster.outputOf((cx) => cx.step(wire, undefined, { queue: "bank" }));
    assert.equal(warnings(), "");
    await cluster.outputOf((cx) => cx.step(step("wire", { queue: "bank" })));
    for (const name in options) assert.match(warnings(), new RegExp(`option ${name} of step wire .* its declaration`));
    assert.match(warnings(), /option atMostOnce .* so a crash repeats the step/);
  });

  test("the worker of another queue reports the options of an undo", async () => {
    await holdfast.serve({ queue: "desk", steps: [echo, step("recall", { timeout: "1m" }, () => {})] });
    const failing = async (cx: Cx) => {
      await cx.step(echo, 1, { queue: "desk", undo: step<Undo<unknown>>("recall") });
      throw new Fail("NO");
    };
    await assert.rejects(cluster.outputOf(failing), { code: "NO" });
    assert.match(warnings(), /option timeout of step recall .* it is used as an undo/);
  });
});

describe("the filter of a batch", () => {
  const selected = async (filter: unknown) => await holdfast.batch("close", filter as RunFilter).preview("cancel");

  test("it is refused if it has only empty values", async () => {
    const unset = [{ parent: undefined }, { parent: null, limit: 5 }, { attributes: {} }, { retrying: false }];
    for (const filter of unset) await assert.rejects(selected(filter), /would select all runs/);
    for (const filter of [undefined, "", [], 7, new Map([["parent", "a"]]), Promise.resolve({ parent: "a" })]) {
      await assert.rejects(selected(filter), /a batch needs its filter as an object/);
    }
    const blank = ["workflow", "parent", "step", "code", "cause", "text"].map((name) => ({ [name]: "" }));
    for (const filter of [...blank, { status: [] }]) await assert.rejects(selected(filter), { kind: "refused" });
  });

  test("{} selects all runs, and an empty value next to another filter gets a warning", async () => {
    const { id } = await cluster.run((cx) => cx.wait(go));
    assert.deepEqual([await selected({}), await selected({ limit: undefined }), warnings()], [[id], [id], ""]);
    assert.deepEqual(await selected({ text: id, parent: undefined }), [id]);
    assert.match(warnings(), /the filter parent of the batch at .*rules.test.ts:\d+ has no value/);
  });
});

test("maxAttempts: Infinity retries beyond the default of a day", async () => {
  const retry = { maxAttempts: Infinity, delay: "2d" } as const;
  const fifth = step("fifth", (_: null, { number }) => (number < 5 ? Promise.reject(new TryAgain()) : number));
  assert.equal(await cluster.outputOf((cx) => cx.step(fifth, null, { retry }), { steps: [fifth] }), 5);
});

test("maps and branches take Infinity for no limit", async () => {
  const rules = { maxInFlight: Infinity, tolerate: Infinity };
  const both = async (cx: Cx) => [await cx.map(echo, [1], rules), await cx.branches([() => 2], rules)];
  assert.deepEqual(await cluster.outputOf(both), [[1], [2]]);
});

test("with alongside, two waits for one signal each get a value", async () => {
  const run = await cluster.run(
    async (cx) => (await Promise.all([cx.wait(go), cx.wait(go, { alongside: true })])).length,
  );
  await run.signal(go);
  await run.signal(go);
  assert.equal(await run.result(), 2);
});

test("one string may have several endpoints", async () => {
  // The host reads each address before it calls a node.
  const client = new Client({ endpoints: "a:port, b:port" });
  await assert.rejects(client.runs(), /"a:port" is not an address/);
});

test("a missing argument is named", async () => {
  const calls = [(cx: Cx) => cx.sleep(undefined as never), (cx: Cx) => cx.undoTo(undefined as never)];
  const reasons = await Promise.all(calls.map((call) => cluster.reasonOf(call)));
  assert.match(reasons.join(), /the duration of cx.sleep is undefined.*the mark of cx.undoTo is undefined/s);
});

test("the reply of a handler is read with its schema in replies", async () => {
  const clock = entity("clock", {
    state: () => ({}),
    replies: { read: z.date() },
    handlers: { read: () => new Date(7) },
  });
  await holdfast.serve({ queue: "clocks", workflows: [clock] });
  assert.deepEqual(await holdfast.entity(clock, "clock-1").request(clock.handlers.read), new Date(7));
});

test("an unknown option of an error or a refusal gets a warning", async () => {
  class NoFunds extends Fail {}
  new Fail("NO", "", { cause: 1, details: 2 });
  new TryAgain("", { cause: 1, after: 2 });
  new NoFunds("NO", "", { missing: 250 } as never);
  assert.equal(warnings(), "");
  new Fail("NO", "", { detail: 2 } as never);
  new TryAgain("", { delay: 2 } as never);
  const ask = request<number, void>("ask");
  const run = await cluster.run(async (cx) => {
    (await cx.receive(ask)).refuse("NO", "", { missing: 250 } as never);
  });
  await assert.rejects(run.request(ask, 1), { code: "NO" });
  assert.match(warnings(), /no option detail;.*\nTryAgain has no option delay;.*\n.*refusal has no option missing;/);
});

test("an error whose options are no object gets a warning", () => {
  new Fail("NO", "", "too low" as never);
  new TryAgain("", 5000 as never);
  assert.match(warnings(), /needs its options as an object, such as { details.*\nTryAgain .* { after/);
});
