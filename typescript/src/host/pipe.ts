// `Pipe`: the calls with which this program and its host call each other.

import { errorOf } from "../client/errors.ts";
import { context, refuseInWorkflow } from "../context.ts";
import { HostError } from "../errors.ts";
import { withDetails } from "../failures.ts";
import { report, warnOnce } from "../log.ts";
import { clearTimeout, setTimeout } from "../real.ts";
import { WatchdogThread } from "../thread/watchdog-thread.ts";
import { CAN_WRITE_DIRECTLY } from "./direct-writer.ts";
import { findHost } from "./find.ts";
import { HostProcess, type Listener, obstacleOf, type Transport } from "./process.ts";
import { type Answer, FEATURES, type Frame, type HostCalls, OLDEST_HOST, PROTOCOL } from "./protocol.ts";
import type * as wire from "./wire.ts";

const HELLO_WITHIN_MS = 20_000;
const ADVICE = "use the host of this package, or correct HOLDFAST_HOST";

/** A handler gets the fields and the ID of a call of the host. It must not throw. */
type Handlers = { [Name in keyof HostCalls]?: (fields: HostCalls[Name], id: number) => void };

export interface PipeOptions {
  /** A host that executes functions needs a thread, which answers it while one of them blocks. */
  hasThread: boolean;
  hasCodec: boolean;
  /** Whether the host has a test cluster. */
  isTest: boolean;
}

interface OpenCall {
  resolve(answer: unknown): void;
  reject(error: unknown): void;
}

/** The watchdog cannot have a channel of its own, as in a sandbox without Unix sockets. */
class NoChannel extends Error {}

export class Pipe {
  readonly options: PipeOptions;
  readonly path: string;
  readonly handlers: Handlers = { log: ({ level, text }) => report(level, text) };
  /** Gets the end of a sentence about the host, as in "has ended with code 1". */
  readonly ended: Promise<string>;
  isOpen = true;
  /** The release of the host. */
  version = "";
  /** The thread of a host that executes functions. */
  readonly thread: WatchdogThread | undefined;
  readonly #process: Transport;
  readonly #calls = new Map<number, OpenCall>();
  /** Whether all frames pass through the thread. */
  readonly #isRelayed: boolean;
  #lastId = 0;
  /** `close` holds the process until the host has ended, even if the last call ends earlier. */
  #isClosing = false;

  /** Starts a host, and agrees with it on the protocol. */
  static async open(options: PipeOptions): Promise<Pipe> {
    try {
      return await Pipe.#open(options, { isRelayed: !CAN_WRITE_DIRECTLY });
    } catch (error) {
      if (!(error instanceof NoChannel)) throw error;
      warnOnce(`steps are slower, because the host has no channel for a watchdog: ${error.message}`);
      return await Pipe.#open(options, { isRelayed: true });
    }
  }

  static async #open(options: PipeOptions, { isRelayed }: { isRelayed: boolean }): Promise<Pipe> {
    // The callbacks of the pipe would otherwise belong to the attempt that has opened it.
    const pipe = context.attempts.exit(() => new Pipe(options, isRelayed));
    // With one timer, a program that blocks for this long would kill a host whose greeting waits in the pipe.
    let timer = setTimeout(() => {
      timer = setTimeout(() => pipe.#process.kill(), HELLO_WITHIN_MS / 2);
    }, HELLO_WITHIN_MS / 2);
    try {
      await pipe.#greet();
    } catch (error) {
      await pipe.close();
      throw error;
    } finally {
      clearTimeout(timer);
    }
    return pipe;
  }

  private constructor(options: PipeOptions, isRelayed: boolean) {
    refuseInWorkflow("a client");
    const program = findHost();
    const obstacle = obstacleOf(program);
    if (obstacle) throw new HostError(`the host ${program.path} ${obstacle}; ${ADVICE}`);
    let onEnd: Listener["onEnd"] = () => {};
    this.options = options;
    this.#isRelayed = isRelayed;
    this.path = program.path;
    this.ended = new Promise((resolve) => {
      onEnd = (how) => {
        this.#failCalls(how);
        this.thread?.endWhenIdle();
        resolve(how);
      };
    });
    const onFrames = (frames: Frame[]) => {
      for (const frame of frames) this.#handle(frame);
    };
    const onFailure = (how: string) => this.#process.kill(how);
    this.thread = options.hasThread ? new WatchdogThread(program.path, { onFrames, onFailure }) : undefined;
    try {
      this.#process =
        this.thread && isRelayed ? this.thread.relay(program, onEnd) : new HostProcess(program, { onFrames, onEnd });
    } catch (error) {
      this.thread?.endWhenIdle();
      throw new HostError(`the host ${program.path} cannot be started (${error}); ${ADVICE}`);
    }
  }

