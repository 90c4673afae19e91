// `RunningAttempt`: the state of an attempt, and its calls of the host.

import { once } from "node:events";
import { checkKind, type Stream } from "../definitions/names.ts";
import type { AnyStep } from "../definitions/step.ts";
import { type Duration, ms } from "../duration.ts";
import { Fail, HostError, Stopped } from "../errors.ts";
import type { Pipe } from "../host/pipe.ts";
import type * as wire from "../host/wire.ts";
import { handled } from "../promises.ts";
import { clearTimeout, monotonicMs, setTimeout } from "../real.ts";
import { BadValue, decode, decodeInput, encode, type Schema } from "../values/index.ts";
import type { Attempt } from "./attempt.ts";
import { Emitter } from "./emitter.ts";

/**
 * The first attempt of a step with `once` saves this before it writes. So an undo knows what a missing row means.
 * proto/formats/src/once.rs has the same value.
 */
export const MARK = "holdfast.once";
/** A longer timer of Node would fire at once. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** The methods of `Attempt` are arrow functions, so that they also work in `(input, { emit, signal }) => …`. */
export class RunningAttempt implements Attempt {
  /** It is a property of each attempt, so that `{ ...attempt }` has it. */
  static readonly #keyProperty = {
    enumerable: true,
    get(this: RunningAttempt): string {
      this.#hasReadKey = true;
      return this.#call.key;
    },
  };

  declare readonly idempotencyKey: string;
  readonly number: number;
  readonly runId: string;
  readonly step: string;
  readonly item: number | undefined;
  input: unknown;
  /** Whether the code has to be called again. */
  hasNewInput = false;
  hasUsedOnce = false;
  /** A step that catches the error of `once` completes without a row, so its undo must not find the mark of `once`. */
  hasMarkWithoutRow = false;
  readonly #pipe: Pipe;
  readonly #id: number;
  readonly #call: wire.HostCallStep;
  readonly #definition: AnyStep;
  #hasReadKey = false;
  #leaseEndMs = 0;
  #isStopped = false;
  #isShuttingDown = false;
  #shutdown: PromiseWithResolvers<void> | undefined;
  #controller: AbortController | undefined;
  #emitter: Emitter | undefined;
  /** The heartbeats and saves that the host has not answered. They are never rejected. */
  readonly #openWrites = new Set<Promise<void>>();
  #lastSave: Promise<void> | undefined;
  #hasEnded = false;
  #foundOutput: string | undefined;

  constructor(pipe: Pipe, id: number, call: wire.HostCallStep, definition: AnyStep) {
    this.#call = call;
    this.#definition = definition;
    Object.defineProperty(this, "idempotencyKey", RunningAttempt.#keyProperty);
    this.number = call.number;
    this.runId = call.run;
    this.step = call.name;
    this.item = call.item ?? undefined;
    this.#pipe = pipe;
    this.#id = id;
    this.renew(call.lease_end_ms);
  }

  /** Only a step with an effect needs its key. */
  get hasReadKey(): boolean {
    return this.#hasReadKey;
  }

  /** Loggers pass an attempt to `JSON.stringify`, which throws for a `bigint` among its own properties. */
  get fence(): bigint {
    return BigInt(this.#call.fence);
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#isStopped) this.#controller.abort(new Stopped());
    return this.#controller.signal;
  }

  get call(): wire.HostCallStep {
    return this.#call;
  }

  get definition(): AnyStep {
    return this.#definition;
  }

  get pipe(): Pipe {
    return this.#pipe;
  }

  /** The end of the lease by the clock of `monotonicMs`. */
  get leaseEndMs(): number {
    return this.#leaseEndMs;
  }

  get hasSaved(): boolean {
    return this.#lastSave !== undefined;
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  readonly check = (): void => {
    if (this.leaseRemaining() === 0) this.stop();
    if (this.#isStopped) throw new Stopped();
  };

  readonly sleep = async (duration: Duration): Promise<void> => {
    const end = monotonicMs() + ms(duration);
    const { signal } = this;
    while (!signal.aborted && monotonicMs() < end) {
      await new Promise<void>((resolve) => {
        const wake = () => {
          clearTimeout(timer);
          signal.removeEventListener("abort", wake);
          resolve();
        };
        const timer = setTimeout(wake, Math.min(end - monotonicMs(), TIMER_MS_MAX));
        signal.addEventListener("abort", wake);
      });
    }
    signal.throwIfAborted();
  };

  readonly isShuttingDown = (): boolean => {
    this.#pipe.thread?.poll();
    return this.#isShuttingDown;
  };

  readonly waitForShutdown = (): Promise<void> => {
    this.#shutdown ??= Promise.withResolvers();
    if (this.#isStopped) this.#shutdown.reject(new Stopped());
    if (this.#isShuttingDown) this.#shutdown.resolve();
    return handled(this.#shutdown.promise);
  };

  readonly leaseRemaining = (): number => {
    this.#pipe.thread?.poll();
    return this.#isStopped ? 0 : Math.max(this.#leaseEndMs - monotonicMs(), 0);
  };

  readonly heartbeat = <T>(progress?: T, schema?: Schema<T>): Promise<void> => {
    const text = encode(`the progress of step ${this.step}`, progress, schema);
    return this.#track(this.#tell({ heartbeat: { progress: text } }));
  };

  readonly progress = async <T>(schema?: Schema<T>): Promise<T | undefined> => {
    try {
      // A heartbeat without a progress has recorded `null`.
      return (await this.#read("progress", schema)) ?? undefined;
    } catch (error) {
      // The progress is only a shortcut.
      if (error instanceof BadValue) return undefined;
      throw error;
    }
  };

  readonly save = <T>(value: T, schema?: Schema<T>): Promise<void> => {
    let text: string;
    try {
      text = encode(`the saved value of step ${this.step}`, value, schema);
    } catch (error) {
      // A retry would begin the same work again.
      throw error instanceof BadValue ? new Fail("NOT_SAVED", error.message) : error;
    }
    // The host performs calls in any order, and the step may not have awaited the save before this one.
    const send = () => this.#tell({ save: { value: text } });
    const saving = this.#lastSave ? this.#lastSave.then(send) : send();
    this.#lastSave = saving.catch(() => {});
    return this.#track(saving);
  };

  readonly saved = async <T>(schema?: Schema<T>): Promise<T | undefined> => {
    await this.#lastSave;
    return await this.#read("saved", schema);
  };

  readonly savedByStep = <T>(schema?: Schema<T>): Promise<T | undefined> => {
    return this.#read("saved_by_step", schema);
  };

  readonly outputOfStep = <T>(schema?: Schema<T>): Promise<T | undefined> => {
    return this.#read("output_of_step", schema);
  };

  readonly emit = <T>(stream: Stream<T>, piece: T): Promise<void> => {
    checkKind(stream, "stream", "attempt.emit");
    this.#emitter ??= new Emitter((call) => this.#tell(call));
    if (this.#isStopped || this.#hasEnded) this.#emitter.fail(new Stopped());
    return handled(this.#emitter.add(stream, piece));
  };

  readonly traceparent = (): Promise<string> => {
    return this.#ask({ traceparent: {} });
  };

  /** Returns after the last heartbeat, save and piece, with the error of a piece that was not stored. */
  async finish(): Promise<unknown> {
    if (this.#openWrites.size > 0 && !this.#isStopped) {
      await Promise.race([Promise.all(this.#openWrites), once(this.signal, "abort")]);
    }
    const notEmitted = this.#emitter && (await this.#emitter.close());
    this.#hasEnded = true;
    return notEmitted;
  }

  /** Takes the end of the lease by the clock of the host. */
  renew(hostMs: number): void {
    this.#leaseEndMs = this.#pipe.thread?.toLocal(hostMs) ?? hostMs;
  }

  announceShutdown(): void {
    this.#isShuttingDown = true;
    this.#shutdown?.resolve();
  }

  stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#emitter?.fail(new Stopped());
    this.#shutdown?.reject(new Stopped());
    this.#controller?.abort(new Stopped());
  }

  readText(name: string): Promise<string | null> {
    if (name === "output_of_step" && this.#foundOutput) return Promise.resolve(this.#foundOutput);
    return this.#ask({ [name]: {} });
  }

  /** Has an undo called again, with an output that the cluster has never learned. */
  giveOutputOfStep(output: string): void {
    // Parsing could change the numbers of the input.
    const text = this.#call.input.replace(/^(.*"output":)null/s, (_, before) => before + output);
    this.input = decodeInput(this.#definition, text);
    this.#foundOutput = output;
    this.hasNewInput = true;
  }

  #track(write: Promise<void>): Promise<void> {
    const forget = () => void this.#openWrites.delete(ended);
    const ended: Promise<void> = write.then(forget, forget);
    this.#openWrites.add(ended);
    return write;
  }

  async #read<T>(name: string, schema: Schema<T> | undefined): Promise<T | undefined> {
    const text = await this.readText(name);
    return text === null || text === JSON.stringify(MARK) ? undefined : decode(text, schema);
  }

  async #tell(call: wire.AttemptCall): Promise<void> {
    await this.#ask(call);
  }

  async #ask<T>(call: wire.AttemptCall): Promise<T> {
    try {
      return await this.#pipe.call<T>({ attempt: { attempt: this.#id, call } });
    } catch (error) {
      throw error instanceof HostError ? new Stopped() : error;
    }
  }
}
