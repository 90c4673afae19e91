// Code as people first write it works, or its error names the mistake and the fix.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Fail, setLogger, step, stream, undo, view, workflow } from "holdfast";
import { testCluster } from "holdfast/testing";
import { z } from "zod";

setLogger(() => {});

const order = workflow("order", { input: z.object({ cents: z.int() }) }, async (cx, { cents }) => {
  cx.publish(view<string>("stage"), "packed");
  cx.emit(stream<string>("events"), "packed");
  return cents;
});

test("an error in a workflow is no panic, and names Fail", async (t) => {
  const check = workflow("check", async () => {
    throw new RangeError("the cart is empty");
  });
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [check] });
  await assert.rejects(holdfast.execute(check, "run"), /function failed 3 times: .*is empty .*throw a Fail/);
});

test("a start without its run ID says so", async (t) => {
  const holdfast = await testCluster(t);
  // @ts-expect-error: the ID is missing
  await assert.rejects(holdfast.start(order, { cents: 5 }), /write the ID and then the input/);
  // @ts-expect-error: the input is missing
  await assert.rejects(holdfast.start(order, "5"), /has an ID but no input/);
});

test("an undo that reads the output of a failed step learns why there is none", async (t) => {
  const charge = step("charge", (): { id: string } => {
    throw new Fail("DECLINED", "no funds");
  });
  const refund = undo("refund", charge, ({ output }) => (output as { id: string }).id);
  const buy = workflow("buy", (cx) => cx.step(charge, undefined, { undo: refund }));
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [buy], steps: [charge, refund] });
  const run = await holdfast.start(buy, "run");
  await holdfast.advance();
  assert.match((await run.failedAttempts()).at(-1)?.message ?? "", /an undo also runs if its step has failed/);
});

test("the pause after the last attempt names the policy that fails", async (t) => {
  const down = () => Promise.reject(new Error("down"));
  const patient = workflow("patient", (cx) => cx.run("call", down, { retry: { maxAttempts: 3 } }));
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [patient] });
  await assert.rejects(holdfast.execute(patient, "run"), { kind: "held", message: /add onGiveUp: "fail"/ });
});

test("a name stands for a workflow, a view and a stream", async (t) => {
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [order] });
  const run = await holdfast.start("order", "order-1", { cents: 5 });
  assert.deepEqual([await run.result(), await holdfast.execute("order", "order-2", { cents: 6 })], [5, 6]);
  assert.equal(await run.view("stage"), "packed");
  const seen: unknown[] = [];
  for await (const stage of run.watch("stage")) seen.push(stage);
  for await (const { pieces } of run.read("events")) seen.push(pieces);
  assert.deepEqual(seen, ["packed", ["packed"]]);
});

test("failAfter takes the name of a function of cx.run", async (t) => {
  const mail = t.mock.fn(() => {});
  const inline = workflow("inline", (cx) => cx.run("mail", mail));
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [inline] });
  await holdfast.failAfter("mail");
  await holdfast.execute(inline, "run");
  assert.equal(mail.mock.callCount(), 2);
});
