// Steps and undos with `once`, whose rows the release writes and a later one has to find.
//
// The SQLite database is in the folder OUTSIDE, which is kept with the data. python/stock.py has the same orders.

import assert from "node:assert/strict";
import { type SQL, sql } from "drizzle-orm";
import { drizzle } from "drizzle-orm/libsql";
import { Fail, fromDrizzle, NotYet, once, STEPS_TABLE_SQL, signal, step, undo, workflow, yesOrNo } from "holdfast";
import { z } from "zod";
import { client, isBeginning, PATIENTLY, play, until, untilPolling, YEARS } from "./phase.ts";

/** For each order: the state of its row in the release, how its run ends, and what it has written by then. */
const ORDERS = [
  { name: "committed", states: ["done"], status: "completed", moves: ["reserved"] },
  { name: "from-start", states: ["done"], status: "completed", moves: ["reserved"] },
  { name: "cancelled", states: ["done"], status: "cancelled", moves: ["reserved", "released"] },
  { name: "waits", states: ["done"], status: "failed", moves: ["reserved", "released"] },
  { name: "undoing", states: ["undone"], status: "failed", moves: ["reserved", "released"] },
  { name: "rolled-back", states: [], status: "cancelled", moves: [] },
];

/** A row has a digest of this input, and the output in the same form as a journal. */
const Order = z.object({ name: z.string(), customer: z.string(), cents: z.bigint() });
const schemas = { input: Order, output: Order };
const go = signal("go", yesOrNo);
const db = drizzle(`file:${process.env.OUTSIDE}/typescript.db`);
const database = fromDrizzle(db, sql);

const move = (name: string, what: string) => sql`INSERT INTO moves VALUES (${name}, ${what})`;
const failsLater = (name: string) => name === "waits" || name === "undoing";

async function hangInRelease(): Promise<void> {
  if (isBeginning) await new Promise(() => {});
}

const reserve = step("reserve", schemas, async ({ name, cents }) => {
  const reserved = await once(
    database,
    async (tx) => {
      await tx.run(move(name, "reserved"));
      if (name === "rolled-back") throw new NotYet(YEARS);
      return { name, customer: isBeginning ? "written by the release" : "written again", cents: 2n * cents };
    },
    { fromStart: name === "from-start" },
  );
  if (!failsLater(name)) await hangInRelease();
  return reserved;
});

const release = undo("release", reserve, async ({ input }) => {
  await once(database, async (tx) => {
    await tx.run(move(input.name, "released"));
  });
  await hangInRelease();
});

const place = workflow("stock-in-typescript", schemas, async (cx, order) => {
  const reserved = await cx.step(reserve, order, { undo: release });
  if (order.name === "waits") await cx.wait(go, { ask: "Is it paid?" });
  if (failsLater(order.name)) throw new Fail("NOT_PAID");
  return reserved;
});

const runOf = (name: string) => client.run(place, `${place.name}-${name}`);
const select = async (query: SQL) => (await db.all<{ value: string }>(query)).map(({ value }) => value);
const statesOf = (name: string) => select(sql`SELECT state AS value FROM holdfast_steps WHERE run_id = ${runOf(name).id}`);

async function begin(): Promise<void> {
  await db.run(sql.raw(STEPS_TABLE_SQL));
  await db.run(sql`CREATE TABLE moves (name text, what text)`);
  for (const { name, states } of ORDERS) {
    await client.start(place, runOf(name).id, { name, customer: "Zoë", cents: 1050n });
    await until(async () => (await statesOf(name)).join() === states.join());
  }
  await until(async () => (await client.waits(runOf("waits").id)).length > 0);
  await untilPolling(runOf("rolled-back"));
}

async function finish(): Promise<void> {
  await runOf("waits").signal(go, true);
  for (const { name, status, moves } of ORDERS) {
    await until(async () => (await runOf(name).status()) === status);
    assert.deepEqual(await select(sql`SELECT what AS value FROM moves WHERE name = ${name} ORDER BY rowid`), moves);
    assert.deepEqual(await statesOf(name), [status === "completed" ? "done" : "undone"]);
    if (status !== "completed") continue;
    assert.deepEqual(await runOf(name).result(PATIENTLY), { name, customer: "written by the release", cents: 2100n });
  }
}

if (!isBeginning) {
  for (const name of ["cancelled", "rolled-back"]) await runOf(name).cancel("no worker has continued it yet");
}
await play({ queue: "typescript-stock", workflows: [place], steps: [reserve, release] }, { begin: [begin], finish: [finish] });
