// Signals, views, streams and requests: names with types.

import { refuseUnknown } from "../options.ts";
import {
  type Accepted,
  type Accepting,
  checkSchema,
  type IfJson,
  type Inferred,
  type JsonOrSchema,
  type Schema,
  type Sent,
} from "../values/index.ts";

declare const types: unique symbol;

/** The name of a signal, and the type of its value. {@link signal} creates one. */
export interface Signal<T = unknown, Given = never> extends Accepting<Given> {
  /** Tells it apart from other definitions. */
  readonly kind: "signal";
  /** The name in the cluster. */
  readonly name: string;
  /** Checks and reads its values. */
  readonly schema: Schema | undefined;
  /** Exists only for the type checker. */
  readonly [types]?: T;
}

/** The name and the type of a value that a run publishes. {@link view} creates one. */
export interface View<T = unknown> extends Omit<Signal<T>, "kind"> {
  /** Tells it apart from other definitions. */
  readonly kind: "view";
}

/** The name of a stream, and the type of its pieces. {@link stream} creates one. */
export interface Stream<T = unknown> extends Omit<Signal<T>, "kind"> {
  /** Tells it apart from other definitions. */
  readonly kind: "stream";
}

/** The name of a request, and the types of its input and of its reply. {@link request} creates one. */
export interface RequestType<In = unknown, Reply = unknown, Given = never> extends Accepting<Given> {
  /** Tells it apart from other definitions. */
  readonly kind: "request";
  /** The name in the cluster. */
  readonly name: string;
  /** Checks and reads its inputs. */
  readonly input: Schema | undefined;
  /** Checks and reads its replies. */
  readonly reply: Schema | undefined;
  /** Exists only for the type checker. */
  readonly [types]?: { input: In; reply: Reply };
}

/**
 * Defines a signal. A workflow waits for it with {@link Cx.wait}, and a client or another run sends it.
 *
 * @param name The name in the cluster, with letters, digits and `. _ - : @ /`.
 * @example
 * ```ts
 * const paid = signal<number>("paid");
 * const invoice = workflow("invoice", async (cx) => await cx.wait(paid, { timeout: "30d" }));
 * ```
 */
export function signal<T = void>(name: string & IfJson<T, "value">): Signal<Sent<T>>;
/**
 * Defines a signal with a schema. A value of another type is refused or ignored.
 *
 * @param name The name in the cluster, with letters, digits and `. _ - : @ /`.
 * @param schema Checks and reads its values. A value that is not plain JSON, such as a `Date`, needs one.
 */
export function signal<T, Input = unknown>(
  name: string,
  schema: Schema<T> & Inferred<Input>,
): Signal<T, Accepted<Input>>;
export function signal(name: string, schema?: Schema): Signal {
  return { kind: "signal", name: checkName(name), schema: checkSchema(`signal ${name}`, schema) };
}

/**
 * Defines a view: a value that a run publishes with {@link Cx.publish}, and that {@link Run.view} reads.
 *
 * @param name The name in the cluster, with letters, digits and `. _ - : @ /`.
 */
export function view<T = unknown>(name: string & IfJson<T, "value">): View<Sent<T>>;
/**
 * Defines a view with a schema.
 *
 * @param name The name in the cluster, with letters, digits and `. _ - : @ /`.
 * @param schema Checks and reads its values. A value that is not plain JSON, such as a `Date`, needs one.
 */
export function view<T>(name: string, schema: Schema<T>): View<T>;
export function view(name: string, schema?: Schema): View<unknown> {
  return { kind: "view", name: checkName(name), schema: checkSchema(`view ${name}`, schema) };
}

/**
 * Defines a stream. {@link Attempt.emit} and {@link Cx.emit} add pieces to it, and {@link Run.read} reads them.
 *
 * @param name The name in the cluster, with letters, digits and `. _ - : @ /`.
 */
export function stream<T = unknown>(name: string & IfJson<T, "piece">): Stream<Sent<T>>;
/**
 * Defines a stream with a schema.
 *
 * @param name The name in the cluster, with letters, digits and `. _ - : @ /`.
 * @param schema Checks and reads its pieces. A piece that is not plain JSON, such as a `Date`, needs one.
 */
export function stream<T>(name: string, schema: Schema<T>): Stream<T>;
export function stream(name: string, schema?: Schema): Stream<unknown> {
  return { kind: "stream", name: checkName(name), schema: checkSchema(`stream ${name}`, schema) };
}

/**
 * Defines a request. A client sends it with {@link Run.request}, and the workflow gets it from {@link Cx.receive}.
 *
 * @param name The name in the cluster, with letters, digits and `. _ - : @ /`.
 * @example
 * ```ts
 * const add = request<number, number>("add");
 * const counter = workflow("counter", async (cx) => {
 *   let total = 0;
 *   while (total < 100) {
 *     const received = await cx.receive(add);
 *     total = received.reply(total + received.input);
 *   }
 * });
 * ```
 */
export function request<In = void, Reply = void>(
  name: string & IfJson<In, "input"> & IfJson<Reply, "reply">,
): RequestType<Sent<In>, Sent<Reply>>;
/**
 * Defines a request with schemas. One whose input does not match is refused with the code `INPUT_TYPE`.
 *
 * @param name The name in the cluster, with letters, digits and `. _ - : @ /`.
 * @param schemas They check and read its input and its reply. A value that is not plain JSON needs one.
 */
export function request<In = void, Reply = void, Input = unknown>(
  name: string,
  schemas: { input?: Schema<In> & Inferred<Input>; reply?: Schema<Reply> } & JsonOrSchema<In, "input"> &
    JsonOrSchema<Reply, "reply">,
): RequestType<In, Reply, Accepted<Input>>;
export function request(name: string, schemas: { input?: Schema; reply?: Schema } = {}): RequestType {
  const { input, reply, ...rest } = schemas;
  refuseUnknown("a request", rest);
  return {
    kind: "request",
    name: checkName(name),
    input: checkSchema(`the input of request ${name}`, input),
    reply: checkSchema(`the reply to request ${name}`, reply),
  };
}

/** @internal */
export function checkName(name: string): string {
  if (typeof name === "string" && /^[A-Za-z0-9._:@/-]{1,120}$/.test(name)) return name;
  if (typeof name !== "string")
    throw new TypeError("the first argument has to be a name, because bundlers rename functions");
  throw new TypeError(`${JSON.stringify(name)}: a name has 1 to 120 letters without accents, digits and . _ - : @ /`);
}

/**
 * Throws unless a value is a definition of this kind. Plain JavaScript may pass a string or a function in its place.
 *
 * @internal
 */
export function checkKind(value: unknown, kind: string, caller: string): void {
  if ((value as { kind?: unknown } | undefined)?.kind === kind) return;
  throw new TypeError(`${caller} needs what ${kind}("name", …) has returned`);
}

/**
 * Returns a view or a stream. A name stands for one without a schema, whose values are plain JSON.
 *
 * @internal
 */
export function named<Named extends View | Stream>(given: Named | string, kind: Named["kind"], caller: string): Named {
  if (typeof given === "string") return { kind, name: checkName(given), schema: undefined } as Named;
  checkKind(given, kind, caller);
  return given;
}
