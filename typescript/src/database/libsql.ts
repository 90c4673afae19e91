// Begins and commits the transactions of libsql in a way that survives SQLITE_BUSY.
//
// libsql does not reset a statement that has met SQLITE_BUSY. Its connection then acknowledges writes, and never commits
// them. `executeMultiple` leaves no statement behind, so it takes the locks here.

import { warnOnce } from "../log.ts";

interface Transaction {
  execute(sql: string): Promise<{ rows: unknown[] }>;
  executeMultiple(sql: string): Promise<void>;
  commit(): Promise<void>;
  close(): void;
}

interface Client {
  execute(sql: string): Promise<unknown>;
  transaction(mode: "deferred"): Promise<Transaction>;
}

const FILE_AND_TIMEOUT = "SELECT timeout FROM pragma_busy_timeout, pragma_database_list WHERE file != ''";

const checked = new WeakSet<Client>();

export function isLibsqlFile(client: object): client is Client {
  return "protocol" in client && client.protocol === "file";
}

export function survivingBusy(client: Client): Client {
  return Object.create(client, { transaction: { value: () => begin(client) } });
}

async function begin(client: Client): Promise<Transaction> {
  const tx = await client.transaction("deferred");
  try {
    // This commit fails if a statement of the program has spoiled the connection.
    await tx.executeMultiple("COMMIT; BEGIN IMMEDIATE");
    if (!checked.has(client)) await warnOfSettings(client, tx);
  } catch (error) {
    tx.close();
    throw error;
  }
  tx.commit = async () => {
    await tx.executeMultiple("COMMIT");
    tx.close();
  };
  return tx;
}

/** The program's own statements would meet the lock of a step, in this process or in another one. */
async function warnOfSettings(client: Client, tx: Transaction): Promise<void> {
  checked.add(client);
  const [file] = (await tx.execute(FILE_AND_TIMEOUT)).rows as { timeout: unknown }[];
  const hasSecondConnection = () => client.execute("SELECT 1").then(Boolean, () => false);
  if (file && (Number(file.timeout) === 0 || (await hasSecondConnection()))) {
    warnOnce(
      "libsql loses the writes that follow an SQLITE_BUSY, which the transactions of `once` can cause in other code; " +
        "use drizzle({ connection: { url, concurrency: 1, timeout: 5000 } })",
    );
  }
}
