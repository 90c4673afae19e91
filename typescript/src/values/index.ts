// Values as they are sent and read: plain JSON, checked by optional schemas.

export { decodeAnswer, yesOrNo } from "./answers.ts";
export { decodeInput, encodeInput, encodeItem, encodeOutput } from "./calls.ts";
export { inputShapeOf } from "./declared.ts";
export { COMPARED, decode, encode, type Form, reread } from "./payloads.ts";
export { BadValue } from "./problems.ts";
export { checkSchema, json, type Schema, type SchemaResult } from "./schema.ts";
export { shapeOf } from "./shape.ts";
export { checkState, decodeState, encodeState } from "./state.ts";
export type {
  Accepted,
  Accepting,
  Arriving,
  IfJson,
  Inferred,
  JsonOrSchema,
  NameIfJson,
  NeedsSchema,
  NotJson,
  SchemasIfNeeded,
  Sent,
} from "./types.ts";
export { checkInputFor, checkOutputFor, encodeFor, inputSchemaFor } from "./undos.ts";
