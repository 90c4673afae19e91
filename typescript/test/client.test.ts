// The client against a test cluster: runs, waits, batches, requests, streams, and wrong arguments.

import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { describe, type TestContext, test } from "node:test";
import {
  BadValue,
  Client,
  ClientError,
  Fail,
  hasEnded,
  PositionGone,
  RequestFailed,
  RequestIdReused,
  RequestNotReceived,
  RequestPending,
  RequestRefused,
  RequestUnanswered,
  RequestWithdrawn,
  type Run,
  RunFailed,
  request,
  setLogger,
  signal,
  step,
  stream,
  TooManyRequests,
  undo,
  view,
  WaitFailed,
  workflow,
} from "holdfast";
import { testCluster } from "holdfast/testing";
import { z } from "zod";

// Some steps fail on purpose.
setLogger(() => {});

const START = new Date("2026-01-01");
const go = signal("go", z.unknown());
const numbers = stream<number>("numbers");
const texts = stream<string>("texts");
const total = view<number>("total");
const add = request("add", { input: z.number(), reply: z.number() });
const act = request<string, string>("act");

const echo = step("echo", (value: unknown) => value);
const forget = undo("forget", echo, () => {});
const flaky = step("flaky", (): string => {
  throw new Error("the bank is down");
});

const waiting = workflow("waiting", async (cx, input: unknown) => {
  await cx.step(echo, input, { undo: forget });
  return await cx.wait(go, { ask: "Go on?", fallible: true, timeout: "30d" }).catch((error) => {
    throw error instanceof WaitFailed ? new Fail(error.code, error.message) : error;
  });
});
const paying = workflow("paying", async (cx) => await cx.step(flaky, undefined, { retry: { maxAttempts: 2 } }));
const counter = workflow("counter", async (cx) => {
  let sum = 0;
  for (;;) {
    const received = await cx.receive([add, act]);
    if (received.is(add)) {
      sum = received.reply(sum + received.input);
      cx.emit(numbers, sum);
      cx.publish(total, sum);
    } else if (received.input === "refuse") {
      received.refuse("NO", "as requested");
    } else if (received.input === "stop") {
      return received.reply("stopped");
    } else {
      await cx.sleep("1h");
      received.reply("awake");
    }
  }
});

async function cluster(t: TestContext) {
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [waiting, paying, counter], steps: [echo, forget, flaky] });
  return holdfast;
}

/** Returns the error of a promise, which has to be of this class. */
async function errorOf<T>(errorClass: abstract new (...args: never[]) => T, promise: Promise<unknown>): Promise<T> {
  const error = await promise.then(
    () => "no error",
    (error) => error,
  );
  assert.ok(error instanceof errorClass, `${error} is no ${errorClass.name}`);
  return error;
}

async function listOf<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list = [];
  for await (const item of items) list.push(item);
  return list;
}

/** Returns the paths of the fields that still have the format of the HTTP API. */
function unconverted(value: unknown, path = ""): string[] {
  if (typeof value === "string") return /^\d{4}-\d\d-\d\dT/.test(value) ? [path] : [];
  return Object.entries(typeof value === "object" ? (value ?? {}) : {}).flatMap(([key, field]) =>
    key.includes("_") ? [`${path}.${key}`] : unconverted(field, `${path}.${key}`),
  );
}

