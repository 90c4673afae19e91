// What workers tell their steps at a shutdown, and developers who forget a step or edit code that is in use.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Stopped, setLogger, step, workflow } from "holdfast";
import { TestNode, until } from "./support/cluster.ts";

const pack = step("pack", () => "packed");

function recordLog(): (pattern: RegExp) => RegExpExecArray | null {
  let text = "";
  setLogger(({ message }) => {
    text += `${message}\n`;
  });
  return (pattern) => pattern.exec(text);
}

test("a step learns of a shutdown at once, and hands over without using up an attempt", async (t) => {
  const node = await TestNode.start(t);
  const flags: boolean[] = [];
  const copy = step("copy", { retry: { maxAttempts: 1 } }, async (blocks: boolean, attempt) => {
    flags.push(attempt.isShuttingDown());
    const saved = await attempt.saved<string>();
    if (saved) return saved;
    if (blocks) {
      await until(() => flags.length === 2);
      void first.stop();
      const end = Date.now() + 30_000;
      while (!attempt.isShuttingDown()) assert.ok(Date.now() < end);
    }
    await attempt.waitForShutdown();
    await attempt.sleep("300ms"); // it still has its grace
    await attempt.save("half");
    throw new Stopped();
  });
  const copies = workflow("copies", async (cx) => await Promise.all([cx.step(copy, false), cx.step(copy, true)]));
  const first = await node.serve({ workflows: [copies], steps: [copy], grace: "1m" });
  const run = await node.client.start(copies, "copies-1");
  await first.stopped;
  assert.deepEqual(flags, [false, false]);
  await node.serve({ workflows: [copies], steps: [copy] });
  assert.deepEqual(await run.result({ timeout: "1m", unlessHeld: true }), ["half", "half"]);
});

test("waiting for a shutdown ends when the attempt has to stop", async (t) => {
  const node = await TestNode.start(t);
  const wait = step("wait", { timeout: "200ms", retry: { delay: "1ms" } }, async (_: null, attempt) => {
    if (attempt.number === 1) await attempt.waitForShutdown();
    return attempt.number > 1;
  });
  const waits = workflow("waits", async (cx) => await cx.step(wait, null));
  await node.serve({ workflows: [waits], steps: [wait] });
  assert.ok(await (await node.client.start(waits, "waits-1")).result({ timeout: "1m" }));
});

test("the log and the timeout name what the worker lacks", async (t) => {
  const [node, logged] = [await TestNode.start(t), recordLog()];
  const unpack = step("unpack", (_undo: unknown) => {});
  const order = workflow("order", async (cx) => await cx.step(pack, undefined, { undo: unpack }));
  await node.serve({ workflows: [order] });
  const run = await node.client.start(order, "order-1");
  await until(() => logged(/no worker serves step pack on queue test/) && logged(/no worker serves undo unpack/));
  await until(async () => (await run.status()) === "waiting");
  for (const unlessHeld of [false, true]) {
    const explained = { kind: "timed_out", message: /run order-1: no worker serves step pack on queue test/ };
    await assert.rejects(run.result({ timeout: "50ms", unlessHeld }), explained);
  }
});

test("a worker warns if an earlier one of the process still has older code", async (t) => {
  const [node, logged] = [await TestNode.start(t), recordLog()];
  const packIn = (box: string) => step("pack", () => box);
  await node.serve({ steps: [packIn("small")] });
  await node.serve({ steps: [packIn("large")] });
  assert.equal(logged(/other code/), null);
  await node.serve({ steps: [pack] });
  assert.ok(logged(/still runs with other code for step pack/));
});
