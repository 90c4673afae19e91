// `workflow`, which defines an async function that survives crashes.

import { refuseUnlessReplayed } from "../context.ts";
import { count, refuseUnknown } from "../options.ts";
import { sourceLineOfCall } from "../source-lines.ts";
import type {
  Accepted,
  Accepting,
  Arriving,
  Inferred,
  NameIfJson,
  Schema,
  SchemasIfNeeded,
  Sent,
} from "../values/index.ts";
import type { Cx } from "../workflow/cx.ts";
import { checkKind, checkName } from "./names.ts";
import { checkSchemas, type Schemas } from "./step.ts";

/** The function of a workflow. */
export type WorkflowCode<In, Out> = (cx: Cx, input: In) => PromiseLike<Out>;

/** An async function that survives crashes. {@link workflow} creates one. */
export interface Workflow<In, Out, Given = never> extends Accepting<Given> {
  /** Tells it apart from other definitions. */
  readonly kind: "workflow";
  /** The name in the cluster. */
  readonly name: string;
  /** The version of the code. */
  readonly version: number;
  /** Its function. It is missing if another worker has the code. */
  readonly code: WorkflowCode<In, Out> | undefined;
  /** Checks and reads its inputs. */
  readonly input: Schema | undefined;
  /** Checks and reads its outputs. */
  readonly output: Schema | undefined;
  /** The file and the line of its definition. */
  readonly place: string;
}

/** A workflow with any input and output. */
export type AnyWorkflow = Workflow<never, unknown>;

/** The options of {@link workflow}. */
export interface WorkflowOptions<In, Out> extends Schemas<In, Out> {
  /** The version of the code, 1 by default. A run keeps the version with which it has started. */
  version?: number | undefined;
}

/**
 * Defines a workflow. Its function is replayed after a crash, so it must make the same decisions each time. I/O belongs
 * in steps.
 *
 * @param name The name in the cluster, with letters, digits and `. _ - : @ /`.
 * @param code Gets a {@link Cx} and the input. A workflow of another program has only its options here.
 * @example
 * ```ts
 * const notify = step("notify", (address: string) => console.log(`Your trial has ended, ${address}.`));
 * const trial = workflow("trial", async (cx, address: string) => {
 *   await cx.sleep("14d");
 *   await cx.step(notify, address);
 * });
 * ```
 */
export function workflow<In = void, Out = void, Output = unknown, Input = unknown>(
  name: string,
  code: (WorkflowCode<In, Out> | (WorkflowOptions<In, Out> & { input?: Inferred<Input>; output?: Inferred<Output> })) &
    SchemasIfNeeded<In, Out>,
): Workflow<In, Arriving<Out, Output>, Accepted<Input>>;
/**
 * Defines a workflow with schemas or a version. A value that is not plain JSON, such as a `Date`, needs a schema.
 *
 * @param name The name in the cluster, with letters, digits and `. _ - : @ /`.
 * @param options The schemas and the version.
 * @param code Gets a {@link Cx} and the input.
 */
export function workflow<In = void, Out = void, Output = unknown, Input = unknown>(
  name: string,
  options: WorkflowOptions<In, Out> & { input?: Inferred<Input>; output?: Inferred<Output> } & SchemasIfNeeded<In, Out>,
  code: WorkflowCode<In, Out> | undefined,
): Workflow<In, Arriving<Out, Output>, Accepted<Input>>;
/**
 * Stands for a workflow of another program, in any language, as in `workflow<Order, Receipt>("purchase")`. This is enough
 * to start its runs.
 *
 * @param name The name in the cluster, with letters, digits and `. _ - : @ /`.
 */
export function workflow<In = void, Out = void>(name: NameIfJson<In, Out>): Workflow<In, Sent<Out>>;
export function workflow<In, Out>(
  name: string,
  second: WorkflowOptions<In, Out> | WorkflowCode<In, Out> = {},
  third?: WorkflowCode<In, Out>,
): AnyWorkflow {
  checkName(name);
  if (typeof second === "function" && third)
    throw new TypeError(`the options of workflow ${name} go before its function`);
  const code = typeof second === "function" ? second : third;
  const { input, output, version, ...rest } = typeof second === "function" ? {} : second;
  refuseUnknown("a workflow", rest);
  const place = sourceLineOfCall(workflow);
  if (!code && version !== undefined)
    refuseUnlessReplayed(`workflow ${name} has a version, but no code; remove the version, which the cluster chooses`);
  const schemas = checkSchemas(`workflow ${name}`, input, output);
  return { kind: "workflow", name, version: count("version", version) ?? 1, code, ...schemas, place };
}

/**
 * Returns a workflow. A name stands for one without schemas, whose values are plain JSON.
 *
 * @internal
 */
export function workflowOf(given: AnyWorkflow | string, caller: string): AnyWorkflow {
  if (typeof given === "string") return workflow(given);
  checkKind(given, "workflow", caller);
  return given;
}
