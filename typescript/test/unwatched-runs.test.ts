// After its first runs, a worker watches a workflow less closely, and its messages still name the line.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { type Cx, setLogger, step, workflow } from "holdfast";
import { TestNode, until } from "./support/cluster.ts";
import { assertNames } from "./support/places.ts";

const WATCHED_RUNS = 20;

const node = await TestNode.start({ after });
const echo = step("echo", (number: number) => number);
const lines: string[] = [];
setLogger(({ message }) => lines.push(message));

/** Returns a function that starts a run of this code, which its worker does not watch. */
async function unwatched(name: string, code: (cx: Cx) => Promise<unknown>) {
  const flow = workflow(name, async (cx, isReal: boolean) => (isReal ? String(await code(cx)) : ""));
  await node.serve({ queue: name, workflows: [flow], steps: [echo] });
  let runs = 0;
  await Promise.all(Array.from({ length: WATCHED_RUNS }, () => node.client.execute(flow, `${name}-${++runs}`, false)));
  return () => node.client.start(flow, `${name}-${++runs}`, true);
}

test("a quarantine names the line, whether the package or the host has refused the call", async () => {
  const mistakes: Record<string, (cx: Cx) => Promise<unknown>> = {
    NaN: (cx) => cx.step(echo, Number.NaN),
    undoTo: (cx) => cx.undoTo("no mark" as never),
  };
  const quarantine = async ([name, code]: [string, (cx: Cx) => Promise<unknown>]) => {
    const run = await (await unwatched(name, code))();
    assertNames(await run.result({ unlessHeld: true }).catch(String), "\\(PLACE\\)", name);
  };
  await Promise.all(Object.entries(mistakes).map(quarantine));
});

test("a warning about an earlier call names its line", async () => {
  const start = await unwatched("forgets", async (cx) => void cx.step(echo, 7));
  await start();
  assertNames(await until(() => lines.find((line) => /awaiting echo at/.test(line))), "echo at PLACE", "echo, 7");
});

test("a function reads the same errors of withdrawals as a watched one, so that its replay fits", async () => {
  const withdraws = async (cx: Cx) => {
    const errors: unknown[] = [];
    const note = (error: unknown) => errors.push(error);
    const [lost, withdrawn] = [cx.sleep("1d"), cx.sleep("1d")];
    withdrawn.withdraw();
    await cx.race(cx.step(echo, 1), lost, async (cx) => {
      await cx.sleep("1d").catch(note);
      await cx.sleep("1d").catch(note);
    });
    await Promise.all([lost.catch(note), withdrawn.catch(note), cx.step(echo, 2)]);
    assert.equal(errors.length, 4);
    return errors.join();
  };
  const watched = workflow("watched", withdraws);
  await node.serve({ workflows: [watched], steps: [echo] });
  const run = await (await unwatched("withdraws", withdraws))();
  assert.equal(await run.result({ unlessHeld: true }), await node.client.execute(watched, "watched"));
  assert.equal((await run.result()).match(/ at \S+:\d+ was withdrawn at /g)?.length, 3);
});
