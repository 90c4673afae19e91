// Lends Drizzle a connection of a pool of `pg`, and sees to it that the pool gets it back.

interface Connection {
  release(error?: unknown): void;
  on(event: "error", listener: () => void): void;
  off(event: "error", listener: () => void): void;
}

interface Pool {
  connect(): Promise<Connection>;
}

export function isPool(client: object): client is Pool {
  return "idleCount" in client && "connect" in client;
}

export function isSingleConnection(client: object): boolean {
  return "connectionParameters" in client;
}

/** Drizzle never releases a connection whose BEGIN has failed, so a restart of the database would drain the pool. */
export async function withPool<T>(pool: Pool, transact: (pool: Pool) => Promise<T>): Promise<T> {
  let releaseIfKept: Connection["release"] | undefined;
  async function connect(): Promise<Connection> {
    const connection = await pool.connect();
    const { release } = connection;
    // Without a listener, a connection that breaks would end the program. Its next statement fails all the same.
    const ignore = () => {};
    connection.on("error", ignore);
    releaseIfKept = (error) => {
      releaseIfKept = undefined;
      connection.off("error", ignore);
      release.call(connection, error);
    };
    connection.release = releaseIfKept;
    return connection;
  }
  try {
    return await transact(Object.create(pool, { connect: { value: connect } }));
  } catch (error) {
    releaseIfKept?.(error);
    throw error;
  }
}
