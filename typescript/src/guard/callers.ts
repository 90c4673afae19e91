// Decides from the stack who makes a call: the program, a library, or something that may do anything, such as a logger.

import { type Callee, callSitesAbove, type Origin, originOf } from "../source-lines.ts";
import { isBundle } from "./bundles.ts";

const FRAMES_MAX = 40;

const LOGGERS = [
  ...["pino", "pino-pretty", "sonic-boom", "thread-stream", "winston", "winston-transport", "bunyan", "log4js"],
  ...["consola", "debug", "loglevel", "tslog"],
];
/**
 * What a logger or a writable stream calls is its destination, even if that is code of the program. An error in the
 * middle of a write would silence it for good.
 */
const WRITER = new RegExp(`/node_modules/(${LOGGERS.join("|")})/|^node:internal/(streams/writable|console)`);
/** What these packages do cannot change what a function decides. */
const HARMLESS_PACKAGES = [
  ...["@logtape", "@opentelemetry", "@sentry", "dd-trace", "prom-client"],
  ...["source-map-support", "@cspotcode", "tsx", "vite-node", "vitest", "@jest"],
];
const HARMLESS = new RegExp(
  `/node_modules/(${HARMLESS_PACKAGES.join("|")})/|^node:internal/(source_map|assert|bootstrap/switches|fs/sync_write)`,
);
const LOADER = /^node:internal\/modules\/|\/node_modules\/jest-runtime\//;

/** "bundle" stands for the program or any of its libraries. */
type Caller = Origin | "bundle";

/** Returns the origin of the innermost frame that is not Node's own, or `undefined` if the call is always allowed. */
export function callerOf(wrapper: Callee): Caller | undefined {
  const sites = callSitesAbove(wrapper, FRAMES_MAX);
  // A stack trace is being formatted, which reads source maps.
  if (!sites) return undefined;
  let caller: Caller = "node";
  let isBelowProgram = false;
  for (const site of sites) {
    const file = site.getFileName() ?? "";
    // A module is being loaded, which happens once in a process and not in each run.
    if (LOADER.test(file)) return undefined;
    if (WRITER.test(file)) return undefined;
    // Further down, such a package has only wrapped code of the program, as a tracer does.
    if (!isBelowProgram && HARMLESS.test(file)) return undefined;
    const origin = originOf(file);
    if (caller === "node") caller = origin === "program" && isBundle(file) ? "bundle" : origin;
    isBelowProgram ||= origin === "program";
  }
  return caller === "holdfast" ? undefined : caller;
}
