// `Guest`: executes the turns and the steps that a host sends.

import type { AsyncResource } from "node:async_hooks";
import { context } from "../context.ts";
import { type AnyStep, type StepCode, withDeclaredSchemas } from "../definitions/step.ts";
import * as guard from "../guard/index.ts";
import type { Pipe } from "../host/pipe.ts";
import type * as wire from "../host/wire.ts";
import { report } from "../log.ts";
import { setImmediate, setTimeout } from "../real.ts";
import { traceOf } from "../source-lines.ts";
import { execute } from "../step/execute.ts";
import { warnOfAttempt } from "../step/options.ts";
import { StartedProcesses } from "../step/processes.ts";
import { RunningAttempt } from "../step/running-attempt.ts";
import { type Surroundings, WorkflowFunction } from "../workflow/function.ts";
import type { Registry } from "./registry.ts";

/** A worker looks for clocks and random numbers in this many runs of each workflow, and requests to each handler. */
const WATCHED_RUNS = 20;
const STOPS_WITHIN_MS = 5000;

/** What the host has said about an attempt. */
interface Notices {
  leaseEndMs?: number;
  isShuttingDown?: true;
  isStopped?: true;
}

export class Guest {
  readonly pipe: Pipe;
  readonly registries: Registry[] = [];
  readonly attempts = new Map<number, RunningAttempt>();
  /** Lets a test replace the function of a step. */
  findReplacement: (step: string) => StepCode<never, unknown> | undefined = () => undefined;
  /** In a test, reading a clock breaks a function. */
  readonly #isStrict: boolean;
  readonly #functions = new Map<number, WorkflowFunction>();
  readonly #runs = new Map<string, number>();
  /** What has come through the watchdog for attempts that still wait in the pipe. */
  readonly #earlyNotices = new Map<number, Notices>();
  readonly #processes: StartedProcesses;
  #lastAttempt = 0;

  constructor(pipe: Pipe, { isStrict }: { isStrict: boolean }) {
    guard.install();
    this.pipe = pipe;
    this.#isStrict = isStrict;
    this.#processes = new StartedProcesses(pipe, this.attempts);
    pipe.handlers.turn = (turn, id) => this.#onTurn(turn, id);
    pipe.handlers.reread = (call, id) => this.#onReread(call, id);
    pipe.handlers.drop = (fields) => this.#drop(fields.function);
    pipe.handlers.step = (call, id) => this.#onStep(call, id);
    pipe.handlers.renew = ({ attempt, lease_end_ms }) => this.#notify(attempt, { leaseEndMs: lease_end_ms });
    pipe.handlers.shutting_down = ({ attempt }) => this.#notify(attempt, { isShuttingDown: true });
    pipe.handlers.stop = ({ attempt }) => this.#notify(attempt, { isStopped: true });
    void pipe.ended.then(() => {
      this.stopAttempts();
      for (const number of this.#functions.keys()) this.#drop(number);
    });
  }

  /** Returns the description of the worker for the host. */
  add(registry: Registry): wire.WorkerSpec {
    return registry.describe(this.registries.push(registry) - 1, this.pipe.version);
  }

  stopAttempts(): void {
    for (const attempt of this.attempts.values()) attempt.stop();
  }

  #onTurn(turn: wire.HostCallTurn, id: number): void {
    if (turn.event.start) this.#functions.set(turn.function, this.#createFunction(turn.function, turn.event.start));
    const owner = known(this.#functions.get(turn.function), "a function");
    owner.callId = id;
    owner.turn(turn, (actions) => {
      if (!turn.ahead) return this.#answerTurn(id, owner, actions);
      owner.lookAhead.play(turn, actions, (ahead) => this.#answerTurn(id, owner, actions, ahead));
    });
  }

  #answerTurn(
    id: number,
    { broken, thrown, hasHadEffect }: WorkflowFunction,
    actions: wire.Request[],
    ahead?: wire.GuessedTurn[],
  ): void {
    const answerBroken = (message: string) => {
      const traceback = traceOf(thrown, { withMessages: !this.pipe.options.hasCodec }) || undefined;
      const error: wire.CallError = { kind: "crashed", message, traceback, has_had_effect: hasHadEffect };
      // A wrong guess may be the cause, so the host replays the function without guesses.
      this.pipe.answer(id, ahead?.length && !hasHadEffect ? { answer: null } : { error });
    };
    try {
      if (broken) answerBroken(broken);
      else this.pipe.answer(id, { answer: ahead ? { actions, ahead } : actions });
    } catch (error) {
      const places = [...new Set(actions.map(({ at }) => at))].join(", ");
      answerBroken(`an option is wrong: ${error} (${places})`);
    }
  }

  #onReread(call: wire.HostCallReread, id: number): void {
    const owner = known(this.#functions.get(call.function), "a function");
    this.pipe.answer(id, { answer: owner.reread(call.op, call.inputs) });
  }

  #createFunction(number: number, start: wire.EventStart): WorkflowFunction {
    const registry = known(this.registries[start.worker], "a worker");
    return new WorkflowFunction(start, {
      workflow: known(registry.workflow(start.workflow, start.version), "a workflow"),
      localSteps: registry.steps,
      findings: this.#findingsFor(start),
      number,
      thread: this.pipe.thread,
      blockedAfterMs: registry.blockedAfterMs,
      onBrokenBetweenTurns: (why) => this.#reportBroken(number, start.run, why),
    });
  }

