// `entity`, which defines a stored state and the handlers that change it.

import { type Duration, ms } from "../duration.ts";
import { count, refuseUnknown } from "../options.ts";
import { sourceLineOfCall } from "../source-lines.ts";
import {
  type Accepted,
  checkSchema,
  checkState,
  type IfJson,
  type Inferred,
  type Schema,
  type Sent,
} from "../values/index.ts";
import { ownField } from "../values/kinds.ts";
import type { HandlerCx } from "../workflow/cx.ts";
import { checkName, type RequestType } from "./names.ts";

/** The function of a handler. It changes `state` in place, and returns the reply. It may be async. */
export type HandlerCode<State, In, Reply> = (cx: HandlerCx, state: State, input: In) => Reply | PromiseLike<Reply>;

/** A request that an entity handles. {@link Entity.handlers} has one for each function. */
export interface Handler<In = unknown, Reply = unknown, Given = never> extends RequestType<In, Reply, Given> {
  /** The name of its entity. */
  readonly entity: string;
}

/** A stored state with the handlers that change it. {@link entity} creates one. */
export interface Entity<State, Handlers> {
  /** Tells it apart from other definitions. */
  readonly kind: "entity";
  /** The name in the cluster, which lists it among the workflows. */
  readonly name: string;
  /** The version of the code. */
  readonly version: number;
  /** The requests that it handles. Pass one to {@link Run.request}, {@link Cx.request} or {@link Cx.send}. */
  readonly handlers: Handlers;
  /** The functions of its handlers. They are missing if another worker has the code. */
  readonly code: Readonly<Record<string, HandlerCode<never, never, unknown>>> | undefined;
  /** How its state is read, and how long it is kept. */
  readonly settings: EntitySettings<State>;
  /** The file and the line of its definition. */
  readonly place: string;
}

/** An entity with any state and handlers. */
export type AnyEntity = Entity<object, Readonly<Record<string, Handler>>>;

/** How the state of an entity is read, and how long it is kept. */
export interface EntitySettings<State, Initial = State> {
  /**
   * Returns the initial state, which is a plain object.
   *
   * Without a schema, it also says which fields exist and which JSON types they have, also in nested objects. A field
   * that a stored state lacks gets its initial value. Nothing is checked inside a field that begins as `null`,
   * `undefined`, `{}` or a list.
   */
  state: () => Initial;
  /**
   * Checks and reads the state. A state that is not plain JSON needs one. A field that you add later needs a default in
   * the schema, or has to be optional.
   */
  schema?: Schema<State> | undefined;
  /**
   * Gets the stored JSON whenever it is read, and returns it in the present format. It has to leave a state unchanged
   * that has this format already.
   */
  // biome-ignore lint/suspicious/noExplicitAny: it has the format of any earlier version, like the result of JSON.parse
  migrate?: ((stored: any) => object) | undefined;
  /**
   * Stored fields that are deleted, such as `"nickname"`, `"items.colour"` in a list, or `"byId.*.colour"` in a record.
   * Any other stored field that the code does not have makes the entity wait for code that has it.
   */
  dropped?: readonly string[] | undefined;
  /** The entity ends, and its state is deleted, after this long without a request. By default it stays. */
  idleTimeout?: Duration | undefined;
  /** A repeated request ID gets its first outcome for at least this long, 30 days by default. */
  rememberIds?: Duration | undefined;
}

/** The second argument of {@link entity}. */
export interface EntityDefinition<State, Initial, Code, Inputs, Replies> extends EntitySettings<State, Initial> {
  /** The version of the code, 1 by default. Each request runs on the version that is current when it begins. */
  version?: number | undefined;
  /** Schemas by the names of handlers. A request whose input does not match is refused with the code `INPUT_TYPE`. */
  inputs?: { [Name in keyof Inputs]: Schema<Inputs[Name]> };
  /** Schemas by the names of handlers. A reply that is not plain JSON, such as a `Date`, needs one. */
  replies?: { [Name in keyof Replies]: Schema<Replies[Name]> };
  /** A {@link HandlerCode} for each name of a request. An entity of another program has none. */
  handlers?: Code;
}

/** The type that the schema returns, or else that of the initial state. */
type StateOf<State, Initial> = unknown extends State ? Initial : State;

/** TypeScript infers `string` for `"open"` in an initial state, so only the schema checks such a value. */
type Widened<T> = T extends string
  ? string
  : T extends number
    ? number
    : T extends boolean
      ? boolean
      : T extends readonly (infer Item)[]
        ? readonly Widened<Item>[]
        : T extends Record<string, unknown>
          ? { [Key in keyof T]: Widened<T[Key]> }
          : T;

/** The handlers that fit a state and the schemas. */
type CodeFor<State, Inputs, Replies> = Record<string, HandlerCode<State, never, unknown>> & {
  [Name in keyof Inputs | keyof Replies]: HandlerCode<State, At<Inputs, Name, never>, At<Replies, Name, unknown>>;
};

type At<Types, Name, Otherwise> = Name extends keyof Types ? Types[Name] : Otherwise;

type InputOf<Code> = Code extends (cx: never, state: never, ...rest: infer Rest) => unknown
  ? Rest extends []
    ? // biome-ignore lint/suspicious/noConfusingVoidType: A request without an input has this type.
      void
    : Rest[0]
  : never;

type ReplyOf<Code> = Code extends (...all: never) => infer Reply ? Awaited<Reply> : never;

