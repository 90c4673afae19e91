// `Database`: the transactions of any library behind one interface, and its form for Kysely.

/** What {@link once} needs of a library for SQL. {@link fromDrizzle} and {@link fromKysely} create one. */
export interface Database<Tx> {
  /** Decides the SQL of the statements. */
  readonly dialect: "postgresql" | "sqlite";
  /**
   * Runs a function in a transaction, on a connection that nothing else uses meanwhile. It commits if the function
   * returns, and rolls back if it throws.
   */
  transaction<T>(work: (tx: Tx) => Promise<T>): Promise<T>;
  /** Executes a statement, which is given as the parts of a tagged template. It returns each row as an object. */
  query(tx: Tx, parts: TemplateStringsArray, values: unknown[]): Promise<unknown[]>;
}

export type Tag<Query> = (parts: TemplateStringsArray, ...values: unknown[]) => Query;

const knownToBegin = new WeakSet<object>();

/** Notes that the transactions of a database are real ones, which saves a statement. */
export function trusted<Tx>(database: Database<Tx>): Database<Tx> {
  knownToBegin.add(database);
  return database;
}

export function isTrusted(database: object): boolean {
  return knownToBegin.has(database);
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
  return trusted({
    dialect,
    transaction: (work) => db.transaction().execute(work),
    query: async (tx, parts, values) => (await sql(parts, ...values).execute(tx)).rows,
  });
}
