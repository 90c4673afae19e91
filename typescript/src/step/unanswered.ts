// Recognizes the errors after which a called service may have done its work: timeouts and broken connections.

import { causesOf, isError } from "../source-lines.ts";

/** The codes of Node.js, and of `fetch`. */
const CODES = /TIMEDOUT|TIMEOUT|^(ECONNRESET|ECONNABORTED|EPIPE|UND_ERR_SOCKET|ERR_STREAM_PREMATURE_CLOSE)$/;
/** An `AbortError` is what a timer of the program causes through an `AbortController`. */
const NAMES = /Timeout|AbortError/;

/** Whether the error or one of its causes is a timeout or a broken connection. */
export function isUnanswered(error: unknown): boolean {
  return causesOf(error).filter(isError).some(meansNoAnswer);
}

function meansNoAnswer(error: Error): boolean {
  const code = "code" in error ? error.code : undefined;
  // Many libraries leave the name of their errors at "Error".
  const names = [error.name, error.constructor?.name];
  return (typeof code === "string" && CODES.test(code)) || names.some((name) => NAMES.test(name));
}
