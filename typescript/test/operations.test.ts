// The operations of `Cx` that the test cases in the folder `sdk-cases` do not cover.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { describe, test } from "node:test";
import {
  type AnyStep,
  Cancelled,
  ChildFailed,
  type Cx,
  type Duration,
  Fail,
  Found,
  type Mark,
  probe,
  request,
  StepFailed,
  signal,
  step,
  type Undo,
  undo,
  view,
  Withdrawn,
  workflow,
} from "holdfast";
import { testCluster } from "holdfast/testing";
import { z } from "zod";
import { echo, refuse, SharedCluster } from "./support/shared-cluster.ts";

const cluster = await SharedCluster.start();
const { holdfast } = cluster;
const go = signal("go");
const number = signal<number>("number");

/** After this step has been given to `crashWorkerAfter`, another worker replays the function up to its call. */
const checkpoint = step("checkpoint", () => {});
await holdfast.serve({ steps: [checkpoint] });

async function valueAfter<T>(cx: Cx, duration: Duration, value: T): Promise<T> {
  await cx.sleep(duration);
  return value;
}

async function failAfter(cx: Cx, duration: Duration, code: string): Promise<never> {
  await cx.sleep(duration);
  throw new Fail(code);
}

/** Returns what a function has computed, after checking that a replay computes the same. */
async function replayed<T>(code: (cx: Cx) => Promise<T>, steps: AnyStep[] = []): Promise<T> {
  const seen: T[] = [];
  await holdfast.crashWorkerAfter(checkpoint);
  const both = async (cx: Cx) => {
    seen.push(await code(cx));
    await cx.step(checkpoint);
  };
  await cluster.outputOf(both, { steps: [checkpoint, ...steps] });
  assert.ok(seen.length > 1);
  for (const one of seen) assert.deepEqual(one, seen[0]);
  return seen[0] as T;
}

/** Returns the text of the line of this file that a message names. */
function lineIn(message: string): string {
  const [, line] = /operations\.test\.ts:(\d+)/.exec(message) ?? assert.fail(`this names no line: ${message}`);
  return readFileSync(new URL(import.meta.url), "utf8").split("\n")[Number(line) - 1] ?? "";
}

describe("promises", () => {
  test("Promise.race follows the journal, however many microtasks lie behind each operation", async () => {
    const winner = await replayed(async (cx) => {
      const slow = valueAfter(cx, "2s", "slow");
      const deep = valueAfter(cx, "1s", "deep").then(async (value) => {
        for (let round = 0; round < 5000; round++) await null;
        return value;
      });
      const first = await Promise.race([slow, deep]);
      await slow;
      return first;
    });
    assert.equal(winner, "deep");
  });

  test("Promise.any takes the first success, and allSettled has every outcome", async () => {
    const outcomes = await replayed(async (cx) => {
      const all = [valueAfter(cx, "3s", "late"), failAfter(cx, "1s", "NO"), valueAfter(cx, "2s", "early")];
      return [await Promise.any(all), ...(await Promise.allSettled(all)).map(({ status }) => status)];
    });
    assert.deepEqual(outcomes, ["early", "fulfilled", "rejected", "fulfilled"]);
  });

  test("Promise.all throws the failure that is first in the journal", async () => {
    const code = await replayed((cx) =>
      Promise.all([failAfter(cx, "2s", "LATE"), failAfter(cx, "1s", "EARLY")]).catch((error: Fail) => error.code),
    );
    assert.equal(code, "EARLY");
  });

  test("a run fails with the first code if all operations of Promise.any have failed", async () => {
    const output = cluster.outputOf((cx) => Promise.any([cx.step(refuse, "FIRST"), cx.step(refuse, "SECOND")]));
    await assert.rejects(output, { code: "FIRST" });
  });

  test("steps that end in any order continue in that order in a replay", async () => {
    const shuffle = step("shuffle", async (item: number, attempt) => {
      await attempt.sleep(Math.random() * 10);
      return item;
    });
    const gather = async (cx: Cx) => {
      const order: number[] = [];
      await Promise.all([...Array(20).keys()].map(async (item) => order.push(await cx.step(shuffle, item))));
      await cx.sleep(1);
      return order;
    };
    assert.equal((await replayed(gather, [shuffle])).length, 20);
  });

  test("a step may fail long before it is awaited", async () => {
    const failure = await cluster.outputOf(async (cx) => {
      const failing = cx.step(refuse, "NO");
      await cx.sleep("1h");
      return await failing.catch((error) => error instanceof StepFailed && [error.step, error.code, error.attempts]);
    });
    assert.deepEqual(failure, ["refuse", "NO", 1]);
  });

  test("a function that is dropped runs no finally block", async () => {
    const events: string[] = [];
    await holdfast.crashWorkerAfter(checkpoint);
    const tidy = async (cx: Cx) => {
      events.push("begin");
      try {
        await cx.step(checkpoint);
        events.push("end");
      } finally {
        events.push("finally");
      }
    };
    await cluster.outputOf(tidy, { steps: [checkpoint] });
    assert.deepEqual(events.slice(0, 4), ["begin", "begin", "end", "finally"]);
  });
});