describe("runs", () => {
  test("a repeated start finds its run, also with the keys in another order", async (t) => {
    const holdfast = await cluster(t);
    const run = await holdfast.start(waiting, "run", { a: 1, b: { c: 2, d: 3 } });
    const repeat = () => holdfast.start(waiting, "run", { b: { d: 3, c: 2 }, a: 1 });
    assert.equal("then" in run, false);
    await repeat();
    await holdfast.run("run", { request: "once" }).signal(go, { x: 1, y: 2 });
    await holdfast.run("run", { request: "once" }).signal("go", { y: 2, x: 1 });
    assert.deepEqual(await (await repeat()).result(), { x: 1, y: 2 });
    await repeat();
    assert.equal(JSON.stringify((await run.describe()).input), '{"a":1,"b":{"c":2,"d":3}}');
    await assert.rejects(holdfast.start(waiting, "run", { a: 2 }), { kind: "id_conflict" });
  });

  test("a tenant is a string or an integer", async (t) => {
    const holdfast = await cluster(t);
    for (const [id, tenant] of ["Müller GmbH", "ada+1@example.com", 0, 2n ** 70n].entries()) {
      const run = await holdfast.start(waiting, id, 1, { tenant });
      assert.equal((await run.describe()).tenant, String(tenant));
    }
    await assert.rejects(holdfast.start(waiting, "run", 1, { tenant: 0.5 }), /tenant has to be a string/);
    await assert.rejects(holdfast.start(waiting, "run", 1, { tenant: "" }), /a tenant must not be empty/);
  });

  test("a start takes all its options", async (t) => {
    const holdfast = await cluster(t);
    const at = new Date("2026-02-01");
    const settings = { serialKey: "key", priority: -3, attributes: { n: 1 } };
    const run = await holdfast.start(waiting, "run", 1, { ...settings, at, timeout: "90d", withSignal: [go, "early"] });
    const { status, starts, timeout, serialKey, priority, attributes } = await run.describe();
    assert.deepEqual(
      [status, starts, timeout, { serialKey, priority, attributes }],
      ["scheduled", at, "90d", settings],
    );
    assert.equal(await run.result(), "early");

    await assert.rejects(holdfast.start(waiting, "run", 1, { ifEnded: "reject" }), { kind: "refused" });
    const again = { ifEnded: "new_generation", request: "again", withSignal: [go, "late"] } as const;
    assert.equal(await (await holdfast.start(waiting, "run", 2, again)).result(), "late");
    await holdfast.start(waiting, "run", 2, again);
    assert.equal((await run.describe()).generation, 2);
  });

  test("results have camelCase and dates, and leave the keys and strings of users as they are", async (t) => {
    const holdfast = await cluster(t);
    const own = { due_at: "2026-03-01T00:00:00Z" };
    const run = await holdfast.start(waiting, "run", own, { attributes: own });
    await holdfast.advance();
    const described = await run.describe();
    assert.deepEqual([described.input, described.attributes, described.started], [own, own, START]);
    assert.deepEqual(unconverted(described), [".attributes.due_at", ".input.due_at"]);
    assert.deepEqual([described.open[0]?.due, described.undos[0]?.savedBytes], [new Date("2026-01-31"), 0]);
    assert.deepEqual(unconverted(await holdfast.runs()), [".0.attributes.due_at"]);
    assert.deepEqual(unconverted(await holdfast.waits()), []);
    const paths = unconverted(await run.journal()).map((path) => path.split(".").slice(-2).join("."));
    assert.deepEqual(new Set(paths), new Set(["input.due_at", "value.due_at"]));
  });

  test("a large integer keeps its digits in descriptions, and an output with one needs a schema", async (t) => {
    const id = 2n ** 63n + 1n;
    const schema = z.object({ id: z.bigint() });
    const large = workflow("large", { input: schema, output: schema }, async (_cx, input) => input);
    const holdfast = await testCluster(t);
    await holdfast.serve({ workflows: [large] });
    const run = await holdfast.start(large, "run", { id });
    assert.deepEqual(await run.result(), { id });
    const { input, output } = await run.describe();
    assert.deepEqual([input, output], [{ id }, { id }]);
    assert.deepEqual((await run.journal()).at(-1)?.intents[0]?.output, { id });
    await assert.rejects(holdfast.run("run").result(), BadValue);
  });

  test("a run is paused, resumed, cancelled, restarted, terminated and deleted", async (t) => {
    const holdfast = await cluster(t);
    const run = await holdfast.start(waiting, "run", 1);
    await holdfast.advance();
    assert.match((await run.explain()).sentence, /go|Go on/);
    assert.equal(await run.pause("lunch"), "paused");
    await assert.rejects(run.result(), { kind: "held" });
    await assert.rejects(run.result({ timeout: 1 }), { kind: "timed_out" });
    assert.equal(hasEnded(await run.resume()), false);
    await run.cancel("not needed 🙂".slice(0, -1));
    assert.equal((await errorOf(RunFailed, run.result())).code, "CANCELLED");
    const { repeated, earlierVersion } = await run.previewRestart();
    assert.deepEqual([repeated[0]?.name, repeated[0]?.failedItems, earlierVersion], ["echo", [], 1]);
    await run.restart();
    assert.equal((await run.describe({ generation: 1 })).status, "cancelled");
    assert.equal(await run.terminate(), "terminated");
    assert.equal(hasEnded(await run.status()), true);
    await run.delete();
    await assert.rejects(run.status(), { name: "ClientError", kind: "not_found", code: "HF3003" });
  });

  test("a person reads the failed attempts of a step, and decides its outcome", async (t) => {
    const holdfast = await cluster(t);
    const [first, second] = [await holdfast.start(paying, "first"), await holdfast.start(paying, "second")];
    await holdfast.advance("1m");
    const attempts = await first.failedAttempts();
    assert.deepEqual([attempts.length, unconverted(attempts)], [2, []]);
    assert.match(attempts[0]?.message ?? "", /the bank is down/);
    const paused = await holdfast.runs({ workflow: paying, status: "paused", step: "flaky" });
    assert.deepEqual([paused.length, paused[0]?.error?.since], [2, START]);

    await first.completeStep(flaky, "paid by hand", { by: "ada" });
    assert.equal(await first.result(), "paid by hand");
    await second.failStep("flaky", "DECLINED", "no funds");
    await assert.rejects(second.result(), { name: "RunFailed", code: "DECLINED", message: /no funds/ });
  });

  test("the stack of an error leads to the call", async (t) => {
    const holdfast = await testCluster(t);
    async function askForStatus() {
      await holdfast.run("unknown").status();
    }
    assert.match((await errorOf(ClientError, askForStatus())).stack ?? "", /askForStatus/);
  });

  test("a question is answered, approved, rejected or failed", async (t) => {
    const holdfast = await cluster(t);
    async function ask(id: string): Promise<[Run, string]> {
      const run = await holdfast.start(waiting, id, 1);
      await holdfast.advance();
      return [run, (await holdfast.waits(id))[0]?.token ?? ""];
    }
    let [run, token] = await ask("resolved");
    await holdfast.resolve(token, { a: 1, b: 2 }, { by: "ada" });
    await holdfast.resolve(token, { b: 2, a: 1 }, { by: "ada" });
    await assert.rejects(holdfast.resolve(token, 3), ClientError);
    assert.deepEqual(await run.result(), { a: 1, b: 2 });
    assert.deepEqual((await run.describe()).answers, [{ signal: "go", by: "ada", at: START }]);

    [run, token] = await ask("approved");
    await assert.rejects(holdfast.resolve(token, 1.5, { signal: signal("go", z.int()) }), BadValue);
    await holdfast.approve(token);
    assert.match(JSON.stringify(await run.result()), /true/);
    [run, token] = await ask("rejected");
    await holdfast.reject(token, "too dear");
    assert.match(JSON.stringify(await run.result()), /false/);
    [run, token] = await ask("failed");
    await holdfast.reject(token, "no stock", { code: "SOLD_OUT" });
    await assert.rejects(run.result(), { code: "SOLD_OUT" });
  });

  test("heartbeats keep a wait open", async (t) => {
    const beating = workflow("beating", async (cx) => await cx.wait(go, { ask: "Done?", heartbeat: "1m" }));
    const holdfast = await testCluster(t);
    await holdfast.serve({ workflows: [beating] });
    const run = await holdfast.start(beating, "run");
    await holdfast.advance("50s");
    await holdfast.heartbeat((await holdfast.waits())[0]?.token ?? "");
    await holdfast.advance("50s");
    assert.equal(await run.status(), "waiting");
  });

  test("a batch changes the runs that match, and its previews change nothing", async (t) => {
    const holdfast = await cluster(t);
    for (const id of ["a", "b", "c"]) await holdfast.start(waiting, id, 1, { attributes: { chosen: id !== "c" } });
    await holdfast.advance("1m");
    const filter = { attributes: { chosen: true }, startedBefore: await holdfast.now() };
    const batch = holdfast.batch("batch", filter);
    for (const change of ["signal", "cancel", "pause"] as const) {
      assert.deepEqual((await batch.preview(change)).sort(), ["a", "b"]);
    }
    assert.deepEqual(Object.fromEntries(await batch.cancel()), { a: null, b: null });
    await holdfast.advance();
    assert.deepEqual(
      (await holdfast.runs({ status: ["waiting"] })).map(({ id }) => id),
      ["c"],
    );
    const previews = await holdfast.batch("again", { ...filter, status: "cancelled" }).previewRestart();
    assert.deepEqual([previews.size, unconverted([...previews.values()])], [2, []]);
    assert.equal((await holdfast.runs({ limit: 2 })).length, 2);
  });
});

