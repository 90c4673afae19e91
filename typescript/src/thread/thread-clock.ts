// `ThreadClock`: the time in which a thread computes or sleeps, without the time in which it waits for a processor.

import { readFileSync, readlinkSync } from "node:fs";

/** The unit of times in `/proc`. */
const TICK_MS = 10;
/** The positions in the file `stat`, behind the name. */
const Field = { state: 0, userTicks: 11, systemTicks: 12 } as const;

/** The file in which Linux describes the calling thread. */
export function statFileOfThisThread(): string | undefined {
  try {
    return `/proc/${readlinkSync("/proc/thread-self")}/stat`;
  } catch {
    return undefined;
  }
}

export class ThreadClock {
  readonly #statFile: string | undefined;
  /** The processor time that earlier periods have used up. */
  #countedMs = 0;

  constructor(statFile: string | undefined) {
    this.#statFile = statFile;
  }

  /**
   * Call this once in each period. Returns whether the thread sleeps, or has computed for another whole period. If the
   * system does not tell it, every period counts.
   */
  hasSpent(periodMs: number): boolean {
    const fields = this.#readFields();
    if (!fields) return true;
    const usedMs = (Number(fields[Field.userTicks]) + Number(fields[Field.systemTicks])) * TICK_MS;
    const dueMs = this.#countedMs + periodMs;
    if (fields[Field.state] === "R" && usedMs < dueMs) return false;
    // A small rest is kept for the next period. A large one is from code that ran between two calls.
    this.#countedMs = Math.min(Math.max(dueMs, usedMs - periodMs / 2), usedMs);
    return true;
  }

  #readFields(): string[] | undefined {
    if (!this.#statFile) return undefined;
    try {
      return readFileSync(this.#statFile, "latin1").split(") ").at(-1)?.split(" ");
    } catch {
      // The permissions of Node may forbid it.
      return undefined;
    }
  }
}
