// A worker for tests under faults. Its workflow `order` uses most kinds of operations, and checks their results.

import { spawn } from "node:child_process";
import { inspect, isDeepStrictEqual } from "node:util";
import { ChildFailed, Fail, type Step, serve, signal, step, undo, view, WaitTimedOut, workflow } from "holdfast";
import { reportEffect } from "../../examples/report-effect.ts";

const stage = view<string>("stage");
const never = signal<boolean>("never");
// Faults strike while steps run only if steps take some time.
const STEP_MS = 50;

const act = step("act", async (effect: string, attempt) => {
  await reportEffect(attempt, effect);
  await attempt.sleep(STEP_MS);
  return effect;
});

// This step blocks the event loop, as one that computes does.
const actAndBlock = step("act-and-block", async (effect: string, attempt) => {
  await reportEffect(attempt, effect);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, STEP_MS);
  return effect;
});

const revert = undo("revert", act, ({ input }, attempt) => reportEffect(attempt, `undo of ${input}`));

const hang = step("hang", async (_: null, attempt) => {
  await attempt.sleep("1d");
  return "never";
});

const parcel = workflow("parcel", async (cx, isLost: boolean) => {
  const label = await cx.step(act, "label", { undo: revert });
  if (isLost) throw new Fail("LOST", "the parcel is lost");
  return label;
});

const order = workflow("order", async (cx) => {
  // A replay with another value would not fit the journal.
  const charge = `charge ${cx.uuid()}`;
  expect(await cx.step(act, charge, { undo: revert }), charge);

  const sent: string[] = [];
  const send = async (by: Step<string, string>, effect: string) => sent.push(await cx.step(by, effect));
  await Promise.all([send(act, "mail"), send(actAndBlock, "text")]);
  expect(sent.toSorted(), ["mail", "text"]);

  // The same holds for a replay in which the two steps end in another order.
  const reserve = `reserve after ${sent[0]}`;
  const mark = await cx.mark();
  expect(await cx.step(act, reserve, { undo: revert }), reserve);
  await cx.undoTo(mark);

  cx.publish(stage, "waiting");
  await cx.sleep(100);
  const waited = await cx.wait(never, { timeout: 100 }).catch((error) => {
    if (error instanceof WaitTimedOut) return "timed out";
    throw error;
  });
  expect(waited, "timed out");
  expect(await cx.race(cx.step(hang, null), (cx) => cx.step(act, "quote")), "quote");

  const items = ["item 1", "item 2", "item 3"];
  expect(await cx.map(act, items, { maxInFlight: 2 }), items);

  const isLost = cx.random() < 0.5;
  const delivered = await cx.child(parcel, isLost).catch((error) => {
    if (error instanceof ChildFailed && error.code === "LOST") return "nothing";
    throw error;
  });
  expect(delivered, isLost ? "nothing" : "label");
});

// The guest stands still for longer than a lease lasts, while its host goes on renewing the leases.
const freeze = step("freeze", async (_: null, attempt) => {
  await reportEffect(attempt, "freeze");
  if (attempt.number > 1) return;
  spawn("sh", ["-c", "sleep 7; kill -CONT 0"], { stdio: "ignore" }); // 0 is the process group of this worker
  process.kill(process.pid, "SIGSTOP");
  await attempt.sleep(STEP_MS);
});

const frozen = workflow("frozen", async (cx) => {
  await Promise.all([cx.step(act, "charge"), cx.step(freeze, null)]);
  expect(await cx.step(act, "ship"), "ship");
});

// This has a bug on purpose: each attempt has another key, so a repeated step charges twice.
const chargeCarelessly = step("charge-carelessly", async (_: null, attempt) => {
  await reportEffect(attempt, "charge", crypto.randomUUID());
});

const careless = workflow("careless", async (cx) => await cx.step(chargeCarelessly, null));

/** The harness counts a run that fails with this code as a violation of S31. */
function expect<T>(result: T, expected: T): void {
  if (isDeepStrictEqual(result, expected)) return;
  throw new Fail("WRONG_RESULT", `the workflow got ${inspect(result)} instead of ${inspect(expected)}`);
}

await serve({
  queue: "orders",
  workflows: [order, parcel, frozen, careless],
  steps: [act, actAndBlock, revert, hang, freeze, chargeCarelessly],
});
