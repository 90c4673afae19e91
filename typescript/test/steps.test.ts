// Attempts of steps: their errors, hooks, heartbeats, saved values and streams.

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { describe, test } from "node:test";
import {
  type Attempt,
  type AttemptHook,
  type Cx,
  currentAttempt,
  Fail,
  NotYet,
  type RetryAfter,
  type Run,
  Stopped,
  type Stream,
  step,
  stream,
  Throttled,
  TryAgain,
  undo,
  workflow,
} from "holdfast";
import { testCluster } from "holdfast/testing";
import { z } from "zod";
import { Emitter } from "../src/step/emitter.ts";
import { echo, refuse, SharedCluster } from "./support/shared-cluster.ts";

const cluster = await SharedCluster.start();
const { holdfast } = cluster;
const numbers = stream<number>("numbers");
const texts = stream<string>("texts");
const once = { retry: "never" } as const;

function outputOfStep(code: (attempt: Attempt) => unknown): Promise<unknown> {
  return cluster.outputOf((cx) => cx.run("tested", code));
}

/** Returns the seconds between an attempt that throws this and the next one. */
function secondsAfter(error: unknown, options: { limit?: string } = {}): Promise<number> {
  const timed = async (cx: Cx) => {
    const begin = cx.now().getTime();
    await cx.step(flaky, undefined, { retry: { delay: "7s", jitter: false }, ...options });
    return (cx.now().getTime() - begin) / 1000;
  };
  let attempts = 0;
  const flaky = step("flaky", () => (attempts++ === 0 ? Promise.reject(error) : undefined));
  return cluster.outputOf(timed, { steps: [flaky], limits: { crm: { rate: 10, burst: 5 } } });
}

async function piecesOf<T>(run: Run, source: Stream<T>): Promise<T[]> {
  const pieces: T[] = [];
  for await (const batch of run.read(source)) pieces.push(...batch.pieces);
  return pieces;
}

describe("attempts", () => {
  test("all attempts have one key, and each has a higher number and fence", async () => {
    const attempts: Attempt[] = [];
    const run = await cluster.run((cx) =>
      cx.run("twice", async (attempt) => {
        await attempt.sleep(1);
        assert.equal(currentAttempt(), attempt);
        if (attempts.push(attempt) === 1) throw new TryAgain();
        return [attempt.leaseRemaining() > 0, (await attempt.traceparent()).slice(0, 3)];
      }),
    );
    assert.deepEqual(await run.result(), [true, "00-"]);
    const [first, second] = attempts as [Attempt, Attempt];
    assert.deepEqual([first.number, second.number, second.runId, second.step], [1, 2, run.id, "twice"]);
    assert.equal(first.idempotencyKey, second.idempotencyKey);
    assert.ok(second.fence > first.fence);
    assert.equal(currentAttempt(), undefined);
  });

  test("an attempt is stopped at its timeout, and the next one begins after its end", async () => {
    const events: string[] = [];
    const slow = async (attempt: Attempt) => {
      events.push("begin");
      const error = await attempt.sleep("10m").catch((error) => error);
      assert.throws(() => attempt.check(), Stopped);
      await new Promise((resolve) => setImmediate(resolve));
      events.push(`end ${error instanceof Stopped} ${attempt.signal.aborted} ${attempt.leaseRemaining()}`);
      throw error;
    };
    const options = { timeout: 200, retry: { maxAttempts: 2, onGiveUp: "fail" } } as const;
    await assert.rejects(
      cluster.outputOf((cx) => cx.run("slow", slow, options)),
      /timed out/,
    );
    assert.deepEqual(events, ["begin", "end true true 0", "begin", "end true true 0"]);
  });

  test("an option of a call replaces that of the definition, unless it is undefined", async () => {
    const down = step("down", { retry: { maxAttempts: 2, onGiveUp: "fail" } }, () => Promise.reject(new TryAgain()));
    const attemptsOf = (call: Promise<unknown>) => call.catch((error) => error.attempts);
    const both = (cx: Cx) =>
      Promise.all([cx.step(down, undefined, { retry: undefined }), cx.step(down, undefined, once)].map(attemptsOf));
    assert.deepEqual(await cluster.outputOf(both, { steps: [down] }), [2, 1]);
  });
});

