// `HostProcess`: the child process `holdfast-host`, and the frames on its stdin and stdout.

import { type ChildProcessByStdio, spawn } from "node:child_process";
import { accessSync, constants } from "node:fs";
import type { Socket } from "node:net";
import { setImmediate, setTimeout } from "../real.ts";
import { parse } from "../values/parse.ts";
import type { HostProgram } from "./find.ts";
import type { Frame } from "./protocol.ts";

const LENGTH_BYTES = 4;
const READ_AFTER_EXIT_MS = 100;
/** A longer first frame is the text of another program. */
const HELLO_BYTES_MAX = 1000;

/** The way to a host, which is direct or leads through a thread. */
export interface Transport {
  /** Sends the JSON of a frame. `answered` is the ID of the call of the host that it answers. */
  send(json: string, answered?: number): void;
  /** Returns frames that have arrived while this thread was busy. The listener does not get them. */
  poll(): Frame[];
  /** Whether the host keeps this process from ending. */
  hold(isHeld: boolean): void;
  kill(): void;
}

export interface Listener {
  onFrames(frames: Frame[]): void;
  /** `how` continues a sentence about the host, as in "has ended with code 1". */
  onEnd(how: string): void;
}

/** Returns why a program cannot be started. `spawn` reports some of the reasons as events, and throws the others. */
export function obstacleOf({ path }: HostProgram): string | undefined {
  try {
    if (path.includes("/")) accessSync(path, constants.X_OK);
    return undefined;
  } catch (error) {
    return `cannot be started (${(error as NodeJS.ErrnoException).code})`;
  }
}

export class HostProcess implements Transport {
  readonly #child: ChildProcessByStdio<Socket, Socket, null>;
  readonly #listener: Listener;
  #unsent: string[] = [];
  #unread: Buffer[] = [];
  #unreadBytes = 0;
  /** The bytes that complete the next frame, or its length. */
  #neededBytes = LENGTH_BYTES;
  #hasGreeted = false;
  #isHeld = true;

  constructor({ path, env }: HostProgram, listener: Listener) {
    this.#listener = listener;
    this.#child = spawn(path, { env, stdio: ["pipe", "pipe", "inherit"] }) as ChildProcessByStdio<Socket, Socket, null>;
    let failure: string | undefined;
    this.#child.on("error", (error: NodeJS.ErrnoException) => {
      failure = `cannot be started (${error.code})`;
    });
    this.#child.on("close", (code, signal) => listener.onEnd(failure ?? `has ended with ${signal ?? `code ${code}`}`));
    // A child of the host may keep the pipe open, and "close" would wait for it.
    this.#child.on("exit", () => setTimeout(() => this.#child.stdout.destroy(), READ_AFTER_EXIT_MS).unref());
    // If a write fails, the host has ended, and "close" follows.
    this.#child.stdin.on("error", () => {});
    this.#child.stdout.on("data", (part: Buffer) => this.#read(part));
  }

  /** Frames that are sent in the same pass of the event loop share one write. */
  send(json: string): void {
    if (this.#unsent.push(json) === 1) setImmediate(() => this.flush());
  }

  flush(): void {
    const frames = this.#unsent;
    if (frames.length === 0) return;
    this.#unsent = [];
    const bytes = Buffer.allocUnsafe(frames.reduce((sum, json) => sum + LENGTH_BYTES + Buffer.byteLength(json), 0));
    let end = 0;
    for (const json of frames) {
      const length = bytes.write(json, end + LENGTH_BYTES);
      bytes.writeUInt32BE(length, end);
      end += LENGTH_BYTES + length;
    }
    this.#child.stdin.write(bytes);
  }

  poll(): Frame[] {
    return [];
  }

  hold(isHeld: boolean): void {
    // In Bun, each `ref` needs an `unref` of its own, and the pipes do not have these methods.
    if (isHeld === this.#isHeld) return;
    this.#isHeld = isHeld;
    for (const handle of [this.#child, this.#child.stdin, this.#child.stdout]) handle[isHeld ? "ref" : "unref"]?.();
  }

  kill(): void {
    this.#child.kill("SIGKILL");
    // The server of a folder is a child of the host, and may keep the pipe open.
    this.#child.stdout.destroy();
  }

  #read(part: Buffer): void {
    this.#unread.push(part);
    this.#unreadBytes += part.length;
    if (this.#unreadBytes < this.#neededBytes) return;
    let frames: Frame[];
    try {
      frames = this.#takeFrames(this.#unread.length === 1 ? part : Buffer.concat(this.#unread));
    } catch {
      // The host is another program. The wait for its greeting ends with it.
      this.kill();
      return;
    }
    if (frames.length > 0) this.#listener.onFrames(frames);
  }

  #takeFrames(bytes: Buffer): Frame[] {
    const frames: Frame[] = [];
    let begin = 0;
    for (;;) {
      const left = bytes.length - begin;
      this.#neededBytes = LENGTH_BYTES + (left < LENGTH_BYTES ? 0 : bytes.readUInt32BE(begin));
      if (!this.#hasGreeted && this.#neededBytes > HELLO_BYTES_MAX) throw new Error("this is no greeting");
      if (left < this.#neededBytes) break;
      frames.push(frameOf(bytes.toString("utf8", begin + LENGTH_BYTES, begin + this.#neededBytes)));
      this.#hasGreeted = true;
      begin += this.#neededBytes;
    }
    this.#unreadBytes = bytes.length - begin;
    this.#unread = this.#unreadBytes > 0 ? [bytes.subarray(begin)] : [];
    return frames;
  }
}

function frameOf(json: string): Frame {
  const frame: Frame = JSON.parse(json);
  // The descriptions of runs and schedules embed payloads and attributes, whose numbers must not be rounded.
  return typeof frame.answer === "object" && frame.answer !== null ? (parse(json).value as Frame) : frame;
}
