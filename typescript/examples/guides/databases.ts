// The code of docs/workflows/databases.md: a stock that each order counts down once.

import { eq, sql } from "drizzle-orm";
import { drizzle } from "drizzle-orm/libsql";
import { integer, sqliteTable, text } from "drizzle-orm/sqlite-core";
import { type Client, Fail, fromDrizzle, once, step, stepsColumns, undo, workflow } from "holdfast";

export const stock = sqliteTable("stock", { sku: text().primaryKey(), count: integer().notNull() });
export const outbox = sqliteTable("outbox", { id: text().primaryKey(), sku: text().notNull() });
export const holdfastSteps = sqliteTable("holdfast_steps", stepsColumns); // or pgTable

const url = process.env.DATABASE_URL ?? "file:shop.db";
export const db = drizzle({ connection: { url, concurrency: 1, timeout: 5000 } });

const database = fromDrizzle(db, sql);

export const reserve = step("reserve", (sku: string) =>
  once(database, async (tx) => {
    const count = sql`${stock.count} - 1`;
    const [row] = await tx.update(stock).set({ count }).where(eq(stock.sku, sku)).returning();
    if (!row || row.count < 0) throw new Fail("SOLD_OUT"); // rolls back
    return row.count;
  }),
);

export const release = undo("release", reserve, ({ input: sku }) =>
  once(database, async (tx) => {
    const count = sql`${stock.count} + 1`;
    await tx.update(stock).set({ count }).where(eq(stock.sku, sku));
  }),
);

export const order = workflow("order", async (cx, skus: string[]) => {
  for (const sku of skus) await cx.step(reserve, sku, { undo: release });
});

export async function startRunsOfOutbox(client: Client): Promise<void> {
  for (const { id, sku } of await db.select().from(outbox).limit(100)) {
    await client.start(order, `order-${id}`, [sku]);
    await db.delete(outbox).where(eq(outbox.id, id));
  }
}
