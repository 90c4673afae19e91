// `HostProcess`: the child process `holdfast-host`, and the frames on its stdin and stdout.

import type { ChildProcessByStdio } from "node:child_process";
import { accessSync, constants } from "node:fs";
import type { Socket } from "node:net";
import { setImmediate, setTimeout, spawn } from "../real.ts";
import { DirectWriter } from "./direct-writer.ts";
import type { HostProgram } from "./find.ts";
import { bytesOf, FrameReader } from "./frames.ts";
import type { Frame } from "./protocol.ts";

const READ_AFTER_EXIT_MS = 100;

export interface Listener {
  onFrames(frames: Frame[]): void;
  /** `how` continues a sentence about the host, as in "has ended with code 1". */
  onEnd(how: string): void;
}

/** How the main thread reaches a host. */
export type Transport = Pick<HostProcess, "sendSoon" | "sendNow" | "hold" | "kill">;

/** Returns why a program cannot be started. `spawn` reports some of the reasons as events, and throws the others. */
export function obstacleOf({ path }: HostProgram): string | undefined {
  try {
    if (path.includes("/")) accessSync(path, constants.X_OK);
    return undefined;
  } catch (error) {
    return `cannot be started (${(error as NodeJS.ErrnoException).code})`;
  }
}

export class HostProcess {
  readonly #child: ChildProcessByStdio<Socket, Socket, null>;
  readonly #listener: Listener;
  readonly #reader = new FrameReader();
  readonly #writer: DirectWriter;
  #unsent: string[] = [];
  #failure: string | undefined;
  #isHeld = true;

  constructor({ path, env }: HostProgram, listener: Listener) {
    this.#listener = listener;
    this.#child = spawn(path, { env, stdio: ["pipe", "pipe", "inherit"] }) as ChildProcessByStdio<Socket, Socket, null>;
    this.#writer = new DirectWriter(this.#child.stdin);
    this.#child.on("error", (error: NodeJS.ErrnoException) => {
      this.#failure = `cannot be started (${error.code})`;
    });
    this.#child.on("close", (code, signal) =>
      listener.onEnd(this.#failure ?? `has ended with ${signal ?? `code ${code}`}`),
    );
    // A child of the host may keep the pipe open, and "close" would wait for it.
    this.#child.on("exit", () => setTimeout(() => this.#child.stdout.destroy(), READ_AFTER_EXIT_MS).unref?.());
    // If a write fails, the host has ended, and "close" follows.
    this.#child.stdin.on("error", () => {});
    this.#child.stdout.on("data", (part: Buffer) => this.#read(part));
  }

  /** Frames that are sent in the same pass of the event loop share one write. */
  sendSoon(json: string): void {
    if (this.#unsent.push(json) === 1) setImmediate(() => this.#child.stdin.write(bytesOf(this.#unsent.splice(0))));
  }

  /** Returns whether the frame has surely left this process. If not, the event loop sends the rest. */
  sendNow(json: string): boolean {
    return this.#writer.write(bytesOf([json]));
  }

  /** Says whether the host keeps this process from ending. */
  hold(isHeld: boolean): void {
    // In Bun, each `ref` needs an `unref` of its own, and the pipes do not have these methods.
    if (isHeld === this.#isHeld) return;
    this.#isHeld = isHeld;
    for (const handle of [this.#child, this.#child.stdin, this.#child.stdout]) handle[isHeld ? "ref" : "unref"]?.();
  }

  /** The listener gets `failure` in place of the signal. */
  kill(failure?: string): void {
    this.#failure ??= failure;
    this.#child.kill("SIGKILL");
    // The server of a folder is a child of the host, and may keep the pipe open.
    this.#child.stdout.destroy();
  }

  #read(part: Buffer): void {
    let frames: Frame[];
    try {
      frames = this.#reader.read(part);
    } catch {
      // The host is another program. The wait for its greeting ends with it.
      this.kill();
      return;
    }
    if (frames.length > 0) this.#listener.onFrames(frames);
  }
}
