// `Leases`: what the watchdog knows of leases, from the records of the main thread and the renewals of the host.

import type { Overdue } from "./messages.ts";
import { recordsIn, type WorkRecord } from "./records.ts";

export interface EndedLease extends Overdue {
  /** The number of checks in a row that have found it so. */
  checks: number;
}

export class Leases {
  readonly #records: WorkRecord[] = [];
  /** The latest ends, also of attempts that the main thread has not begun yet. */
  readonly #renewals = new Map<number, number>();
  #ended = new Map<number, EndedLease>();
  #isRenewed = false;

  get hasRunningAttempt(): boolean {
    return this.#records.some((record) => record.id !== 0);
  }

  /** An attempt that waits in the pipe has no record, but the host renews its lease. */
  get hasAttempt(): boolean {
    return this.#isRenewed || this.hasRunningAttempt;
  }

  addRecords(memory: SharedArrayBuffer): void {
    this.#records.push(...recordsIn(memory));
  }

  renew(attempt: number, endMs: number): void {
    this.#renewals.set(attempt, endMs);
    this.#isRenewed = true;
  }

  /** Returns the running attempts whose leases have ended. Any other attempt looks at its lease before it begins. */
  check(nowMs: number): Iterable<EndedLease> {
    const ended = new Map<number, EndedLease>();
    for (const record of this.#records) {
      const { id } = record;
      if (id === 0 || nowMs < (this.#renewals.get(id) ?? record.leaseEndMs)) continue;
      const checks = (this.#ended.get(id)?.checks ?? 0) + 1;
      const lease = { id, step: record.step, run: record.run, checks };
      if (record.id === id) ended.set(id, lease);
    }
    for (const [id, endMs] of this.#renewals) {
      if (nowMs >= endMs && !ended.has(id)) this.#renewals.delete(id);
    }
    this.#ended = ended;
    this.#isRenewed = false;
    return ended.values();
  }
}
