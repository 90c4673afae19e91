// Tests without a server: `testCluster` is a cluster in memory, whose clock jumps from timer to timer.

import assert from "node:assert/strict";
import { test } from "node:test";
import { testCluster } from "holdfast/testing";
import { greet, hello } from "./workflows.ts";

test("hello greets by name although the first attempt fails", async (t) => {
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [hello], steps: [greet] });
  const run = await holdfast.start(hello, "hello-1", "ada");
  assert.equal(await run.result(), "hello, ada, a second later");
  assert.equal((await run.failedAttempts()).length, 1);
});

test("a run without a name fails", async (t) => {
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [hello], steps: [greet] });
  const run = await holdfast.start(hello, "hello-1", "");
  await assert.rejects(run.result(), { name: "RunFailed", code: "NO_NAME" });
});
