// Finds clocks and random numbers in workflow functions. Tests and checks refuse them, and workers warn.

import nodeCrypto from "node:crypto";
import { warnOnce } from "../log.ts";
import { type Callee, currentSourceLine } from "../source-lines.ts";
import { warnOfBundle } from "./bundles.ts";
import { callerOf } from "./callers.ts";
import { type Check, checkedFunction } from "./state.ts";
import { type BeforeCall, Swap, wrap, wrapMethods } from "./wrappers.ts";

/** Each look at the stack takes microseconds, which must not make a loop over random numbers block. */
const LOOKS_PER_TURN_MAX = 1000;
const RANDOM_FUNCTIONS = ["randomUUID", "randomBytes", "randomInt", "randomFillSync", "getRandomValues"];
const TEMPORAL_CLOCKS = ["instant", "zonedDateTimeISO", "plainDateTimeISO", "plainDateISO", "plainTimeISO"];

let looksLeft = 0;

export function checkClocks(): Check {
  for (const holder of [nodeCrypto, Object.getPrototypeOf(crypto)]) wrapMethods(holder, RANDOM_FUNCTIONS, chance);
  const temporal = (globalThis as { Temporal?: { Now: object } }).Temporal;
  if (temporal) wrapMethods(temporal.Now, TEMPORAL_CLOCKS, (name) => clock(`Temporal.Now.${name}`));
  // Fake timers replace some of the holders, so each turn looks them up again.
  const swaps: [Swap, () => object | undefined][] = [
    [swapOf("now", clock("Date.now")), () => Date],
    [new Swap("Date", wrapDate), () => globalThis],
    // This keeps `date.constructor === Date` true.
    [new Swap("constructor", wrapDate), () => Date.prototype],
    [swapOf("now", clock("performance.now")), () => performance],
    [swapOf("bigint", clock("process.hrtime.bigint")), () => process.hrtime],
    [swapOf("hrtime", clock("process.hrtime")), () => process],
    [swapOf("uptime", clock("process.uptime")), () => process],
    [swapOf("random", chance("Math.random")), () => Math],
  ];
  return {
    enter(owner) {
      if (!owner.surroundings.findings) return;
      looksLeft = LOOKS_PER_TURN_MAX;
      for (const [swap, holder] of swaps) swap.apply(holder());
    },
    leave(owner) {
      if (!owner.surroundings.findings) return;
      looksLeft = 0;
      for (const [swap] of swaps) swap.undo();
    },
  };
}

function swapOf(name: string, before: BeforeCall): Swap {
  return new Swap(name, (original) => wrap(original, before));
}

const wrappedDates = new WeakMap<Callee, Callee>();

function wrapDate(original: Callee): Callee {
  const beforeNew = clock("new Date()");
  function construct(_: Callee, args: unknown[], newTarget: object): object {
    const owner = args.length === 0 && checkedFunction();
    if (owner) beforeNew(owner, construct, undefined);
    return Reflect.construct(original, args, newTarget === wrapper ? original : (newTarget as Callee));
  }
  const wrapper: Callee = wrappedDates.get(original) ?? new Proxy(wrap(original, clock("Date()")), { construct });
  wrappedDates.set(original, wrapper);
  return wrapper;
}

function clock(name: string): BeforeCall {
  return finding(`the clock (${name})`, "use cx.now()");
}

function chance(name: string): BeforeCall {
  return finding(`a random number (${name})`, "use cx.random() or cx.uuid()");
}

/** Libraries use clocks and random numbers for IDs and metrics all the time, so only the program's own calls count. */
function finding(what: string, advice: string): BeforeCall {
  return (owner, wrapper) => {
    if (looksLeft === 0) return;
    looksLeft -= 1;
    const caller = callerOf(wrapper);
    if (caller === "bundle") warnOfBundle(owner, wrapper, what, advice);
    if (caller !== "program") return;
    const place = currentSourceLine(wrapper);
    if (owner.surroundings.findings === "refuse") owner.refuse(what, advice, place);
    warnOnce(`workflow ${owner.start.workflow}: at ${place} it uses ${what}; ${advice}`);
  };
}
