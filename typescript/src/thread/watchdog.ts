// `Watchdog`: notices leases that end, workflow functions that block, and steps that block the event loop.

import { writeSync } from "node:fs";
import type * as wire from "../host/wire.ts";
import { monotonicMs } from "../real.ts";
import { endProcesses } from "./children.ts";
import type { HostClock } from "./host-clock.ts";
import { evaluate, interrupt, type Question } from "./inspector.ts";
import { type EndedLease, Leases } from "./leases.ts";
import { describeOverdue, type FromThread, type Overdue, Slot, type Supervision, type ThreadData } from "./messages.ts";
import { WorkRecord } from "./records.ts";
import { ThreadClock } from "./thread-clock.ts";

/** The watchdog counts its checks instead of time, so that a process which was suspended is not blamed for it. */
export const CHECK_EVERY_MS = 100;
/** The ID of the calls whose answers nothing needs. */
const UNAWAITED_CALL = Number.MAX_SAFE_INTEGER;
const KEEP_LEASE_EVERY_CHECKS = 10;
const SLOW_AFTER_CHECKS = 10;
const STOP_AFTER_CHECKS = 2;
const EXIT_AFTER_CHECKS = 4;
/** A turn that is past its limit is given up if the inspector cannot pause it for this long, or not end it in a minute. */
const GIVE_UP_AFTER_CHECKS = 50;
const TERMINATE_WITHIN_CHECKS = 600;
const KILL_AFTER_MS = 1000;
/** The host has this time to quarantine the run before the process ends. */
const BLAME_WITHIN_MS = 2000;

/** How the watchdog reaches the main thread and the host. */
export interface Outlets {
  post(message: FromThread): void;
  send(frame: object): void;
}

export class Watchdog {
  supervision: Supervision | undefined;
  readonly leases = new Leases();
  readonly #data: ThreadData;
  readonly #clock: HostClock;
  readonly #outlets: Outlets;
  readonly #mainClock: ThreadClock;
  readonly #latestTurn: WorkRecord;
  #checks = 0;
  #turn = 0;
  #turnChecks = 0;
  /** The value of `#turnChecks` when the inspector last paused this turn. */
  #checksAtPause = 0;
  #silentChecks = 0;
  #isInterrupting = false;
  #isExiting = false;
  /** Whether this process is about to end because of a function. */
  #hasBlamed = false;

  constructor(data: ThreadData, clock: HostClock, outlets: Outlets) {
    this.#data = data;
    this.#clock = clock;
    this.#outlets = outlets;
    this.#mainClock = new ThreadClock(data.statFile);
    this.#latestTurn = new WorkRecord(data.turn);
  }

  /** Whether code still runs for which it may have to end the program. */
  get isNeeded(): boolean {
    return this.#read("turn") !== 0 || (this.supervision?.ifStuck === "exit" && this.leases.hasRunningAttempt);
  }

