// What steps meet in applications: child processes, a small heap, loggers and plain JavaScript.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { appendFile, existsSync, readFileSync } from "node:fs";
import { Writable } from "node:stream";
import { after, describe, type TestContext, test } from "node:test";
import { step, workflow } from "holdfast";
import { testCluster } from "holdfast/testing";
import { pino } from "pino";
import { z } from "zod";
import { TestNode, until } from "./support/cluster.ts";
import { Program } from "./support/program.ts";

const node = await TestNode.start({ after });
const WORKER = new URL("applications/worker.js", import.meta.url);

async function serve(t: TestContext, queue: string, runs: number, input: unknown = "") {
  // The second flag is the default of Node.js on a large machine.
  const flags = ["--max-old-space-size=192", "--max-semi-space-size=64"];
  const worker = new Program(t, WORKER, { args: [queue, `${node.folder}/${queue}`], env: node.env, flags });
  await worker.printed(/connected to/);
  const job = workflow<unknown, unknown>(queue);
  for (let nth = 0; nth < runs; nth++) await node.client.start(job, `${queue}-${nth}`, input);
  return worker;
}

// The first two tests wait for a minute. The others run meanwhile, one after the other.
describe("a worker", { concurrency: 3 }, () => {
  for (const queue of ["awaiting", "blocking"]) {
    test(`that ends for a step that is ${queue} kills its child processes`, async (t) => {
      const worker = await serve(t, queue, 1);
      await worker.ended;
      assert.ok(existsSync(`${node.folder}/${queue}`));
      execFileSync("flock", ["--wait", "10", `${node.folder}/${queue}`, "true"]);
    });
  }

  test("without a capacity takes no more runs than its heap holds", async (t) => {
    const worker = await serve(t, "render", 50);
    const isDone = async () => (await node.client.runs({ workflow: "render", status: "completed" })).length === 50;
    await until(async () => worker.child.signalCode || (await isDone()));
    assert.doesNotMatch(worker.output, /out of memory/);
  });

  test("does not fill its heap with large runs that wait for a retry", async (t) => {
    const worker = await serve(t, "upload", 150, "x".repeat(200_000));
    const allWait = async () => (await node.client.runs({ workflow: "upload", retrying: true })).length === 150;
    await until(async () => worker.child.signalCode || (await allWait()));
    assert.doesNotMatch(worker.output, /out of memory/);
  });
});

test("a logger with a destination of the program goes on after a workflow has used it", async (t) => {
  const file = `${node.folder}/log`;
  const logger = pino(new Writable({ write: (line, _, done) => appendFile(file, line, done) }));
  const logging = workflow("logging", async () => logger.info("inside"));
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [logging] });
  await (await holdfast.start(logging, "run")).result();
  logger.info("outside");
  await until(() => existsSync(file) && /inside.*outside/s.test(readFileSync(file, "utf8")));
});

test("code gets the schemas of its declaration, and a number stands for its digits in a key", async (t) => {
  const declared = step("next-day", { input: z.date(), output: z.date() });
  // biome-ignore lint/suspicious/noExplicitAny: as in JavaScript
  const code = step("next-day", (day: any): any => new Date(day.getTime() + 86_400_000));
  const plan = workflow("plan", async (cx) =>
    (await cx.step(declared, new Date(0), { limit: 7 as never })).getUTCDate(),
  );
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [plan], steps: [code] });
  const run = await holdfast.start(plan, "run", undefined, { serialKey: 42 as never, tenant: 9 });
  assert.equal(await run.result(), 2);
  assert.equal((await holdfast.runs({ tenant: 9 }))[0]?.serialKey, "42");
  assert.deepEqual(await holdfast.runs({ tenant: 8 }), []);
});
