// Async code that goes on beside the main code: the losers of races, loops, and the functions of `cx.run`.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { type Cx, type Run, request, signal, WaitTimedOut } from "holdfast";
import { echo, refuse, SharedCluster, warningsOf } from "./support/shared-cluster.ts";

const cluster = await SharedCluster.start();
const { holdfast } = cluster;
const paid = signal<number>("paid");
const pay = request<number, number>("pay");

/** Sends the signal in the second hour of a run, and returns in its third. */
async function payLate(code: (cx: Cx) => Promise<unknown>): Promise<Run> {
  const run = await cluster.run(code);
  await holdfast.advance("90m");
  await run.signal(paid, 7);
  await holdfast.advance("1h");
  return run;
}

function unpaid(error: unknown): number {
  if (error instanceof WaitTimedOut) return 0;
  throw error;
}

async function remindAndWait(cx: Cx): Promise<number> {
  await cx.sleep("1h");
  return await cx.wait(paid, { timeout: "1d" }).catch(unpaid);
}

describe("a wait that has lost a race of promises", () => {
  const losses: Record<string, (cx: Cx) => Promise<unknown>> = {
    race: (cx) => Promise.race([cx.wait(paid), cx.sleep("1h")]),
    any: (cx) => Promise.any([cx.wait(paid), cx.sleep("1h")]),
    all: (cx) => Promise.all([cx.wait(paid), cx.wait(signal("other"), { timeout: "1h" })]).catch(unpaid),
  };
  for (const [name, lose] of Object.entries(losses)) {
    test(`warns the open run and fails the test if it takes a signal after Promise.${name}`, async () => {
      const run = await payLate((cx) => lose(cx).then(() => remindAndWait(cx)));
      assert.match(await warningsOf(run), /^unread signal paid: .*cx\.race.*races\.test\.ts:\d+/);
      await assert.rejects(run.result(), /has a mistake: unread signal paid/);
    });
  }

  test("is reported for a request too", async () => {
    const run = await cluster.run(async (cx) => {
      await Promise.race([cx.receive(pay), cx.sleep("1h")]);
      await cx.sleep("1h");
      await cx.receive(pay, { timeout: "1d" }).catch(unpaid);
    });
    await holdfast.advance("90m");
    await run.sendRequest(pay, 7);
    await assert.rejects(run.result(), /has a mistake: unread request pay/);
  });

  test("only warns if code has seen the signal, or if the function does not wait again", async () => {
    const mapped = await payLate(async (cx) => {
      await Promise.race([cx.wait(paid).then(() => "paid"), cx.sleep("1h")]);
      return await remindAndWait(cx);
    });
    const late = await payLate(async (cx) => {
      await Promise.race([cx.wait(paid), cx.sleep("1h")]);
      await cx.sleep("1h");
      return 0;
    });
    for (const run of [mapped, late]) {
      assert.equal(await run.result(), 0);
      assert.match(await warningsOf(run), /^unread signal paid/);
    }
  });

  const rightPrograms: Record<string, (cx: Cx) => Promise<number>> = {
    "is raced again in a loop": async (cx) => {
      const payment = cx.wait(paid);
      for (;;) {
        const amount = await Promise.race([
          payment,
          cx.wait(signal<number>("other"), { timeout: "1h", alongside: true }).catch(unpaid),
        ]);
        if (amount) return amount;
        await cx.sleep("1h");
      }
    },
    "is mapped again for each race": async (cx) => {
      const payment = cx.wait(paid);
      for (;;) {
        const winner = await Promise.race([payment.then((amount) => ({ amount })), cx.sleep("20m")]);
        if (winner) return winner.amount;
      }
    },
    "is awaited later": async (cx) => {
      const payment = cx.wait(paid);
      await Promise.race([payment, cx.sleep("1h")]);
      await cx.sleep("1h");
      return await payment;
    },
    "sets a variable": async (cx) => {
      let sum = 0;
      const listen = async () => {
        sum += await cx.wait(paid);
      };
      await Promise.race([listen(), cx.sleep("1h")]);
      await cx.sleep("1h");
      return sum;
    },
  };
  for (const [name, code] of Object.entries(rightPrograms)) {
    test(`gives no warning if it ${name}`, async () => {
      const run = await payLate(async (cx) => (await code(cx)) + (await remindAndWait(cx)));
      assert.deepEqual([await run.result(), await warningsOf(run)], [7, ""]);
    });
  }

  test("does not fail the test if it is read after the next wait", async () => {
    const run = await payLate(async (cx) => {
      const payment = cx.wait(paid);
      await Promise.race([payment, cx.sleep("1h")]);
      return (await remindAndWait(cx)) + (await payment);
    });
    assert.equal(await run.result(), 7);
  });

  test("continues its readers in the order of a plain promise, as recorded runs have it", async () => {
    async function orderAfter(promise: Promise<unknown>): Promise<string[]> {
      const order: string[] = [];
      await Promise.all([
        Promise.race([promise]).then(() => order.push("race")),
        promise.then().then(() => order.push("second then")),
        (async () => order.push((await promise) ? "await" : ""))(),
        promise.then(() => order.push("then")),
      ]);
      return order;
    }
    const run = await payLate((cx) => orderAfter(cx.wait(paid)));
    assert.deepEqual(await run.result(), await orderAfter(Promise.resolve(7)));
  });
});

