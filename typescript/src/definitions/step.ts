// `step`, which defines a function whose output is recorded.

import { shared } from "../context.ts";
import { type StepOptions, stepFields } from "../options.ts";
import { sourceLineOfCall } from "../source-lines.ts";
import type { Attempt } from "../step/attempt.ts";
import {
  type Accepted,
  type Accepting,
  type Arriving,
  BadValue,
  checkSchema,
  decode,
  type Inferred,
  type NameIfJson,
  type Schema,
  type SchemasIfNeeded,
  type Sent,
} from "../values/index.ts";
import { isPlainObject } from "../values/kinds.ts";
import { checkName } from "./names.ts";

/** The newest step without code of each name. */
const declarations = shared("declarations", () => new Map<string, AnyStep>());

/** The function of a step. It may be async. */
export type StepCode<In, Out> = (input: In, attempt: Attempt) => Out | PromiseLike<Out>;

/** A function whose output is recorded, so that it is not executed again after a crash. {@link step} creates one. */
export interface Step<In, Out, Given = never> extends Accepting<Given> {
  /** Tells it apart from other definitions. */
  readonly kind: "step";
  /** The name in the journal. */
  readonly name: string;
  /** Its function, which a unit test can call directly. It is missing if another worker has the code. */
  readonly code: StepCode<In, Out> | undefined;
  /** The defaults for each call. */
  readonly options: StepOptions;
  /** Checks and reads its inputs. */
  readonly input: Schema | undefined;
  /** Checks and reads its outputs. */
  readonly output: Schema | undefined;
  /** The file and the line of its definition. */
  readonly place: string;
}

/** A step with any input and output. */
export type AnyStep = Step<never, unknown>;

/** The schemas of an input and an output. A value that is not plain JSON, such as a `Date`, needs one. */
export interface Schemas<In, Out> {
  /** Checks and reads the input. */
  input?: Schema<In> | undefined;
  /** Checks and reads the output. */
  output?: Schema<Out> | undefined;
}

/**
 * Defines a step. If its function throws {@link Fail}, the step fails at once. After any other error, it is retried.
 *
 * An input or an output that is not plain JSON, such as a `Date`, needs a schema.
 *
 * @param name The name in the journal, with letters, digits and `. _ - : @ /`.
 * @param code Gets the input and the {@link Attempt}. A step of another worker has only its options here.
 * @example
 * ```ts
 * const greet = step("greet", (name: string) => `Hello, ${name}!`);
 * ```
 */
export function step<In = void, Out = void, Output = unknown, Input = unknown>(
  name: string,
  code: (
    | StepCode<In, Out>
    | (StepOptions & Schemas<In, Out> & { input?: Inferred<Input>; output?: Inferred<Output> })
  ) &
    SchemasIfNeeded<In, Out>,
): Step<In, Arriving<Out, Output>, Accepted<Input>>;
/**
 * Defines a step with schemas, or with defaults for the options of its calls.
 *
 * @param name The name in the journal, with letters, digits and `. _ - : @ /`.
 * @param options The schemas, and the defaults for each call.
 * @param code Gets the input and the {@link Attempt}.
 */
export function step<In = void, Out = void, Output = unknown, Input = unknown>(
  name: string,
  options: StepOptions &
    Schemas<In, Out> & { input?: Inferred<Input>; output?: Inferred<Output> } & SchemasIfNeeded<In, Out>,
  code: StepCode<In, Out> | undefined,
): Step<In, Arriving<Out, Output>, Accepted<Input>>;
/**
 * Stands for a step of another worker, in any language, as in `step<Order, Receipt>("charge")`.
 *
 * @param name The name in the journal, with letters, digits and `. _ - : @ /`.
 */
export function step<In = void, Out = void>(name: NameIfJson<In, Out>): Step<In, Sent<Out>>;
export function step<In, Out>(
  name: string,
  second: (StepOptions & Schemas<In, Out>) | StepCode<In, Out> = {},
  third?: StepCode<In, Out>,
): AnyStep {
  checkName(name);
  if (typeof second === "function" && third) throw new TypeError(`the options of step ${name} go before its function`);
  const code = typeof second === "function" ? second : third;
  const { input, output, ...options } = typeof second === "function" ? {} : second;
  stepFields(options);
  const defined: AnyStep = {
    kind: "step",
    name,
    code,
    options,
    ...checkSchemas(`step ${name}`, input, output),
    place: sourceLineOfCall(step),
  };
  if (!code) declarations.set(name, defined);
  return defined;
}

/** @internal */
export function checkSchemas(what: string, input?: Schema, output?: Schema): Pick<AnyStep, "input" | "output"> {
  return { input: checkSchema(`the input of ${what}`, input), output: checkSchema(`the output of ${what}`, output) };
}

/**
 * Gives code without schemas those of its declaration, unless that stands for a step on another queue.
 *
 * @internal
 */
export function withDeclaredSchemas(step: AnyStep, queue: string, inputText: string): AnyStep {
  const declared = declarations.get(step.name);
  if (!declared || (declared.options.queue ?? queue) !== queue) return step;
  const input = step.input ?? (givesMoreThanJson(declared.input, inputText) ? declared.input : undefined);
  return { ...step, input, output: step.output ?? declared.output };
}

/** Plain JSON reaches the code as it was sent, because the code may read fields that its declaration lacks. */
function givesMoreThanJson(schema: Schema | undefined, text: string): boolean {
  try {
    return schema !== undefined && !isPlain(decode(text, schema));
  } catch (error) {
    // The caller has another declaration.
    if (error instanceof BadValue) return false;
    throw error;
  }
}

function isPlain(value: unknown): boolean {
  if (Array.isArray(value) || isPlainObject(value)) return Object.values(value).every(isPlain);
  return value === null || !["object", "bigint"].includes(typeof value);
}
