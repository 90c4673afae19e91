// Tests of checks of changed code against the runs of a real node, and of runs that change their language.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import type { Run } from "holdfast";
import { replay } from "holdfast/testing";
import { changed, firstBuild, go, order, secondBuild, steps, withClock, withDice } from "./deploy/order.ts";
import { TestNode, until } from "./support/cluster.ts";
import { startPython } from "./support/python.ts";

const ORDER = fileURLToPath(new URL("deploy/order.ts", import.meta.url));
const WORKER = fileURLToPath(new URL("deploy/worker.ts", import.meta.url));
const IN_PYTHON = new URL("deploy/order.py", import.meta.url);
const MISFITS = [
  { wrong: changed, cause: "step check" },
  { wrong: withClock, cause: "clock" },
  { wrong: withDice, cause: "random" },
];

async function beginOrder(node: TestNode): Promise<Run<string[]>> {
  await until(async () => (await node.command(["deploy", "list"])).includes("order"));
  const run = await node.client.start(order, "order-1");
  await until(async () => (await run.journal()).some(({ intents }) => intents.some(({ name }) => name === "go")));
  return run;
}

function resultOf(first: string, last: string): string[] {
  const packed = ["desk", "lamp", "chair"].map((item) => `${item} packed in ${first}`);
  return [`4200 in ${first}`, ...packed, "FRAGILE", `shipped in ${last}`];
}

function assertNamesLine(report: string, version: number, cause: string): true {
  const lines = readFileSync(ORDER, "utf8").split("\n");
  const line = lines.findIndex((text) => text.endsWith(`// v${version} does not fit here`)) + 1;
  assert.match(report, new RegExp(`deploy/order\\.ts:${line}\\b`));
  assert.ok(report.includes(cause), report);
  return true;
}

async function assertCommandRefuses(command: Promise<string>, version: number, cause: string): Promise<void> {
  await assert.rejects(command, (error: { code: number; stdout: string }) => {
    assert.equal(error.code, 8, String(error));
    return assertNamesLine(error.stdout, version, cause);
  });
}

test("changed code is checked against a run that an earlier build has begun", async (t) => {
  const node = await TestNode.start(t);
  const earlier = await node.serve(firstBuild);
  const run = await beginOrder(node);
  await earlier.stop();
  await node.serve(secondBuild);
  const exported = await node.command(["run", "export", run.id]);
  const file = join(node.folder, "order-1.json");
  writeFileSync(file, exported);

  await t.test("deploy check passes a version that fits, and names the line of each that does not", async () => {
    await node.command(["deploy", "check", "order@v2"]);
    for (const { wrong, cause } of MISFITS) {
      const checked = node.command(["deploy", "check", `order@v${wrong.version}`, "-o", "json"]);
      await assertCommandRefuses(checked, wrong.version, cause);
    }
  });

  await t.test("the command replay does the same with a program that it starts and ends", async () => {
    const worker = [process.execPath, WORKER].map((word) => `'${word}'`).join(" ");
    const command = ["replay", "--worker", worker, file, "-o", "json"];
    await node.command(command);
    await assertCommandRefuses(node.command([...command, "--as", "v3"]), 3, "step check");
    await assertCommandRefuses(node.command([...command, "--as", "v4"]), 4, "clock");
  });

  await t.test("replay of the test kit does the same", async () => {
    await replay(exported, { workflows: [order], steps });
    for (const { wrong, cause } of MISFITS) {
      const replayed = replay(exported, { workflows: [{ ...wrong, version: 1 }], steps });
      await assert.rejects(replayed, (error: Error) => assertNamesLine(error.message, wrong.version, cause));
    }
  });

  await t.test("the run moves only to a version that fits, and ends there", async () => {
    await assert.rejects(node.command(["deploy", "move", run.id, "order@v3"]), /1 run did not move/);
    await node.command(["deploy", "move", run.id, "order@v2"]);
    await run.signal(go);
    assert.deepEqual(await run.result({ unlessHeld: true }), resultOf("TypeScript", "TypeScript"));
    assert.equal((await run.describe()).version, 2);
  });
});

test("a run that Python has begun continues in TypeScript", async (t) => {
  const node = await TestNode.start(t);
  const stopPython = startPython(t, IN_PYTHON, node.env);
  const run = await beginOrder(node);
  await stopPython();
  await node.serve(firstBuild);
  await run.signal(go);
  assert.deepEqual(await run.result({ unlessHeld: true }), resultOf("Python", "TypeScript"));
});

test("a run that TypeScript has begun continues in Python", async (t) => {
  const node = await TestNode.start(t);
  const worker = await node.serve(firstBuild);
  const run = await beginOrder(node);
  await worker.stop();
  startPython(t, IN_PYTHON, node.env);
  await run.signal(go);
  assert.deepEqual(await run.result({ unlessHeld: true }), resultOf("TypeScript", "Python"));
});
