// Types that find the values which need a schema before the program runs.

import type { Schema } from "./schema.ts";

/** What arrives for a value without a schema: `undefined` becomes `null`, and `void` stays `void`. */
export type Sent<T> = undefined extends T ? (T extends undefined ? null : T) : T;

// biome-ignore lint/suspicious/noConfusingVoidType: A step without an output returns void.
type Primitive = string | number | boolean | null | undefined | void;
type Json = Primitive | readonly Json[] | { readonly [key: string]: Json };

/** Deeper fields are only checked when they are sent. The limit also ends the search in recursive types. */
type Deeper = [1, 2, 3, 4, 5, 6, 7, 8, 9, never];
type Shallower = [never, 0, 1, 2, 3, 4, 5, 6, 7, 8];

/**
 * Says which parts of a type are not plain JSON, as in `".due is a Date"`. It is `never` if there are none.
 *
 * It names only those nearest to the top, because a recursive type has countless paths to the same field.
 */
export type NotJson<T, Depth extends number = 0> = [Depth] extends [never]
  ? never
  : [NotJsonWithin<T, Depth>] extends [never]
    ? NotJson<T, Deeper[Depth]>
    : NotJsonWithin<T, Depth>;

type NotJsonWithin<T, Depth extends number> = [Depth] extends [never]
  ? never
  : unknown extends T
    ? never
    : T extends Json
      ? never
      : [KindOf<T>] extends [never]
        ? T extends readonly (infer Item)[]
          ? `[]${NotJsonWithin<Item, Shallower[Depth]>}`
          : NotJsonFields<T, keyof T, Shallower[Depth]>
        : ` is ${KindOf<T>}`;

type NotJsonFields<T, Key extends keyof T, Depth extends number> = Key extends string | number
  ? `${string extends Key ? "[]" : number extends Key ? "[]" : `.${Key}`}${NotJsonWithin<T[Key], Depth>}`
  : never;

type KindOf<T> = T extends bigint
  ? "a bigint"
  : T extends symbol
    ? "a symbol"
    : T extends Date
      ? "a Date"
      : T extends ReadonlyMap<unknown, unknown>
        ? "a Map"
        : T extends ReadonlySet<unknown>
          ? "a Set"
          : T extends ArrayBufferView | ArrayBuffer
            ? "binary data"
            : T extends PromiseLike<unknown>
              ? "a promise"
              : T extends (...args: never[]) => unknown
                ? "a function"
                : T extends readonly unknown[]
                  ? never
                  : string extends keyof T
                    ? never
                    : "name" | "message" | "stack" | "cause" extends keyof T
                      ? "an Error"
                      : Pick<T, keyof T> extends T
                        ? never
                        : "an instance of a class";

/** Appears in the error for a type that is not plain JSON and has no schema. `Why` names the field. */
export interface NeedsSchema<Why extends string> {
  /** No value has this member. Add a schema, or change the type. */
  readonly needsSchema: Why;
}

/** Accepts everything if a type is plain JSON, and otherwise nothing. `Name` begins the path in the error. */
export type IfJson<T, Name extends string> = [NotJson<T>] extends [never]
  ? unknown
  : NeedsSchema<`${Name}${NotJson<T>}`>;

/** Requires the option `Name` to have a schema, unless the type is plain JSON. */
export type JsonOrSchema<T, Name extends string> =
  IfJson<T, Name> | { [Key in Name]: SchemaBecause<`${Name}${NotJson<T>}`> };

/** Any schema. Its parameter appears in the error for a missing one. */
export interface SchemaBecause<_Why> extends Schema {}

/** The type of the name of a definition that has no schemas. It is `string` if the types are plain JSON. */
export type NameIfJson<In, Out> = string & IfJson<In, "input"> & IfJson<Out, "output">;

/** Requires a schema for the input and for the output, unless they are plain JSON. */
export type SchemasIfNeeded<In, Out> = JsonOrSchema<In, "input"> & JsonOrSchema<Out, "output">;

/** What arrives for an output, given the type of its option `output`. */
export type Arriving<T, Option> = Option extends Schema ? T : Sent<T>;

/**
 * What a caller may send besides the type that a schema returns, such as an object without a field that has a default.
 * It is `never` if there is nothing else.
 */
export type Accepted<Option> = Option extends { readonly "~standard": { readonly types?: infer Types } }
  ? NonNullable<Types> extends { readonly input: infer In; readonly output: infer Out }
    ? [Narrowed<In, Out>] extends [Out]
      ? never
      : Narrowed<In, Out>
    : never
  : never;

/** The input type of a schema has `unknown` for a coercion, and lacks brands. This takes both from its output type. */
type Narrowed<In, Out> = unknown extends In
  ? Out
  : In extends Out | Date | Uint8Array | ReadonlyMap<unknown, unknown> | ReadonlySet<unknown>
    ? In
    : In extends readonly (infer Item)[]
      ? Item[] extends In
        ? Narrowed<Item, FieldOf<Out, number>>[]
        : In
      : In extends object
        ? { [Key in keyof In]: Narrowed<In[Key], FieldOf<Out, Key>> }
        : [Extract<Out, In>] extends [never]
          ? In
          : Extract<Out, In>;

/** The type of a field in each member of a union that has it. */
type FieldOf<T, Key> = T extends unknown ? (Key extends keyof T ? T[Key] : never) : never;

/** Infers the type of a schema without requiring it. An object of Zod 3 does not fit an intersection with its own type. */
export type Inferred<Option> = Option | object;

/** A definition whose schema also accepts values of the type `Given`. */
export interface Accepting<Given> {
  /** Exists only for the type checker. */
  "~accepts"?(given: Given): void;
}
