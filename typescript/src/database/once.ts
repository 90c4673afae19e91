// `once`, which runs the code of a step or an undo in a transaction with its row.

import { context, refuseInWorkflow } from "../context.ts";
import { type Duration, ms } from "../duration.ts";
import { Unsure } from "../errors.ts";
import { refuseUnknown } from "../options.ts";
import { causesOf, describe, isError } from "../source-lines.ts";
import { Claim } from "./claim.ts";
import type { Database } from "./libraries.ts";
import { CLAIM, inTransaction } from "./table.ts";

/**
 * Makes a step or an undo commit once in PostgreSQL or SQLite, however often it is attempted. Return its result from
 * the function of the step.
 *
 * The transaction also stores the output, in the table of {@link STEPS_TABLE_SQL}. A later attempt returns this output.
 * Any error rolls the transaction back. Outside of a step, the code only gets a transaction.
 *
 * In an undo, read `output` inside of `once`. If only the row has it, the undo is called again with it.
 *
 * @param database See {@link fromDrizzle} and {@link fromKysely}.
 * @param code Gets the transaction, and returns the output of the step.
 * @param options PostgreSQL ends the transaction after `idleTimeout` without a statement, 30 seconds by default. So a
 *   frozen worker loses its locks. Set `fromStart` for a step and its undo if no open run has attempted the step without
 *   `once`. That saves a commit in the cluster, and the undo knows what a missing row means.
 */
export async function once<Tx, Out>(
  database: Database<Tx>,
  code: (tx: Tx) => Out | PromiseLike<Out>,
  options: { fromStart?: boolean | undefined; idleTimeout?: Duration | undefined } = {},
): Promise<Out> {
  refuseInWorkflow("a database");
  const { fromStart = false, idleTimeout = "30s", ...rest } = options;
  refuseUnknown("once", rest);
  if (!Object.hasOwn(CLAIM, database.dialect)) {
    throw new TypeError('once needs fromDrizzle(db, sql), or fromKysely(db, sql, "postgresql" or "sqlite")');
  }
  const attempt = context.attempts.getStore();
  if (!attempt) return await inTransaction(database, async (_, tx) => await code(tx));
  const claim = new Claim(attempt, database, { fromStart, idleMs: ms(idleTimeout) });
  await claim.prepare();
  await inTransaction(database, async (query, tx) => {
    if (await claim.take(query)) await claim.finish(query, await code(tx));
  }).catch(pauseForIsolation);
  return claim.result() as Out;
}

/** A retry would only repeat this error. */
function pauseForIsolation(error: unknown): never {
  const isLate = (cause: unknown) =>
    isError(cause) && cause.message.includes("ISOLATION LEVEL must be called before any query");
  if (!causesOf(error).some(isLate)) throw error;
  throw new Unsure(
    "nothing is written, because the step sets its isolation level after `once` has begun; give `once` a pool with " +
      `{ options: "-c default_transaction_isolation=serializable" }: ${describe(error)}`,
  );
}
