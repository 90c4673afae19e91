// The notices that a workflow gets about runs in trouble.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { type TroubleNotice, troubleNotices, workflow } from "holdfast";
import { testCluster } from "holdfast/testing";
import { z } from "zod";
import { refuse } from "./support/shared-cluster.ts";

const failing = workflow("failing", (cx) => cx.step(refuse, "NO"));
const sleeping = workflow("sleeping", (cx) => cx.sleep("1d"));
const greet = workflow("greet", { input: z.string() }, async (_cx, name) => name);
const report = workflow("report", { input: troubleNotices, output: troubleNotices }, async (_cx, notices) => notices);

async function setUp(t: TestContext) {
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [failing, sleeping, greet, report], steps: [refuse] });
  async function notices(): Promise<TroubleNotice[]> {
    await holdfast.advance("1m");
    const runs = await holdfast.runs({ workflow: report });
    return (await Promise.all(runs.map(({ id }) => holdfast.run(report, id).result()))).flat();
  }
  return { holdfast, notices };
}

test("a notice has exactly the fields of its type, even with an attribute that a number cannot hold", async (t) => {
  const { holdfast, notices } = await setUp(t);
  await holdfast.onTrouble(report);
  // Only clients in other languages can set such an attribute.
  const attributes = { customer: "ada", account: 1e18 };
  const start = { workflow: "failing", id: "run-1", input: "null", if_ended: "reject", attributes } as const;
  await holdfast.pipe.call({ client: { call: { start } } });
  const expected: TroubleNotice = {
    run_id: "run-1",
    generation: 1,
    workflow: "failing",
    version: 1,
    status: "failed",
    at_unix_ms: Date.parse("2026-01-01"),
    step: "refuse",
    code: "NO",
    message: "as demanded",
    attributes: { customer: "ada", account: 10n ** 18n },
  };
  assert.deepEqual(await notices(), [expected]);
});

for (const way of ["names one workflow", "exempts the other workflow"]) {
  test(`a handler gets only some notices if the test ${way}`, async (t) => {
    const { holdfast, notices } = await setUp(t);
    if (way === "names one workflow") {
      await holdfast.onTrouble(report, { workflow: sleeping });
    } else {
      await holdfast.onTrouble("report");
      await holdfast.onTrouble("none", { workflow: "failing" });
    }
    await holdfast.start(failing, "run-1");
    await holdfast.start(sleeping, "run-2", undefined, { timeout: "1s" });
    const seen = (await notices()).map(({ run_id, status, step }) => [run_id, status, step]);
    assert.deepEqual(seen, [["run-2", "timed_out", null]]);
  });
}

test("a handler that would never get a notice is refused", async (t) => {
  const { holdfast } = await setUp(t);
  await assert.rejects(holdfast.onTrouble("unknown"), { kind: "not_found" });
  await assert.rejects(holdfast.onTrouble(report, { workflow: "unknown" }), { kind: "not_found" });
  await assert.rejects(holdfast.onTrouble(greet), /has to be a list of notices/);
  await assert.rejects(holdfast.onTrouble(refuse as never), TypeError);
});
