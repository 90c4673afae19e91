// `pruneSteps`, which deletes the rows that no attempt can need any more.

import type { Client } from "../client/client.ts";
import { ClientError } from "../client/errors.ts";
import { type Duration, ms } from "../duration.ts";
import { required } from "../options.ts";
import type { Database } from "./libraries.ts";
import { DELETE, inTransaction, MARK_GONE, NEXT_ROWS } from "./table.ts";

interface Row {
  key: string;
  run: string;
  gone: string | number | bigint | null;
}

/**
 * Deletes the rows of {@link once} whose runs cannot come back, and returns their number. Call it once a day.
 *
 * One call notes that the cluster has no data of a run any more. A call after `backupsKept` deletes its rows.
 *
 * @param database The database with the table.
 * @param client A client that sees all runs that use this table.
 * @param options `backupsKept` is the age of the oldest backup of the cluster that you might restore.
 * @throws {ClientError} The cluster cannot say whether it has a run.
 */
export async function pruneSteps<Tx>(
  database: Database<Tx>,
  client: Client,
  options: { backupsKept: Duration },
): Promise<number> {
  const keptMs = ms(required("backupsKept", options.backupsKept));
  const rowsAfter = (last?: Row) => inTransaction(database, (query) => query<Row>(NEXT_ROWS, { key: last?.key ?? "" }));
  let deleted = 0;
  for (let rows = await rowsAfter(); rows.length > 0; rows = await rowsAfter(rows.at(-1))) {
    const goneRuns = await goneAmong(client, new Set(rows.map(({ run }) => run)));
    const nowMs = Date.now();
    await inTransaction(database, async (query) => {
      for (const { key, run, gone } of rows) {
        const isGone = goneRuns.has(run);
        // The time of a run that has come back begins again.
        if (isGone !== (gone !== null)) await query(MARK_GONE, { key, nowMs });
        else if (isGone && nowMs - Number(gone) >= keptMs) deleted += (await query(DELETE, { key })).length;
      }
    });
  }
  return deleted;
}

async function goneAmong(client: Client, runs: Set<string>): Promise<Set<string>> {
  const gone = new Set<string>();
  for (const run of runs) {
    try {
      await client.run(run).describe();
    } catch (error) {
      if (!(error instanceof ClientError && error.kind === "not_found")) throw error;
      gone.add(run);
    }
  }
  return gone;
}
