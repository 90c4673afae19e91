// A worker for the tests with nginx. It does the same as deploy/nginx/tests/ledger_worker.py.

import { appendFileSync, existsSync } from "node:fs";
import { type Attempt, serve, step, stream, workflow } from "holdfast";

const stages = stream<string>("stages");
const TICK_MS = 100;

function record(attempt: Attempt, effect: string): void {
  appendFileSync(process.env.LEDGER ?? "", `${attempt.runId} ${effect} ${attempt.number}\n`);
}

const act = step("act", async (effect: string, attempt) => record(attempt, effect));

const hold = step("hold", async (gate: string, attempt) => {
  record(attempt, "hold");
  while (!existsSync(gate)) {
    record(attempt, "tick");
    const remaining = attempt.leaseRemaining();
    await attempt.sleep(TICK_MS);
    if (attempt.leaseRemaining() > remaining) record(attempt, "renewal");
  }
});

const shout = step("shout", async (text: string, attempt) => {
  record(attempt, "shout");
  return text.toUpperCase();
});

const order = workflow("order", async (cx, gate: string) => {
  await cx.step(act, "reserve");
  cx.emit(stages, "reserved");
  await cx.step(hold, gate, { atMostOnce: true });
  await cx.step(act, "ship");
  cx.emit(stages, "shipped");
});

const repeatable = workflow("repeatable", async (cx, gate: string) => await cx.step(hold, gate));

const echo = workflow("echo", async (cx, text: string) => await cx.step(shout, text));

await serve({ queue: "orders", workflows: [order, repeatable, echo], steps: [act, hold, shout] });
