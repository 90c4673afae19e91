// Tests of the examples of docs/workflows/long-runs.md.

import assert from "node:assert/strict";
import { test } from "node:test";
import { testCluster } from "holdfast/testing";
import * as guide from "./long-runs.ts";

test("a loop sends each digest once, and keeps only the rounds since its last fold", async (t) => {
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: guide, steps: guide });
  const run = await holdfast.start(guide.digest, "digest-1", { count: 7, pause: "7d" });
  assert.equal(await run.result(), 7);
  assert.deepEqual(guide.sent, [0, 1, 2, 3, 4, 5, 6]);
  assert.equal((await holdfast.journal("digest-1")).match(/step send-digest/g)?.length, 1);
  await holdfast.checkKeys();
});

test("a value above 256 KiB is passed like any other", async (t) => {
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: guide, steps: guide });
  const run = await holdfast.start(guide.transcript, "transcript-1", 20);
  assert.equal(await run.result(), 180_000);
});
