// `TestCluster`: a cluster in memory, and its client.

import { Client } from "../client/client.ts";
import { Connection, connectionOf, redirection } from "../client/connection.ts";
import { only } from "../client/options.ts";
import type { AnyEntity } from "../definitions/entity.ts";
import { checkKind } from "../definitions/names.ts";
import type { AnyStep, Step, StepCode } from "../definitions/step.ts";
import type { AnyWorkflow } from "../definitions/workflow.ts";
import { type Duration, ms } from "../duration.ts";
import { HostError } from "../errors.ts";
import { Pipe } from "../host/pipe.ts";
import type * as wire from "../host/wire.ts";
import { report } from "../log.ts";
import { count, refuseUnknown } from "../options.ts";
import { clearInterval, setInterval } from "../real.ts";
import { Guest } from "../worker/guest.ts";
import { Registry, type WorkerSettings } from "../worker/registry.ts";
import { Replacements } from "./replacements.ts";

/** The context that `node:test` or vitest passes to a test. */
export type TestContext =
  { after(callback: () => Promise<void>): unknown } | { onTestFinished(callback: () => Promise<void>): unknown };

/** The options of {@link testCluster} and {@link crashEverywhere}. */
export interface TestClusterOptions {
  /** Whether the program has a codec in production. The cluster then keeps no messages in stack traces either. */
  hasCodec?: boolean | undefined;
}

/** The options of {@link TestCluster.serve}. */
export interface TestWorkerOptions extends WorkerSettings {
  /** The name of the queue that the worker serves, `test` by default. */
  queue?: string | undefined;
}

/**
 * A cluster in memory, and its client. {@link testCluster} creates one.
 *
 * Its clock starts at 2026-01-01, and moves in {@link TestCluster.advance} and while a result is awaited.
 * {@link Run.result} is also rejected if the run needs a person, if a replay of its function decides differently, or if
 * nothing can happen for 3 seconds. The timeouts of steps and of the calls of a client are in real time.
 */
export class TestCluster extends Client {
  readonly #pipe: Pipe;
  readonly #guest: Guest;
  readonly #replacements = new Replacements();

  /** @internal */
  constructor(pipe: Pipe) {
    super(Connection.ofTest(pipe));
    this.#pipe = pipe;
    this.#guest = new Guest(pipe, { isStrict: true });
    this.#guest.findReplacement = (name) => this.#replacements.next(name);
    // A pipe holds the process only during a call, but a test may also await something that a step is going to do.
    const holding = setInterval(() => {}, ms("1h"));
    void pipe.ended.then(() => clearInterval(holding));
  }

