// Tests of docs/workflows/databases.md, with SQLite.

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "node:test";
import { sql } from "drizzle-orm";
import { drizzle as mysql } from "drizzle-orm/mysql-proxy";
import { getTableConfig } from "drizzle-orm/sqlite-core";
import { fromDrizzle, STEPS_TABLE_SQL } from "holdfast";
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

  const defined = getTableConfig(guide.holdfastSteps).columns.map((column) => ({
    name: column.name,
    type: column.getSQLType().replace("integer", "bigint"),
    notnull: Number(column.notNull),
    pk: Number(column.primary),
  }));
  const created = sql`SELECT name, lower(type) AS type, "notnull", pk FROM pragma_table_info('holdfast_steps')`;
  assert.deepEqual(await guide.db.all(created), defined, "drizzle-kit would change the table");
});

test("a database of MySQL is refused", () => {
  const db = mysql(async () => ({ rows: [] }));
  assert.throws(() => fromDrizzle(db, sql), /this database is MySql/);
});
