// Interrupts the main thread through the inspector of V8, which works even in an endless loop.

import type { Session } from "node:inspector";
import { threadId } from "node:worker_threads";
import { INSPECTION, type Inspection } from "./messages.ts";

/** A call of a function of {@link Inspection}. */
export type Question = { [Name in keyof Inspection]: [Name, ...Parameters<Inspection[Name]>] }[keyof Inspection];

const STEPS_MAX = 500;

/** Calls a function without stopping the main thread. `onReturn` is not called while that is in a native call. */
export function evaluate(question: Question, onReturn: () => void): void {
  const session = connect();
  session?.post("Runtime.evaluate", { expression: expressionOf(question) }, () => {
    setImmediate(() => session.disconnect());
    onReturn();
  });
}

/**
 * Pauses the main thread, calls a function there, and continues as that function says. The result is "debugged" if a
 * debugger has paused the thread already. It stays open while the thread is in a native call.
 */
export function interrupt(question: Question, onPause: () => void): Promise<"done" | "debugged" | "failed"> {
  const session = connect();
  if (!session) return Promise.resolve("failed");
  return new Promise((resolve) => {
    let isEnabled = false;
    let steps = 0;
    const finish = (result: "done" | "debugged" | "failed") =>
      setImmediate(() => {
        session.disconnect();
        resolve(result);
      });
    session.on("Debugger.paused", () => {
      if (!isEnabled) return void finish("debugged");
      onPause();
      session.post("Runtime.evaluate", { expression: expressionOf(question) }, (error, answer) => {
        const next = error ? undefined : answer.result.value;
        if (next?.startsWith("step") && steps++ < STEPS_MAX) {
          // Each step takes two exchanges between the threads, so V8 leaves out those in Node's own code.
          if (steps === 1) session.post("Debugger.setBlackboxPatterns", { patterns: ["^node:"] });
          session.post(`Debugger.${next}`);
        } else {
          session.post("Debugger.resume", { terminateOnResume: next === "terminate" }, () => finish("done"));
        }
      });
    });
    session.post("Debugger.enable", (error) => {
      isEnabled = true;
      if (error) finish("failed");
    });
    // Both requests wait together, so the pause comes right after a native call.
    session.post("Debugger.pause");
  });
}

function expressionOf([name, ...args]: Question): string {
  return `globalThis[Symbol.for("${INSPECTION}")].get(${threadId})?.${name}(...${JSON.stringify(args)})`;
}

function connect(): Session | undefined {
  try {
    const session: Session = new (require("node:inspector").Session)();
    session.connectToMainThread();
    return session;
  } catch {
    // Node can be built or started without the inspector.
    return undefined;
  }
}
