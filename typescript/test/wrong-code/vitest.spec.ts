// The checks of workflow functions under vitest, which has its own console, source maps and fake timers.

import { readFileSync } from "node:fs";
import { workflow } from "holdfast";
import { testCluster } from "holdfast/testing";
import { expect, test, vi } from "vitest";
import { assertNames } from "../support/places.ts";

const timeout = 60_000;

test("printing is allowed, and a file is named", { timeout }, async (t) => {
  const prints = workflow("prints", async (cx) => {
    console.log(new Error("a stack trace").stack?.length);
    await cx.sleep("1d");
  });
  const reads = workflow("reads", async () => readFileSync(import.meta.filename).length);
  vi.useFakeTimers();
  t.onTestFinished(() => void vi.useRealTimers());
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [prints, reads] });
  await (await holdfast.start(prints, "prints-1")).result();
  const reason = await (await holdfast.start(reads, "reads-1")).result().then(String, String);
  assertNames(reason, "at PLACE it uses a file", "readFileSync(import");
});

test("a function blocks", { timeout }, async (t) => {
  const slow = workflow("slow", async () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 800));
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [slow], blockedAfter: 100 });
  const run = await holdfast.start(slow, "slow-1");
  await expect(run.result()).rejects.toThrow("has blocked");
});
