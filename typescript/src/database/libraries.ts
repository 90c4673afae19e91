// `Database`: the transactions of any library behind one interface, and its forms for Drizzle and Kysely.

/** What {@link once} needs of a library for SQL. {@link fromDrizzle} and {@link fromKysely} create one. */
export interface Database<Tx> {
  /** Decides the SQL of the statements. */
  readonly dialect: "postgresql" | "sqlite";
  /** Runs a function in a transaction. It commits if the function returns, and rolls back if it throws. */
  transaction<T>(work: (tx: Tx) => Promise<T>): Promise<T>;
  /** Executes a statement, which is given as the parts of a tagged template. It returns each row as an object. */
  query(tx: Tx, parts: TemplateStringsArray, values: unknown[]): Promise<unknown[]>;
}

type Tag<Query> = (parts: TemplateStringsArray, ...values: unknown[]) => Query;

interface DrizzleTransaction {
  all(query: unknown): Promise<unknown[]>;
  execute(query: unknown): Promise<unknown[] | { rows: unknown[] }>;
}

/**
 * Lets {@link once} use a database of Drizzle.
 *
 * @param db What `drizzle(…)` returns.
 * @param sql The template tag that `drizzle-orm` exports.
 * @throws {TypeError} The driver is synchronous, as better-sqlite3 is. Its transactions cannot await anything.
 */
export function fromDrizzle<Tx>(
  db: { transaction<T>(work: (tx: Tx) => Promise<T>): Promise<T> },
  sql: Tag<unknown>,
): Database<Tx> {
  if ("resultKind" in db && db.resultKind === "sync") {
    throw new TypeError("this driver of Drizzle has no async transactions; use drizzle-orm/libsql for SQLite");
  }
  const dialect = "all" in db ? "sqlite" : "postgresql";
  return {
    dialect,
    transaction: (work) => db.transaction(work),
    async query(tx, parts, values) {
      const result = await (tx as DrizzleTransaction)[dialect === "sqlite" ? "all" : "execute"](sql(parts, ...values));
      return Array.isArray(result) ? result : result.rows;
    },
  };
}

/**
 * Lets {@link once} use a database of Kysely.
 *
 * @param db An instance of `Kysely`.
 * @param sql The template tag that `kysely` exports.
 * @param dialect The kind of the database.
 */
export function fromKysely<Tx>(
  db: { transaction(): { execute<T>(work: (tx: Tx) => Promise<T>): Promise<T> } },
  sql: Tag<{ execute(tx: NoInfer<Tx>): Promise<{ rows: unknown[] }> }>,
  dialect: "postgresql" | "sqlite",
): Database<Tx> {
  return {
    dialect,
    transaction: (work) => db.transaction().execute(work),
    query: async (tx, parts, values) => (await sql(parts, ...values).execute(tx)).rows,
  };
}
