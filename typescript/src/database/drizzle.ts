// `fromDrizzle`, and the columns of the table for a schema of Drizzle.

import { warnOnce } from "../log.ts";
import { type Database, type Tag, trusted } from "./libraries.ts";
import { isLibsqlFile, survivingBusy } from "./libsql.ts";
import { isPool, isSingleConnection, withPool } from "./node-postgres.ts";
import { inTurn } from "./turns.ts";

interface DrizzleTransaction {
  all(query: unknown): Promise<unknown[]>;
  execute(query: unknown): Promise<unknown[] | { rows: unknown[] }>;
}

/** Drizzle does not declare all of these properties. Without them, its transactions are used as they are. */
interface Drizzle<Tx> {
  transaction<T>(work: (tx: Tx) => Promise<T>): Promise<T>;
  resultKind?: string;
  dialect?: { constructor: object };
  session?: { client?: object };
  $primary?: Drizzle<Tx>;
}

/**
 * Lets {@link once} use a database of Drizzle.
 *
 * @param db What `drizzle(…)` returns.
 * @param sql The template tag that `drizzle-orm` exports.
 * @throws {TypeError} The database is neither PostgreSQL nor SQLite. Or the driver is synchronous, as better-sqlite3 is,
 *   so that its transactions cannot await anything.
 */
export function fromDrizzle<Tx>(
  db: { transaction<T>(work: (tx: Tx) => Promise<T>): Promise<T> },
  sql: Tag<unknown>,
): Database<Tx> {
  const dialect = dialectOf(db);
  const primary = (db as Drizzle<Tx>).$primary ?? db;
  return trusted({
    dialect,
    transaction: (work) => transact(primary, dialect, work),
    async query(tx, parts, values) {
      const result = await (tx as DrizzleTransaction)[dialect === "sqlite" ? "all" : "execute"](sql(parts, ...values));
      return Array.isArray(result) ? result : result.rows;
    },
  });
}

/**
 * The columns of the table of {@link once}, for a schema of Drizzle. `drizzle-kit` then creates and keeps the table.
 * Export `pgTable("holdfast_steps", stepsColumns)` from your schema, or the same with `sqliteTable`.
 *
 * @param types The types of columns, which Drizzle passes.
 */
export function stepsColumns<Column extends { primaryKey(): unknown; notNull(): unknown }>(types: {
  customType(type: { dataType(): string }): (name: string) => Column;
}): Record<"stepKey" | "runId" | "step" | "inputDigest" | "state" | "output" | "runGoneMs", Column> {
  const text = types.customType({ dataType: () => "text" });
  // In SQLite, drizzle-kit reads `bigint` as `integer`, and would copy the table at each push.
  const bigint = types.customType({ dataType: () => ("bigint" in types ? "bigint" : "integer") });
  return {
    stepKey: text("step_key").primaryKey() as Column,
    runId: text("run_id").notNull() as Column,
    step: text("step").notNull() as Column,
    inputDigest: text("input_digest").notNull() as Column,
    state: text("state").notNull() as Column,
    output: text("output"),
    runGoneMs: bigint("run_gone_ms"),
  };
}

function dialectOf<Tx>(db: Drizzle<Tx>): Database<Tx>["dialect"] {
  if (db.resultKind === "sync") {
    throw new TypeError("this driver of Drizzle has no async transactions; use drizzle-orm/libsql for SQLite");
  }
  const kind = String(Reflect.get(db.dialect?.constructor ?? {}, Symbol.for("drizzle:entityKind")));
  const [other] = /^(MySql|SingleStore|MsSql|Gel)/.exec(kind) ?? [];
  if (other) throw new TypeError(`\`once\` works with PostgreSQL and SQLite, but this database is ${other}`);
  return "all" in db ? "sqlite" : "postgresql";
}

function transact<Tx, T>(db: Drizzle<Tx>, dialect: string, work: (tx: Tx) => Promise<T>): Promise<T> {
  const { session = {} } = db;
  const client = session.client ?? db;
  const through = (value: object): Promise<T> =>
    Object.create(db, { session: { value: Object.create(session, { client: { value } }) } }).transaction(work);
  if (isPool(client)) return withPool(client, through);
  if (isLibsqlFile(client)) return inTurn(client, () => through(survivingBusy(client)));
  if (isSingleConnection(client)) {
    warnOnce(
      "Drizzle has one connection, so the steps with `once` take turns, and other queries would join their " +
        "transactions; give it a pg.Pool instead of a pg.Client",
    );
  } else if (dialect !== "sqlite") {
    return db.transaction(work);
  }
  return inTurn(client, () => db.transaction(work));
}
