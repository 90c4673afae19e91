// A worker whose event loop stands still says so.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { workflow } from "holdfast";
import { TestNode, until } from "./support/cluster.ts";
import { Program } from "./support/program.ts";

test("a worker whose event loop stands still is shown as stalled until it goes on", async (t) => {
  const node = await TestNode.start(t);
  const gate = join(node.folder, "go");
  const worker = new Program(t, new URL("stalled/worker.ts", import.meta.url), { env: { ...node.env, GATE: gate } });
  await worker.printed(/connected to/);
  const run = await node.client.start(workflow<undefined, string>("job"), "job-1");
  const isStalled = async () => (await node.command(["worker", "list"])).includes("stalled");

  await until(isStalled);
  assert.match(await node.command(["run", "list", "--stuck"]), /job-1 .* is stalled/);

  writeFileSync(gate, "");
  assert.equal(await run.result({ timeout: "60s" }), "done");
  await until(async () => !(await isStalled()));
});
