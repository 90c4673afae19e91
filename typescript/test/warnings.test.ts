// Code that completes, and yet doubles or loses something, gets a warning at its first run.

import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";
import { Client, type Database, entity, Fail, once, step, undo } from "holdfast";
import { SharedCluster } from "./support/shared-cluster.ts";

const cluster = await SharedCluster.start();
const logged = () => cluster.records.map((record) => record.message).join("\n");

beforeEach(() => {
  cluster.records.length = 0;
});

const account = entity("account", {
  state: () => ({ cents: 0 }),
  handlers: {
    async deposit(_cx, state, cents: number) {
      state.cents += cents;
    },
  },
});

test("a step that sends a request needs an ID", async () => {
  const pay = step("pay", async (hasId: boolean, attempt) => {
    const id = hasId ? attempt.idempotencyKey : undefined;
    await new Client().entity(account, "ada").request(account.handlers.deposit, 60, { id });
  });
  await cluster.outputOf((cx) => cx.step(pay, true), { workflows: [account], steps: [pay] });
  await cluster.holdfast.entity(account, "ada").request(account.handlers.deposit, 1);
  assert.doesNotMatch(logged(), /without an ID/);

  await cluster.outputOf((cx) => cx.step(pay, false), { steps: [pay] });
  assert.match(logged(), /step pay sends request deposit without an ID at .*warnings\.test\.ts:\d+/);
});

for (const [what, reads, state, warns] of [
  ["reads its state gets no warning", true, 1, false],
  ["has no state gets no warning", false, null, false],
  ["does not read its state gets a warning", false, 1, true],
] as const) {
  test(`a workflow that folds and ${what}`, async () => {
    const run = await cluster.run(async (cx) => {
      if (reads) cx.folded();
      await cx.sleep("10s");
      return cx.fold(state);
    });
    await cluster.holdfast.advance("15s");
    await run.terminate();
    assert.equal(/folds at .*warnings\.test\.ts:\d+, but has not called cx.folded/.test(logged()), warns);
  });
}

test("an undo that returns before its call of once, because it has no output, gets a warning", async () => {
  const debit = step("debit", (): number => {
    throw new Fail("DECLINED");
  });
  const unused = {} as Database<unknown>;
  const hasty = undo("hasty", debit, async ({ output }) => output && (await once(unused, () => {})));
  const plain = undo("plain", debit, ({ output }) => output && process.once("exit", () => {}));
  await cluster.outputOf(
    async (cx) => {
      const start = await cx.mark();
      for (const undo of [hasty, plain]) await cx.step(debit, undefined, { undo }).catch(() => {});
      await cx.undoTo(start);
    },
    { steps: [debit, hasty, plain] },
  );
  assert.match(logged(), /undo hasty at .*warnings\.test\.ts:\d+.* has returned without calling `once`/);
  assert.doesNotMatch(logged(), /undo plain/);
});