describe("requests", () => {
  test("a caller gets the reply or the refusal, and a repeat gets the first outcome", async (t) => {
    const holdfast = await cluster(t);
    const run = holdfast.entity(counter, "counter", undefined, { attributes: { user: "ada" } });
    assert.deepEqual([await run.request(add, 2, { id: "x" }), await run.request(add, 2, { id: "x" })], [2, 2]);
    assert.deepEqual([await run.request(add, 1), await run.request(add, 1)], [3, 4]);
    assert.equal(await holdfast.run("counter", { request: "x" }).request(add, 2), 2);
    assert.equal(await run.sentRequest(add, "x").result(), 2);
    assert.equal((await errorOf(RequestIdReused, run.request(add, 3, { id: "x" }))).kind, "key_reused");
    const refusal = await errorOf(RequestRefused, run.request(act, "refuse", { id: "y" }));
    assert.deepEqual(
      [refusal.code, refusal.message, refusal.id, refusal.runId],
      ["NO", "as requested", "y", "counter"],
    );
    assert.ok(refusal instanceof RequestFailed && refusal instanceof Fail);
    const status = await run.sentRequest("y").describe();
    assert.deepEqual([status.state, status.refusal?.code, unconverted(status)], ["refused", "NO", []]);
    await assert.rejects(run.request(add, "1" as never), BadValue);
  });

  test("a request is pending after its timeout, and can be withdrawn while it is queued", async (t) => {
    const run = (await cluster(t)).entity(counter, "counter");
    const pending = await errorOf(RequestPending, run.request(act, "sleep"));
    assert.deepEqual([pending.kind, pending.runId, pending.explanation !== ""], ["pending", "counter", true]);
    const queued = await run.sendRequest(add, 1);
    assert.deepEqual([await queued.withdraw(), await run.sentRequest(pending.id).withdraw()], [true, false]);
    await assert.rejects(queued.result(), RequestWithdrawn);
    assert.equal(await run.sentRequest(pending.id).result({ timeout: Number.POSITIVE_INFINITY }), "awake");
  });

  test("callers learn whether a run that has ended had received their requests", async (t) => {
    const holdfast = await cluster(t);
    const run = await holdfast.start(counter, "counter");
    const [received, queued] = [await run.sendRequest(act, "sleep"), await run.sendRequest(add, 1)];
    await holdfast.advance();
    await run.cancel();
    assert.equal((await errorOf(RequestUnanswered, received.result())).runStatus, "cancelled");
    assert.equal((await errorOf(RequestNotReceived, queued.result())).runStatus, "cancelled");
  });

  test("a request that meets the end of an entity goes to its next generation", async (t) => {
    const entity = (await cluster(t)).entity(counter, "counter");
    await entity.sendRequest(act, "sleep");
    await entity.sendRequest(act, "stop");
    assert.equal(await (await entity.sendRequest(add, 2)).result({ timeout: "2h" }), 2);
    assert.equal((await entity.describe()).generation, 2);
  });

  test("a run without room refuses a request", async (t) => {
    const run = await (await cluster(t)).start(counter, "counter", undefined, { at: new Date("2027-01-01") });
    for (let count = 0; count < 16; count++) await run.sendRequest(act, "x".repeat(256 * 1024 - 2));
    await assert.rejects(run.sendRequest(add, 1), TooManyRequests);
  });

  test("a client in a step reaches the cluster of the test, but not the run of the step", async (t) => {
    const client = new Client();
    const call = step("call", (id: string) =>
      client
        .run(id)
        .request(add, 5)
        .catch((error) => error.message),
    );
    const calling = workflow("calling", async (cx) => [await cx.step(call, "counter"), await cx.step(call, cx.runId)]);
    const holdfast = await testCluster(t);
    await holdfast.serve({ workflows: [calling, counter], steps: [call] });
    await holdfast.start(counter, "counter");
    const [reply, refusal] = await (await holdfast.start(calling, "run")).result();
    assert.equal(reply, 5);
    assert.match(refusal, /cannot send request add to its own run/);
  });
});

