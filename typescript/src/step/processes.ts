// `StartedProcesses`: tells the host which processes attempts start and kill. It finds and ends what they leave behind.

import type { ChildProcess } from "node:child_process";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { context } from "../context.ts";
import type { Pipe } from "../host/pipe.ts";
import type { RunningAttempt } from "./running-attempt.ts";

/** Node publishes each new `ChildProcess` here. Calls such as `execSync` create none. */
const CHANNEL = "child_process";

export class StartedProcesses {
  readonly #pipe: Pipe;
  readonly #attempts: ReadonlyMap<number, RunningAttempt>;
  /** By the IDs of the attempts. */
  readonly #started = new Map<number, ChildProcess[]>();

  constructor(pipe: Pipe, attempts: ReadonlyMap<number, RunningAttempt>) {
    this.#pipe = pipe;
    this.#attempts = attempts;
    const onProcess = (message: unknown) => this.#add((message as { process: ChildProcess }).process);
    subscribe(CHANNEL, onProcess);
    void pipe.ended.then(() => unsubscribe(CHANNEL, onProcess));
  }

  has(attempt: number): boolean {
    return this.#started.has(attempt);
  }

  /** Returns when the descendants of the processes that a failed attempt has killed have ended too. */
  async endKilled(attempt: number): Promise<void> {
    const pids = (this.#started.get(attempt) ?? []).flatMap(({ killed, pid }) => (killed && pid ? [pid] : []));
    // The call fails only if the host has died.
    if (pids.length > 0) await this.#pipe.call({ end_processes: { attempt, pids } }).catch(() => {});
  }

  forget(attempt: number): void {
    this.#started.delete(attempt);
  }

  #add(child: ChildProcess): void {
    const owner = context.attempts.getStore();
    const [attempt] = (owner && [...this.#attempts].find(([, running]) => running === owner)) ?? [];
    if (attempt === undefined) return;
    const runningOrKilled = (this.#started.get(attempt) ?? []).filter((one) => one.killed || one.exitCode === null);
    this.#started.set(attempt, [...runningOrKilled, child]);
    child.once("spawn", () => {
      if (child.pid && this.#pipe.isOpen) this.#pipe.notify({ started_process: { attempt, pid: child.pid } });
    });
  }
}
