// Tests of docs/workflows/databases.md, with SQLite.

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "node:test";
import { STEPS_TABLE_SQL } from "holdfast";
import { testCluster } from "holdfast/testing";

test("orders of the outbox count once although their worker dies, and a failed one not at all", async (t) => {
  const folder = mkdtempSync(`${tmpdir()}/holdfast-test-`);
  t.after(() => rmSync(folder, { recursive: true }));
  process.env.DATABASE_URL = `file:${folder}/shop.db`;
  const guide = await import("./databases.ts");
  await guide.db.$client.executeMultiple(`${STEPS_TABLE_SQL};
    CREATE TABLE stock (sku, count); INSERT INTO stock VALUES ('tea', 5);
    CREATE TABLE outbox (id, sku); INSERT INTO outbox VALUES ('1', 'tea')`);
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: guide, steps: guide });
  await holdfast.crashWorkerAfter(guide.reserve);
  await guide.startRunsOfOutbox(holdfast);
  await holdfast.run("order-1").result();

  await holdfast.crashWorkerAfter(guide.release);
  const failing = await holdfast.start(guide.order, "order-2", ["tea", "milk"]);
  await assert.rejects(failing.result(), { code: "SOLD_OUT" });
  assert.deepEqual(await guide.db.select().from(guide.stock), [{ sku: "tea", count: 4 }]);
});
