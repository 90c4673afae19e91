// `startWorker` and `serve`: register workflows and steps, and execute them until the program is asked to stop.

import { isMainThread } from "node:worker_threads";
import type { Client } from "../client/client.ts";
import { type Connection, connectionOf } from "../client/connection.ts";
import { ClientError } from "../client/errors.ts";
import { ms } from "../duration.ts";
import { HostError } from "../errors.ts";
import { log, warnOnce } from "../log.ts";
import { handled } from "../promises.ts";
import { clearTimeout, monotonicMs, setTimeout } from "../real.ts";
import { sourceLineOfCall, textOf } from "../source-lines.ts";
import type { Supervision } from "../thread/messages.ts";
import { buildOf } from "./build.ts";
import { Guest } from "./guest.ts";
import { reportHeap } from "./heap.ts";
import { noteStart } from "./older-code.ts";
import { Registry, type WorkerSettings } from "./registry.ts";

const REGISTERED_WITHIN_MS = 5000;
const RESTART_AFTER_MS = 500;
const FROZEN_AFTER_MS = 60_000;
const SAME_SIGNAL_WITHIN_MS = 200;
const STOP_SIGNALS = ["SIGINT", "SIGTERM"] as const;

/** The options of {@link serve} and {@link startWorker}. */
export interface WorkerOptions extends WorkerSettings {
  /** The name of the queue that the worker serves. */
  queue: string;
  /** The client whose addresses, API key and codec the worker uses. The default is `new Client()`. */
  client?: Client | undefined;
  /**
   * What happens if a step still runs a minute after its timeout, or when its lease ends. With `"exit"`, the default,
   * the program ends with exit code 70. With `"goOn"`, two attempts may overlap.
   */
  ifStuck?: "exit" | "goOn" | undefined;
}

/** A worker that runs in the background. {@link startWorker} returns one. */
export interface Worker extends AsyncDisposable {
  /** Is fulfilled when the worker has stopped or was drained, and rejected if the cluster has refused it. */
  readonly stopped: Promise<void>;

  /** Takes no new work, finishes the steps within `grace`, and returns `stopped`. A second call stops them at once. */
  stop(): Promise<void>;
}

/**
 * Executes workflows and steps until the program gets SIGTERM or Ctrl-C, or until the worker is drained.
 *
 * It then finishes its steps, and returns. A second signal stops them, and a third one has its usual effect.
 *
 * @throws {ClientError} The cluster has refused the worker, or no node has answered within 15 seconds after the start.
 * @throws {HostError} The program `holdfast-host` is missing.
 * @example
 * ```ts
 * const greet = step("greet", (name: string) => `Hello, ${name}!`);
 * const hello = workflow("hello", async (cx, name: string) => await cx.step(greet, name));
 * await serve({ queue: "greetings", workflows: [hello], steps: [greet], capacity: 32 });
 * ```
 */
export async function serve(options: WorkerOptions): Promise<void> {
  const worker = new SupervisedWorker(options, sourceLineOfCall(serve), { waitsForCluster: false });
  let signals = 0;
  let lastSignalMs = Number.NEGATIVE_INFINITY;
  const stop = (signal: NodeJS.Signals) => {
    // Under `npm start`, one Ctrl-C comes both from the terminal and from npm.
    if (monotonicMs() - lastSignalMs < SAME_SIGNAL_WITHIN_MS) return;
    lastSignalMs = monotonicMs();
    if (++signals <= 2) return void handled(worker.stop());
    process.off(signal, stop);
    process.kill(process.pid, signal);
  };
  for (const name of STOP_SIGNALS) process.on(name, stop);
  try {
    await worker.stopped;
  } finally {
    for (const name of STOP_SIGNALS) process.off(name, stop);
  }
}

/**
 * Executes workflows and steps in the background, for example in a web server. It handles no signals.
 *
 * It returns once the cluster has registered the worker. If no cluster answers for 5 seconds, it returns with a warning,
 * and the worker keeps trying.
 *
 * @throws {ClientError} The cluster has refused the worker.
 * @throws {HostError} The program `holdfast-host` is missing.
 */
export async function startWorker(options: WorkerOptions): Promise<Worker> {
  const place = sourceLineOfCall(startWorker);
  const worker = new SupervisedWorker(options, place, { waitsForCluster: true });
  const tooLate = Promise.withResolvers<void>();
  const timer = setTimeout(() => {
    log.warn(`no cluster has registered the worker at ${place} yet; it goes on trying`);
    tooLate.resolve();
  }, REGISTERED_WITHIN_MS);
  try {
    await Promise.race([worker.registered, worker.stopped, tooLate.promise]);
  } finally {
    clearTimeout(timer);
  }
  // Maybe nothing awaits `stopped` from here on.
  worker.stopped.catch((error) => log.error(`the worker at ${place} has ended: ${error}`));
  return worker;
}

