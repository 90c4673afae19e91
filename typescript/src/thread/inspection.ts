// The functions that the watchdog calls on the main thread, on top of the stack of the code that blocks it.

import { type AsyncHook, createHook } from "node:async_hooks";
import { closeSync, writeSync } from "node:fs";
import { context } from "../context.ts";
import { unchecked } from "../guard/state.ts";
import { report, warnOnce } from "../log.ts";
import { type Callee, callSitesAbove, currentSourceLine, originOf, UNKNOWN_SOURCE_LINE } from "../source-lines.ts";
import { endProcesses } from "./children.ts";
import { describeOverdue, EXIT_CODE, type Inspection, type Overdue, Slot } from "./messages.ts";

const FRAMES_MAX = 100;

/** Node has had these two functions for many years, but does not document them. */
const internals = process as unknown as { reallyExit(code: number): never; _fatalException(error: Error): boolean };

/** A hook also sees the calls of a program that has imported `nextTick` by name, which a wrapper would miss. */
let tickHook: AsyncHook | undefined;

/** Empties a new tick, unless Node has queued it for itself. */
function dropTick(_id: number, type: string, _trigger: number, tick: { callback?: () => void }): void {
  if (type !== "TickObject") return;
  const [_nextTick, caller] = (callSitesAbove(dropTick, FRAMES_MAX) ?? []).filter((site) => !callsHook(site));
  if (originOf(caller?.getFileName() ?? "") !== "node") tick.callback = () => {};
}

/** Undoes what `breakTurn` has changed in the process. */
export function endInspection(): void {
  tickHook?.disable();
  tickHook = undefined;
}

export function createInspection(
  host: string,
  slots: Int32Array,
  placesOfSteps: ReadonlyMap<number, string>,
): Inspection {
  /** The function may have ended while the call was on its way. */
  const functionOf = (turn: number) => (slots[Slot.turn] === turn ? context.function : undefined);

  function warnOfTurn(turn: number, blockedMs: number): void {
    if (functionOf(turn)) report("warn", `the workflow function ${describeBlocking(warnOfTurn, blockedMs)}`);
  }

  function breakTurn(turn: number, blockedMs: number): ReturnType<Inspection["breakTurn"]> {
    const owner = functionOf(turn);
    if (!owner) return "resume";
    // Termination skips `finally` blocks, which Node and this package rely on.
    const sites = (callSitesAbove(breakTurn, FRAMES_MAX) ?? []).filter((site) => site.getFileName() && !site.isAsync());
    const depth = sites.findIndex((site) => ["program", "package"].includes(originOf(site.getFileName() ?? "")));
    const isInHook = sites.some(callsHook);
    // After a loop, Node may call a hook for each of its rounds. Stepping through these calls would take minutes.
    if (depth < 0) return isInHook ? "resume" : "stepInto";
    if (depth > 0 || isInHook) return "stepOut";
    const why = `it ${describeBlocking(breakTurn, blockedMs)}`;
    owner.breakWith(why);
    // Termination empties the queue of microtasks but not that of ticks, so a loop of ticks has to run dry first.
    if (!tickHook) {
      tickHook = createHook({ init: dropTick }).enable();
      return "resume";
    }
    // Node aborts if a callback ends without leaving its async context, except after an uncaught exception. The guard
    // handles this one.
    unchecked(() => internals._fatalException(new Error(why)));
    return "terminate";
  }

  function warnOfStep(): void {
    if (context.function || !context.attempts.getStore()) return;
    const advice = "await its calls, or give it a queue and workers of its own";
    warnOnce(
      `this step blocks the event loop at ${currentSourceLine(warnOfStep)}, so all other steps and runs wait; ${advice}`,
    );
  }

  function exit(overdue: Overdue, eventLoop: "blocked" | "free"): void {
    const begin = placesOfSteps.get(overdue.id);
    if (begin === undefined) return;
    const place = eventLoop === "blocked" ? currentSourceLine(exit) : UNKNOWN_SOURCE_LINE;
    const detail =
      place === UNKNOWN_SOURCE_LINE
        ? `it begins at ${begin}: pass attempt.signal to the calls that it awaits`
        : `${blocker()} blocks the event loop at ${place}: await its calls, or call attempt.check() often`;
    const message = `this worker ends, because ${describeOverdue(overdue)}; ${detail}`;
    try {
      // A logger may have no time to write the line.
      unchecked(() => writeSync(2, `holdfast: error: ${message}\n`));
      if (context.logger) report("error", message);
    } finally {
      leave();
    }
  }

  function leave(): void {
    try {
      unchecked(() => endProcesses(host, "end-children"));
      // Node would print "Waiting for the debugger to disconnect", and mean the watchdog.
      unchecked(() => closeSync(2));
    } finally {
      internals.reallyExit(EXIT_CODE);
    }
  }

  return { warnOfTurn, breakTurn, warnOfStep, exit };
}

/** The trampoline is at the bottom of every stack. */
function callsHook(site: NodeJS.CallSite): boolean {
  return site.getFileName() === "node:internal/async_hooks" && site.getFunctionName() !== "callbackTrampoline";
}

function describeBlocking(callee: Callee, blockedMs: number): string {
  const found = currentSourceLine(callee);
  const place = found === UNKNOWN_SOURCE_LINE ? `or after ${context.function?.lastPlace}` : found;
  return `has blocked for ${blockedMs / 1000} s at ${place}; move this into a step`;
}

function blocker(): string {
  if (context.function) return `the workflow function of run ${context.function.start.run}`;
  const attempt = context.attempts.getStore();
  return attempt ? `step ${attempt.step} of run ${attempt.runId}` : "the program";
}
