// The transaction that `once` gives to its code has the types of its library.

import { sql as drizzleSql } from "drizzle-orm";
import type { NodePgDatabase } from "drizzle-orm/node-postgres";
import { pgTable } from "drizzle-orm/pg-core";
import { fromDrizzle, fromKysely, once, stepsColumns } from "holdfast";
import { type Kysely, sql } from "kysely";

export const holdfastSteps = pgTable("holdfast_steps", stepsColumns);

export function withKysely(db: Kysely<{ stock: { count: number } }>): Promise<{ count: number }[]> {
  return once(fromKysely(db, sql, "postgresql"), (tx) => tx.selectFrom("stock").selectAll().execute());
}

export function withDrizzle(db: NodePgDatabase): Promise<number | null> {
  return once(fromDrizzle(db, drizzleSql), async (tx) => (await tx.execute("DELETE FROM stock")).rowCount);
}
