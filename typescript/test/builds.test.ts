// The build of a worker: what the program or the environment names, or else a digest of its code.

import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { TestNode } from "./support/cluster.ts";
import { Program } from "./support/program.ts";

const PROGRAM = `
import { serve, step } from "${import.meta.resolve("holdfast")}";
import { rate } from "./rates.mjs";

await serve({ queue: "prices", steps: [step("price", () => rate)], build: process.env.OPTION });
`;

async function buildWith(t: TestContext, node: TestNode, rate: number, env = {}): Promise<string | undefined> {
  const workers = async (): Promise<{ process: string; build: string }[]> =>
    JSON.parse(await node.command(["worker", "list", "-o", "json"]));
  const before = (await workers()).map((worker) => worker.process);
  await writeFile(join(node.folder, "rates.mjs"), `export const rate = ${rate};`);
  await writeFile(join(node.folder, "worker.mjs"), PROGRAM);
  await new Program(t, join(node.folder, "worker.mjs"), { env: { ...node.env, ...env } }).printed(/connected to/);
  return (await workers()).find((worker) => !before.includes(worker.process))?.build;
}

test("a derived build changes with a file that has no step, and with nothing else", async (t) => {
  const node = await TestNode.start(t);
  const first = await buildWith(t, node, 1);
  assert.match(String(first), /^[0-9a-f]{7}$/);
  assert.equal(await buildWith(t, node, 1, { HOLDFAST_BUILD: " " }), first);
  assert.notEqual(await buildWith(t, node, 2), first);
});

test("the program names its build before the environment does", async (t) => {
  const node = await TestNode.start(t);
  assert.equal(await buildWith(t, node, 1, { HOLDFAST_BUILD: "shop/web:1.4+β\n" }), "shop/web:1.4+β");
  assert.equal(await buildWith(t, node, 1, { HOLDFAST_BUILD: "4f2a1c", OPTION: "named" }), "named");
});
