// `ScopedCx`: the `Cx` of a workflow function or of one of its branches.

import { randomBytes, randomUUID } from "node:crypto";
import { checkKind, checkName, type RequestType, type Signal, type Stream, type View } from "../definitions/names.ts";
import type { AnyStep, Step } from "../definitions/step.ts";
import type { Undo } from "../definitions/undo.ts";
import type { AnyWorkflow, Workflow } from "../definitions/workflow.ts";
import { type Duration, epochMs, ms } from "../duration.ts";
import type { StepFailed } from "../errors.ts";
import { unchecked } from "../guard/index.ts";
import type * as wire from "../host/wire.ts";
import type { Id } from "../ids.ts";
import { warnOnce } from "../log.ts";
import {
  type BranchOptions,
  type ChildOptions,
  type DetachOptions,
  type FoldOptions,
  type MapOptions,
  type ReceiveOptions,
  refuseUnknown,
  required,
  type WaitOptions,
} from "../options.ts";
import { never } from "../promises.ts";
import { sourceLineOfCall, textOf } from "../source-lines.ts";
import type { Attempt } from "../step/attempt.ts";
import { readLike, readWithSchema } from "../values/fields.ts";
import { BadValue, encode, type Schema } from "../values/index.ts";
import { parse } from "../values/parse.ts";
import { Branches, type Competitor, checkRules, type Ends, outputsOf, settledOf } from "./branches.ts";
import type {
  Branch,
  Cx,
  CxRequestOptions,
  CxSendOptions,
  Mark,
  OpenWait,
  Operation,
  ReceivedOf,
  ResultOf,
  RunOptions,
  ScheduledTime,
  Settled,
} from "./cx.ts";
import type { WorkflowFunction } from "./function.ts";
import { begin, checked, type Plan, refuseOuterCx } from "./operation.ts";
import * as plans from "./plans.ts";
import { planRequest, sendAction, startAction } from "./requests.ts";
import type { Scope } from "./scope.ts";

const TIME_IN_RUN_ID = /\/((\d{4}-\d\d-\d\d)T\d\d:\d\d:\d\d(?:\.\d{3})?[+-]\d\d:\d\d)$/;

/** Its operations are arrow functions, so that they also work in `async ({ step, sleep }) => …`. */
export class ScopedCx implements Cx {
  readonly runId: string;
  readonly requestId: string | undefined;
  readonly #owner: WorkflowFunction;
  readonly #scope: Scope;

  constructor(owner: WorkflowFunction, scope: Scope) {
    this.runId = owner.start.run;
    this.requestId = owner.start.entity?.request?.id;
    this.#owner = owner;
    this.#scope = scope;
  }

  get isReplaying(): boolean {
    return this.#owner.isSilent;
  }

  get abortSignal(): AbortSignal {
    return this.#scope.signal;
  }

  readonly step = <In, Out>(step: Step<In, Out>, input?: unknown, options?: plans.AnyCallOptions): Operation<Out> => {
    return this.#begin(sourceLineOfCall(this.step), () =>
      plans.planStep(this.#owner, step, input, options, "registered"),
    );
  };

