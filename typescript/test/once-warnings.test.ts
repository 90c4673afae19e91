// Mistakes around `once` that throw nothing.

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { sql } from "drizzle-orm";
import { drizzle } from "drizzle-orm/libsql";
import { fromDrizzle, once, STEPS_TABLE_SQL, setLogger, step, workflow } from "holdfast";
import { testCluster } from "holdfast/testing";

async function setUp(t: TestContext) {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-once-"));
  const db = drizzle({ connection: { url: `file:${folder}/shop.db`, concurrency: 1 } });
  t.after(() => {
    db.$client.close();
    rmSync(folder, { recursive: true });
  });
  await db.run(sql.raw(STEPS_TABLE_SQL));
  const messages: string[] = [];
  setLogger((record) => messages.push(record.message));

  const reserve = step("reserve", async (saves: boolean, attempt) => {
    if (saves) await attempt.save("job-1");
    await once(fromDrizzle(db, sql), () => 1);
    return (await attempt.saved<string>()) ?? "nothing";
  });
  const order = workflow("order", (cx, saves: boolean) => cx.step(reserve, saves));
  async function startCluster() {
    const holdfast = await testCluster(t);
    await holdfast.serve({ workflows: [order], steps: [reserve] });
    return holdfast;
  }
  return { order, startCluster, logged: () => messages.join("\n") };
}

test("a step with once has no saved value", async (t) => {
  const { order, startCluster, logged } = await setUp(t);
  const holdfast = await startCluster();
  assert.equal(await (await holdfast.start(order, "right", false)).result(), "nothing");
  assert.doesNotMatch(logged(), /has saved a value/);

  await (await holdfast.start(order, "wrong", true)).result();
  assert.match(logged(), /step reserve at .*once-warnings\.test\.ts:\d+.* has saved a value, which `once` replaces/);
});

test("a row of an earlier test is reported, unlike that of an earlier attempt", async (t) => {
  const { order, startCluster, logged } = await setUp(t);
  for (const isSecondTest of [false, true]) {
    const holdfast = await startCluster();
    await holdfast.crashWorkerAfter("reserve");
    await (await holdfast.start(order, "run", false)).result();
    assert.equal(/step reserve at .* finds a row of an earlier test/.test(logged()), isSecondTest);
  }
});
