// Forms that are refused with the right one, and that the journal of an open run may have all the same.

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Cx, Found, probe, signal, step, workflow } from "holdfast";
import { assertNames } from "../support/places.ts";
import { echo, SharedCluster } from "../support/shared-cluster.ts";

const cluster = await SharedCluster.start();
const { holdfast } = cluster;
const go = signal("go");
const checkpoint = step("checkpoint", () => {});
const find = probe("find", echo, () => Found.absent);
const child = workflow("child", async () => 1);
await holdfast.serve({ workflows: [child], steps: [checkpoint] });

/** Makes the refused call, or the right one, which has the same journal. */
type Call = (cx: Cx, isRefused: boolean) => Promise<unknown>;

const NOTHING_BEGINS = "maxInFlight is 0, so nothing could begin; use at least 1";
const echoes = [(cx: Cx) => cx.step(echo, 1), (cx: Cx) => cx.step(echo, 2)];
const numberIf = (isRefused: boolean) => (isRefused ? (5000 as never) : {});
const FORMS: [code: string, error: string, Call][] = [
  ["cx.map", NOTHING_BEGINS, (cx, isRefused) => cx.map(echo, [1, 2], { maxInFlight: isRefused ? 0 : 1 })],
  ["cx.branches", NOTHING_BEGINS, (cx, isRefused) => cx.branches(echoes, { maxInFlight: isRefused ? 0 : 1 })],
  [
    "cx.step",
    "step echo has got a number as its options; write { timeout: … }",
    (cx, isRefused) => cx.step(echo, 1, numberIf(isRefused)),
  ],
  [
    "cx.wait",
    "the wait for go has got a number as its options; write { timeout: … }",
    (cx, isRefused) => cx.race(cx.wait(go, numberIf(isRefused)), cx.sleep(1)),
  ],
  [
    "cx.child",
    "workflow child has a version, but no code; remove the version, which the cluster chooses",
    (cx, isRefused) => cx.child(workflow("child", isRefused ? { version: 2 } : {})),
  ],
];

for (const [code, error, call] of FORMS) {
  test(`a refused form is named with its line, and cannot be caught: ${code}`, async () => {
    const reason = await cluster.reasonOf(async (cx) => await Promise.try(call, cx, true).catch(() => "caught"));
    assertNames(reason, `${RegExp.escape(error)} \\(PLACE`, code);
  });
}

const probing: Call = (cx, isRefused) => cx.step(echo, 1, { atMostOnce: isRefused, reconcile: find });

test("the host refuses a probe for a step that is at most once", async () => {
  const reason = await cluster.reasonOf((cx) => probing(cx, true), { steps: [find] });
  assert.match(reason, /step echo is at most once and also has the option reconcile, but only one of them can apply/);
});

test("the host refuses the ID of a signal without a signal", async () => {
  const start = holdfast.start(child, "child-1", undefined, { signalId: "event-1" });
  await assert.rejects(start, /has the ID of a signal, but no signal; add the signal/);
});

/** Lets a run begin with the right form, and replays it with the refused one once it has reached `checkpoint`. */
async function outputAfterChange(call: Call): Promise<unknown> {
  let isRefused = false;
  let hasReplayed = false;
  const run = await cluster.run(
    (cx) => {
      hasReplayed ||= isRefused;
      return call(cx, isRefused);
    },
    { steps: [checkpoint, find] },
  );
  await holdfast.advance("1m");
  isRefused = true;
  await holdfast.crashWorkerAfter(checkpoint);
  const output = await run.result();
  assert.ok(hasReplayed);
  return output;
}

for (const [code, , call] of [...FORMS, ["reconcile", "", probing] as const]) {
  test(`a run that has passed a refused form replays and goes on: ${code}`, async () => {
    const output = await outputAfterChange(async (cx, isRefused) => {
      await call(cx, isRefused);
      await cx.sleep("1h");
      await cx.step(checkpoint);
      return "done";
    });
    assert.equal(output, "done");
  });
}

test("open branches with a maxInFlight of 0 go on one at a time", async () => {
  const nap = (cx: Cx) => cx.sleep("1d").then(() => cx.step(checkpoint));
  const days = await outputAfterChange(async (cx, isRefused) => {
    const began = cx.now().getTime();
    await cx.branches([nap, nap, nap], { maxInFlight: isRefused ? 0 : 1 });
    return Math.floor((cx.now().getTime() - began) / 86_400_000);
  });
  assert.equal(days, 3);
});

test("a maxInFlight of 0 is right for no items", async () => {
  const rules = { maxInFlight: 0 };
  const outputs = await cluster.outputOf(async (cx) => [await cx.map(echo, [], rules), await cx.branches([], rules)]);
  assert.deepEqual(outputs, [[], []]);
});

test("a duration in a string needs a unit, and M is none", async () => {
  for (const text of ["30", "3M"]) {
    const message = `"${text}" is no duration; write milliseconds as a number, or a string such as "30s" or "3 days"`;
    await assert.rejects(async () => holdfast.createSchedule(child, "often", undefined, { every: text as never }), {
      message,
    });
  }
});

test("the version of a workflow needs its code", () => {
  assert.equal(workflow("payout", { version: 2 }, async () => {}).version, 2);
  assert.throws(() => workflow("payout", { version: 2 }), /workflow payout has a version, but no code/);
});
