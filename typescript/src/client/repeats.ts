// Lets the cluster recognize the repeat of a call, whether or not the first one had the fields that a schema strips.
// That depends on the release of its sender, and on HOLDFAST_STORE_ALL_FIELDS.

import type * as wire from "../host/wire.ts";
import type { Form } from "../values/index.ts";
import { isPlainObject } from "../values/kinds.ts";
import { ClientError } from "./errors.ts";

/** A run ID, a token, an idempotency key or the ID of a request was used with another value. */
const CONFLICTS = ["HF2001", "HF2006", "HF2007"];

/** Returns a payload for a call. If it has an alternative, it is an object that becomes a string in the frame. */
export function repeatable(encode: (form: Form) => string): wire.Payload {
  let hasAlternative = false;
  const text = encode({
    wantsAlternative() {
      hasAlternative = true;
      return false;
    },
  });
  if (!hasAlternative) return text;
  const payload: unknown = { alternative: encode({ wantsAlternative: () => true }), toJSON: () => text };
  return payload as wire.Payload;
}

/** Makes a call. If stripped fields may be the reason for a conflict, it repeats the call in the other form. */
export async function orAsReleased<T>(
  call: wire.GuestCallClient,
  send: (call: wire.GuestCallClient) => Promise<T>,
): Promise<T> {
  try {
    return await send(call);
  } catch (error) {
    if (!(error instanceof ClientError && CONFLICTS.includes(error.code))) throw error;
    const released = withAlternatives(call) as wire.GuestCallClient;
    if (JSON.stringify(released) === JSON.stringify(call)) throw error;
    return await send(released);
  }
}

function withAlternatives(part: unknown): unknown {
  if (!isPlainObject(part)) return part;
  if (typeof part.toJSON === "function") return part.alternative;
  return Object.fromEntries(Object.entries(part).map(([name, field]) => [name, withAlternatives(field)]));
}
