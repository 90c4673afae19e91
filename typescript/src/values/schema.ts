// Schemas: the interface Standard Schema, and the schemas that this package composes itself.

/** A schema of any library that implements Standard Schema, such as Zod, Valibot or ArkType. It must not be async. */
export interface Schema<T = unknown> {
  /** The member that all such libraries have. */
  readonly "~standard": {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => SchemaResult<T> | Promise<SchemaResult<T>>;
  };
}

/** What a {@link Schema} says about a value. */
export type SchemaResult<T> =
  { readonly value: T; readonly issues?: undefined } | { readonly issues: readonly { readonly message: string }[] };

/** An object of the protocol, such as the input of an undo. Each field is sent and read like a value of its own. */
export interface Envelope extends Schema {
  readonly fields: Readonly<Record<string, Schema | undefined>>;
  /** The field that is `null` if it is missing, or if its schema cannot read it. */
  readonly optional: string | undefined;
}

const ENVELOPE = "holdfast/envelope";
const JSON_ONLY = "holdfast/json";

/**
 * Stands in the place of a schema for a type whose values are plain JSON, although the type checker cannot see that.
 *
 * Use it for a type parameter, or for a type of a library that also allows values which you never use. As without a
 * schema, a value that is not plain JSON is refused when it is sent. Nothing checks or converts what arrives, so a
 * question needs a real schema, such as {@link yesOrNo}.
 *
 * @example
 * ```ts
 * type Message = { text: string; image?: string | URL };
 * const answer = step("answer", { input: json<Message>() }, (message) => message.text.length);
 * ```
 */
export function json<T>(): Schema<T> {
  return acceptingAll(JSON_ONLY);
}

export function envelope(fields: Envelope["fields"], optional?: string): Envelope {
  return { ...acceptingAll(ENVELOPE), fields, optional };
}

export function isEnvelope(schema: Schema | undefined): schema is Envelope {
  return schema?.["~standard"].vendor === ENVELOPE;
}

/** Says whether values have to pass through a schema. */
export function isReal(schema: Schema | undefined): schema is Schema {
  return schema !== undefined && schema["~standard"].vendor !== JSON_ONLY;
}

/** Throws unless a definition has got a schema that can be used, or none. */
export function checkSchema(what: string, schema: Schema | undefined): Schema | undefined {
  if (schema === undefined) return undefined;
  if (typeof schema?.["~standard"]?.validate !== "function") {
    throw new TypeError(`the schema of ${what} is no Standard Schema; use one of Zod, Valibot or ArkType, for example`);
  }
  if ("async" in schema && schema.async === true) {
    throw new TypeError(`the schema of ${what} is async; move its async checks into a step`);
  }
  return schema;
}

export function acceptingAll<T>(vendor = "holdfast"): Schema<T> {
  return { "~standard": { version: 1, vendor, validate: (value) => ({ value: value as T }) } };
}