  check(): void {
    const hasWork = this.#read("turn") !== 0 || this.#read("isProbed") !== 0 || this.leases.hasAttempt;
    if (++this.#checks % KEEP_LEASE_EVERY_CHECKS === 0) this.#keepLeaseOfRun();
    if (!hasWork || this.#mainClock.hasSpent(CHECK_EVERY_MS)) {
      this.#checkTurn();
      this.#checkEventLoop();
    }
    for (const lease of this.leases.check(monotonicMs() - this.#clock.uncertaintyMs)) this.#enforce(lease);
  }

  #keepLeaseOfRun(): void {
    if (this.#read("turn") !== 0) this.#call({ working: { function: this.#read("function") } });
  }

  #checkTurn(): void {
    const turn = this.#read("turn");
    this.#turnChecks = turn !== 0 && turn === this.#turn ? this.#turnChecks + 1 : 0;
    this.#turn = turn;
    this.#checksAtPause = Math.min(this.#checksAtPause, this.#turnChecks);
    if (this.#turnChecks === 0 || this.#hasBlamed) return;
    const blockedMs = this.#turnChecks * CHECK_EVERY_MS;
    const limitMs = this.#read("blockedAfterMs");
    const checksMax = Math.ceil(limitMs / CHECK_EVERY_MS);
    const patience = Math.min(
      Math.max(this.#checksAtPause - checksMax, 0) + GIVE_UP_AFTER_CHECKS,
      TERMINATE_WITHIN_CHECKS,
    );
    if (this.#turnChecks === checksMax + (this.#data.canInspect ? patience : 0)) this.#giveUp(blockedMs);
    else if (this.#turnChecks >= checksMax) void this.#interrupt(["breakTurn", turn, limitMs]);
    else if (this.#turnChecks === SLOW_AFTER_CHECKS) void this.#interrupt(["warnOfTurn", turn, blockedMs]);
  }

  #giveUp(blockedMs: number): void {
    const { id, run } = this.#latestTurn;
    const reason = this.#data.canInspect
      ? "it is in a native call, or the inspector of Node is not available"
      : "it runs in a worker thread; use the main thread of a process, as the pool forks of vitest does";
    const blocked = `has blocked for ${blockedMs / 1000} s, and Holdfast can neither stop it nor name its line, because ${reason}`;
    const why = `the workflow function of run ${run} ${blocked}`;
    const message = `it ${blocked}`;
    if (this.supervision) {
      this.#hasBlamed = true;
      // This quarantines the run, which would otherwise end one worker after the other.
      this.#call({ blame: { run, message } });
      setTimeout(() => this.#kill(why), BLAME_WITHIN_MS);
    } else {
      writeError(why);
    }
    // The function may return after all. The host keeps the first answer, so a test fails as a worker would.
    this.#outlets.send({ id, error: { kind: "crashed", message } });
  }

  #call(call: wire.GuestCall): void {
    this.#outlets.send({ id: UNAWAITED_CALL, call });
  }

  /** How long the event loop has stood still. */
  get blockedMs(): number {
    return this.#read("isProbed") ? this.#silentChecks * CHECK_EVERY_MS : 0;
  }

  #checkEventLoop(): void {
    if (this.#read("isProbed")) {
      if (++this.#silentChecks === SLOW_AFTER_CHECKS && this.#turn === 0) void this.#interrupt(["warnOfStep"]);
    } else if (this.leases.hasAttempt) {
      this.#silentChecks = 0;
      Atomics.store(this.#data.slots, Slot.isProbed, 1);
      this.#outlets.post("probe");
    }
  }

  #enforce(lease: EndedLease): void {
    // After a suspension, the first check comes before the renewals that wait in the channel.
    if (lease.checks === STOP_AFTER_CHECKS) this.#outlets.post([{ call: { stop: { attempt: lease.id } } }]);
    if (lease.checks >= EXIT_AFTER_CHECKS && this.supervision?.ifStuck === "exit") this.#exit(lease);
  }

  /** Only the main thread can end the process with an exit code. */
  #exit(overdue: Overdue): void {
    if (this.#isExiting) return;
    this.#isExiting = true;
    const { nativeCall, canInspect } = this.#data;
    const call = Buffer.from(nativeCall.slice(0, nativeCall.indexOf(0))).toString();
    const why = `${describeOverdue(overdue)}${call && `; ${call}: use an asynchronous call with attempt.signal`}`;
    const timer = setTimeout(() => this.#kill(why), call || !canInspect ? 0 : KILL_AFTER_MS);
    if (!canInspect) return;
    // The call returns only if the attempt has ended in the meantime.
    evaluate(["exit", overdue, this.#silentChecks >= STOP_AFTER_CHECKS ? "blocked" : "free"], () => {
      clearTimeout(timer);
      this.#isExiting = false;
    });
  }

  #kill(why: string): void {
    writeError(`this worker ends, because ${why}`);
    endProcesses(this.#data.host, "end-guest");
    process.kill(process.pid, "SIGKILL");
  }

  async #interrupt(question: Question): Promise<void> {
    if (this.#isInterrupting || !this.#data.canInspect) return;
    this.#isInterrupting = true;
    const onPause = () => {
      this.#checksAtPause = this.#turnChecks;
    };
    if ((await interrupt(question, onPause)) === "debugged") this.#turnChecks = 0;
    this.#isInterrupting = false;
  }

  #read(slot: keyof typeof Slot): number {
    return Atomics.load(this.#data.slots, Slot[slot]);
  }
}

/** The console of a thread writes through the main thread. */
function writeError(message: string): void {
  try {
    writeSync(2, `holdfast: error: ${message}\n`);
  } catch {
    // Standard error is closed or full.
  }
}
