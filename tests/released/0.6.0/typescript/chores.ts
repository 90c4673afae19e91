// A worker whose steps write their idempotency keys to a ledger. `capture` and `continue` give it its chores.
//
// The first word of a chore says how it is done. client/office.rs and python/chores.py have the same words.

import { appendFileSync, existsSync } from "node:fs";
import { type Attempt, type Cx, entity, Fail, NotYet, serve, signal, step, undo, type Workflow, workflow, yesOrNo } from "holdfast";

const { OUTSIDE, BANK_OPEN } = process.env;
const signed = signal("signed", yesOrNo);

function writeToLedger(attempt: Attempt, what: string): void {
  appendFileSync(`${OUTSIDE}/chores.tsv`, `${attempt.runId}\t${what}\t${attempt.idempotencyKey}\n`);
}

/** As long as the bank is closed, a `held` chore polls, and an `unclear` one loses its response. */
const stamp = step("stamp", (chore: string, attempt) => {
  const what = chore.replace(/@.*/, "");
  writeToLedger(attempt, what);
  if (BANK_OPEN) return;
  if (what.startsWith("held")) throw new NotYet("1d");
  if (what.startsWith("unclear")) throw new Error("the response is lost");
});

const unstamp = undo("unstamp", stamp, ({ input }, attempt) => writeToLedger(attempt, `undo of ${input}`));

const passGate = step("pass-gate", (_chore: string) => {
  if (existsSync(`${OUTSIDE}/gate`)) throw new NotYet("1d");
});

async function doChore(cx: Cx, chore: string): Promise<unknown> {
  const [kind, ...rest] = chore.split(" ");
  const items = rest.join(" ").split(",");
  switch (kind) {
    case "undoable":
      return await cx.step(stamp, chore, { undo: unstamp });
    case "named":
      return await cx.step(stamp, chore, { keyName: "toll" });
    case "once":
      return await cx.step(stamp, chore, { atMostOnce: true });
    case "gate":
      return await cx.step(passGate, chore, { undo: unstamp });
    case "dated":
      return await cx.step(stamp, `dated@${JSON.stringify(cx.now())}`);
    case "unclear":
      return await cx.step(stamp, chore, { retry: "never" });
    case "map":
      return await cx.map(stamp, items, { maxInFlight: 1, undo: unstamp });
    case "child":
      return await cx.child(chores, items, { id: `${cx.runId}-child` });
    case "wait":
      return await cx.wait(signed, { ask: "May the chores go on?" });
    case "fail":
      throw new Fail("GIVEN_UP", "the chores are undone");
    default:
      return await cx.step(stamp, chore);
  }
}

const chores: Workflow<string[], null> = workflow("chores-in-typescript", async (cx, todo: string[]) => {
  const first = cx.folded<number>() ?? 0;
  for (const [position, chore] of todo.entries().drop(first)) {
    if (chore === "fold") return await cx.fold(position + 1);
    await doChore(cx, chore);
  }
});

const clerk = entity("clerk-in-typescript", {
  state: () => ({ done: 0 }),
  handlers: {
    async work(cx, state, todo: string[]) {
      for (const chore of todo) await doChore(cx, chore);
      return ++state.done;
    },
  },
});

const assign = workflow("assign-in-typescript", async (cx, [id, todo]: [string, string[]]) => {
  cx.send(id, clerk.handlers.work, todo);
});

const queue = "typescript-chores";
await serve({ queue, name: queue, workflows: [chores, clerk, assign], steps: [stamp, unstamp, passGate] });