  /**
   * Starts a worker, and returns once it is connected. If it is killed, another one takes its place.
   *
   * The list `steps` may also have steps without code, which then need a {@link TestCluster.mock}.
   *
   * @throws {TypeError} An option or a definition is wrong.
   */
  async serve({ queue = "test", steps, ...settings }: TestWorkerOptions): Promise<void> {
    if (settings.frozenAfter !== undefined) report("warn", "the option frozenAfter has no effect in a test cluster");
    const registry = new Registry(queue, { ...settings, steps: this.#replacements.withStandIns(steps) });
    const spec = this.#guest.add(registry);
    if (registry.build !== undefined) spec.build = registry.build;
    await this.control({ spawn: spec });
  }

  /**
   * Moves the clock, and returns when all runs have got as far as they can.
   *
   * @param duration Without one, the clock stays where it is.
   */
  async advance(duration: Duration = 0): Promise<void> {
    await this.control({ advance: { duration_ms: ms(duration) } });
  }

  /**
   * Makes a version of a workflow or an entity the current one, as `holdfast deploy set` does.
   *
   * @throws {ClientError} No worker has registered this version.
   */
  async deploy(name: string, version: number): Promise<void> {
    await this.control({ deploy: { name, version: count("version", version) } });
  }

  /**
   * Starts a workflow when runs are in trouble, as `holdfast cluster set trouble.workflow=HANDLER` does.
   *
   * @param handler A workflow whose input is a list of {@link TroubleNotice}, or its name. It gets the first list 10
   * seconds after the trouble, so the test has to move the clock.
   * @param options With `workflow`, this applies only to the runs of that workflow or entity. The handler `"none"` then
   * exempts them.
   * @throws {ClientError} No worker has registered one of these workflows, or the handler has another type of input.
   */
  async onTrouble(
    handler: AnyWorkflow | string,
    options: { workflow?: AnyWorkflow | AnyEntity | string | undefined } = {},
  ): Promise<void> {
    const { workflow } = only("onTrouble", options, "workflow");
    const watched = workflow === undefined ? undefined : nameOfWorkflow(workflow);
    await this.control({ on_trouble: { handler: nameOfWorkflow(handler), watched } });
  }

  /**
   * Adds dead letters and other losses to the notices, as `holdfast cluster set trouble.losses=HANDLER` does.
   *
   * @param handler The workflow that `onTrouble` names, or its name.
   * @throws {ClientError} No worker has registered it, or it has another type of input.
   */
  async reportLosses(handler: AnyWorkflow | string): Promise<void> {
    await this.control({ report_losses: { handler: nameOfWorkflow(handler) } });
  }

  /** Returns the time of the cluster. */
  async now(): Promise<Date> {
    return new Date(await this.control<number>({ now: {} }));
  }

  /**
   * Returns one line for each operation of a run. The string is the same in every execution of a test.
   *
   * @param run The ID of the run.
   */
  journal(run: string): Promise<string> {
    return this.control({ journal: { run } });
  }

  /**
   * Checks that steps keep their idempotency keys if a restore loses their work. Call it at the end of a test.
   *
   * It replays the test with parallel steps, requests and signals in other orders. No step is executed: each gets the
   * result that it had in the test.
   *
   * @param options `ignore` has steps that do not use their keys, such as those that only read, or their names.
   * @returns The number of steps that were compared.
   * @throws {AssertionError} The keys of the steps in the message move, or there is no step to compare.
   */
  async checkKeys(options: { ignore?: readonly (AnyStep | string)[] | undefined } = {}): Promise<number> {
    const { ignore = [], ...rest } = options;
    refuseUnknown("checkKeys", rest);
    return await this.control({ check_keys: { ignore: ignore.map((step) => this.#nameOf(step)) } });
  }

  /**
   * Replaces the code of a step. The schemas of the step still apply.
   *
   * If an assertion fails in a mock, the step fails with the code `ASSERTION_FAILED`, and so does the end of the test.
   *
   * @param step A step that a worker of this cluster has.
   * @param code Gets the input and the {@link Attempt}, and may be async.
   * @throws {TypeError} No worker of this cluster has the step.
   */
  mock<In, Out>(step: Step<In, Out>, code: StepCode<NoInfer<In>, NoInfer<Out>>): void;
  /**
   * Replaces the code of the step, or of the functions of {@link Cx.run}, with this name.
   *
   * @param name If nothing has had this name when the cluster ends, a warning says so.
   * @param code Gets the input and the {@link Attempt}. For a function of {@link Cx.run}, that is its option `input`.
   */
  mock<In = unknown>(name: string, code: StepCode<In, unknown>): void;
  mock(step: AnyStep | string, code: StepCode<never, unknown>): void {
    if (typeof code !== "function") throw new TypeError("a mock is a function; write mock(step, () => output)");
    this.#replacements.mock(this.#nameOf(step), code);
  }

  /**
   * Makes the next attempts of a step throw an error instead of executing its code or its mock.
   *
   * @param step A step that a worker of this cluster has, or the name that a call of {@link Cx.run} has.
   * @param times The number of these attempts. With `Infinity`, all of them fail.
   * @param error What they throw.
   * @throws {TypeError} No worker of this cluster has the step.
   */
  failTimes(step: AnyStep | string, times: number, error: unknown): void {
    if (times !== Number.POSITIVE_INFINITY) count("times", times);
    this.#replacements.fail(this.#nameOf(step), times, error);
  }

  /**
   * Makes the next attempt of a step fail after its code has succeeded, as if the response of a service was lost.
   *
   * The retry policy decides what follows. Each call affects one attempt.
   *
   * @param step A step that a worker of this cluster has, or the name of a function of `cx.run` or of a tool's step.
   * @throws {TypeError} No worker of this cluster has the step.
   */
  async failAfter(step: AnyStep | string): Promise<void> {
    await this.control({ fail_after: { step: this.#nameOf(step) } });
  }

  /**
   * Kills the worker after the next attempt of a step that succeeds, before its result is recorded.
   *
   * @param step A step that a worker of this cluster has, or the name of a function of `cx.run` or of a tool's step.
   * @throws {TypeError} No worker of this cluster has the step.
   */
  async crashWorkerAfter(step: AnyStep | string): Promise<void> {
    await this.control({ crash_after: { step: this.#nameOf(step) } });
  }

  /** Returns a further client of this cluster, for code that closes its client. That does not end the cluster. */
  client(): Client {
    return new Client(connectionOf(this).share());
  }

  /**
   * Sends the calls of all other clients in this process to this cluster until it ends, whatever their endpoints are.
   *
   * Use it to test an application that creates its own {@link Client}. Its codec does not apply.
   *
   * @throws {Error} Another test cluster gets these calls, so the two tests must not run at the same time.
   */
  redirect(): void {
    if (redirection.pipe?.isOpen && redirection.pipe !== this.#pipe) {
      throw new Error(
        "the clients are redirected to another test cluster; close it first, or pass this one as a client",
      );
    }
    redirection.pipe = this.#pipe;
  }

  /**
   * Ends the cluster, and stops the attempts that are still running. Until then, it keeps the process alive.
   *
   * @throws {AssertionError} An assertion has failed in a mock, or a step without code has had no mock.
   */
  override async close(): Promise<void> {
    for (const name of this.#replacements.takeUnused().filter((name) => !this.#has(name))) {
      report("warn", `the test has named a step ${name}, but no worker has it, and no cx.run has had this name`);
    }
    await super.close();
    const failed = this.#replacements.takeFailedAssertion();
    if (failed) throw failed;
  }

  /** @internal */
  async control<T>(call: wire.TestCall): Promise<T> {
    if (!this.#pipe.isOpen) throw new HostError("this test cluster has ended");
    return await this.#pipe.call({ test: { call } });
  }

  /** @internal */
  get pipe(): Pipe {
    return this.#pipe;
  }

  #has(name: string): boolean {
    return this.#guest.registries.some(({ steps }) => steps.has(name));
  }

  /** A name cannot be checked yet, because a function of `cx.run` exists only once a workflow has reached it. */
  #nameOf(step: AnyStep | string): string {
    if (typeof step !== "string") return this.#registered(step);
    this.#replacements.expect(step);
    return step;
  }

  #registered(step: AnyStep): string {
    checkKind(step, "step", "a test cluster");
    if (this.#has(step.name)) return step.name;
    throw new TypeError(`no worker of this cluster has step ${step.name}; pass it to serve first`);
  }
}

/**
 * Creates a cluster in memory, which ends with the test.
 *
 * @param context The argument that `node:test` or vitest passes to the test.
 * @param options See {@link TestClusterOptions}.
 * @example
 * ```ts
 * import assert from "node:assert/strict";
 * import { test } from "node:test";
 *
 * const trial = workflow("trial", async (cx) => await cx.sleep("14d"));
 *
 * test("a trial ends after two weeks", async (t) => {
 *   const holdfast = await testCluster(t);
 *   await holdfast.serve({ workflows: [trial] });
 *   const run = await holdfast.start(trial, "trial-1");
 *   await run.result();
 *   assert.deepEqual(await holdfast.now(), new Date("2026-01-15"));
 * });
 * ```
 */
export function testCluster(context: TestContext, options?: TestClusterOptions): Promise<TestCluster>;
/**
 * Creates a cluster in memory. End it with {@link TestCluster.close}, or declare it with `await using`.
 *
 * @param options See {@link TestClusterOptions}.
 */
export function testCluster(options?: TestClusterOptions): Promise<TestCluster>;
export async function testCluster(
  first: TestContext | TestClusterOptions = {},
  second: TestClusterOptions = {},
): Promise<TestCluster> {
  const context = "after" in first || "onTestFinished" in first ? first : undefined;
  const { hasCodec = false, ...rest } = context ? second : (first as TestClusterOptions);
  refuseUnknown("a test cluster", rest);
  const opening = open(hasCodec);
  // This comes before the first `await`, so that the cluster also ends if the test does not wait for it.
  const close = async () => await (await opening.catch(() => undefined))?.close();
  if (context && "onTestFinished" in context) context.onTestFinished(close);
  else context?.after(close);
  return await opening;
}

function nameOfWorkflow(workflow: AnyWorkflow | AnyEntity | string): string {
  if (typeof workflow === "string") return workflow;
  if (workflow?.kind !== "entity") checkKind(workflow, "workflow", "onTrouble");
  return workflow.name;
}

async function open(hasCodec: boolean): Promise<TestCluster> {
  const pipe = await Pipe.open({ hasThread: true, hasCodec, isTest: true });
  try {
    logOnlyWarnings(pipe);
    const cluster = new TestCluster(pipe);
    await cluster.control({ create: {} });
    return cluster;
  } catch (error) {
    await pipe.close();
    throw error;
  }
}

/**
 * That a worker has connected is not worth a line in the output of a test.
 *
 * @internal
 */
export function logOnlyWarnings(pipe: Pipe): void {
  pipe.handlers.log = ({ level, text }) => report(level === "info" ? "debug" : level, text);
}
