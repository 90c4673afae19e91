// Replays that play many turns for one frame, and functions that break between their turns.

import assert from "node:assert/strict";
import { beforeEach, type TestContext, test } from "node:test";
import { Fail, type LogRecord, log, setLogger, signal, step, type Workflow, workflow } from "holdfast";
import { testCluster } from "holdfast/testing";
import { changeGuesses } from "./support/guesses.ts";

const records: LogRecord[] = [];
const executed: number[] = [];
setLogger((record) => records.push(record));
beforeEach(() => {
  records.length = 0;
  executed.length = 0;
});

const go = signal<number>("go");
const last = step("last", () => {});
const echo = step("echo", (number: number) => {
  executed.push(number);
  return number;
});
const refuse = step("refuse", () => {
  throw new Fail("NO", "as requested");
});

/** Kills the worker after the step `last`, so that another one replays the run. Counts the frames of its replays. */
async function playWithCrash<Out>(t: TestContext, code: Workflow<void, Out>, change = "unchanged") {
  const holdfast = await testCluster(t);
  const functions = changeGuesses(holdfast, change);
  await holdfast.serve({ workflows: [code], steps: [echo, refuse, last] });
  await holdfast.crashWorkerAfter(last);
  const output = await (await holdfast.start(code, "run")).result();
  const replays = functions.filter(({ isCheck }) => !isCheck).slice(1);
  return { output, frames: replays.map(({ frames }) => frames) };
}

test("a replay needs one frame for 256 events", async (t) => {
  const count = workflow("count", async (cx) => {
    let total = 0;
    for (let number = 1; number <= 300; number++) total += await cx.step(echo, number);
    await cx.step(last);
    return total;
  });
  assert.deepEqual(await playWithCrash(t, count), { output: 45_150, frames: [3] });
});

test("the usual operations are guessed right", async (t) => {
  const mixed = workflow("mixed", async (cx) => {
    for (let number = 0; number < 5; number++) {
      await Promise.all([cx.step(echo, cx.random()), cx.sleep("1s"), cx.sleepUntil(cx.now())]);
      await cx.race(
        (cx) => cx.step(echo, number),
        (cx) => cx.wait(go),
      );
      await Promise.allSettled([cx.wait(go, { timeout: "1s" }), cx.step(refuse)]);
    }
    await cx.step(last);
  });
  assert.deepEqual((await playWithCrash(t, mixed)).frames, [2]);
});

test("what cannot be guessed costs a frame and no further replay", async (t) => {
  const mixed = workflow("mixed", async (cx) => {
    const mark = await cx.mark();
    await cx.map(echo, [1, 2, 3]);
    await cx.step(echo, 4);
    await cx.undoTo(mark);
    await cx.step(echo, 5);
    await cx.step(last);
  });
  assert.equal((await playWithCrash(t, mixed)).frames.length, 1);
});

for (const change of ["wrong outcomes", "wrong order"]) {
  test(`guesses with ${change} change nothing and log nothing`, async (t) => {
    const careful = workflow("careful", async (cx) => {
      const woken: number[] = [];
      await Promise.all([1, 2].map((seconds) => cx.sleep(seconds * 1000).then(() => woken.push(seconds))));
      for (const number of [1, 2]) {
        log.warn(`before ${number}`);
        assert.equal(await cx.step(echo, number), number);
      }
      await cx.step(last);
      return woken;
    });
    const { output, frames } = await playWithCrash(t, careful, change);
    assert.deepEqual({ output, executed }, { output: [1, 2], executed: [1, 2] });
    assert.equal(frames.length, 2, "the first replay is discarded");
    const loud = records.filter(({ level }) => level === "warn" || level === "error");
    assert.deepEqual(
      loud.map(({ message }) => message),
      ["before 1", "before 2"],
    );
  });
}

test("an error after a right guess is reported with its line", async (t) => {
  const fragile = workflow("fragile", async (cx) => {
    await cx.step(echo, 1);
    if (cx.isReplaying) throw new RangeError("only in a replay");
    await cx.step(echo, 2);
    await cx.step(last);
  });
  await assert.rejects(playWithCrash(t, fragile), /only in a replay \(.*replays.test.ts:\d+\)/);
  assert.equal(records.filter(({ message }) => message.includes("has thrown")).length, 3, "once for each retry");
});

test("a function that breaks between its turns is reported while its step is still running", async (t) => {
  let continueOutOfTurn = () => {};
  const endless = step("endless", async (_: undefined, attempt) => {
    continueOutOfTurn();
    await new Promise((resolve) => attempt.signal.addEventListener("abort", resolve));
    attempt.signal.throwIfAborted();
  });
  const leaky = workflow("leaky", async (cx) => {
    const shared = new Promise<void>((resolve) => {
      continueOutOfTurn = resolve;
    });
    await Promise.all([cx.step(endless), shared.then(() => cx.step(last))]);
  });
  const holdfast = await testCluster(t);
  const dropped = new Promise((resolve) => {
    const { drop } = holdfast.pipe.handlers;
    holdfast.pipe.handlers.drop = (fields, id) => resolve(drop?.(fields, id));
  });
  await holdfast.serve({ workflows: [leaky], steps: [endless, last] });
  await holdfast.start(leaky, "run");
  await dropped;
  assert.match(records.find(({ level }) => level === "error")?.message ?? "", /run run is broken: at .* it uses cx/);
});

test("the host ignores a report about an unknown function, and says what time it is", async (t) => {
  const { pipe } = await testCluster(t);
  assert.equal(await pipe.call({ broken: { function: 404, message: "gone" } }), null);
  const [first, second] = [await pipe.call<number>({ clock: {} }), await pipe.call<number>({ clock: {} })];
  assert.ok(first > 0 && second >= first);
});