describe("an error beside the main code", () => {
  test("is reported once while the run is open, and can still be awaited", async () => {
    const run = await payLate(async (cx) => {
      const listener = cx.wait(paid).then(() => {
        throw new TypeError("no such plan");
      });
      await cx.sleep("1d");
      return await listener.catch(() => "caught");
    });
    assert.match(await warningsOf(run), /^rest of a failed task: .*TypeError: no such plan .*races\.test\.ts/);
    assert.equal(await run.result(), "caught");
    assert.equal(cluster.records.filter(({ message }) => message.includes("no such plan")).length, 1);
  });

  test("gives no warning if it is the failure of a step", async () => {
    const run = await cluster.run(async (cx) => {
      const refused = Promise.any([cx.step(refuse, "NO")]);
      await cx.sleep("1h");
      return await refused.catch(() => "caught");
    });
    assert.deepEqual([await run.result(), await warningsOf(run)], ["caught", ""]);
  });
});

describe("a branch that uses the outer cx and loses", () => {
  function lose(branch: (own: Cx, outer: Cx) => Promise<unknown>): Promise<Run> {
    return cluster.run(async (cx) => {
      await cx.race(cx.sleep("1h"), (own) => own.sleep("1m").then(() => branch(own, cx)));
      await cx.sleep("1d");
      await cx.step(echo, "main");
    });
  }

  test("warns the run and fails the test if it begins a step", async () => {
    const run = await lose(async (_, outer) => {
      await outer.sleep("2h");
      await outer.step(echo, "ship");
    });
    await assert.rejects(run.result(), /has a mistake: .*echo is not withdrawn: .*races\.test\.ts:\d+/);
    assert.match(await warningsOf(run), /^withdrawal of .*echo: its branch has lost/);
  });

  test("only warns if it finishes work that it has begun", async () => {
    const run = await lose(async (_, outer) => {
      await outer.run("pack", ({ number }) => assert.equal(number, 2), {
        retry: { delay: "2h", cap: "2h", jitter: false },
      });
      await outer.step(echo, "ship");
    });
    await run.result();
    assert.match(await warningsOf(run), /pack: .*\n.*echo: /);
  });

  const onPurpose: Record<string, (own: Cx, outer: Cx) => Promise<unknown>> = {
    "cleans up": (own, outer) => own.sleep("2h").finally(() => outer.step(echo, "meant")),
    "asks whether it has lost": (own, outer) =>
      outer.sleep("2h").then(() => own.abortSignal.aborted && outer.step(echo, "meant")),
    "says that it is meant": (_, outer) =>
      outer.sleep("2h").then(() => outer.unchecked(() => outer.step(echo, "meant"))),
  };
  for (const [name, branch] of Object.entries(onPurpose)) {
    test(`gives no warning if it ${name}`, async () => {
      const run = await lose(branch);
      await run.result();
      assert.match(await holdfast.journal(run.id), /"meant" -> "meant"/);
      assert.equal(await warningsOf(run), "");
    });
  }
});

test("a test fails if the output depends on a variable that a step has set", async () => {
  const output = cluster.outputOf(async (cx) => {
    let count = 0;
    await cx.run("count", () => {
      count = 7;
    });
    return count;
  });
  await assert.rejects(output, /the run has returned `7`, and the replay `0`/);
});