describe("races", () => {
  test("a wait that loses a race leaves its signal to the next one", async () => {
    const run = await cluster.run(async (cx) => {
      let rounds = 0;
      for (;;) {
        const value = await cx.race(cx.wait(number), cx.sleep("1h"));
        if (value !== undefined) return [rounds, value];
        rounds += 1;
      }
    });
    await holdfast.advance("3h30m");
    await run.signal(number, 7);
    assert.deepEqual(await run.result(), [3, 7]);
  });

  test("an operation that has ended wins before a branch begins", async () => {
    const run = await cluster.run(async (cx) => {
      const done = cx.step(echo, "done");
      await cx.sleep("1s");
      return await cx.race(done, (cx) => cx.step(echo, "never"));
    });
    assert.equal(await run.result(), "done");
    assert.doesNotMatch(await holdfast.journal(run.id), /never/);
  });

  test("the losers, also nested ones, are rejected and aborted before the race returns", async () => {
    const events = await replayed(async (cx) => {
      const events: string[] = [];
      const note = (what: string) => (error: unknown) => events.push(`${what} ${error instanceof Withdrawn}`);
      const loser = async (cx: Cx) => {
        await cx.sleep("1d").catch(note("open"));
        note("aborted")(cx.abortSignal.reason);
        await cx.step(echo, 1).catch(note("later"));
        await cx.race((cx) => cx.sleep(1)).catch(note("race"));
      };
      await cx.race(cx.sleep("1s"), (cx) => cx.branches([loser]));
      return [...events, `outer ${cx.abortSignal.aborted}`];
    });
    assert.deepEqual(events, ["open true", "aborted true", "later true", "race true", "outer false"]);
  });

  test("a loser that catches every error in a loop stands still", async () => {
    const stubborn = async (cx: Cx) => {
      for (;;) await cx.sleep("1d").catch(() => {});
    };
    assert.equal(await cluster.outputOf((cx) => cx.race(stubborn, cx.step(echo, "won"))), "won");
  });

  test("a loser cleans up with the cx of its caller", async () => {
    const run = await cluster.run(async (outer) => {
      const loser = (cx: Cx) => cx.sleep("1d").finally(() => outer.step(echo, "tidy"));
      await outer.race(loser, outer.sleep("1s"));
      await outer.sleep("1s");
    });
    await run.result();
    assert.match(await holdfast.journal(run.id), /step echo "tidy" -> "tidy"/);
  });

  test("a wait of a loser does not take the recorded token of a later wait", async () => {
    await replayed(async (cx) => {
      await cx.race(cx.sleep("1s"), (cx) => cx.sleep("1d").finally(() => cx.openWait(go)));
      const wait = cx.openWait(go);
      await cx.sleep("1s");
      return wait.token;
    });
  });

  test("what a branch has left running is withdrawn with the branch around it", async () => {
    const end = await cluster.outputOf(async (cx) => {
      let left: Promise<void> | undefined;
      await cx.race(cx.sleep("1h"), async (cx) => {
        const [inner] = await cx.branches([(cx) => ({ cx })]);
        left = inner?.cx.sleep("2h");
        await left;
      });
      return await left?.catch((error: Error) => error.name);
    });
    assert.equal(end, "Withdrawn");
  });

  test("a step that loses is asked to stop", async () => {
    const events = new EventTarget();
    const [begun, stopped] = [once(events, "begun"), once(events, "stopped")];
    const output = await cluster.outputOf((cx) =>
      cx.race(
        cx.run("slow", async (attempt) => {
          events.dispatchEvent(new Event("begun"));
          await attempt.sleep("10m").finally(() => events.dispatchEvent(new Event("stopped")));
        }),
        cx.run("fast", () => begun.then(() => "fast")),
      ),
    );
    assert.equal(output, "fast");
    await stopped;
  });

  test("an operation is withdrawn once, also a closure that has not begun", async () => {
    const outcomes = await replayed(async (cx) => {
      const [closure, done] = [cx.run("unwanted", () => 1), cx.step(echo, 1)];
      const withdrawn = [closure.withdraw(), closure.withdraw()];
      await done;
      return [...withdrawn, done.withdraw(), await closure.catch((error) => error instanceof Withdrawn)];
    });
    assert.deepEqual(outcomes, [true, false, false, true]);
  });

  test("a receive that loses leaves its request in the queue", async () => {
    const add = request<number, number>("add");
    const run = await cluster.run(async (cx) => {
      await cx.race(cx.receive(add), cx.sleep("1s"));
      await cx.wait(go);
      const received = await cx.receive(add);
      received.reply(received.input + 1);
    });
    await holdfast.advance("2s");
    const sent = await run.sendRequest(add, 1);
    await run.signal(go);
    assert.equal(await sent.result(), 2);
  });

  test("a bug in a branch is not tolerated", async () => {
    const reason = await cluster.reasonOf((cx) => cx.branchesSettled([(cx) => cx.sleep("1d"), () => JSON.parse("{")]));
    assert.match(reason, /SyntaxError/);
  });

  test("a branch whose Promise.any has failed is tolerated", async () => {
    const codes = await cluster.outputOf(async (cx) => {
      const ends = await cx.branchesSettled([(cx) => Promise.any([failAfter(cx, 1, "NO")])]);
      return ends.map((end) => end.status === "rejected" && end.reason.code);
    });
    assert.deepEqual(codes, ["NO"]);
  });

  test("a race may fail long before it is awaited", async () => {
    const code = await cluster.outputOf(async (cx) => {
      const racing = cx.race((cx) => failAfter(cx, "1s", "NO"));
      await cx.sleep("1h");
      return await racing.catch((error: Fail) => error.code);
    });
    assert.equal(code, "NO");
  });

  test("no branches give no outputs", async () => {
    const outputs = await cluster.outputOf(async (cx) => [await cx.branches([]), await cx.branchesSettled([])]);
    assert.deepEqual(outputs, [[], []]);
  });
});