class SupervisedWorker implements Worker {
  readonly stopped: Promise<void>;
  readonly #registered = Promise.withResolvers<void>();
  readonly #registry: Registry;
  readonly #build: string;
  readonly #connection: Connection;
  readonly #place: string;
  readonly #supervision: Supervision;
  readonly #noteStop: () => void;
  #guest: Guest | undefined;
  #isLeaving = false;
  /** Whether it goes on if no node answers a new host. The first host of `serve` may have a wrong address. */
  #waitsForCluster: boolean;

  constructor(
    { queue, client, ifStuck = "exit", ...settings }: WorkerOptions,
    place: string,
    { waitsForCluster }: { waitsForCluster: boolean },
  ) {
    if (ifStuck !== "exit" && ifStuck !== "goOn")
      throw new TypeError(`ifStuck is ${textOf(ifStuck)}; use "exit" or "goOn"`);
    this.#registry = new Registry(queue, settings);
    this.#build = buildOf(this.#registry);
    this.#connection = connectionOf(client);
    this.#place = place;
    this.#waitsForCluster = waitsForCluster;
    this.#supervision = { ifStuck, frozenAfterMs: ms(settings.frozenAfter) ?? FROZEN_AFTER_MS };
    warnOfSurroundings();
    this.#noteStop = noteStart(this.#registry, { place, queue, endpoints: this.#connection.endpoints });
    this.stopped = this.#supervise().finally(this.#noteStop);
  }

  get registered(): Promise<void> {
    return this.#registered.promise;
  }

  stop(): Promise<void> {
    const guest = this.#guest;
    if (this.#isLeaving) guest?.stopAttempts();
    this.#isLeaving = true;
    this.#noteStop();
    if (guest) void handled(guest.pipe.call({ leave: {} }));
    if (guest?.attempts.size) log.info(`this worker ends once its steps have ended (${guest.attempts.size} running)`);
    return this.stopped;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** Starts another host if one dies. The steps of the old one stop, or end the program when their leases end. */
  async #supervise(): Promise<void> {
    for (;;) {
      try {
        return await this.#serveWithOneHost();
      } catch (error) {
        if (this.#waitsForCluster && error instanceof ClientError && error.kind === "unavailable") {
          log.warn(`the worker at ${this.#place} tries again: ${error.message}`);
        } else if (error instanceof HostError && this.#isWorthAnotherHost(error) && !this.#isLeaving) {
          log.warn(`${error.message.split(";")[0]}, so the worker at ${this.#place} starts another one`);
        } else {
          throw error;
        }
      }
      // An attempt that began beside one that does not stop would be cut off by the exit.
      do await new Promise((resolve) => setTimeout(resolve, RESTART_AFTER_MS));
      while (this.#guest?.attempts.size && this.#supervision.ifStuck === "exit");
      if (this.#isLeaving) return;
    }
  }

  /** A host has worked before, or the first one was killed after its greeting, while the watchdog was starting. */
  #isWorthAnotherHost(error: HostError): boolean {
    return this.#guest !== undefined || error.message.includes("has ended with SIGKILL");
  }

  async #serveWithOneHost(): Promise<void> {
    const pipe = await this.#connection.startHost({ hasThread: true });
    try {
      if (this.#isLeaving) return;
      pipe.thread?.supervise(this.#supervision);
      pipe.handlers.registered = () => {
        this.#waitsForCluster = true;
        this.#registered.resolve();
      };
      this.#guest = new Guest(pipe, { isStrict: false });
      reportHeap(pipe);
      const spec = this.#guest.add(this.#registry);
      spec.if_stuck = this.#supervision.ifStuck === "exit" ? "exit" : "go_on";
      spec.build = this.#build;
      await pipe.call({ serve: spec });
    } finally {
      await pipe.close();
    }
  }
}

/** Warns if a step that is stuck could not end this program properly. */
function warnOfSurroundings(): void {
  if (process.pid === 1) {
    warnOnce("this worker has the process ID 1, so it cannot kill itself if a step is stuck; use docker run --init");
  }
  if (!isMainThread) {
    warnOnce("this worker runs in a worker thread, so code that blocks kills the process, and its line is not named");
  }
}
