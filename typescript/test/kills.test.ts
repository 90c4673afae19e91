// An order on three real nodes, whose leader or worker is killed in the middle of a step.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { workflow } from "holdfast";
import { TestNode } from "./support/cluster.ts";
import { Program } from "./support/program.ts";

const order = workflow<undefined, string[]>("order");
const ALL_EFFECTS = ["reserve", "charge", "ship"];
const PATIENCE = { timeout: "60s" } as const;

async function startWorker(t: TestContext, cluster: TestNode): Promise<Program> {
  const env = { ...cluster.env, GATE: join(cluster.folder, "go") };
  const worker = new Program(t, new URL("kills/worker.ts", import.meta.url), { env });
  await worker.printed(/connected to/);
  return worker;
}

function letChargeEnd(cluster: TestNode): void {
  writeFileSync(join(cluster.folder, "go"), "");
}

/** Ends the worker first, so that all of its output has arrived. */
async function effectsOf(worker: Program): Promise<string[]> {
  await worker.stop("SIGKILL");
  return worker.stdout.match(/(?<=^effect )\w+/gm) ?? [];
}

test("no step is repeated if the leader is killed", async (t) => {
  const cluster = await TestNode.startThree(t);
  const worker = await startWorker(t, cluster);
  const run = await cluster.client.start(order, "order-1");
  await worker.printed(/effect charge/);

  await cluster.killLeader();
  letChargeEnd(cluster);

  assert.deepEqual(await run.result(PATIENCE), ALL_EFFECTS);
  assert.deepEqual(await effectsOf(worker), ALL_EFFECTS);
});

test("only the running step of a killed worker is repeated, and it keeps its key", async (t) => {
  const cluster = await TestNode.startThree(t);
  const first = await startWorker(t, cluster);
  const run = await cluster.client.start(order, "order-1");
  const [charge] = await first.printed(/effect charge \S+\n/);

  await first.stop("SIGKILL");
  letChargeEnd(cluster);
  const second = await startWorker(t, cluster);

  assert.deepEqual(await run.result(PATIENCE), ALL_EFFECTS);
  assert.deepEqual(await effectsOf(first), ["reserve", "charge"]);
  assert.deepEqual(await effectsOf(second), ["charge", "ship"]);
  assert.ok(second.stdout.includes(charge), second.stdout);
});