describe("cancellation", () => {
  test("it rejects open and later operations, aborts all signals, and undoes the steps", async () => {
    const events = new Set<string>();
    const note = (what: string) => (error: unknown) => void events.add(`${what} ${error instanceof Cancelled}`);
    const takeBack = step("take-back", ({ input }: Undo<unknown, unknown>) => void events.add(`undo ${input}`));
    const tidy = async (cx: Cx) => {
      await cx.step(echo, "step", { undo: takeBack });
      await cx.addUndo(takeBack, "added");
      const branch = async (cx: Cx) => {
        cx.abortSignal.addEventListener("abort", () => note("aborted")(cx.abortSignal.reason));
        await cx.wait(go);
      };
      await Promise.all([cx.sleep("1d").catch(note("open")), cx.branches([branch]).catch(note("branch"))]);
      await cx.step(echo, "too late").catch(note("later"));
    };
    const run = await cluster.run(tidy, { steps: [takeBack] });
    await holdfast.advance();
    await run.cancel("not needed");
    await assert.rejects(run.result(), { code: "CANCELLED" });
    await holdfast.advance();
    const undos = [...events].filter((event) => event.startsWith("undo"));
    assert.deepEqual(undos, ["undo added", "undo step"]);
    assert.deepEqual(events, new Set([...undos, "aborted true", "open true", "branch true", "later true"]));
    assert.deepEqual(
      (await run.describe()).warnings.map(({ leftOut }) => leftOut),
      ["step echo"],
    );
  });

  test("advance returns only after a cancelled function has ended, however many turns that takes", async () => {
    let hasEnded = false;
    const run = await cluster.run(async (cx) => {
      await cx.wait(go).catch(() => {});
      for (let turn = 0; turn < 20; turn++) await cx.step(echo, "too late").catch(() => {});
      hasEnded = true;
    });
    await holdfast.advance();
    await run.cancel();
    await holdfast.advance();
    assert.equal(hasEnded, true);
    assert.equal((await run.describe()).warnings[0]?.leftOut, "step echo");
  });

  test("a function that swallows every cancellation does not keep its run", async () => {
    const run = await cluster.run(async (cx) => {
      for (;;) await cx.sleep("1d").catch(() => {});
    });
    await holdfast.advance();
    await run.cancel();
    await assert.rejects(run.result(), { code: "CANCELLED" });
  });

  test("it stops a closure that is running", async () => {
    const events = new EventTarget();
    const [begun, stopped] = [once(events, "begun"), once(events, "stopped")];
    const run = await cluster.run((cx) =>
      cx.run("slow", async ({ signal }) => {
        events.dispatchEvent(new Event("begun"));
        await once(signal, "abort");
        events.dispatchEvent(new Event("stopped"));
        throw new Error("a library has an error of its own for this");
      }),
    );
    await begun;
    await run.cancel();
    await stopped;
    await assert.rejects(run.result(), { code: "CANCELLED" });
    assert.ok(!cluster.records.some((record) => record.run === run.id && record.level === "error"));
  });
});

