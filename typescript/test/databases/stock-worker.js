// The worker of python/tests/databases for Drizzle and Kysely. stock_worker.py there explains it.

import { existsSync, readFileSync, rmSync } from "node:fs";
import { Client, Fail, fromDrizzle, fromKysely, once, pruneSteps, serve, step, undo, workflow } from "holdfast";
import pg from "pg";
import { z } from "zod";

const { LIBRARY, SQLITE, NAME, FOLDER, FROM_START } = process.env;
const pool = new pg.Pool({ allowExitOnIdle: true });
pool.on("error", console.error).on("connect", (connection) => connection.on("error", console.error));

async function withDrizzle() {
  const { sql } = await import("drizzle-orm");
  const { drizzle } = await import(`drizzle-orm/${SQLITE ? "libsql" : "node-postgres"}`);
  const db = drizzle(SQLITE ? `file:${SQLITE}` : pool);
  return [fromDrizzle(db, sql), (tx, text) => tx[SQLITE ? "run" : "execute"](sql.raw(text))];
}

async function withKysely() {
  const { CamelCasePlugin, Kysely, ParseJSONResultsPlugin, PostgresDialect, SqliteDialect, sql } = await import(
    "kysely"
  );
  const { default: Sqlite } = await import("libsql");
  const dialect = SQLITE ? new SqliteDialect({ database: new Sqlite(SQLITE) }) : new PostgresDialect({ pool });
  const db = new Kysely({ dialect, plugins: [new CamelCasePlugin(), new ParseJSONResultsPlugin()] });
  return [fromKysely(db, sql, SQLITE ? "sqlite" : "postgresql"), (tx, text) => sql.raw(text).execute(tx)];
}

const [database, execute] = await (LIBRARY === "drizzle" ? withDrizzle() : withKysely());

function reach(sku, point) {
  const file = `${FOLDER}/${sku}.${point}`;
  const fault = existsSync(file) ? readFileSync(file, "utf8") : "";
  rmSync(file, { force: true });
  if (fault === "fail") throw new Fail("SOLD_OUT");
  if (fault === "error") throw new Error(point);
  return fault.startsWith("SIG") ? void process.kill(0, fault) : fault;
}

const counting = (sku, name, change) => async (tx) => {
  await execute(tx, `UPDATE stock SET count = count + ${change} WHERE sku = '${sku}'`);
  const sql = reach(sku, `in-${name}`);
  if (sql) await execute(tx, sql);
  return reach(sku, "output") ? new Map() : { price: "19.90", at: new Date() };
};

const output = z.object({ price: z.string(), at: z.date() });
const options = { idleTimeout: "3s", fromStart: FROM_START !== undefined };
const take = step("take", { output }, (sku) => once(database, counting(sku, "take", -1), options));
const give = undo("give", take, ({ input }) => once(database, counting(input, "give", 1), options));
const plain = step("plain", { output }, (sku) => database.transaction(counting(sku, "plain", -1)));

async function aroundAttempt({ input, step }, next) {
  const sku = input?.input ?? input;
  reach(sku, `before-${step}`);
  await next();
  reach(sku, `after-${step}`);
}

const order = workflow(NAME, { output }, async (cx, order) => {
  if (order.outside) await pool.query(order.outside); // outside of a step
  if (order.inline) await cx.run("inline", () => pool.query(order.inline));
  const taken = await cx.step(order.plain ? plain : take, order.sku, { undo: give });
  if (order.returned) throw new Fail("RETURNED");
  return taken;
});

if (process.argv[2]) await pruneSteps(database, new Client(), { backupsKept: `${process.argv[2]}d` });
else await serve({ queue: NAME, workflows: [order], steps: [take, give, plain], aroundAttempt, ifStuck: "goOn" });
