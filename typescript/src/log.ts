// The log of this package and of workflows, which knows the run and is silent in replays.

import { context } from "./context.ts";
import { state, unchecked } from "./guard/state.ts";

/** How important a line of the log is. */
export type LogLevel = "debug" | "info" | "warn" | "error";

/** One line of the log, with the run and the attempt that have written it. */
export interface LogRecord {
  /** How important the line is. */
  readonly level: LogLevel;
  /** The text of the line. */
  readonly message: string;
  /** What the caller of {@link log} has added. Holdfast adds `error` if code of the program has thrown one. */
  readonly fields: Readonly<Record<string, unknown>>;
  /** The ID of the run. */
  readonly run?: string;
  /** The name of the workflow, if its function has written the line. */
  readonly workflow?: string;
  /** The name of the step, if one of its attempts has written the line. */
  readonly step?: string;
  /** The number of that attempt. */
  readonly attempt?: number;
  /** The position of its item, if the step belongs to a map. */
  readonly item?: number | undefined;
}

/** Gets each line of the log. See {@link setLogger}. */
export type Logger = (record: LogRecord) => void;

/** The type of {@link log}, with one function for each level. */
export type Log = Readonly<Record<LogLevel, (message: string, fields?: Record<string, unknown>) => void>>;

/**
 * Writes lines that name the run, the step and the attempt. In a workflow function, a replay does not repeat them.
 *
 * @example
 * ```ts
 * const remind = workflow("remind", async (cx, customer: string) => {
 *   log.info("the trial has begun", { customer });
 *   await cx.sleep("14d");
 * });
 * ```
 */
export const log: Log = {
  debug: (message, fields) => write("debug", message, fields),
  info: (message, fields) => write("info", message, fields),
  warn: (message, fields) => write("warn", message, fields),
  error: (message, fields) => write("error", message, fields),
};

/**
 * Sends the lines of Holdfast and of {@link log} to another logger. By default, all but those of the level `debug` go to
 * standard error.
 *
 * @param logger The new logger, or `undefined` for the default.
 * @example
 * ```ts
 * setLogger(({ level, message, fields, ...origin }) => console[level](JSON.stringify({ message, ...origin, ...fields })));
 * ```
 */
export function setLogger(logger: Logger | undefined): void {
  context.logger = logger;
}

/** Says whether the caller is a workflow function that is being replayed. Use it to silence another logger. */
export function isReplaying(): boolean {
  return context.function?.isSilent ?? false;
}

function write(level: LogLevel, message: string, fields?: Record<string, unknown>): void {
  if (!context.function?.isSilent) report(level, message, fields);
}

/**
 * Writes a line even during a replay.
 *
 * @internal
 */
export function report(level: LogLevel, message: string, fields: Record<string, unknown> = {}): void {
  if (level === "debug" && !context.logger) return;
  const record = { level, message, fields, ...origin() };
  unchecked(() => {
    try {
      (context.logger ?? toStandardError)(record);
    } catch (error) {
      // A broken logger must not change what a run does.
      toStandardError(record);
      toStandardError({ level: "error", message: "the logger has thrown", fields: { error } });
    }
  });
}

/**
 * Writes a warning unless this process has written it before.
 *
 * @internal
 */
export function warnOnce(message: string): void {
  if (state.warnings.has(message)) return;
  state.warnings.add(message);
  report("warn", message);
}

function origin(): Partial<LogRecord> {
  if (context.function) return { run: context.function.start.run, workflow: context.function.start.workflow };
  const attempt = context.attempts.getStore();
  return attempt ? { run: attempt.runId, step: attempt.step, attempt: attempt.number, item: attempt.item } : {};
}

function toStandardError({ level, message, fields: { error, ...fields }, run, step }: LogRecord): void {
  const where = [run, step].filter(Boolean).join(" ");
  const line = `holdfast: ${level === "info" ? "" : `${level}: `}${where && `[${where}] `}${message}`;
  const details = [Object.keys(fields).length > 0 ? fields : undefined, error];
  console.error("%s", line, ...details.filter((detail) => detail !== undefined));
}