describe("undos and probes", () => {
  test("a function undoes to a mark from before its fold", async () => {
    const undone: unknown[] = [];
    const takeBack = undo("take-back", echo, ({ input, output }) => undone.push([input, output]));
    const looping = async (cx: Cx): Promise<number> => {
      let state = cx.folded<{ round: number; mark: Mark }>();
      if (!state) {
        await cx.step(echo, 0, { undo: takeBack });
        state = { round: 1, mark: await cx.mark() };
      }
      if (state.round < 3) {
        await cx.step(echo, state.round, { undo: takeBack });
        return cx.fold({ ...state, round: state.round + 1 });
      }
      await cx.undoTo(state.mark);
      return state.round;
    };
    assert.equal(await cluster.outputOf(looping, { steps: [takeBack] }), 3);
    assert.deepEqual(undone, [
      [2, 2],
      [1, 1],
    ]);
  });

  test("the undo of a failed closure gets its input and what it has saved", async () => {
    const seen: unknown[] = [];
    const takeBack = step("take-back", async ({ input, output }: Undo<string, unknown>, attempt) => {
      seen.push(input, output, await attempt.savedByStep());
    });
    const booking = (cx: Cx) =>
      cx.run(
        "book",
        async (attempt) => {
          await attempt.save("job 7");
          throw new Error("the answer was lost");
        },
        { input: "seat", undo: takeBack, retry: { maxAttempts: 1, onGiveUp: "compensate" } },
      );
    await assert.rejects(cluster.outputOf(booking, { steps: [takeBack] }), { name: "RunFailed" });
    assert.deepEqual(seen, ["seat", null, "job 7"]);
  });

  for (const [answer, found, executions] of [
    ["done", Found.done("found"), 1],
    ["absent", Found.absent, 2],
  ] as const) {
    test(`a probe says ${answer} about a step whose worker has died`, async () => {
      const keys: string[] = [];
      const transfer = step("transfer", (_cents: number, attempt) => `sent ${keys.push(attempt.idempotencyKey)}`);
      const find = probe("find", transfer, ({ input, key }) => (input === 7 && key === keys[0] ? found : Found.unsure));
      await holdfast.serve({ steps: [transfer] });
      await holdfast.crashWorkerAfter(transfer);
      const paying = (cx: Cx) => cx.step(transfer, 7, { reconcile: find });
      const output = await cluster.outputOf(paying, { steps: [transfer, find] });
      assert.deepEqual([output, keys.length], [answer === "done" ? "found" : "sent 2", executions]);
    });
  }
});

