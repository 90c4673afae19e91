// Plays a load of tests/budgets/src/loads.rs with the TypeScript SDK, for `scripts/test/budgets`: `loads.ts LOAD SIZE`.

import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { entity, type Run, request, step, workflow } from "holdfast";
import { testCluster } from "holdfast/testing";

const gate = new EventEmitter();
const echo = step("echo", (number: number) => number);
const block = step("block", async () => {
  gate.emit("blocked");
  await once(gate, "open");
});
const steps = workflow("steps", async (cx, count: number) => {
  let total = 0;
  for (let number = 0; number < count; number++) total += await cx.step(echo, 1);
  return total;
});
const blocker = workflow("blocker", async (cx) => await cx.step(block));
const add = request<number, number>("add");
const counter = entity("counter", {
  state: () => ({ count: 0 }),
  handlers: { add: (_cx, state, amount: number) => (state.count += amount) },
});

const cluster = await testCluster();

function padded(number: number): string {
  return String(number).padStart(4, "0");
}

async function sendEvent(number: number): Promise<void> {
  const overlap = { debounce: "1h", maxWait: "2h" } as const;
  const run = await cluster.start(steps, `key~${padded(number)}`, 1, { serialKey: "key", overlap });
  assert.equal(run.id, "key~0000");
}

/** Returns the last run that has to complete. */
async function play(load: string | undefined, size: number): Promise<Run<number> | undefined> {
  const numbers = Array.from({ length: size }, (_, index) => index + 1);
  let lastRun: Run<number> | undefined;
  switch (load) {
    case "step":
      return await cluster.start(steps, "run", size);
    case "request":
      for (const number of numbers) assert.equal(await cluster.entity(counter, "counter").request(add, 1), number);
      return undefined;
    case "event":
      for (const number of numbers) await sendEvent(number);
      return undefined;
    case "backlog":
      await Promise.all([once(gate, "blocked"), cluster.start(blocker, "blocker")]);
      for (const number of numbers) lastRun = await cluster.start(steps, `run-${padded(number)}`, 1);
      gate.emit("open");
      return lastRun;
    default:
      throw new Error(`there is no load ${load}`);
  }
}

const [load, size] = process.argv.slice(2);
await cluster.serve({ workflows: [steps, blocker, counter], steps: [echo, block], name: "worker", capacity: 1 });
await cluster.entity(counter, "counter").request(add, 0);
await sendEvent(0);
await cluster.advance();
await cluster.control({ take_traffic: {} });
const lastRun = await play(load, Number(size));
await cluster.advance();
console.log(JSON.stringify(await cluster.control({ take_traffic: {} })));
await lastRun?.result();
// After another run, the host has sent all frames of the load.
await (await cluster.start(steps, "last", 1)).result();
await cluster.close();