  #reportBroken(number: number, run: string, why: string): void {
    report("error", `the workflow function of run ${run} is broken: ${why}`);
    this.pipe.notify({ broken: { function: number, message: why } });
  }

  #findingsFor({ workflow, is_check, entity }: wire.EventStart): Surroundings["findings"] {
    if (this.#isStrict || is_check) return "refuse";
    const name = entity?.request ? `${workflow} ${entity.request.name}` : workflow;
    const runs = (this.#runs.get(name) ?? 0) + 1;
    this.#runs.set(name, runs);
    return runs <= WATCHED_RUNS ? "warn" : undefined;
  }

  #drop(number: number): void {
    this.#functions.get(number)?.drop();
    this.#functions.delete(number);
  }

  #notify(id: number, notices: Notices): void {
    const attempt = this.attempts.get(id);
    if (notices.isStopped && attempt && !attempt.isStopped) this.#warnUnlessItStops(id, attempt);
    if (attempt) apply(notices, attempt);
    // The IDs rise, so an attempt with a lower one has ended.
    else if (id > this.#lastAttempt) this.#earlyNotices.set(id, { ...this.#earlyNotices.get(id), ...notices });
  }

  #warnUnlessItStops(id: number, { step, runId, definition }: RunningAttempt): void {
    const late = `step ${step} of run ${runId} was told to stop, and goes on`;
    const advice = `it begins at ${definition.place}: pass attempt.signal to the calls that it awaits`;
    setTimeout(() => this.attempts.has(id) && report("warn", `${late}; ${advice}`), STOPS_WITHIN_MS).unref?.();
  }

  #add(id: number, attempt: RunningAttempt): void {
    this.attempts.set(id, attempt);
    this.#lastAttempt = id;
    const notices = this.#earlyNotices.get(id);
    if (notices) apply(notices, attempt);
    this.#earlyNotices.delete(id);
  }

  #onStep(call: wire.HostCallStep, id: number): void {
    const { registry, step, caller } = this.#findStep(call);
    warnOfAttempt(step, call);
    const attempt = new RunningAttempt(this.pipe, id, call, step);
    const code = this.findReplacement(step.name) ?? known(step.code, "the code of a step");
    const thread = known(this.pipe.thread, "a watchdog");
    const perform = async () => {
      const record = thread.beginStep(id, attempt);
      const answer = await execute({ attempt, code, hook: registry.hook });
      if ("error" in answer && this.#processes.has(id)) await this.#processes.endKilled(id);
      this.#processes.forget(id);
      thread.endStep(record);
      this.attempts.delete(id);
      this.pipe.answer(id, answer);
    };
    const begin = () => context.attempts.run(attempt, perform);
    this.#add(id, attempt);
    // The frames behind this one may renew or stop the attempt, and its function may block.
    if (caller) caller.runInAsyncScope(() => setImmediate(begin));
    else setImmediate(begin);
  }

  #findStep(call: wire.HostCallStep): { registry: Registry; step: AnyStep; caller?: AsyncResource } {
    if (call.worker !== undefined) {
      const registry = known(this.registries[call.worker], "a worker");
      return {
        registry,
        step: withDeclaredSchemas(known(registry.steps.get(call.name), "a step"), registry.queue, call.input),
      };
    }
    const owner = known(this.#functions.get(known(call.function, "a function")), "a function");
    const registry = known(this.registries[owner.start.worker], "a worker");
    return { registry, ...known(owner.closures.get(known(call.op, "a closure")), "a closure") };
  }
}

function apply({ leaseEndMs, isShuttingDown, isStopped }: Notices, attempt: RunningAttempt): void {
  if (leaseEndMs !== undefined) attempt.renew(leaseEndMs);
  if (isShuttingDown) attempt.announceShutdown();
  if (isStopped) attempt.stop();
}

/** The host names only what this program has described to it. */
function known<T>(value: T | undefined, what: string): T {
  if (value === undefined) throw new Error(`holdfast-host has named ${what} that this program does not have`);
  return value;
}
