// Lets the cluster recognize the repeat of a call, whether or not the first one had the fields that a schema strips.
// That depends on the release of its sender, and on HOLDFAST_STORE_ALL_FIELDS.

import type { Form } from "../values/index.ts";
import { isPlainObject } from "../values/kinds.ts";
import { ClientError } from "./errors.ts";

/** A run ID, a token, an idempotency key or the ID of a request was used with another value. */
const CONFLICTS = ["HF2001", "HF2006", "HF2007"];

/** A payload as the field of a call. In a frame it is a string. */
export type Repeatable = string | { alternative: string; toJSON(): string };

export function repeatable(encode: (form: Form) => string): Repeatable {
  let hasAlternative = false;
  const text = encode({
    wantsAlternative() {
      hasAlternative = true;
      return false;
    },
  });
  return hasAlternative ? { alternative: encode({ wantsAlternative: () => true }), toJSON: () => text } : text;
}

/** Makes a call. If stripped fields may be the reason for a conflict, it repeats the call in the other form. */
export async function orAsReleased<T>(call: object, send: (call: unknown) => Promise<T>): Promise<T> {
  try {
    return await send(call);
  } catch (error) {
    if (!(error instanceof ClientError && CONFLICTS.includes(error.code))) throw error;
    const released = withAlternatives(call);
    if (JSON.stringify(released) === JSON.stringify(call)) throw error;
    return await send(released);
  }
}

function withAlternatives(part: unknown): unknown {
  if (!isPlainObject(part)) return part;
  if (typeof part.toJSON === "function") return part.alternative;
  return Object.fromEntries(Object.entries(part).map(([name, field]) => [name, withAlternatives(field)]));
}
