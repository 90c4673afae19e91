// `Registry`: the code and the options of one worker, checked and described for the host.

import type { AnyEntity } from "../definitions/entity.ts";
import type { AnyStep } from "../definitions/step.ts";
import type { AnyWorkflow } from "../definitions/workflow.ts";
import { type Duration, ms } from "../duration.ts";
import { refuseBun } from "../guard/index.ts";
import type * as wire from "../host/wire.ts";
import { count, type Limit, limitFields, refuseUnknown } from "../options.ts";
import type { AttemptHook } from "../step/execute.ts";
import { inputShapeOf, shapeOf } from "../values/index.ts";

const BLOCKED_AFTER_MS = 10_000;

/** Definitions in a list, or an object that has them among its values, such as the result of `import * as steps`. */
export type Definitions<Definition> = readonly Definition[] | Readonly<Record<string, unknown>>;

/** The code of a worker. */
export interface WorkerCode {
  /** The workflows and entities that it executes. It may have several versions of one. */
  workflows?: Definitions<AnyWorkflow> | readonly (AnyWorkflow | AnyEntity)[] | undefined;
  /** The steps that it executes, with their undos and probes. */
  steps?: Definitions<AnyStep> | undefined;
}

/** The code and the settings of a worker, both in production and in a test cluster. */
export interface WorkerSettings extends WorkerCode {
  /** The name in lists of workers. By default it has the queue, the machine and the process. */
  name?: string | undefined;
  /**
   * A name for its code, such as the hash of a commit. Errors say with which build they began. The default is the
   * variable `HOLDFAST_BUILD`, or else a digest of the program's loaded files.
   */
  build?: string | undefined;
  /**
   * How many steps it executes at the same time. It takes runs only while it has room, so a backlog stays in the cluster
   * for other workers. Without a capacity, the steps of its own runs begin at once.
   */
  capacity?: number | undefined;
  /** How many steps of other workers' runs it executes at the same time. The default is the capacity, or 64 without one. */
  slots?: number | undefined;
  /** How long running steps may take when the worker stops, 10 seconds by default. */
  grace?: Duration | undefined;
  /** Limits by their names. Of the numbers that connected workers declare, the strictest apply. */
  limits?: Readonly<Record<string, Limit>> | undefined;
  /** Runs around each attempt of a step. Use it for a tracing span, a tenant context or a Sentry scope. */
  aroundAttempt?: AttemptHook | undefined;
  /** A workflow function that blocks or computes for this long is quarantined, 10 seconds by default. */
  blockedAfter?: Duration | undefined;
  /** If the program is unresponsive for this long, its runs go to other workers, 60 seconds by default. */
  frozenAfter?: Duration | undefined;
}

/** @internal */
export class Registry {
  readonly steps = new Map<string, AnyStep>();
  readonly queue: string;
  readonly build: string | undefined;
  readonly hook: AttemptHook | undefined;
  readonly blockedAfterMs: number;
  readonly #workflows = new Map<string, AnyWorkflow | AnyEntity>();
  readonly #fields: Omit<wire.WorkerSpec, "worker" | "sdk">;

  /** Throws `TypeError` for a wrong option or definition. */
  constructor(queue: string, settings: WorkerSettings) {
    const {
      workflows,
      steps,
      name,
      build,
      capacity,
      slots,
      grace,
      limits = {},
      aroundAttempt,
      blockedAfter,
      frozenAfter,
      ...rest
    } = settings;
    refuseUnknown("a worker", rest);
    if (typeof queue !== "string") throw new TypeError("a worker needs the option queue");
    if (capacity !== undefined && !(Number.isSafeInteger(capacity) && capacity > 0))
      throw new TypeError(`capacity is the ${typeof capacity} ${capacity}, and has to be a whole number of at least 1`);
    for (const workflow of listOf(workflows, "workflow"))
      add(this.#workflows, keyOf(workflow.name, workflow.version), workflow);
    for (const step of listOf(steps, "step")) add(this.steps, step.name, step);
    if (this.#workflows.size + this.steps.size === 0) throw new TypeError("a worker needs workflows or steps");
    if (this.#workflows.size > 0) refuseBun();
    this.queue = queue;
    this.build = build;
    this.hook = aroundAttempt;
    this.blockedAfterMs = ms(blockedAfter) ?? BLOCKED_AFTER_MS;
    this.#fields = {
      queue,
      workflows: [...this.#workflows.values()].map(describeWorkflow),
      steps: Object.fromEntries([...this.steps].map(([name, { output }]) => [name, shapeOf(output)])),
      limits: Object.fromEntries(Object.entries(limits).map(([name, limit]) => [name, limitFields(name, limit)])),
      name,
      capacity,
      slots: count("slots", slots),
      grace_ms: ms(grace),
      frozen_after_ms: ms(frozenAfter),
    };
  }

  workflow(name: string, version: number): AnyWorkflow | AnyEntity | undefined {
    return this.#workflows.get(keyOf(name, version));
  }

  workflows(): Iterable<AnyWorkflow | AnyEntity> {
    return this.#workflows.values();
  }

  /** Returns the fields of the call `serve`. */
  describe(worker: number, release: string): wire.WorkerSpec {
    return { worker, sdk: `typescript/${release}`, ...this.#fields };
  }
}

function describeWorkflow(definition: AnyWorkflow | AnyEntity): wire.WorkflowSpec {
  const { name, version } = definition;
  if (definition.kind === "workflow") return { name, version, input: inputShapeOf(definition.input) };
  const entity: wire.EntitySpec = {
    handlers: Object.keys(definition.handlers),
    idle_timeout_ms: ms(definition.settings.idleTimeout),
    remember_ids_ms: ms(definition.settings.rememberIds),
  };
  return { name, version, input: {}, entity };
}

function keyOf(name: string, version: number): string {
  return `${name} ${version}`;
}

function listOf<Definition extends AnyStep | AnyWorkflow | AnyEntity>(
  definitions: Definitions<Definition> | undefined,
  kind: Definition["kind"],
): Definition[] {
  const kinds: unknown[] = kind === "workflow" ? [kind, "entity"] : [kind];
  const hasCode = (value: unknown): value is Definition =>
    kinds.includes((value as Definition | undefined)?.kind) && (value as Definition).code !== undefined;
  if (definitions === undefined) return [];
  if (hasCode(definitions)) throw new TypeError(`the option ${kind}s needs a list, as in [${definitions.name}]`);
  if (!(Symbol.iterator in definitions)) return Object.values(definitions).filter(hasCode);
  const list = [...(definitions as Iterable<Definition>)];
  const wrong = list.findIndex((definition) => !hasCode(definition));
  if (wrong >= 0) throw new TypeError(`${kind}s[${wrong}] is no ${kind} with code; create it with ${kind}("name", …)`);
  return list;
}

function add<Definition extends AnyStep | AnyWorkflow | AnyEntity>(
  all: Map<string, Definition>,
  key: string,
  definition: Definition,
): void {
  const known = all.get(key) ?? definition;
  if (known.code !== definition.code) {
    const places = `at ${known.place} and at ${definition.place}`;
    const kinds = known.kind === "step" ? "steps" : "workflows";
    throw new TypeError(`two ${kinds} have the name ${known.name}, ${places}; give one another name or version`);
  }
  all.set(key, definition);
}
