// The worker of python/tests/databases for Drizzle and Kysely. stock_worker.py there explains it.

import { existsSync, readFileSync, rmSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, Fail, fromDrizzle, fromKysely, once, pruneSteps, serve, step, undo, workflow } from "holdfast";
import pg from "pg";
import { z } from "zod";

const { LIBRARY, SQLITE, NAME, FOLDER } = process.env;

function newPool(options) {
  const pool = new pg.Pool({ allowExitOnIdle: true, options }).on("error", console.error);
  return LIBRARY === "kysely" ? pool.on("connect", (connection) => connection.on("error", console.error)) : pool;
}

const pool = newPool();
const serializable = newPool("-c default_transaction_isolation=serializable");

async function withDrizzle() {
  const { sql } = await import("drizzle-orm");
  const { drizzle } = await import(`drizzle-orm/${SQLITE ? "libsql" : "node-postgres"}`);
  const url = `file:${SQLITE}`;
  const dbs = SQLITE
    ? { default: drizzle({ connection: { url, concurrency: 1, timeout: 5000 } }), hasty: drizzle(url) }
    : { default: drizzle(pool), serializable: drizzle(serializable), single: drizzle(new pg.Client()) };
  await dbs.single?.$client.on("error", console.error).connect();
  return [dbs, (db) => fromDrizzle(db, sql), (tx, text) => tx[SQLITE ? "run" : "execute"](sql.raw(text))];
}

async function withKysely() {
  const { CamelCasePlugin, Kysely, ParseJSONResultsPlugin, PostgresDialect, SqliteDialect, sql } = await import(
    "kysely"
  );
  const { default: Sqlite } = await import("libsql");
  const open = (dialect) => new Kysely({ dialect, plugins: [new CamelCasePlugin(), new ParseJSONResultsPlugin()] });
  const dbs = SQLITE
    ? { default: open(new SqliteDialect({ database: new Sqlite(SQLITE, { timeout: 5000 }) })) }
    : { default: open(new PostgresDialect({ pool })), serializable: open(new PostgresDialect({ pool: serializable })) };
  const adapt = (db) => fromKysely(db, sql, SQLITE ? "sqlite" : "postgresql");
  return [dbs, adapt, (tx, text) => sql.raw(text).execute(tx)];
}

const [dbs, adapt, execute] = await (LIBRARY === "drizzle" ? withDrizzle() : withKysely());

/** Each call has a `Database` of its own, as in a program that creates it in the step. */
function databaseOf(setup) {
  const database = adapt(dbs[setup] ?? dbs.default);
  if (setup === "autocommit") return { ...database, transaction: (work) => work(dbs.default) };
  return setup === "manual" ? { ...database } : database;
}

async function reach(sku, point) {
  const file = `${FOLDER}/${sku}.${point}`;
  const fault = existsSync(file) ? readFileSync(file, "utf8") : "";
  if (fault) rmSync(file);
  if (fault === "fail") throw new Fail("SOLD_OUT");
  if (fault === "error") throw new Error(point);
  if (fault === "hang") await sleep(3_600_000);
  return fault === "SIGSTOP" ? void process.kill(0, fault) : fault;
}

const counting = (sku, name, change) => async (tx) => {
  await execute(tx, `UPDATE stock SET count = count + ${change} WHERE sku = '${sku}'`);
  const sql = await reach(sku, `in-${name}`);
  if (sql) await execute(tx, sql);
  return (await reach(sku, "output")) ? new Map() : { count: -change, price: "19.90", at: new Date() };
};

async function countOnce(sku, name, change) {
  const [setup] = sku.split("-");
  const fromStart = existsSync(`${FOLDER}/${sku}-from-start`);
  const options = { fromStart, idleTimeout: setup === "impatient" ? "1s" : "30s" };
  await reach(sku, `before-${name}`);
  try {
    const receipt = await once(databaseOf(setup), counting(sku, name, change), options);
    await reach(sku, `after-${name}`);
    return receipt;
  } catch (error) {
    if (await reach(sku, "after-busy")) await writeAsProgram(sku, dbs[setup]);
    throw error;
  }
}

async function writeAsProgram(sku, db) {
  let sql = "";
  for (; !sql; sql = await reach(sku, "program")) await sleep(10);
  await execute(db, sql);
}

const output = z.object({ count: z.number(), price: z.string(), at: z.date() });
const take = step("take", { output }, (sku) =>
  countOnce(sku, "take", -1).catch((error) => {
    if (!(error instanceof Fail && sku.startsWith("catching"))) throw error;
    return { count: 1, price: "0", at: new Date() };
  }),
);
const give = undo("give", take, ({ input, output }) => countOnce(input, "give", output?.count ?? 100));
const addOne = step("add-one", async ({ input }) => void (await countOnce(input, "give", 1)));
const plain = step("plain", { output }, async (sku) => {
  await reach(sku, "before-plain");
  const receipt = await databaseOf("default").transaction(counting(sku, "plain", -1));
  await reach(sku, "after-plain");
  return receipt;
});

const order = workflow(NAME, { output: output.nullable() }, async (cx, { sku, ...order }) => {
  let taken = null;
  if (order.outside) await pool.query(order.outside); // outside of a step
  if (order.inline) await cx.run("inline", () => pool.query(order.inline));
  if (order.added) {
    await cx.addUndo(addOne, sku);
  } else if (order.keys) {
    const code = () => once(databaseOf("default"), async (tx) => void (await counting(sku, "take", -1)(tx)));
    for (const key of order.keys) await cx.run(`loop-${sku}`, code, { keyName: key ?? undefined });
  } else {
    taken = await cx.step(order.plain ? plain : take, sku, { undo: give, retry: { delay: "20ms", factor: 1 } });
  }
  if (order.waits) await cx.sleep("1h");
  if (order.returned) throw new Fail("RETURNED");
  return taken;
});

if (process.argv[2]) {
  await pruneSteps(databaseOf("default"), new Client(), { backupsKept: `${process.argv[2]}d` });
} else {
  await serve({ queue: NAME, workflows: [order], steps: [take, give, addOne, plain], ifStuck: "goOn" });
}
await dbs.single?.$client.end();