describe("streams and views", () => {
  test("a reader begins at a position, and ends with its run or with what is there", async (t) => {
    const run = (await cluster(t)).entity(counter, "counter");
    await run.request(add, 1);
    const sent = await run.sendRequest(add, 2);
    await sent.result();
    const [first, second] = await listOf(run.read(numbers, { follow: false }));
    const { position, ...fields } = first ?? assert.fail();
    assert.deepEqual(fields, { pieces: [1], at: START, step: null, entry: null, isRetry: false, isTruncated: false });
    assert.equal(await run.view(total), 3);
    assert.equal(await run.view(view("unknown")), undefined);
    await run.terminate();
    assert.deepEqual(await listOf(run.read(numbers, { after: position })), [second]);
    assert.deepEqual(await listOf(run.read(numbers, { after: await sent.streamPosition() })), [second]);
    assert.deepEqual(await listOf(run.watch(total)), [3]);
    assert.deepEqual(
      (await run.streams()).map(({ name, batches }) => [name, batches]),
      [["numbers", 2]],
    );
    await assert.rejects(listOf(run.read(stream("numbers", z.string()))), BadValue);
  });

  test("a reader learns that the beginning is deleted, or that its position is gone", async (t) => {
    const flood = step("flood", async (_: null, attempt) => {
      for (let count = 0; count < 70; count++) await attempt.emit(texts, "x".repeat(250 * 1024));
    });
    const flooding = workflow("flooding", async (cx) => {
      cx.emit(texts, "first");
      await cx.wait(go);
      await cx.step(flood, null);
    });
    const holdfast = await testCluster(t);
    await holdfast.serve({ workflows: [flooding], steps: [flood] });
    const run = await holdfast.start(flooding, "run");
    await holdfast.advance();
    const [first] = await listOf(run.read(texts, { follow: false }));
    await run.signal(go);
    await run.result();
    await assert.rejects(run.read(texts, { after: first?.position }).next(), PositionGone);
    const oldest = run.read(texts);
    assert.deepEqual([(await oldest.next()).value.isTruncated, (await oldest.next()).value.isTruncated], [true, false]);
  });
});