  readonly run = <Out, In>(
    name: string,
    code: (attempt: Attempt) => Out | PromiseLike<Out>,
    options: RunOptions<In, Out> = {},
  ): Operation<Out> => {
    const place = sourceLineOfCall(this.run);
    return this.#begin(place, () => {
      checkName(name);
      if (typeof code !== "function") throw new TypeError("cx.run needs a function; write cx.run(name, () => …)");
      const { input, output, ...callOptions } = options;
      const closure: AnyStep = {
        kind: "step",
        name,
        code: (_, attempt) => code(attempt),
        options: {},
        input: undefined,
        output,
        place,
      };
      return plans.planStep(this.#owner, closure, input, callOptions, "inline");
    });
  };

  readonly map = <In, Out>(step: Step<In, Out>, items: Iterable<In>, options?: MapOptions): Operation<Out[]> => {
    return this.#begin(sourceLineOfCall(this.map), () => plans.planMap(this.#owner, step, items, options));
  };

  readonly mapSettled = <In, Out>(
    step: Step<In, Out>,
    items: Iterable<In>,
    options?: MapOptions,
  ): Operation<Settled<Out, StepFailed>[]> => {
    return this.#begin(sourceLineOfCall(this.mapSettled), () =>
      plans.planSettledMap(this.#owner, step, items, options),
    );
  };

  readonly child = <In, Out>(
    workflow: Workflow<In, Out>,
    input?: unknown,
    options: ChildOptions = {},
  ): Operation<Out> => {
    return this.#begin(sourceLineOfCall(this.child), () => plans.planChild(workflow, input, options, "child"));
  };

  readonly detach = <In>(
    workflow: Workflow<In, unknown>,
    input?: unknown,
    options: DetachOptions = {},
  ): Operation<string> => {
    return this.#begin(sourceLineOfCall(this.detach), () => plans.planChild(workflow, input, options, "detach"));
  };

  readonly wait = <T>(signal: Signal<T>, options: WaitOptions = {}): Operation<T> => {
    return this.#begin(sourceLineOfCall(this.wait), () => {
      const plan = plans.planWait(signal, options, undefined);
      // The journal has an entry for each wait, with or without a token.
      this.#owner.takeValue(signal.name);
      return plan;
    });
  };

  readonly openWait = <T>(signal: Signal<T>, options: WaitOptions = {}): OpenWait<T> => {
    let token = "";
    const wait = this.#begin(sourceLineOfCall(this.openWait), () => {
      checkKind(signal, "signal", "cx.openWait");
      token = this.#owner.takeValue(signal.name) ?? unchecked(() => randomBytes(16).toString("hex"));
      return plans.planWait(signal, options, token);
    });
    return Object.assign(wait, { token });
  };

  readonly receive = <const Types extends RequestType | readonly RequestType[]>(
    types: Types,
    options: ReceiveOptions = {},
  ): Operation<ReceivedOf<Types>> => {
    const list = (Array.isArray(types) ? types : [types]) as readonly RequestType[];
    return this.#begin(sourceLineOfCall(this.receive), () => plans.planReceive(this.#owner, list, options));
  };

  readonly request = <In, Reply>(
    run: Id,
    type: RequestType<In, Reply>,
    input?: unknown,
    options: CxRequestOptions = {},
  ): Operation<Reply> => {
    return this.#begin(sourceLineOfCall(this.request), () => planRequest(run, type, input, options));
  };

  readonly send = (run: Id, type: RequestType, input?: unknown, options: CxSendOptions = {}): void => {
    const owner = this.#owner;
    const at = sourceLineOfCall(this.send);
    const action = checked(owner, at, () => sendAction(run, type, input, options));
    if (!action || this.#scope.withdrawn) return;
    // What a handler sends is a part of its commit.
    if (owner.start.entity) {
      owner.addAction(action, at);
      return;
    }
    const op = owner.request(action, at);
    owner.lookAhead.note(op, action);
    owner.noteInputSchema(op, type.input);
  };

  readonly start = (workflow: AnyWorkflow, run: Id, input?: unknown): void => {
    const at = sourceLineOfCall(this.start);
    checked(this.#owner, at, () => {
      if (!this.#owner.start.entity) throw new TypeError("cx.start is for handlers; a workflow uses cx.detach");
      if (!this.#scope.withdrawn) this.#owner.addAction(startAction(workflow, run, input), at);
    });
  };

  readonly endEntity = (): void => {
    const at = sourceLineOfCall(this.endEntity);
    checked(this.#owner, at, () => {
      if (!this.#owner.start.entity) throw new TypeError("cx.endEntity is for handlers; a workflow ends by returning");
      if (!this.#scope.withdrawn) this.#owner.addAction({ end_entity: {} }, at);
    });
  };

  readonly signal = <T>(run: Id, signal: Signal<T>, value?: unknown): Operation<void> => {
    return this.#begin(sourceLineOfCall(this.signal), () => plans.planSignal(run, signal, value));
  };

  readonly sleep = (duration: Duration): Operation<void> => {
    return this.#begin(sourceLineOfCall(this.sleep), () =>
      plans.plain("sleep", { sleep: { duration_ms: ms(required("the duration of cx.sleep", duration)) } }),
    );
  };

  readonly sleepUntil = (time: Date): Operation<void> => {
    return this.#begin(sourceLineOfCall(this.sleepUntil), () =>
      plans.plain("sleep", { sleep_until: { time_ms: epochMs(required("the time of cx.sleepUntil", time)) } }),
    );
  };

  readonly race = <Competitors extends (Operation<unknown> | Branch<unknown>)[]>(
    ...competitors: Competitors
  ): Promise<ResultOf<Competitors[number]>> => {
    const rules = { enough: 1, tolerate: 0 };
    const ends = this.#runBranches<ResultOf<Competitors[number]>>(sourceLineOfCall(this.race), rules, () => {
      if (competitors.length === 0) throw new TypeError("cx.race has got nothing, so it would wait forever");
      return competitors.map((one) => (one instanceof Promise && "withdraw" in one ? one : this.#competitor(one)));
    });
    return ends.then((ends) => outputsOf(ends, rules)[0] as ResultOf<Competitors[number]>);
  };

  readonly branches = <T>(branches: Iterable<Branch<T>>, rules: BranchOptions = {}): Promise<T[]> => {
    const ends = this.#runBranches<T>(sourceLineOfCall(this.branches), rules, () => this.#competitors(branches));
    return ends.then((ends) => outputsOf(ends, rules));
  };

  readonly branchesSettled = <T>(branches: Iterable<Branch<T>>, options: BranchOptions = {}): Promise<Settled<T>[]> => {
    const rules = { ...options, tolerate: options.tolerate ?? Number.MAX_SAFE_INTEGER };
    const ends = this.#runBranches<T>(sourceLineOfCall(this.branchesSettled), rules, () => this.#competitors(branches));
    return ends.then(settledOf);
  };

  readonly addUndo = <In>(undo: Step<Undo<In, never>, unknown>, input: In): Operation<void> => {
    return this.#begin(sourceLineOfCall(this.addUndo), () => plans.planAddUndo(this.#owner, undo, input));
  };

  readonly mark = (): Operation<Mark> => {
    return this.#begin(sourceLineOfCall(this.mark), () => ({
      ...plans.plain("mark", { mark: {} }),
      read: ({ done }) => Number(done),
    }));
  };

  readonly undoTo = (mark: Mark): Operation<void> => {
    return this.#begin(sourceLineOfCall(this.undoTo), () =>
      plans.plain("undoTo", { undo_to: { mark: required("the mark of cx.undoTo", mark) } }),
    );
  };

  readonly patched = (change: string): boolean => {
    const owner = this.#owner;
    const name = `patched.${change}`;
    if (!owner.patches.has(change)) {
      const isPatched = owner.mayRecord(name);
      if (isPatched) owner.record(name, sourceLineOfCall(this.patched), () => "true");
      owner.patches.set(change, isPatched);
    }
    return owner.patches.get(change) === true;
  };

  readonly fold = <T>(state: T, second?: Schema<T> | FoldOptions, third?: FoldOptions): Promise<never> => {
    const at = sourceLineOfCall(this.fold);
    checked(this.#owner, at, () => {
      if (this.#scope.withdrawn) return;
      const [schema, options] = !second || "~standard" in second ? [second, third] : [undefined, second];
      const { upgrade, ...rest } = options ?? {};
      refuseUnknown("cx.fold", rest);
      const text = encode("the state of a fold", state, schema);
      if (state !== null && state !== undefined && !this.#owner.hasReadFold) {
        warnOnce(
          `workflow ${this.#owner.start.workflow} folds at ${at}, but has not called cx.folded, ` +
            "so it begins again without this state; read the state with cx.folded first",
        );
      }
      this.#owner.end({ fold: { state: text, upgrade: upgrade || undefined } }, at);
    });
    return never();
  };

  readonly folded = <T>(type?: Schema<T> | { initial: T }): T => {
    this.#owner.hasReadFold = true;
    const text = this.#owner.start.folded ?? null;
    const hasInitial = type !== undefined && !("~standard" in type);
    if (hasInitial && !("initial" in type)) throw new TypeError("cx.folded takes a schema, or { initial: … }");
    if (text === null) return (hasInitial ? structuredClone(type.initial) : undefined) as T;
    const { state, unread } = hasInitial ? readLike(parse(text), type.initial) : readWithSchema(parse(text), type);
    if (unread.length > 0) {
      const at = sourceLineOfCall(this.folded);
      if (this.#owner.admits(at)) this.#owner.addAction({ unread_fields: { fields: unread } }, at);
    }
    return state as T;
  };

  readonly publish = <T>(view: View<T>, value: T): void => {
    this.#writeOrLeaveOut(sourceLineOfCall(this.publish), `view.${view?.name}`, () => {
      checkKind(view, "view", "cx.publish");
      return { publish: { view: view.name, value: encode(`the view ${view.name}`, value, view.schema) } };
    });
  };

  readonly emit = <T>(stream: Stream<T>, piece: T): void => {
    this.#writeOrLeaveOut(sourceLineOfCall(this.emit), `stream.${stream?.name}`, () => {
      checkKind(stream, "stream", "cx.emit");
      return {
        emit: { stream: stream.name, pieces: [encode(`a piece of stream ${stream.name}`, piece, stream.schema)] },
      };
    });
  };

  readonly setAttribute = (name: string, value: string | number | boolean): void => {
    this.#writeOrLeaveOut(sourceLineOfCall(this.setAttribute), `attribute.${name}`, () => {
      const isText = typeof value === "string" && value.isWellFormed();
      if (isText || typeof value === "boolean" || Number.isSafeInteger(value)) return { attribute: { name, value } };
      throw new BadValue("an attribute is a string, a boolean or an integer");
    });
  };

  readonly now = (): Date => {
    return new Date(Number(this.#owner.record("now", sourceLineOfCall(this.now), () => String(this.#owner.nowMs))));
  };

  readonly random = (): number => {
    const bits = this.#owner.record("random", sourceLineOfCall(this.random), () =>
      String(randomBytes(8).readBigUInt64BE()),
    );
    return Number(BigInt(bits) >> 11n) / 2 ** 53;
  };

  readonly uuid = (): string => {
    const create = () => String(BigInt(`0x${randomUUID().replaceAll("-", "")}`));
    const digits = BigInt(this.#owner.record("uuid", sourceLineOfCall(this.uuid), create)).toString(16);
    return digits.padStart(32, "0").replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
  };

  readonly scheduledFor = (): ScheduledTime | undefined => {
    const [, iso, date] = TIME_IN_RUN_ID.exec(this.runId) ?? [];
    if (!iso || !date) return undefined;
    this.#owner.scheduleZone ??= this.#recordZone(sourceLineOfCall(this.scheduledFor));
    return { time: new Date(iso), date, iso, zone: this.#owner.scheduleZone || undefined };
  };

  readonly unchecked = <T>(callback: () => T): T => {
    return unchecked(callback);
  };

  /** The zone of a schedule may change. */
  #recordZone(at: string): string {
    const owner = this.#owner;
    const zone = owner.start.schedule_zone ?? "UTC";
    const hasZone = zone !== "UTC" || owner.hasValue("cx.zone");
    return hasZone && owner.mayRecord("zone") ? JSON.parse(owner.record("zone", at, () => JSON.stringify(zone))) : "";
  }

  #begin<T>(at: string, plan: () => Plan<T>): Operation<T> {
    return begin(this.#owner, this.#scope, at, plan);
  }

  #competitors(branches: Iterable<unknown>): Competitor[] {
    return [...branches].map((branch) => this.#competitor(branch));
  }

  #competitor(branch: unknown): Competitor {
    if (typeof branch === "function") return (scope) => branch(new ScopedCx(this.#owner, scope));
    throw new TypeError("a branch is a function, so that it can begin later and be withdrawn; write (cx) => cx.…");
  }

  #runBranches<T>(at: string, rules: BranchOptions, list: () => Competitor[]): Promise<Ends<T>> {
    if (this.#scope.withdrawn) return this.#owner.admits(at) ? this.#scope.refuse() : never();
    const branches = checked(this.#owner, at, () => {
      refuseOuterCx(this.#owner, this.#scope);
      const branches = list();
      checkRules(rules, branches.length);
      return branches;
    });
    return branches ? new Branches<T>(this.#owner, this.#scope, at).run(branches, rules) : never();
  }

  /** A replay does not compare such a value, so one that cannot be recorded only gives the run a warning. */
  #writeOrLeaveOut(at: string, label: string, createAction: () => wire.Action): void {
    const action = checked(this.#owner, at, () => {
      try {
        return createAction();
      } catch (error) {
        if (!(error instanceof BadValue)) throw error;
        return { leave_out: { label, why: textOf(error.message) } };
      }
    });
    if (action) this.#owner.request(action, at);
  }
}