  async #greet(): Promise<void> {
    const greeting = new Promise<HostCalls["hello"]>((resolve) => {
      this.handlers.hello = resolve;
    });
    const hello = await Promise.race([greeting, this.ended]);
    if (typeof hello === "string") {
      const problem = hello.startsWith("has ended") ? "does not answer as holdfast-host does" : hello;
      throw new HostError(`the host ${this.path} ${problem}; ${ADVICE}`);
    }
    if (!hello.protocols.includes(PROTOCOL)) {
      const problem = `has version ${hello.version}, which does not speak protocol ${PROTOCOL}`;
      throw new HostError(`the host ${this.path} ${problem}; ${ADVICE}`);
    }
    if (!FEATURES.every((feature) => hello.features?.includes(feature))) {
      const problem = `has version ${hello.version}, but this package needs ${OLDEST_HOST} or later`;
      throw new HostError(`the host ${this.path} ${problem}; ${ADVICE}`);
    }
    this.version = hello.version;
    await this.call({ hello: { protocol: PROTOCOL, features: FEATURES } });
    if (this.thread) await this.#connectWatchdog(this.thread);
  }

  async #connectWatchdog(thread: WatchdogThread): Promise<void> {
    const channel = this.#isRelayed ? undefined : await this.#requestChannel();
    this.#process.hold(true);
    const problem = await Promise.race([thread.connect(channel), this.ended]);
    this.#process.hold(false);
    if (problem) throw this.isOpen ? new NoChannel(problem) : new HostError(`the host ${this.path} ${problem}`);
  }

  async #requestChannel(): Promise<wire.WatchdogChannel> {
    try {
      return await this.call({ watchdog: {} });
    } catch (error) {
      throw this.isOpen ? new NoChannel((error as Error).message) : error;
    }
  }

  /** Calls the host. If `signal` is aborted, the host stops working on the call, and it is rejected with the reason. */
  async call<T = unknown>(call: wire.GuestCall, signal?: AbortSignal): Promise<T> {
    refuseInWorkflow("a client");
    signal?.throwIfAborted();
    if (!this.isOpen) throw this.#endError(await this.ended);
    const id = ++this.#lastId;
    this.#send(frameText({ id, call }));
    const abandon = () => {
      this.#take(id)?.reject(signal?.reason);
      this.#send(frameText({ id: ++this.#lastId, call: { abandon: { id } } }));
    };
    signal?.addEventListener("abort", abandon);
    try {
      return (await new Promise((resolve, reject) => {
        if (this.#calls.set(id, { resolve, reject }).size === 1) this.#process.hold(true);
      })) as T;
    } finally {
      signal?.removeEventListener("abort", abandon);
    }
  }

  /** Calls the host without waiting for its answer. Unlike `call`, this is allowed in the turn of a function. */
  notify(call: wire.GuestCall): void {
    this.#send(frameText({ id: ++this.#lastId, call }));
  }

  answer(id: number, answer: Answer): void {
    const json = frameText({ id, ...answer });
    if (!this.thread) this.#send(json);
    // The host keeps the answer that it gets first.
    else if (!this.#process.sendNow(json)) this.thread.send(json);
  }

  /** Ends the host like a killed worker, and returns when it has ended. */
  async close(): Promise<void> {
    if (this.isOpen) {
      this.#isClosing = true;
      this.#process.kill();
      this.#process.hold(true);
    }
    await this.ended;
  }

  /** Where functions are executed, the next one may block or end the process. */
  #send(json: string): void {
    if (this.thread) this.#process.sendNow(json);
    else this.#process.sendSoon(json);
  }

  #handle({ id = 0, call, answer, error }: Frame): void {
    if (!call) {
      const open = this.#take(id);
      if (error) open?.reject(withDetails(errorOf(error), error.details));
      else open?.resolve(answer ?? null);
      return;
    }
    for (const name in call) {
      this.handlers[name as keyof HostCalls]?.(call[name as keyof HostCalls] as never, id);
    }
  }

  #take(id: number): OpenCall | undefined {
    const open = this.#calls.get(id);
    if (this.#calls.delete(id) && this.#calls.size === 0 && !this.#isClosing) this.#process.hold(false);
    return open;
  }

  #failCalls(how: string): void {
    this.isOpen = false;
    for (const id of [...this.#calls.keys()]) this.#take(id)?.reject(this.#endError(how));
  }

  #endError(how: string): HostError {
    return new HostError(`the host ${this.path} ${how}; a call may or may not have taken effect`);
  }
}

/** The host cannot read half of a surrogate pair. Payloads have none, but a question or an error message may. */
function frameText(frame: object): string {
  const text = JSON.stringify(frame);
  if (!/\\ud[89a-f]/.test(text)) return text;
  return JSON.stringify(frame, (field, value: unknown) => {
    if (typeof value !== "string" || value.isWellFormed()) return value;
    warnOnce(`the text of "${field}" has half of a character, which arrives as U+FFFD`);
    return value.toWellFormed();
  });
}
