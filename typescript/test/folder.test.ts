// A program whose endpoint is a folder stays with its store, and the folder keeps its settings.

import assert from "node:assert/strict";
import { mkdirSync, readdirSync, renameSync } from "node:fs";
import { type TestContext, test } from "node:test";
import { serve, startWorker, workflow } from "holdfast";
import { TestNode } from "./support/cluster.ts";

const greet = workflow("greet", async () => "hello");

/** Works in the folder of a node, with these variables. It has the empty subfolder `elsewhere`. */
async function enter(t: TestContext, variables: Record<string, string> = {}): Promise<TestNode> {
  const before = process.cwd();
  t.after(() => {
    process.chdir(before);
    for (const name of Object.keys(variables)) delete process.env[name];
  });
  const node = await TestNode.inFolder(t);
  Object.assign(process.env, variables);
  process.chdir(node.folder);
  mkdirSync("elsewhere");
  return node;
}

test("a worker has the store of its client in another working directory", async (t) => {
  const node = await enter(t);
  const client = node.connect({ endpoints: "file:data" });
  await client.runs();
  process.chdir("elsewhere");
  await node.serve({ client, workflows: [greet] });
  assert.deepEqual(readdirSync("."), []);
  assert.equal(await (await client.start(greet, "first")).result(), "hello");
});

test("a worker shares the folder in the environment with an open client, and the next test gets its own", async (t) => {
  const node = await enter(t, { HOLDFAST_ENDPOINTS: "file:./data" });
  await node.connect({ endpoints: undefined }).runs();
  process.chdir("elsewhere");
  await (await startWorker({ queue: "test", workflows: [greet] })).stop();
  assert.deepEqual(readdirSync("."), []);
  const next = await TestNode.inFolder(t);
  process.chdir(next.folder);
  await (await startWorker({ queue: "test", workflows: [greet] })).stop();
  assert.ok(readdirSync("data").includes("store.id"));
});

test("a worker creates no store in the place of the one that its client has used", async (t) => {
  const node = await enter(t);
  await node.client.runs();
  renameSync("data", "moved");
  const serving = serve({ queue: "test", client: node.client, workflows: [greet] });
  await assert.rejects(serving, /it was moved or deleted while this program was running/);
  assert.deepEqual(readdirSync(".").sort(), ["elsewhere", "moved"]);
});
