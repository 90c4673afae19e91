// Breaks a workflow function that uses timers, files, the network or other processes.

import { createHook } from "node:async_hooks";
import childProcess from "node:child_process";
import fs from "node:fs";
import http from "node:http";
import https from "node:https";
import net from "node:net";
import { type Callee, currentSourceLine, originOf } from "../source-lines.ts";
import { announcing } from "../thread/native-call.ts";
import type { WorkflowFunction } from "../workflow/function.ts";
import { placeOfAwait } from "./awaits.ts";
import { warnOfBundle } from "./bundles.ts";
import { callerOf } from "./callers.ts";
import { type Check, checkedFunction, unchecked } from "./state.ts";
import { type BeforeCall, replaceMethod, Swap, wrap, wrapMethods } from "./wrappers.ts";

const TIMER_ADVICE = "use cx.sleep, or the option timeout";
const WAITING_CALLS = ["execSync", "execFileSync", "spawnSync"];
/** This is how loggers write to a file that is open. An error in the middle of a write would silence them for good. */
const WRITES = ["write", "writeSync", "writev", "writevSync", "fsync", "fsyncSync"];

/** The types of asynchronous resources that continue after the turn. Libraries create other types, which are harmless. */
const RESOURCES: [types: RegExp, what: string, advice?: string][] = [
  [/^(Timeout|Immediate)$/, "a timer", TIMER_ADVICE],
  [/^(FSREQ|FILEHANDLE|FSEVENTWRAP|STATWATCHER|DIRHANDLE)/, "a file"],
  [
    /^((TCP|UDP|TLS|PIPECONNECT|PIPESERVER|QUERY|GETADDRINFO|GETNAMEINFO)\w*WRAP|HTTPCLIENT\w+|HTTP2\w+)$/,
    "the network",
  ],
  [/^PROCESSWRAP$/, "another process"],
  [/^WORKER$/, "a thread"],
];

/** The synchronous functions of node:crypto create these resources too, so the functions are checked instead. */
const SUBTLE_ADVICE = "use a synchronous function of node:crypto, or a step";

export function checkIo(): Check {
  wrapModules();
  const swaps = [
    ...["setTimeout", "setInterval", "setImmediate"].map((name) =>
      refusingSwap(name, `a timer (${name})`, TIMER_ADVICE),
    ),
    refusingSwap("fetch", "the network (fetch)"),
  ];
  // The hook sees what no wrapper does, such as `AbortSignal.timeout`, but it cannot prevent it.
  // Hooks for promises are slow to switch on and off.
  const hook = createHook({ init: onResource, trackPromises: false });
  return {
    enter() {
      for (const swap of swaps) swap.apply(globalThis);
      hook.enable();
    },
    leave() {
      hook.disable();
      for (const swap of swaps) swap.undo();
    },
  };
}

function wrapModules(): void {
  for (const name of WAITING_CALLS) replaceMethod(childProcess, name, (original) => announcing(name, original));
  for (const name of WRITES) replaceMethod(fs, name, allowing);
  for (const files of [fs, fs.promises]) {
    const names = functionsOf(files).filter((name) => !WRITES.includes(name));
    wrapMethods(files, names, (name) => refusal(`a file (${name})`));
  }
  wrapMethods(childProcess, functionsOf(childProcess), (name) => refusal(`another process (${name})`));
  for (const network of [http, https, net]) {
    wrapMethods(network, ["request", "get", "connect", "createConnection"], (name) => refusal(`the network (${name})`));
  }
  wrapMethods(net.Socket.prototype, ["write"], () => beforeWrite);
  const subtle = Object.getPrototypeOf(crypto.subtle);
  wrapMethods(subtle, functionsOf(subtle), (name) => refusal(`crypto.subtle.${name}`, SUBTLE_ADVICE));
}

/** Hides the resources of a function from the hook. */
function allowing(original: Callee): Callee {
  return new Proxy(original, { apply: (...call) => unchecked(() => Reflect.apply(...call)) });
}

/** Leaves out classes and internals. */
function functionsOf(holder: object): string[] {
  return Object.keys(holder).filter((name) => /^[a-z]/.test(name));
}

function refusingSwap(name: string, what: string, advice?: string): Swap {
  return new Swap(name, (original) => wrap(original, refusal(what, advice)));
}

function refusal(what: string, advice?: string): BeforeCall {
  return (owner, wrapper) => {
    if (isForbidden(owner, wrapper, what, advice)) owner.refuse(what, advice, placeOfUse(owner, wrapper));
  };
}

/** Node also works for itself in a turn, for example when it continues a write to standard output. */
function isForbidden(owner: WorkflowFunction, wrapper: Callee, what: string, advice = "move it into a step"): boolean {
  const caller = callerOf(wrapper);
  if (caller === "bundle") warnOfBundle(owner, wrapper, what, advice);
  return caller === "program" || caller === "package";
}

/** It does not throw, because that could leave a connection that steps share in the middle of a message. */
const beforeWrite: BeforeCall = (owner, wrapper, socket) => {
  const { fd } = socket as { fd?: number };
  if (fd === 1 || fd === 2) return;
  if (isForbidden(owner, wrapper, "the network")) forbidAfterwards(owner, wrapper, "the network");
};

function onResource(_id: number, type: string, _trigger: number, resource: object): void {
  if (type === "PROMISE") return;
  const owner = checkedFunction();
  const [, what, advice] = RESOURCES.find(([types]) => types.test(type)) ?? [];
  if (!owner || !what || !isForbidden(owner, onResource, what, advice)) return;
  if (what === "a timer") owner.forbid(what, advice, placeOfUse(owner, onResource));
  else forbidAfterwards(owner, onResource, what);
  // The timer of a broken function must not keep the process alive. It is not fully constructed yet.
  if (type === "Timeout") queueMicrotask(() => (resource as NodeJS.Timeout).unref());
}

function forbidAfterwards(owner: WorkflowFunction, wrapper: Callee, what: string): void {
  owner.hasHadEffect = true;
  owner.forbid(what, undefined, placeOfUse(owner, wrapper));
}

/** A library may do its I/O in a later tick, whose stack has no frame of the program. */
function placeOfUse(owner: WorkflowFunction, wrapper: Callee): string {
  const place = currentSourceLine(wrapper);
  if (originOf(place) === "program") return place;
  return placeOfAwait(owner) ?? `${place}, called by the workflow at ${owner.surroundings.workflow.place},`;
}
