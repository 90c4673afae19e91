// The thread of the watchdog, which talks to the host while code of the program blocks the main thread.

import { connect, type Socket } from "node:net";
import { workerData } from "node:worker_threads";
import { bytesOf, FrameReader } from "../host/frames.ts";
import { HostProcess } from "../host/process.ts";
import type { Frame } from "../host/protocol.ts";
import type * as wire from "../host/wire.ts";
import { monotonicMs } from "../real.ts";
import { HostClock } from "./host-clock.ts";
import type { FromThread, ThreadData, ToThread } from "./messages.ts";
import { CHECK_EVERY_MS, Watchdog } from "./watchdog.ts";

/** The main thread numbers its calls from 1. */
const CLOCK_CALL = 0;
const CALIBRATE_EVERY_CHECKS = 10;

const data = workerData as ThreadData;
const clock = new HostClock();
const watchdog = new Watchdog(data, clock, { post, send });
const timer = setInterval(check, CHECK_EVERY_MS);
let socket: Socket | undefined;
/** Takes the place of the socket if this thread relays all frames. */
let host: HostProcess | undefined;
/** What the main thread knows of the clock of the host. */
let clockOffsetMs: number | undefined;
/** The time of the open call `clock`. */
let askedMs: number | undefined;
let checksSinceAsking = 0;
let hasEnded = false;

data.port.on("message", (message: ToThread) => {
  if (message === "endWhenIdle") onEnd();
  else if ("program" in message)
    host = new HostProcess(message.program, { onFrames, onEnd: (ended) => post({ ended }) });
  else if ("kill" in message) host?.kill(message.kill);
  else if ("channel" in message) begin(message.channel);
  else if ("records" in message) watchdog.leases.addRecords(message.records);
  else if ("json" in message) write(message.json);
  else watchdog.supervision = message.supervision;
});

function begin(channel: wire.WatchdogChannel | undefined): void {
  if (channel) open(channel);
  askForClock();
}

function open({ address, secret }: wire.WatchdogChannel): void {
  const reader = new FrameReader();
  socket = connect({ path: address });
  socket.on("data", (part: Buffer) => onFrames(reader.read(part)));
  socket.on("error", (error: NodeJS.ErrnoException) => {
    // Once it is connected, the host ends with this channel, and the main thread notices that.
    if (clockOffsetMs === undefined) post({ noChannel: `its Unix socket cannot be reached (${error.code})` });
  });
  socket.write(secret);
}

function post(message: FromThread): void {
  data.port.postMessage(message);
}

function send(frame: object): void {
  write(JSON.stringify(frame));
}

function write(json: string): void {
  if (host) host.sendSoon(json);
  else socket?.write(bytesOf([json]));
}

function onFrames(frames: Frame[]): void {
  const passed: Frame[] = [];
  for (const frame of frames) {
    const { id, call, answer } = frame;
    if (call?.renew) watchdog.leases.renew(call.renew.attempt, clock.toLocal(call.renew.lease_end_ms));
    if (call?.ping) send({ id, answer: { blocked_ms: watchdog.blockedMs } satisfies wire.Pong });
    else if (id === CLOCK_CALL) onClock(answer as number);
    else passed.push(frame);
  }
  if (passed.length > 0) post(passed);
}

function onClock(hostMs: number): void {
  if (askedMs !== undefined) clock.calibrate(askedMs, hostMs, monotonicMs());
  askedMs = undefined;
  if (clockOffsetMs === clock.toLocal(0)) return;
  clockOffsetMs = clock.toLocal(0);
  post({ clockOffsetMs });
}

function askForClock(): void {
  if (askedMs !== undefined) return;
  askedMs = monotonicMs();
  checksSinceAsking = 0;
  send({ id: CLOCK_CALL, call: { clock: {} } satisfies wire.GuestCall });
}

function onEnd(): void {
  hasEnded = true;
  socket?.destroy();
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
    checksSinceAsking = 0;
    post({ failure: "has stopped answering" });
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
