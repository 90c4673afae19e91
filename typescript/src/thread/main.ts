// The thread that owns the host of a worker. It goes on while code of the program blocks the main thread.

import { workerData } from "node:worker_threads";
import { HostProcess } from "../host/process.ts";
import type { Frame } from "../host/protocol.ts";
import type * as wire from "../host/wire.ts";
import { monotonicMs } from "../real.ts";
import { HostClock } from "./host-clock.ts";
import type { FromThread, ThreadData, ToThread } from "./messages.ts";
import { CHECK_EVERY_MS, Watchdog, WORKING_CALL } from "./watchdog.ts";

/** The main thread numbers its calls from 1. */
const CLOCK_CALL = 0;
const CALIBRATE_EVERY_CHECKS = 10;

const data = workerData as ThreadData;
const clock = new HostClock();
const host = new HostProcess(data.program, { onFrames, onEnd });
const watchdog = new Watchdog(data, clock, { post, send: (json) => host.send(json) });
const timer = setInterval(check, CHECK_EVERY_MS);
/** The answer to the greeting waits for the first calibration, so that no lease comes before it. */
let held: Frame[] | undefined = [];
/** The time of the open call `clock`. */
let askedMs: number | undefined;
let checksSinceAsking = 0;
let isFrozen = false;
let hasEnded = false;

data.port.on("message", (message: ToThread) => {
  if (message === "kill") return host.kill();
  if ("supervision" in message) {
    watchdog.supervision = message.supervision;
    return;
  }
  host.send(message.json);
  if (message.answered !== undefined) watchdog.onAnswer(message.answered);
});

function post(message: FromThread): void {
  data.port.postMessage(message);
}

function onFrames(frames: Frame[]): void {
  const passed: Frame[] = [];
  for (const frame of frames) {
    if (frame.call?.ping) {
      host.send(JSON.stringify({ id: frame.id, answer: { blocked_ms: watchdog.blockedMs } satisfies wire.Pong }));
    } else if (frame.call) {
      watchdog.observe(frame);
      passed.push(frame);
    } else if (frame.id === CLOCK_CALL) {
      if (askedMs !== undefined && typeof frame.answer === "number")
        clock.calibrate(askedMs, frame.answer, monotonicMs());
      askedMs = undefined;
      passed.push(...(held ?? []));
      held = undefined;
    } else if (held) {
      held.push(frame);
      askForClock();
    } else if (frame.id !== WORKING_CALL) {
      passed.push(frame);
    }
  }
  if (passed.length > 0) post(passed);
}

function askForClock(): void {
  if (askedMs !== undefined) return;
  askedMs = monotonicMs();
  checksSinceAsking = 0;
  host.send(JSON.stringify({ id: CLOCK_CALL, call: { clock: {} } satisfies wire.GuestCall }));
}

function onEnd(how: string): void {
  hasEnded = true;
  post({ ended: isFrozen ? "has stopped answering" : how });
  endIfIdle();
}

function check(): void {
  watchdog.check();
  if (hasEnded) endIfIdle();
  else checkHost();
}

/** The calls that keep the clock calibrated also show that the host is alive. */
function checkHost(): void {
  if (!watchdog.supervision) return;
  checksSinceAsking += 1;
  if (askedMs !== undefined && checksSinceAsking * CHECK_EVERY_MS > watchdog.supervision.frozenAfterMs) {
    isFrozen = true;
    host.kill();
  } else if (checksSinceAsking >= CALIBRATE_EVERY_CHECKS) {
    askForClock();
  }
}

/** The leases of steps outlast their host. */
function endIfIdle(): void {
  if (watchdog.isNeeded) return;
  clearInterval(timer);
  data.port.close();
}
