// Finds the line at which a workflow function awaits something that is no operation.

// Older versions of Deno have no `promiseHooks`, and a named import would keep them from loading the package.
import v8 from "node:v8";
import { shared } from "../context.ts";
import { type CapturedStack, captureStack, originOf, sourceLineIn, UNKNOWN_SOURCE_LINE } from "../source-lines.ts";
import type { WorkflowFunction } from "../workflow/function.ts";
import { type Check, unchecked } from "./state.ts";

const FRAMES_MAX = 6;
/** A stack trace takes microseconds, which must not make a turn with many awaits slow. */
const AWAITS_PER_TURN_MAX = 200;

interface Await {
  turn: number;
  trace: CapturedStack;
}

const { pending, suspects } = shared("awaits", () => ({
  /** The calls of `await` and `then` that have not continued in a turn of their function, by the promises they create. */
  pending: new WeakMap<WorkflowFunction, Map<Promise<unknown>, Await>>(),
  /** The workflows that a worker traces in all runs, because one of them has awaited something else. */
  suspects: new WeakSet<object>(),
}));

export function traceAwaits(): Check {
  let stop: (() => void) | undefined;
  return {
    enter(owner) {
      const { findings, workflow } = owner.surroundings;
      if (findings || suspects.has(workflow)) stop = trace(owner);
    },
    leave() {
      stop?.();
      stop = undefined;
    },
  };
}

function trace(owner: WorkflowFunction): () => void {
  const awaits = pending.get(owner) ?? new Map<Promise<unknown>, Await>();
  pending.set(owner, awaits);
  let left = AWAITS_PER_TURN_MAX;
  function init(promise: Promise<unknown>, parent: Promise<unknown> | undefined): void {
    if (parent && left-- > 0) awaits.set(promise, { turn: owner.turns, trace: captureStack(init, FRAMES_MAX) });
  }
  // An `await` of a plain value creates a promise that is settled, but never continued.
  const forget = (promise: Promise<unknown>) => void awaits.delete(promise);
  return v8.promiseHooks.createHook({ init, before: forget, settled: forget }) as () => void;
}

/** Returns the innermost `await` of the latest turn that still waits. If the run was not traced, its next try will be. */
export function placeOfAwait(owner: WorkflowFunction): string | undefined {
  suspects.add(owner.surroundings.workflow);
  const awaits = [...(pending.get(owner)?.values() ?? [])].sort((a, b) => b.turn - a.turn);
  const known = awaits
    .slice(0, AWAITS_PER_TURN_MAX)
    .map(({ trace }) => unchecked(() => ({ stack: String(trace.stack), place: sourceLineIn(trace.stack) })))
    .filter(({ place }) => place !== UNKNOWN_SOURCE_LINE);
  const ofProgram = known.filter(({ place }) => originOf(place) === "program");
  const candidates = ofProgram.length > 0 ? ofProgram : known;
  const isCaller = (place: string) => candidates.some((one) => one.place !== place && one.stack.includes(`${place}:`));
  return (candidates.find(({ place }) => !isCaller(place)) ?? candidates[0])?.place;
}