describe("recorded values", () => {
  test("the time, random numbers, UUIDs and tokens are the same in every replay", async () => {
    const begin = await holdfast.now();
    const [now, randoms, uuids, token] = await replayed(async (cx) => {
      await cx.sleepUntil(new Date(begin.getTime() + 5000));
      const values = [cx.now(), [cx.random(), cx.random()], [cx.uuid(), cx.uuid()], cx.openWait(go).token] as const;
      await cx.sleep("1h");
      return values;
    });
    assert.equal(now.getTime() - begin.getTime(), 5000);
    assert.ok(randoms[0] !== randoms[1] && randoms.every((random) => random >= 0 && random < 1));
    assert.notEqual(uuids[0], uuids[1]);
    assert.match(uuids[0], /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/);
    assert.match(token, /^[0-9a-f]{32}$/);
  });

  test("a patch is only for runs that have not passed it", async () => {
    let hasPatch = false;
    const order = async (cx: Cx) => {
      await cx.step(echo, "first");
      const early = hasPatch && cx.patched("check");
      await cx.wait(go);
      await cx.step(checkpoint);
      return [early, cx.patched("check"), cx.patched("later")];
    };
    const old = await cluster.run(order, { steps: [checkpoint] });
    await holdfast.advance();
    hasPatch = true;
    await holdfast.crashWorkerAfter(checkpoint);
    await old.signal(go);
    assert.deepEqual(await old.result(), [false, false, true]);
    const recent = await cluster.run(order, { steps: [checkpoint] });
    await recent.signal(go);
    assert.deepEqual(await recent.result(), [true, true, true]);
  });

  test("scheduledFor reads the time from the ID of the run", async () => {
    const read = async (cx: Cx) => {
      const scheduled = cx.scheduledFor();
      return scheduled ? [scheduled.time.toISOString(), scheduled.date, scheduled.iso] : null;
    };
    const expected = ["2026-12-20T23:30:00.000Z", "2026-12-21", "2026-12-21T00:30:00+01:00"];
    assert.deepEqual(await cluster.outputOf(read, { id: "daily/2026-12-21T00:30:00+01:00" }), expected);
    assert.equal(await cluster.outputOf(read), null);
  });

  test("views and attributes are published, and bad ones are left out with a warning", async () => {
    const share = view<number>("share");
    const run = await cluster.run(async (cx) => {
      cx.publish(share, 0.5);
      cx.publish(share, Number.NaN);
      cx.setAttribute("customer", "ada");
      cx.setAttribute("size", 1.5);
    });
    await run.result();
    assert.equal(await run.view(share), 0.5);
    const found = await holdfast.runs({ attributes: { customer: "ada" } });
    assert.deepEqual(
      found.map(({ id }) => id),
      [run.id],
    );
    const { warnings } = await run.describe();
    assert.deepEqual(warnings.map(({ leftOut }) => leftOut).toSorted(), ["attribute size", "view share"]);
  });
});

describe("signals and children", () => {
  test("a signal of another type is ignored, and the wait goes on", async () => {
    const even = signal("even", z.number().multipleOf(2));
    const run = await cluster.run((cx) => cx.wait(even));
    await run.signal("even", 3);
    await holdfast.advance();
    assert.equal(await run.status(), "waiting");
    await run.signal(even, 4);
    assert.equal(await run.result(), 4);
  });

  test("a signal reaches another run, or fails with a code", async () => {
    const receiver = await cluster.run((cx) => cx.wait(number));
    const send = (cx: Cx, to: string) => cx.signal(to, number, 7).catch((error: Fail) => error.code);
    const codes = await cluster.outputOf(async (cx) => {
      const sent = await send(cx, receiver.id);
      await cx.sleep("1s");
      return [sent ?? "sent", await send(cx, receiver.id), await send(cx, "unknown")];
    });
    assert.deepEqual([await receiver.result(), ...codes], [7, "sent", "RUN_ENDED", "NOT_FOUND"]);
  });

  test("a detached child outlives its parent, and a failed one is named", async () => {
    const child = workflow("child", (cx, fails: boolean) => (fails ? failAfter(cx, 1, "NO") : valueAfter(cx, "1m", 7)));
    const parent = async (cx: Cx) => [
      await cx.child(child, true).catch((error) => error instanceof ChildFailed && `${error.run} ${error.code}`),
      await cx.detach(child, false, { id: "parent~late" }),
    ];
    const output = await cluster.outputOf(parent, { id: "parent", workflows: [child] });
    assert.deepEqual(output, ["parent~child NO", "parent~late"]);
    assert.equal(await holdfast.run(child, "parent~late").result(), 7);
  });
});

test("the methods of cx and of an attempt also work when they are taken apart", async () => {
  const output = await cluster.outputOf(async ({ run, sleep }) => {
    await sleep("1s");
    return await run("save", async ({ save, saved }) => {
      await save(7);
      return await saved<number>();
    });
  });
  assert.equal(output, 7);
});

