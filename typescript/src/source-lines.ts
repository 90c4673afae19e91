// Finds the file and the line in the program's own code for a call, and describes errors.

import { fileURLToPath } from "node:url";
import { inspect } from "node:util";
import { unchecked } from "./guard/state.ts";

// The cluster keeps 2 KiB of a message, and 4 KiB of a stack trace.
const MESSAGE_CHARACTERS_MAX = 1500;
const TRACE_CHARACTERS_MAX = 4000;
const CAUSES_MAX = 5;
const FRAMES_MAX = 50;
const FRAME = /^\s*at (?:async )?(?:.*? \()?(.+?):(\d+):\d+\)?$/;
export const UNKNOWN_SOURCE_LINE = "an unknown place";

/** If a bundler has joined this package with the program, its own frames cannot be told apart. */
const OWN_FOLDER = /(^.*[/\\](?:dist|src)[/\\])(?:shared\.c?js|places\.ts)$/.exec(pathOf(import.meta.url ?? ""))?.[1];

export type Callee = (...args: never[]) => unknown;

/** Whose code a file has. "package" stands for all installed packages except this one. */
export type Origin = "program" | "package" | "holdfast" | "node";

/** A stack trace that may be formatted only when it is read. */
export interface CapturedStack {
  readonly stack: string;
}

/** Formatting a stack trace takes long, above all with source maps, so it happens once for each call site. */
const formatted = new Map<string, string>();

/** Returns the place of the call of a function that is running. If a library calls it, that is the call of the library. */
export function sourceLineOfCall(callee: Callee): string {
  const [site] = callSitesAbove(callee, 1) ?? [];
  return formatted.get(keyOf(site)) ?? placeOfIndirectCall(callee);
}

/** The key of such a call has all call sites down to the program. */
function placeOfIndirectCall(callee: Callee): string {
  const sites = callSitesAbove(callee, FRAMES_MAX) ?? [];
  const depth = sites.findIndex((site) => originOf(site.getFileName() ?? "") === "program");
  const key = (depth < 0 ? sites : sites.slice(0, depth + 1)).map(keyOf).join(" ");
  const place = formatted.get(key) ?? currentSourceLine(callee);
  if (depth >= 0 || sites.length > 1) formatted.set(key, place);
  return place;
}

function keyOf(site: NodeJS.CallSite | undefined): string {
  return `${site?.getFileName()}:${site?.getLineNumber()}:${site?.getColumnNumber()}`;
}

/** Returns the innermost place in the program's own code. In a bundle, only `callee` hides the frames of this package. */
export function currentSourceLine(callee: Callee = currentSourceLine): string {
  return unchecked(() => sourceLineIn(captureStack(callee, FRAMES_MAX).stack));
}

/** Returns the innermost place of a stack trace that is in the program, or else in an installed package. */
export function sourceLineIn(stack: string): string {
  let inPackage: string | undefined;
  for (const line of String(stack).split("\n")) {
    const [, url = "", number] = FRAME.exec(line) ?? [];
    const origin = originOf(url);
    if (origin === "program") return `${pathOf(url)}:${number}`;
    if (origin === "package") inPackage ??= `${pathOf(url)}:${number}`;
  }
  return inPackage ?? UNKNOWN_SOURCE_LINE;
}

/** Code without a file, such as that of `eval`, counts as Node's. */
export function originOf(url: string): Origin {
  if (!url || /^(node:|<anonymous>|eval at )/.test(url)) return "node";
  if (OWN_FOLDER && pathOf(url).startsWith(OWN_FOLDER)) return "holdfast";
  return url.includes("/node_modules/") ? "package" : "program";
}

export function pathOf(url: string): string {
  try {
    return url.startsWith("file://") ? fileURLToPath(url) : url;
  } catch {
    // A source map may have any URL.
    return url;
  }
}

export function captureStack(callee: Callee, frames: number): CapturedStack {
  const holder = { stack: "" };
  const limit = Error.stackTraceLimit;
  Error.stackTraceLimit = frames;
  Error.captureStackTrace(holder, callee);
  Error.stackTraceLimit = limit;
  return holder;
}

/** Returns frames without applying source maps, or `undefined` while another stack trace is being formatted. */
export function callSitesAbove(callee: Callee, frames: number): NodeJS.CallSite[] | undefined {
  const format = Error.prepareStackTrace;
  Error.prepareStackTrace = keepSites;
  const sites: unknown = captureStack(callee, frames).stack;
  Error.prepareStackTrace = format;
  return Array.isArray(sites) ? sites : undefined;
}

function keepSites(_: Error, sites: NodeJS.CallSite[]): NodeJS.CallSite[] {
  return sites;
}

export function isError(value: unknown): value is Error {
  // An error of another realm, such as that of a test runner, is no instance of this `Error`.
  return value instanceof Error || Object.prototype.toString.call(value) === "[object Error]";
}

/** Returns a string for any value, even if its `toString` throws. */
export function textOf(value: unknown): string {
  const text = typeof value === "string" ? value : inspect(value, { breakLength: Number.POSITIVE_INFINITY });
  return text.length > MESSAGE_CHARACTERS_MAX ? text.slice(0, MESSAGE_CHARACTERS_MAX).toWellFormed() : text;
}

/** Returns one line: the message first, then those of its causes, and then the place. */
export function describe(error: unknown, place?: string): string {
  if (!isError(error)) return `${textOf(error)} was thrown`;
  const messages = causesOf(error).map((cause) => (isError(cause) ? headOf(cause) : textOf(cause)));
  return `${textOf(messages.join(", caused by "))} (${place ?? sourceLineIn(String(error.stack))})`;
}

/** Returns the stack traces of an error and its causes. Their messages may have values that a codec has to hide. */
export function traceOf(error: unknown, { withMessages }: { withMessages: boolean }): string {
  const traces = causesOf(error)
    .filter(isError)
    .map((cause) => {
      const lines = String(cause.stack).slice(headLengthOf(cause)).split("\n");
      const frames = lines.filter((line) => /^\s+at /.test(line) && !(OWN_FOLDER && line.includes(OWN_FOLDER)));
      return [withMessages ? textOf(headOf(cause)) : cause.name, ...frames].join("\n");
    });
  return traces.join("\nCaused by ").slice(0, TRACE_CHARACTERS_MAX).toWellFormed();
}

function headOf(error: Error): string {
  return error.message ? `${error.name}: ${error.message}` : String(error.name);
}

/** A message may have lines that look like frames. */
function headLengthOf(error: Error): number {
  const begin = error.message ? String(error.stack).indexOf(error.message) : -1;
  return begin < 0 ? 0 : begin + error.message.length;
}

/** Returns an error, and then its causes. The errors inside an `AggregateError` count as causes. */
export function causesOf(error: unknown): unknown[] {
  const causes = [error];
  for (const cause of causes) {
    if (!isError(cause) || causes.length > CAUSES_MAX) continue;
    const inner = cause instanceof AggregateError ? cause.errors : [cause.cause];
    causes.push(...inner.filter((one) => one !== undefined && !causes.includes(one)).slice(0, CAUSES_MAX));
  }
  return causes;
}
