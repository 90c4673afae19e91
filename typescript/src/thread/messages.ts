// What the main thread and the thread of the watchdog send each other.

import type { MessagePort } from "node:worker_threads";
import type { HostProgram } from "../host/find.ts";
import type { Frame } from "../host/protocol.ts";
import type * as wire from "../host/wire.ts";

export const EXIT_CODE = 70;

/** The name under which the global object has the {@link Inspection}, as a key of `Symbol.for`. */
export const INSPECTION = "holdfast.inspection";

/** The positions of the integers in shared memory, which the thread can read while the main thread blocks. */
export const Slot = {
  /** A number that differs for each stretch of code of a workflow function, and is 0 between them. */
  turn: 0,
  /** The number that the host has given that function. */
  function: 1,
  blockedAfterMs: 2,
  /** It is 1 from a message "probe" until the event loop of the main thread has handled it. */
  isProbed: 3,
} as const;

export interface ThreadData {
  port: MessagePort;
  /** The path of the program `holdfast-host`. */
  host: string;
  slots: Int32Array;
  /** The memory of the record that describes the latest turn. */
  turn: SharedArrayBuffer;
  /** The memory of `native-call.ts`. */
  nativeCall: Uint8Array;
  /** The inspector reaches only the main thread of the process. */
  canInspect: boolean;
  /** Where Linux describes the thread that executes the code of the program. */
  statFile: string | undefined;
}

/** What a worker asks of its thread. Without it, as in a test cluster, the thread ends neither program nor host. */
export interface Supervision {
  ifStuck: "exit" | "goOn";
  frozenAfterMs: number;
}

export type ToThread =
  /** Lets the thread start the host, and relay all frames. */
  | { program: HostProgram }
  /** Ends the host that the thread has started, with this failure. */
  | { kill: string | undefined }
  /** The greeting is over. A thread that relays has no second channel. */
  | { channel: wire.WatchdogChannel | undefined }
  | { supervision: Supervision }
  /** The memory of further records for attempts. */
  | { records: SharedArrayBuffer }
  /** A frame to relay, or an answer for which the pipe has had no room. */
  | { json: string }
  | "endWhenIdle";

export type FromThread =
  /** The calls `renew`, `stop` and `shutting_down`, or all frames that it relays. */
  | Frame[]
  /** What turns a time of the host into one of `monotonicMs`. */
  | { clockOffsetMs: number }
  /** The end of a sentence about a host that has to be killed. */
  | { failure: string }
  /** The same about the end of the host that the thread has started. */
  | { ended: string }
  /** Why the thread cannot open its channel. */
  | { noChannel: string }
  | "probe";

/** An attempt whose lease has ended. `id` is that of the call of the host. */
export interface Overdue {
  id: number;
  step: string;
  run: string;
}

/** What the thread calls on the main thread through the inspector, in the middle of the code that runs there. */
export interface Inspection {
  warnOfTurn(turn: number, blockedMs: number): void;
  /** Breaks the function, and says whether its code can be terminated at this point. */
  breakTurn(turn: number, blockedMs: number): "terminate" | "stepOut" | "stepInto" | "resume";
  warnOfStep(): void;
  exit(overdue: Overdue, eventLoop: "blocked" | "free"): void;
}

export function describeOverdue({ step, run }: Overdue): string {
  return `step ${step} of run ${run} did not stop before its lease ended, and may run elsewhere by now`;
}