describe("durations", () => {
  test("a duration is milliseconds or a string", async () => {
    const durations: Duration[] = [1500, 0.1, -5, "250ms", "1.1s", "1h30m", "1d 12h", "2w", "3 days", "1 min"];
    const slept = await cluster.outputOf(async (cx) => {
      const begin = cx.now().getTime();
      return await Promise.all(durations.map((one) => cx.sleep(one).then(() => cx.now().getTime() - begin)));
    });
    assert.deepEqual(slept, [1500, 1, 0, 250, 1100, 5_400_000, 129_600_000, 1_209_600_000, 259_200_000, 60_000]);
  });

  // It has its own cluster, whose clock could later jump to these timers although they have lost their race.
  test("an infinite duration never ends", async (t) => {
    const forever = Number.POSITIVE_INFINITY;
    const racing = workflow("racing", (cx) =>
      cx.race(cx.sleep(forever), cx.wait(go, { timeout: forever }), (cx) => valueAfter(cx, "30d", "a month")),
    );
    const own = await testCluster(t);
    await own.serve({ workflows: [racing] });
    assert.equal(await (await own.start(racing, "racing-1")).result(), "a month");
  });
});

describe("mistakes in calls", () => {
  const wrong = <T>(value: unknown) => value as T;
  const mistakes: [RegExp, call: string, (cx: Cx) => Promise<unknown>][] = [
    [/"3 months" is no duration/, "3 months", (cx) => cx.sleep(wrong("3 months"))],
    [/NaN is no duration/, "NaN", (cx) => cx.sleep(Number.NaN)],
    [/is no valid Date/, "soon", (cx) => cx.sleepUntil(new Date("soon"))],
    [/a step has no option timeOut/, "timeOut", (cx) => cx.step(echo, 1, wrong({ timeOut: 5 }))],
    [/policy has no option attempts/, "attempts", (cx) => cx.step(echo, 1, { retry: wrong({ attempts: 5 }) })],
    [/onGiveUp is stop/, "stop", (cx) => cx.step(echo, 1, { retry: { onGiveUp: wrong("stop") } })],
    [/factor is NaN/, "factor", (cx) => cx.step(echo, 1, { retry: { factor: Number.NaN } })],
    [/maxAttempts is 1.5/, "1.5", (cx) => cx.step(echo, 1, { retry: { maxAttempts: 1.5 } })],
    [/queue has to be a string/, "queue: wrong", (cx) => cx.step(echo, 1, { queue: wrong(true) })],
    [/expected a string/, "ask: wrong", (cx) => cx.wait(signal("a", z.boolean()), { ask: wrong(7) })],
    [/cx.step needs what step/, "cx.step(wrong", (cx) => cx.step(wrong<typeof echo>(() => {}))],
    [/maxInFlight is -1/, "maxInFlight", (cx) => cx.branches([() => 1], { maxInFlight: -1 })],
    [/cx.race has got nothing/, "cx.race()", (cx) => cx.race()],
    [/a branch is a function/, "Promise", (cx) => cx.race(wrong<() => 1>(Promise.resolve()))],
    [/not iterable/, "undefined", (cx) => cx.branches(wrong<[]>(undefined))],
    [/uses the cx of its caller/, "() => cx.sleep", (cx) => cx.race(() => cx.sleep(1))],
    [/uses the cx of its caller/, "() => cx.branches", (cx) => cx.race(() => cx.branches([]))],
  ];
  for (const [message, call, code] of mistakes) {
    test(`a mistake cannot be caught, and is named with its line: ${call}`, async () => {
      const reason = await cluster.reasonOf(async (cx) => await code(cx).catch(() => "caught"));
      assert.match(reason, message);
      assert.ok(lineIn(reason).includes(call), reason);
    });
  }
});

test("a map has the options of a step, also in a replay", async () => {
  const discarded: number[] = [];
  const resize = step("resize-on-gpu", { queue: "gpu", heartbeat: "5s" }, (photo: number) => {
    if (photo === 3) throw new Fail("DARK", "too dark");
    return photo;
  });
  const discard = undo("discard", resize, ({ input }) => void discarded.push(input));
  await holdfast.serve({ queue: "gpu", steps: [resize, discard] });
  await holdfast.crashWorkerAfter(checkpoint);
  const album = async (cx: Cx) => {
    assert.deepEqual(await cx.map(resize, [10, 11], { undo: discard }), [10, 11]);
    assert.equal(await cx.step(resize, 12), 12);
    await cx.step(checkpoint);
    await cx.map(resize, [2, 3, 4], { undo: discard, maxInFlight: 1 });
  };
  await assert.rejects(cluster.outputOf(album, { steps: [checkpoint] }), /item 1: too dark/);
  assert.deepEqual(discarded, [3, 2, 11, 10]);
});