type HandlersOf<Code, Inputs, Replies, InputSchemas> = {
  readonly [Name in keyof Code]: Handler<
    At<Inputs, Name, InputOf<Code[Name]>>,
    At<Replies, Name, Sent<ReplyOf<Code[Name]>>>,
    Accepted<At<InputSchemas, Name, never>>
  >;
};

/** Accepts nothing if the state, an input or a reply is not plain JSON, and has no schema. */
type JsonOrSchemas<State, Initial, Code, Inputs, Replies> = (unknown extends State
  ? IfJson<Initial, "state">
  : unknown) &
  IfJson<{ [Name in Exclude<keyof Code, keyof Inputs>]: InputOf<Code[Name]> }, "inputs"> &
  IfJson<{ [Name in Exclude<keyof Code, keyof Replies>]: ReplyOf<Code[Name]> }, "replies">;

/**
 * Defines an entity: a state that the cluster stores for each ID, and handlers that change it, one request at a time.
 *
 * A handler is like a short workflow function. If it returns, its reply, the new state and what it has sent are stored
 * together. If it throws {@link Fail}, its steps are undone, the request is refused, and the state stays as it was. Give
 * the entity to a worker in the option `workflows`.
 *
 * Write the return type of a handler that uses its own entity, because TypeScript may be unable to infer it.
 *
 * @param name The name in the cluster, with letters, digits and `. _ - : @ /`.
 * @param definition The initial state, the handlers and the options.
 * @throws {TypeError} An option is wrong.
 * @throws {BadValue} The initial state cannot be stored.
 * @example
 * ```ts
 * const stock = entity("stock", {
 *   state: () => ({ left: 10 }),
 *   handlers: {
 *     async take(cx, state, count: number): Promise<number> {
 *       if (count > state.left) throw new Fail("SOLD_OUT", `only ${state.left} are left`);
 *       state.left -= count;
 *       cx.send(cx.runId, stock.handlers.refill, count, { delay: "1d" });
 *       return state.left;
 *     },
 *     async refill(_cx, state, count: number) {
 *       state.left += count;
 *     },
 *   },
 * });
 * const left = await new Client().entity(stock, "stock-tea").request(stock.handlers.take, 2, { id: "order-7" });
 * ```
 */
export function entity<
  State,
  Initial extends Widened<State> & object,
  Inputs,
  Replies,
  Code extends CodeFor<StateOf<State, Initial>, Inputs, Replies>,
  InputSchemas = unknown,
>(
  name: string,
  definition: EntityDefinition<State, Initial, Code, Inputs, Replies> & { inputs?: Inferred<InputSchemas> } & NoInfer<
      JsonOrSchemas<State, Initial, Code, Inputs, Replies>
    >,
): Entity<StateOf<State, Initial>, HandlersOf<Code, Inputs, Replies, InputSchemas>>;
export function entity(name: string, definition: AnyDefinition): AnyEntity {
  checkName(name);
  const { handlers: code, inputs = {}, replies = {}, version, ...settings } = definition ?? {};
  checkSettings(name, settings);
  const defined: AnyEntity = {
    kind: "entity",
    name,
    version: count("version", version) ?? 1,
    handlers: handlersOf(name, code, inputs, replies),
    code,
    settings,
    place: sourceLineOfCall(entity),
  };
  checkState(defined);
  return defined;
}

type AnyDefinition = EntityDefinition<object, object, AnyEntity["code"], unknown, unknown>;

function checkSettings(name: string, settings: EntitySettings<object>): void {
  const { state, schema, migrate, dropped = [], idleTimeout, rememberIds, ...rest } = settings;
  refuseUnknown("an entity", rest);
  if (typeof state !== "function") throw new TypeError(`entity ${name} needs a function, as in state: () => ({ … })`);
  if (migrate !== undefined && typeof migrate !== "function") {
    throw new TypeError(`the option migrate of entity ${name} has to be a function`);
  }
  if (!Array.isArray(dropped) || dropped.some((field) => typeof field !== "string")) {
    throw new TypeError(`the option dropped of entity ${name} has to be a list of the names of fields`);
  }
  checkSchema(`the state of entity ${name}`, schema);
  ms(idleTimeout);
  ms(rememberIds);
}

function handlersOf(entity: string, code: AnyEntity["code"], inputs: object, replies: object): AnyEntity["handlers"] {
  const names = Object.keys({ ...code, ...inputs, ...replies });
  if (code && names.length === 0)
    throw new TypeError(`entity ${entity} needs a plain object with at least one handler`);
  const handlers = names.map((name): Handler => {
    if (typeof ownField(code, name) !== "function") {
      throw new TypeError(`entity ${entity} has no function ${name} among its handlers`);
    }
    return {
      kind: "request",
      name: checkName(name),
      entity,
      input: checkSchema(`the input of handler ${name}`, ownField(inputs, name) as Schema | undefined),
      reply: checkSchema(`the reply of handler ${name}`, ownField(replies, name) as Schema | undefined),
    };
  });
  return Object.fromEntries(handlers.map((handler) => [handler.name, handler]));
}

/**
 * Throws if a request is a handler of another entity than the one that it is sent to.
 *
 * @internal
 */
export function checkReceiver(request: RequestType, receiver: string | undefined): void {
  const { entity, name } = request as Partial<Handler>;
  if (entity === undefined || receiver === undefined || entity === receiver) return;
  throw new TypeError(`${name} is a handler of entity ${entity}, so it cannot be sent to ${receiver}`);
}
