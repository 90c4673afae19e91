// Tests of the example of docs/workflows/http-steps.md.

import assert from "node:assert/strict";
import { test } from "node:test";
import { step } from "holdfast";
import { testCluster } from "holdfast/testing";
import { TestNode } from "../../test/support/cluster.ts";
import { startPython } from "../../test/support/python.ts";
import { analysis } from "./http-steps.ts";

test("the worker in one file of Python executes the step", async (t) => {
  const node = await TestNode.start(t);
  startPython(t, new URL("../../../python/http_worker/worker.py", import.meta.url), node.env);
  await node.serve({ workflows: [analysis] });
  const run = await node.client.start(analysis, "analysis-1", [4, 8, 15, 16, 23, 42]);
  assert.equal(await run.result(), "18.0 ± 13.5");
  const tooShort = await node.client.start(analysis, "analysis-2", [4]);
  await assert.rejects(tooShort.result(), { code: "TOO_FEW" });
});

test("a stand-in with an output of another type pauses the run, which names the field", async (t) => {
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [analysis] });
  await holdfast.serve({ queue: "statistics", steps: [step("summarize", () => ({ mean: "high", deviation: 1 }))] });
  const run = await holdfast.start(analysis, "analysis-1", [1, 2, 3]);
  await assert.rejects(run.result({ unlessHeld: true }), /mean/);
  assert.equal(await run.status(), "paused");
});
