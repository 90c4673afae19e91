// The table of committed steps, and its statements. python/holdfast/_database/table.py has the same ones.

import { causesOf, isError, textOf } from "../source-lines.ts";
import type { Database } from "./libraries.ts";
import { inTurn } from "./turns.ts";

/** Creates the table that {@link once} needs, in PostgreSQL or SQLite. Put it into a migration. */
export const STEPS_TABLE_SQL: string = `CREATE TABLE holdfast_steps (
  step_key text NOT NULL PRIMARY KEY,
  run_id text NOT NULL,
  step text NOT NULL,
  input_digest text NOT NULL,
  state text NOT NULL,
  output text,
  run_gone_ms bigint
)`;

/**
 * The update changes nothing, but it locks and returns a row that exists. Each returned name is one word, because a
 * plugin may turn names into camel case. The output has a prefix, because another one parses what looks like JSON.
 */
const claim = (before: string, name: string, after: string) => `
INSERT INTO holdfast_steps (step_key, run_id, step, input_digest, state)
SELECT :key, :runId, :step, :digest, :claim WHERE ${before}
ON CONFLICT (step_key) DO UPDATE SET state = holdfast_steps.state
RETURNING step, input_digest AS digest, state, '=' || output AS output, run_gone_ms AS gone, ${name} AS name, ${after}`;

/** These settings end with the transaction. The wait for another attempt is short, because it cannot be interrupted. */
const SETTINGS = `
set_config('holdfast.claim', :claim, true)
|| set_config('idle_in_transaction_session_timeout', :idleMs, true)
|| set_config('holdfast.lock_timeout', current_setting('lock_timeout'), true)
|| set_config('lock_timeout', '2s', true) IS NOT NULL`;
const OWN_LOCK_TIMEOUT = "set_config('lock_timeout', current_setting('holdfast.lock_timeout'), true)";
/** The code of the step may change the search path before the last statement. */
const FULL_NAME = "(pg_identify_object(CAST('pg_class' AS regclass), CAST('holdfast_steps' AS regclass), 0)).identity";

export const IS_SAME_TRANSACTION = "current_setting('holdfast.claim', true) = :claim";
const finish = (isSameTransaction: string) => (table: string) =>
  `
UPDATE ${table} SET state = :state, output = :output
WHERE step_key = :key AND state = :found AND ${isSameTransaction} RETURNING state`;

export const CLAIM = {
  postgresql: claim(SETTINGS, FULL_NAME, OWN_LOCK_TIMEOUT),
  sqlite: claim("true", "'holdfast_steps'", "NULL"),
};
export const FINISH = { postgresql: finish(IS_SAME_TRANSACTION), sqlite: finish("true") };
export const UNCLAIM = "DELETE FROM holdfast_steps WHERE step_key = :key AND state = :claim RETURNING state";

export const NEXT_ROWS =
  "SELECT step_key AS key, run_id AS run, run_gone_ms AS gone FROM holdfast_steps WHERE step_key > :key ORDER BY 1 LIMIT 500";
export const MARK_GONE = "UPDATE holdfast_steps SET run_gone_ms = :nowMs WHERE step_key = :key RETURNING state";
export const DELETE = "DELETE FROM holdfast_steps WHERE step_key = :key RETURNING state";

export type Query = <Row>(sql: string, values: Record<string, unknown>) => Promise<Row[]>;

/** Those of SQLite take turns, because a driver that waits for a lock blocks the thread of the lock's owner. */
export function inTransaction<Tx, T>(database: Database<Tx>, work: (query: Query, tx: Tx) => Promise<T>): Promise<T> {
  const begin = () => database.transaction((tx) => work(queryIn(database, tx), tx));
  return database.dialect === "sqlite" ? inTurn(database, begin) : begin();
}

function queryIn<Tx>(database: Database<Tx>, tx: Tx): Query {
  return async <Row>(sql: string, named: Record<string, unknown>) => {
    const parts = sql.split(/:\w+/);
    const values = sql.match(/(?<=:)\w+/g)?.map((name) => named[name]) ?? [];
    try {
      return (await database.query(tx, Object.assign(parts, { raw: [...parts] }), values)) as Row[];
    } catch (error) {
      if (!causesOf(error).some(isMissingTable)) throw withoutValues(error);
      throw new Error(`the table of \`once\` is missing; add a migration: ${STEPS_TABLE_SQL.replace(/\s+/g, " ")}`);
    }
  };
}

/** Libraries and servers add the parameters to their errors, and a codec may have to hide the output. */
function withoutValues(error: unknown): Error {
  const cause = causesOf(error).at(-1);
  const [firstLine] = textOf(isError(cause) ? cause.message : cause).split("\n");
  const code = isError(cause) && "code" in cause ? { code: cause.code } : {};
  return Object.assign(new Error(`a statement of \`once\` has failed: ${firstLine}`), code);
}

function isMissingTable(error: unknown): boolean {
  return isError(error) && (error.message.includes("no such table") || ("code" in error && error.code === "42P01"));
}
