// Reads the answer to a question, which may be a plain yes or no.

import { ownField } from "./kinds.ts";
import { parse } from "./parse.ts";
import { decode } from "./payloads.ts";
import { BadValue } from "./problems.ts";
import type { Schema } from "./schema.ts";

const YES_OR_NO = {
  version: 1,
  vendor: "holdfast",
  validate: (value: unknown) =>
    typeof value === "boolean" ? { value } : { issues: [{ message: "expected a boolean" }] },
  jsonSchema: { input: () => ({ type: "boolean" }) },
} as const;

/**
 * The schema of a boolean, for a question that a person answers with yes or no. It needs no library.
 *
 * @example
 * ```ts
 * const approval = signal("approval", yesOrNo);
 * const review = workflow("review", async (cx) => await cx.wait(approval, { ask: "Ship order 7?", timeout: "3d" }));
 * ```
 */
export const yesOrNo: Schema<boolean> = { "~standard": YES_OR_NO };

/**
 * A plain yes or no is an object with the field `approved`, and a schema for a boolean gets that field. The host does
 * this if the shape says so, but not every schema has a shape.
 */
export function decodeAnswer(text: string, schema: Schema | undefined): unknown {
  const approved = ownField(parse(text).value, "approved");
  if (typeof approved !== "boolean") return decode(text, schema);
  try {
    const answer = decode(text, schema);
    // A schema that coerces takes every object for a yes.
    return typeof answer === "boolean" ? (flagFor(approved, schema) ?? answer) : answer;
  } catch (error) {
    const flag = error instanceof BadValue ? flagFor(approved, schema) : undefined;
    if (flag === undefined) throw error;
    return flag;
  }
}

function flagFor(approved: boolean, schema: Schema | undefined): unknown {
  try {
    return decode(String(approved), schema);
  } catch {
    return undefined;
  }
}
