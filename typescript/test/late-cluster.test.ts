// Workers that start before their cluster. A host gives up on it after 15 seconds, so both cases share this wait.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, serve, setLogger, startWorker, workflow } from "holdfast";
import { freePorts, TestNode, until } from "./support/cluster.ts";

test("without a cluster, serve gives up, and a worker in the background tries until there is one", async (t) => {
  const lines: string[] = [];
  setLogger(({ message }) => lines.push(message));
  const port = await freePorts();
  const echo = workflow("echo", async (_cx, text: string) => text);
  const options = { queue: "late", workflows: [echo], client: new Client({ endpoints: [`127.0.0.1:${port}`] }) };

  const [worker] = await Promise.all([startWorker(options), assert.rejects(serve(options), { kind: "unavailable" })]);
  t.after(() => worker.stop());
  await until(() => lines.some((line) => line.includes("tries again")));

  const node = await TestNode.start(t, {}, port);
  await until(() => lines.some((line) => line.includes("connected to")));
  const run = await until(() => node.client.start(echo, "first", "hello").catch(() => undefined));
  assert.equal(await run.result(), "hello");
});
