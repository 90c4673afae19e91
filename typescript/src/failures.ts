// Turns a `Fail` into the fields that the host gets, and reads the details of one that arrives.

import { ChildFailed, type Fail, SENDS_DETAILS, StepFailed, setDetails } from "./errors.ts";
import { warnOnce } from "./log.ts";
import { textOf } from "./source-lines.ts";
import { BadValue, decode, encode } from "./values/index.ts";

/** The properties of every error, and those that this package gives to the failures of requests. */
const KNOWN = ["name", "code", "message", "cause", "id", "runId", "runStatus"];

/** Details that cannot be recorded are left out, since the failure counts all the same. */
export function fieldsOf(fail: Fail): { code: string; message: string; details?: string } {
  const fields = { code: textOf(fail.code), message: textOf(fail.message) };
  if (!Object.hasOwn(fail, SENDS_DETAILS) || fail.details === undefined) {
    warnOfOwnProperties(fail);
    return fields;
  }
  try {
    return { ...fields, details: encode("the value", fail.details, undefined) };
  } catch (error) {
    if (!(error instanceof BadValue)) throw error;
    warnOnce(`the details of failure ${fields.code} are left out: ${error.message}`);
    return { ...fields, message: `${fields.message} (its details are left out: ${error.message})` };
  }
}

/** Gives a failure the details that the host has sent with it. */
export function withDetails<T extends Error>(fail: T, payload: string | undefined): T {
  if (payload === undefined) return fail;
  try {
    return setDetails(fail, decode(payload, undefined));
  } catch (error) {
    if (!(error instanceof BadValue)) throw error;
    // Another language may have sent a number that JavaScript would round.
    return Object.assign(fail, { message: `${fail.message} (its details are left out: ${error.message})` });
  }
}

/** They are not sent unasked, because they may have anything, such as a whole response with its headers. */
function warnOfOwnProperties(fail: Fail): void {
  if (fail instanceof StepFailed || fail instanceof ChildFailed) return; // its message names the step or the run
  const own = Object.keys(fail).filter((name) => !KNOWN.includes(name));
  if (own.length === 0) return;
  warnOnce(`${fail.constructor.name} arrives without ${own.join(", ")}; pass what is needed to Fail as \`details\``);
}