describe("arguments", () => {
  test("many calls share one listener of a signal, and get its reason", async (t) => {
    const run = await (await cluster(t)).start(counter, "counter");
    const controller = new AbortController();
    const { signal } = controller;
    const calls = Array.from({ length: 12 }, () => run.result({ signal }));
    assert.equal(getEventListeners(signal, "abort").length, 1);
    controller.abort("enough");
    const late = [
      run.request(add, 1, { signal }),
      run.read(numbers, { signal }).next(),
      run.watch(total, { signal }).next(),
    ];
    await Promise.all([...calls, ...late].map((call) => assert.rejects(call, (reason) => reason === "enough")));
  });

  test("a wrong argument or an unknown option is named", async (t) => {
    const holdfast = await testCluster(t);
    const run = holdfast.run("run");
    const typo = { timeOut: 1 } as never;
    const mistakes: [() => unknown, RegExp][] = [
      [() => new Client(typo), /a client has no option timeOut/],
      [() => new Client("127.0.0.1:1" as never), /endpoints:/],
      [() => new Client({ codec: {} as never }), /encode and decode/],
      [() => holdfast.start(waiting, "run", 1, typo), /a start has no option timeOut/],
      [() => holdfast.start(go as never, "run"), /workflow\("name"/],
      [() => holdfast.start(waiting, 0.5), /the ID of a run has to be a string/],
      [() => holdfast.start(waiting, "run", 1, { signal: [go, 1] } as never), /withSignal/],
      [() => holdfast.start(waiting, "run", 1, { priority: Number.NaN }), /priority is NaN/],
      [() => holdfast.entity(waiting, "run", 1, { at: START } as never), /no option at/],
      [() => holdfast.run("run", waiting as never), /the workflow as its first argument/],
      [() => holdfast.run("\ud83d"), /half of a character/],
      [() => holdfast.runs(typo), /no option timeOut/],
      [() => holdfast.batch("all", { attributes: { user: undefined as never } }), /attribute user is undefined/],
      [() => holdfast.approve(null as never), /the token of a wait has to be a string/],
      [() => holdfast.createSchedule(waiting, "daily", 1, typo), /a schedule has no option timeOut/],
      [() => holdfast.schedule("daily").update({ inputIsTemplate: true }), /needs the input/],
      [() => run.result(5 as never), /as an object, such as \{ timeout/],
      [() => run.result(AbortSignal.abort() as never), /as \{ signal \}/],
      [() => run.request(add, 1, typo), /a request has no option timeOut/],
      [() => run.read(numbers, typo), /read has no option timeOut/],
      [() => run.watch(numbers as never), /view\("name"/],
      [() => run.restart({ step: "echo", fromFailure: true }), /either/],
    ];
    for (const [mistake, message] of mistakes)
      await assert.rejects(async () => mistake(), { name: "TypeError", message });
    await assert.rejects(holdfast.start(waiting, "run", { items: new Set() }), { name: "BadValue", message: /items/ });
  });
});

// Only the type checker reads this.
void async function types(client: Client): Promise<number> {
  const typed = workflow<{ id: number }, number>("typed");
  // @ts-expect-error The input is missing.
  await client.start(typed, "run");
  // @ts-expect-error The value does not fit the signal.
  await client.start(typed, "run", { id: 1 }, { withSignal: [signal<number>("paid"), "1"] });
  // @ts-expect-error The value does not fit the signal.
  await client.run("run").signal(signal<number>("paid"), "1");
  // @ts-expect-error The input does not fit the request.
  await client.run("run").request(add, "1");
  // @ts-expect-error The input does not fit the workflow.
  await client.schedule(typed, "daily").update({ input: 1 });
  return await client.run(typed, "run").result();
};
