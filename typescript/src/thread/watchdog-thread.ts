// `WatchdogThread`: starts the thread of the watchdog, and shows it what the main thread executes.

import { isMainThread, MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from "node:worker_threads";
import { context, shared } from "../context.ts";
import type { HostProgram } from "../host/find.ts";
import type { Transport } from "../host/process.ts";
import type { Frame } from "../host/protocol.ts";
import type * as wire from "../host/wire.ts";
import { realGlobal, setImmediate } from "../real.ts";
import type { RunningAttempt } from "../step/running-attempt.ts";
import { createInspection, endInspection } from "./inspection.ts";
import {
  type FromThread,
  type Inspection,
  Slot,
  type Supervision,
  type ThreadData,
  type ToThread,
} from "./messages.ts";
import { nativeCall } from "./native-call.ts";
import { memoryFor, recordsIn, WorkRecord } from "./records.ts";
import { statFileOfThisThread } from "./thread-clock.ts";

/** The bundle of `main.ts`, which `build.js` puts here. */
declare const THREAD_SOURCE: string;

const INT32_MAX = 2 ** 31 - 1;
const RECORDS_AT_A_TIME = 64;

/** The threads find their inspections here, by their IDs. */
const inspections = shared("inspection", () => new Map<number, Inspection>(), realGlobal);

interface Listener {
  onFrames(frames: Frame[]): void;
  /** The host has to be killed. `how` continues a sentence about it. */
  onFailure(how: string): void;
}

/** A turn of a workflow function. */
export interface WatchedTurn {
  /** The ID of the call of the host. */
  id: number;
  /** The number that the host has given the function. */
  function: number;
  run: string;
  blockedAfterMs: number;
}

export class WatchdogThread {
  readonly #port: MessagePort;
  readonly #listener: Listener;
  readonly #slots = new Int32Array(new SharedArrayBuffer(Object.keys(Slot).length * Int32Array.BYTES_PER_ELEMENT));
  /** The definitions of the steps that are running, by the IDs of their calls. */
  readonly #placesOfSteps = new Map<number, string>();
  readonly #freeRecords: WorkRecord[] = [];
  readonly #turn: WorkRecord;
  readonly #connected = Promise.withResolvers<string | undefined>();
  /** What `poll` has left to the event loop. */
  readonly #postponed: FromThread[] = [];
  #onEndOfRelay: ((how: string) => void) | undefined;
  #isPassingFrames = false;
  #clockOffsetMs = 0;
  #lastTurn = 0;

  constructor(host: string, listener: Listener) {
    const { port1, port2 } = new MessageChannel();
    const workerData: ThreadData = {
      port: port2,
      host,
      slots: this.#slots,
      turn: memoryFor(1),
      nativeCall,
      // In Bun, the inspector would end the thread.
      canInspect: isMainThread && !("bun" in process.versions),
      statFile: statFileOfThisThread(),
    };
    // Without options and variables of Node, the thread runs none of the loaders and agents of the program.
    const thread = new Worker(THREAD_SOURCE, { eval: true, workerData, transferList: [port2], execArgv: [], env: {} });
    const { threadId } = thread;
    inspections.set(threadId, createInspection(host, this.#slots, this.#placesOfSteps));
    thread.on("error", (error) => {
      const how = `has lost its thread (${error})`;
      this.#receive(this.#onEndOfRelay ? { ended: how } : { failure: how });
    });
    thread.on("exit", () => inspections.delete(threadId));
    thread.unref();
    this.#listener = listener;
    this.#turn = new WorkRecord(workerData.turn);
    this.#port = port1;
    this.#port.on("message", (message: FromThread) => {
      this.#receivePostponed();
      this.#receive(message);
    });
    this.#port.unref();
  }

  /** Lets the thread start the host and pass all frames on. That is slower, but needs no second channel. */
  relay(program: HostProgram, onEnd: (how: string) => void): Transport {
    this.#onEndOfRelay = onEnd;
    this.#post({ program });
    this.#port.ref();
    return {
      sendSoon: (json) => this.send(json),
      sendNow: (json) => {
        this.send(json);
        return true;
      },
      hold: (isHeld) => void this.#port[isHeld ? "ref" : "unref"](),
      kill: (failure) => this.#post({ kill: failure }),
    };
  }

  /** Returns once the thread has read the clock of the host, or else says why it cannot open the channel. */
  connect(channel: wire.WatchdogChannel | undefined): Promise<string | undefined> {
    this.#post({ channel });
    return this.#connected.promise;
  }

  /** Converts a time of the host to one of `monotonicMs`. */
  toLocal(hostMs: number): number {
    return hostMs + this.#clockOffsetMs;
  }

  /** Lets an attempt that blocks the event loop learn of its lease. */
  poll(): void {
    // The listener of an abort may call this too. Later frames would then overtake the rest of the present ones.
    if (this.#isPassingFrames) return;
    for (let next = receiveMessageOnPort(this.#port); next; next = receiveMessageOnPort(this.#port)) {
      const message: FromThread = next.message;
      if (Array.isArray(message)) {
        this.#receive(message.filter(concernsAttempt));
        if (!message.every(concernsAttempt)) this.#postpone(message.filter((frame) => !concernsAttempt(frame)));
      } else if (message === "probe" || "ended" in message) {
        // Only the event loop may answer a probe, and the end comes after the last frames.
        this.#postpone(message);
      } else {
        this.#receive(message);
      }
    }
  }

  /** Sends a frame over the channel of the watchdog, which does not need the event loop of this thread. */
  send(json: string): void {
    this.#post({ json });
  }

  /** The host has ended, so no further turn or attempt begins. */
  endWhenIdle(): void {
    this.#post("endWhenIdle");
  }

  supervise(supervision: Supervision): void {
    this.#post({ supervision });
  }

  /** Each attempt has to be announced here before its code runs. The result is for `endStep`. */
  beginStep(id: number, { step, runId, leaseEndMs, definition }: RunningAttempt): WorkRecord {
    const record = this.#takeRecord();
    record.setStep(step, leaseEndMs);
    record.setCall(id, runId);
    this.#placesOfSteps.set(id, definition.place);
    return record;
  }

  endStep(record: WorkRecord): void {
    this.#placesOfSteps.delete(record.id);
    record.clear();
    this.#freeRecords.push(record);
  }

  /** Code of a workflow function is about to run. */
  enterTurn(turn: WatchedTurn): void {
    this.#lastTurn = (this.#lastTurn % INT32_MAX) + 1;
    this.#turn.setCall(turn.id, turn.run);
    this.#slots[Slot.function] = turn.function;
    this.#slots[Slot.blockedAfterMs] = Math.min(Math.max(turn.blockedAfterMs, 1), INT32_MAX);
    Atomics.store(this.#slots, Slot.turn, this.#lastTurn);
  }

  leaveTurn(): void {
    Atomics.store(this.#slots, Slot.turn, 0);
    endInspection();
  }

  #takeRecord(): WorkRecord {
    if (this.#freeRecords.length === 0) {
      const records = memoryFor(RECORDS_AT_A_TIME);
      this.#post({ records });
      this.#freeRecords.push(...recordsIn(records));
    }
    return this.#freeRecords.pop() as WorkRecord;
  }

  #postpone(message: FromThread): void {
    if (this.#postponed.push(message) === 1) context.attempts.exit(setImmediate, () => this.#receivePostponed());
  }

  #receivePostponed(): void {
    for (const message of this.#postponed.splice(0)) this.#receive(message);
  }

  #receive(message: FromThread): void {
    if (message === "probe") {
      Atomics.store(this.#slots, Slot.isProbed, 0);
    } else if (Array.isArray(message)) {
      this.#passFrames(message);
    } else if ("failure" in message) {
      this.#listener.onFailure(message.failure);
    } else if ("ended" in message) {
      this.#port.unref();
      this.#onEndOfRelay?.(message.ended);
    } else if ("noChannel" in message) {
      this.#connected.resolve(message.noChannel);
    } else {
      this.#clockOffsetMs = message.clockOffsetMs;
      this.#connected.resolve(undefined);
    }
  }

  #passFrames(frames: Frame[]): void {
    this.#isPassingFrames = true;
    try {
      this.#listener.onFrames(frames);
    } finally {
      this.#isPassingFrames = false;
    }
  }

  #post(message: ToThread): void {
    this.#port.postMessage(message);
  }
}

function concernsAttempt({ call }: Frame): boolean {
  return Boolean(call?.renew || call?.stop || call?.shutting_down);
}