describe("errors", () => {
  function connect(): never {
    throw new Error("card 4711 is unknown", { cause: new RangeError("no such row") });
  }

  test("a failed attempt has its message first, and keeps and logs its stack trace", async () => {
    const run = await cluster.run((cx) => cx.run("broken", connect, once));
    await assert.rejects(run.result(), { name: "RunFailed" });
    const [failed] = await run.failedAttempts();
    assert.match(failed?.message ?? "", /card 4711 is unknown, caused by RangeError: no such row \(.*steps\.test\.ts:/);
    assert.match(failed?.traceback ?? "", /^Error: card 4711.*\n +at .*connect .*\nCaused by RangeError: no such row/s);
    assert.doesNotMatch(failed?.traceback ?? "", /dist\//);
    const logged = cluster.records.filter((record) => record.run === run.id && record.level === "error");
    assert.deepEqual(
      logged.map(({ step, fields }) => [step, fields.error instanceof Error]),
      [["broken", true]],
    );
  });

  test("with a codec, a stack trace has no messages", async (t) => {
    const secret = await testCluster(t, { hasCodec: true });
    const broken = workflow("broken", (cx) => cx.run("broken", connect, once));
    await secret.serve({ workflows: [broken] });
    const run = await secret.start(broken, "run");
    await assert.rejects(run.result());
    const [failed] = await run.failedAttempts();
    assert.match(failed?.traceback ?? "", /^Error\n +at .*connect .*\nCaused by RangeError\n/s);
  });

  test("anything can be thrown", async () => {
    const circular: Record<string, unknown> = Object.create(null);
    circular.self = circular;
    const thrown = [undefined, "\ud800", circular, new Error("x".repeat(100_000))];
    const codes = await cluster.outputOf((cx) =>
      Promise.all(thrown.map((one) => cx.run("odd", () => Promise.reject(one), once).catch((error) => error.code))),
    );
    assert.deepEqual(codes, ["GAVE_UP", "GAVE_UP", "GAVE_UP", "GAVE_UP"]);
  });

  test("a failed assertion counts as a panic, and a test logs only the first attempts", async () => {
    const run = await cluster.run((cx) => cx.run("checking", () => assert.equal(1, 2), { retry: { maxAttempts: 5 } }));
    await assert.rejects(run.result(), { kind: "held", message: /5 attempts: panicked: AssertionError/ });
    assert.equal(cluster.records.filter((record) => record.run === run.id && record.level === "error").length, 3);
  });

  test("Promise.any is retried until all of its errors are a Fail", async () => {
    const errors = [new Error("503"), new TryAgain("busy"), new Fail("LAST")];
    const both = () => Promise.any([Promise.reject(errors.shift()), Promise.reject(new Fail("NO"))]);
    await assert.rejects(
      cluster.outputOf((cx) => cx.run("both", both)),
      { code: "LAST" },
    );
  });

  test("errors of another copy of the package are recognized", async () => {
    const other = await import("../src/errors.ts");
    assert.notEqual(other.Fail, Fail);
    await assert.rejects(
      outputOfStep(() => Promise.reject(new other.Fail("NO"))),
      { code: "NO" },
    );
    assert.equal(await secondsAfter(new other.NotYet("90s")), 90);
    const caught = await cluster.outputOf((cx) =>
      cx.step(refuse, "NO").catch((error) => [error instanceof other.StepFailed, error instanceof other.ChildFailed]),
    );
    assert.deepEqual(caught, [true, false]);
  });

  test("a subclass of the program has only its own instances", () => {
    class Declined extends Fail {}
    assert.deepEqual([new Declined("NO") instanceof Fail, new Fail("NO") instanceof Declined], [true, false]);
  });

  const delays: [RetryAfter | undefined, number][] = [
    [undefined, 7],
    [null, 7],
    [1500, 1.5],
    ["2m", 120],
    [" 120", 120],
    ["Wed, 21 Oct 2015 07:28:00 GMT", 7],
    ["in 1", 60],
  ];
  for (const [after, seconds] of delays) {
    test(`the delay ${JSON.stringify(after)} is ${seconds} s`, async () => {
      const waited = await secondsAfter(new TryAgain("busy", { after }));
      assert.ok(waited >= seconds && waited <= seconds * 1.25 + 0.1, `${waited} s`);
    });
  }

  test("a date in Retry-After is read by the real clock", async () => {
    const after = new Date(Date.now() + 3_600_000).toUTCString();
    const waited = await secondsAfter(new TryAgain("busy", { after }));
    assert.ok(waited > 3000 && waited < 4500, `${waited} s`);
  });

  test("a throttled step closes its limit, for a minute by default", async () => {
    const waited = await secondsAfter(new Throttled("crm"), { limit: "crm" });
    assert.ok(waited >= 60 && waited < 90, `${waited} s`);
  });
});

describe("the hook around attempts", () => {
  test("it is around steps, closures, items and undos, each in its own context", async () => {
    const tenant = new AsyncLocalStorage<string>();
    const seen: unknown[] = [];
    const note = async () => void seen.push(await Promise.resolve().then(() => tenant.getStore()));
    const work = step("work", (_item: string) => note());
    const takeBack = undo("take-back", work, note);
    const aroundAttempt: AttemptHook = ({ step, input }, next) =>
      tenant.run(`${step} ${typeof input === "string" ? input : ""}`.trim(), next);
    const all = async (cx: Cx) => {
      await cx.step(work, "a", { undo: takeBack });
      await cx.run("closure", note, { input: "b" });
      await cx.map(work, ["c", "d"]);
      throw new Fail("ENOUGH");
    };
    await assert.rejects(cluster.outputOf(all, { steps: [work, takeBack], aroundAttempt }), { code: "ENOUGH" });
    assert.deepEqual(seen.toSorted(), ["closure b", "take-back", "work a", "work c", "work d"]);
  });

  const outcomeWith = (aroundAttempt: AttemptHook, code: () => unknown) =>
    cluster.outputOf((cx) => cx.run("hooked", code, once).catch((error) => error.message), { aroundAttempt });

  test("it cannot change the output, or swallow the error", async () => {
    const meddling: AttemptHook = (_, next) => next().then(String, String);
    assert.equal(await outcomeWith(meddling, () => 7), 7);
    assert.equal(await outcomeWith(meddling, () => Promise.reject(new Fail("NO", "never"))), "hooked: never");
  });

  test("it can replace the error", async () => {
    const translating: AttemptHook = (_, next) => next().catch(() => Promise.reject(new Fail("NO", "translated")));
    assert.equal(await outcomeWith(translating, () => Promise.reject(new TryAgain())), "hooked: translated");
  });

  test("the step runs once and to its end, even if the hook does not wait", async () => {
    let calls = 0;
    const slow = () => new Promise((resolve) => setImmediate(resolve, ++calls));
    assert.equal(await outcomeWith((_, next) => void [next(), next()], slow), 1);
  });

  test("a hook that forgets to call next fails the attempt", async () => {
    assert.match(String(await outcomeWith(String, () => 7)), /aroundAttempt has returned without calling next/);
  });
});

describe("heartbeats and saved values", () => {
  test("the next attempt gets them, even if nothing has awaited the calls", async () => {
    const output = await outputOfStep(async (attempt) => {
      if (attempt.number > 1) return [await attempt.progress(), await attempt.saved()];
      assert.deepEqual([await attempt.progress(), await attempt.saved()], [undefined, undefined]);
      void attempt.heartbeat(40);
      for (let job = 1; job <= 20; job++) void attempt.save({ job });
      throw new TryAgain();
    });
    assert.deepEqual(output, [40, { job: 20 }]);
  });

  test("an attempt reads what it has just saved", async () => {
    const saved = await outputOfStep((attempt) => {
      void attempt.save(1);
      void attempt.save(2);
      return attempt.saved();
    });
    assert.equal(saved, 2);
  });

  test("a progress of another type is missing, and a saved value of another type is an error", async () => {
    const output = await outputOfStep(async (attempt) => {
      if (attempt.number > 1) {
        return [(await attempt.progress(z.number())) ?? "none", await attempt.saved(z.number()).catch((e) => e.name)];
      }
      await attempt.heartbeat("half");
      await attempt.save("job");
      throw new NotYet(1);
    });
    assert.deepEqual(output, ["none", "BadValue"]);
  });

  test("a value that cannot be saved fails the step without a retry", async () => {
    for (const value of [Number.NaN, "x".repeat(20_000)]) {
      await assert.rejects(
        outputOfStep((attempt) => attempt.save(value)),
        { code: "NOT_SAVED" },
      );
    }
  });
});

describe("streams", () => {
  test("the pieces of steps and of the function keep their order, although nothing awaits them", async () => {
    const run = await cluster.run(async (cx) => {
      cx.emit(numbers, 0);
      await cx.run("count", (attempt) => {
        for (let piece = 1; piece < 10_000; piece++) void attempt.emit(numbers, piece);
        void attempt.emit(texts, "other");
      });
      cx.emit(numbers, 10_000);
    });
    await run.result();
    assert.deepEqual(await piecesOf(run, numbers), [...Array(10_001).keys()]);
    assert.deepEqual(await piecesOf(run, texts), ["other"]);
    assert.ok((await run.streams()).every(({ batches }) => batches < 100));
  });

  test("the pieces of a failed attempt are stored as they were when they were emitted", async () => {
    const lists = stream<number[]>("lists");
    const run = await cluster.run((cx) =>
      cx.run("stumble", (attempt) => {
        const list: number[] = [];
        while (list.push(list.length) < 3) void attempt.emit(lists, list);
        throw new Fail("ENOUGH");
      }),
    );
    await assert.rejects(run.result(), { code: "ENOUGH" });
    assert.deepEqual(await piecesOf(run, lists), [[0], [0, 1]]);
  });

  const throwing = Object.defineProperty({}, "field", { enumerable: true, get: () => assert.fail("a getter") });
  const spoilers: Record<string, (attempt: Attempt) => unknown> = {
    "no JSON": (attempt) => attempt.emit(numbers, Number.NaN),
    "a getter that throws": (attempt) => attempt.emit(stream("any"), throwing),
    "too large": (attempt) => attempt.emit(texts, "x".repeat(256 * 1024)),
    "too many streams": (attempt) => [...Array(65).keys()].map((nth) => attempt.emit(stream(`stream-${nth}`), nth)),
  };
  for (const [how, spoil] of Object.entries(spoilers)) {
    test(`a piece that is not stored fails its step, although nothing awaits it: ${how}`, async () => {
      await assert.rejects(
        outputOfStep((attempt) => void spoil(attempt)),
        { code: "NOT_EMITTED" },
      );
    });
  }

  test("an attempt that has ended emits nothing", async () => {
    let ended: Attempt | undefined;
    await outputOfStep((attempt) => {
      ended = attempt;
    });
    await assert.rejects(async () => await ended?.emit(numbers, 1), Stopped);
  });

  /** Returns an emitter whose host answers only when the test does. */
  function withSlowHost() {
    const calls: { pieces: number; answer: () => void }[] = [];
    const emitter = new Emitter(
      (call) => new Promise((answer) => calls.push({ pieces: call.emit?.pieces.length ?? 0, answer })),
    );
    return { calls, emitter, add: () => emitter.add(texts as never, "x".repeat(128 * 1024 - 2)) };
  }

  test("pieces gather in calls of 1 MiB, and a step waits once that much is unsent", async () => {
    const { calls, emitter, add } = withSlowHost();
    let added = 0;
    const adding = Array.from({ length: 12 }, () => add().then(() => added++));
    await new Promise(setImmediate);
    assert.deepEqual([added, calls.length], [7, 1]);
    for (const call of calls) {
      call.answer();
      await new Promise(setImmediate);
    }
    await Promise.all([...adding, emitter.close()]);
    assert.deepEqual(
      calls.map(({ pieces }) => pieces),
      [1, 8, 3],
    );
  });

  test("a stop reaches a step that waits, and one that emits later", async () => {
    const { emitter, add } = withSlowHost();
    const waiting = Promise.all(Array.from({ length: 8 }, add));
    emitter.fail(new Stopped());
    await assert.rejects(waiting, Stopped);
    await assert.rejects(add(), Stopped);
  });
});

describe("the code of a worker", () => {
  test("it may be a module, or any iterable", async () => {
    const both = workflow("both", (cx) => cx.step(echo, 7));
    await holdfast.serve({ queue: "both", workflows: { both, echo, other: 1 }, steps: new Set([echo]) as never });
    assert.equal(await (await holdfast.start(both, "both")).result(), 7);
  });

  test("a mistake in it is explained", async () => {
    const serving = (options: object) => holdfast.serve({ steps: [echo], ...options });
    await assert.rejects(serving({ steps: [] }), /needs workflows or steps/);
    await assert.rejects(serving({ steps: echo }), /needs a list, as in \[echo\]/);
    await assert.rejects(serving({ workflows: [echo] }), /workflows\[0\] is no workflow/);
    await assert.rejects(serving({ steps: [echo, step("echo", () => 1)] }), /two steps .* and at .*steps\.test\.ts:/);
    await assert.rejects(serving({ slot: 1 }), /has no option slot/);
    await assert.rejects(serving({ limits: { crm: {} } }), /limit crm needs a rate or a concurrency/);
  });
});
