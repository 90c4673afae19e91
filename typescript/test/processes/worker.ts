// A worker for `processes.test.ts`. Its argument is its queue, and the name of its workflow.

import { exec, execSync, spawnSync } from "node:child_process";
import { pbkdf2Sync } from "node:crypto";
import { existsSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import { promisify } from "node:util";
import { type Cx, serve, step, workflow } from "holdfast";

const { OPTIONS = "{}", GATE = "" } = process.env;
const [, , queue = ""] = process.argv;
/** Longer than a lease of the node of the test. */
const LONG_MS = 3500;

const gated = step("gated", async (_: undefined, attempt) => {
  console.log(`gated begins in ${attempt.runId}`);
  try {
    while (!existsSync(GATE)) await attempt.sleep(20);
  } finally {
    console.log(attempt.signal.aborted ? "gated is stopped" : "gated is done");
  }
  return attempt.number;
});

const deaf = step("deaf", async () => {
  console.log("deaf begins");
  while (!existsSync(GATE)) await delay(20);
});

const computes = step("computes", (durationMs: number, attempt) => {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, durationMs);
  attempt.check();
  return attempt.number;
});

const executes = step("executes", (seconds: number, attempt) => {
  execSync(`sleep ${seconds}`, { stdio: "ignore" });
  attempt.check();
  return attempt.number;
});

const SCRIPT = `flock ${GATE}.lock sleep 600 && echo done`;

/** A later attempt says whether the script of the first one has ended. */
const converts = step("converts", async (how: "exec" | "execSync" | "deaf", { number, signal }) => {
  if (number > 1) return spawnSync("flock", ["--nonblock", `${GATE}.lock`, "true"]).status === 0;
  if (how === "execSync") execSync(SCRIPT, { stdio: "ignore" });
  await promisify(exec)(SCRIPT, how === "exec" ? { signal } : {});
  return false;
});

const late = step("late", async (_: undefined, attempt) => {
  while (!existsSync(GATE)) await delay(20);
  attempt.check();
  return attempt.number;
});

const blocks = step("blocks", () => {
  for (;;) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
});

/** Keeps the thread ready to run for this long, however little of a processor it gets. */
function spin(durationMs: number): void {
  const endMs = performance.now() + durationMs;
  while (performance.now() < endMs);
}

const quick = step("quick", () => "quick");
/** Its output does not fit into the pipe, and the event loop blocks right after it. */
const large = step("large", () => {
  setImmediate(() => {
    while (!existsSync(GATE)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
  });
  return "x".repeat(900_000);
});
const shared = new Promise(() => {});

const scenarios: Record<string, (cx: Cx) => unknown> = {
  gated: (cx) => cx.step(gated),
  deaf: (cx) => cx.step(deaf),
  waiting: (cx) => {
    const late = cx.step(computes, 0, { atMostOnce: true });
    return Promise.all([cx.step(computes, LONG_MS), late]);
  },
  long: async (cx) => [await cx.step(computes, LONG_MS), await cx.step(executes, LONG_MS / 1000)],
  behind: (cx) => Promise.all([cx.step(executes, (2 * LONG_MS) / 1000), cx.step(quick, undefined, { timeout: 100 })]),
  blocks: (cx) => Promise.all([cx.step(gated), cx.step(blocks)]),
  late: (cx) => cx.step(late, undefined, { timeout: 1000 }),
  "kills its shell": (cx) => cx.step(converts, "exec", { timeout: 1000 }),
  "waits in execSync": (cx) => cx.step(converts, "execSync"),
  "ignores the signal": (cx) => cx.step(converts, "deaf"),
  large: async (cx) => (await cx.map(large, [undefined])).join().length,
  spins: (cx) => cx.unchecked(() => spin(1500)),
  clock: () => typeof Date.now(),
  shared: async () => await shared,
  forgets: () => void Promise.reject(new Error("forgotten")),
  loop: () => {
    for (;;) JSON.stringify({});
  },
  native: () => pbkdf2Sync("", "", 2 ** 31 - 1, 64, "sha512").length,
  breakpoint: () => {
    // biome-ignore lint/suspicious/noDebugger: The test attaches a debugger.
    debugger;
    return "continued";
  },
};

const flow = workflow(queue || "flow", async (cx, scenario: string) => (await scenarios[scenario]?.(cx)) as string);
await serve({
  queue,
  workflows: [flow],
  steps: [gated, deaf, computes, executes, converts, late, blocks, quick, large],
  ...JSON.parse(OPTIONS),
});
console.log("serve has returned");
