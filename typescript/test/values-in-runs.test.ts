// The rule for values holds wherever they travel in a run.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import {
  type AnyEntity,
  type AnyStep,
  type AnyWorkflow,
  entity,
  Fail,
  Found,
  json,
  log,
  NotYet,
  probe,
  request,
  type Schema,
  setLogger,
  signal,
  step,
  stream,
  type Undo,
  undo,
  view,
  workflow,
  yesOrNo,
} from "holdfast";
import { testCluster } from "holdfast/testing";
import * as v from "valibot";
import { z } from "zod";

const Rich = z.object({ at: z.date(), id: z.bigint(), tags: z.set(z.string()) });
const rich = { at: new Date("2027-01-08T10:00:00.001Z"), id: 2n ** 64n + 1n, tags: new Set(["a"]) };
const both = { input: Rich, output: Rich };
/** Its type hides the Date, as `any` or plain JavaScript would. */
const hidden: unknown = { due: new Date(0) };
const DUE = /due is an instance of Date/;

async function serve(t: TestContext, workflows: (AnyWorkflow | AnyEntity)[], steps: AnyStep[] = []) {
  const warnings: string[] = [];
  setLogger(({ level, message }) => level === "warn" && warnings.push(message));
  t.after(() => setLogger(undefined));
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows, steps });
  return { holdfast, warnings };
}

test("a value with a schema arrives intact in every place", async (t) => {
  const [given, shown, pieces] = [signal("given", Rich), view("shown", Rich), stream("pieces", Rich)];
  const swap = request("swap", { input: Rich, reply: Rich });
  const echo = step("echo", both, (value) => value);
  const resume = step("resume", both, async (value, attempt) => {
    const saved = await attempt.saved(Rich);
    if (saved) return saved;
    await attempt.save(value, Rich);
    throw new NotYet("1s");
  });
  const child = workflow("child", both, async (cx, value) => cx.folded(Rich) ?? cx.fold(value, Rich));
  const everywhere = workflow("everywhere", { input: Rich, output: z.array(Rich) }, async (cx, value) => {
    cx.publish(shown, value);
    cx.emit(pieces, value);
    const received = await cx.receive(swap);
    return [
      received.reply(received.input),
      await cx.wait(given),
      await cx.step(resume, value),
      await cx.run("inline", () => value, { output: Rich }),
      await cx.child(child, value),
      ...(await cx.map(echo, [value])),
    ];
  });
  const { holdfast, warnings } = await serve(t, [everywhere, child], [echo, resume]);
  const run = await holdfast.start(everywhere, "run", rich);
  assert.deepEqual(await run.request(swap, rich), rich);
  await run.signal(given, rich);
  assert.deepEqual(await run.result(), Array(6).fill(rich));
  assert.deepEqual(await run.view(shown), rich);
  const read = [];
  for await (const batch of run.read(pieces)) read.push(...batch.pieces);
  assert.deepEqual(read, [rich]);
  assert.deepEqual(warnings, []);
});

test("a value that would not arrive is named to its sender in every place", async (t) => {
  const [given, shown, pieces] = [signal<unknown>("given"), view("shown"), stream("pieces")];
  const swap = request<unknown, unknown>("swap");
  const take = step("take", (_: unknown) => {});
  let executions = 0;
  const give = step("give", () => (++executions ? hidden : null));
  const save = step("save", (_, attempt) => attempt.save(hidden));
  const idle = workflow("idle", async (cx, _: unknown) => {
    cx.publish(shown, hidden);
    cx.emit(pieces, hidden);
    (await cx.receive(swap)).reply(hidden);
  });
  const stuck = [
    workflow("input", (cx) => cx.step(take, hidden)),
    workflow("item", (cx) => cx.map(take, [1, hidden])),
    workflow("step-output", (cx) => cx.step(give)),
    workflow("output", async () => hidden),
    workflow("child", (cx) => cx.child(idle, hidden)),
    workflow("signal", (cx) => cx.signal("other", given, hidden)),
    workflow("fold", (cx) => cx.fold(hidden)),
    workflow("add-undo", (cx) => cx.addUndo(take, hidden)),
  ];
  const saving = workflow("saving", (cx) => cx.step(save));
  const { holdfast } = await serve(t, [idle, saving, ...stuck], [take, give, save]);
  for (const one of stuck) {
    const run = await holdfast.start<void, unknown>(one, one.name);
    await assert.rejects(run.result(), DUE, one.name);
  }
  assert.equal(executions, 1);
  await assert.rejects((await holdfast.start(saving, "saving")).result(), { code: "NOT_SAVED", message: DUE });

  const refusal = { name: "BadValue", path: ["due"] };
  await assert.rejects(holdfast.start(idle, "idle", hidden), refusal);
  const run = await holdfast.start(idle, "idle", null);
  await assert.rejects(run.signal(given, hidden), refusal);
  await assert.rejects(run.request(swap, hidden), refusal);
  await assert.rejects(run.request(swap, null), { code: "REPLY_TYPE", message: DUE });
  const leftOut = (await run.describe()).warnings.filter((warning) => DUE.test(JSON.stringify(warning)));
  assert.match(JSON.stringify(leftOut), /view shown/);
  assert.match(JSON.stringify(leftOut), /stream pieces/);
});

test("undos get the input and the output with the schemas of their step", async (t) => {
  const undone: unknown[] = [];
  const book = step("book", both, (value) => value);
  const cancel = undo("cancel", book, ({ input, output }) => undone.push([input, output]));
  // Its schema has changed since the output was recorded.
  const changed = step("book", { input: Rich, output: z.coerce.date() });
  const cancelChanged = undo("cancel-changed", changed, ({ input, output }) => undone.push([input, output]));
  const failing = workflow("failing", async (cx) => {
    await cx.addUndo(cancelChanged, rich);
    await cx.step(book, rich, { undo: cancelChanged as never });
    await cx.run("inline", () => rich, { input: rich, output: Rich, undo: cancel });
    await cx.step(book, rich, { undo: cancel });
    throw new Fail("NO");
  });
  const { holdfast } = await serve(t, [failing], [book, cancel, cancelChanged]);
  await assert.rejects((await holdfast.start(failing, "run")).result(), { code: "NO" });
  assert.deepEqual(undone, [
    [rich, rich],
    [rich, rich],
    [rich, null],
    [rich, null],
  ]);
});

test("a plain step that is the undo of a step with dates is caught", async (t) => {
  const plain = step("plain", (_: Undo<unknown, unknown>) => {});
  const taking = step("taking", { input: z.date() }, () => {});
  const giving = step("giving", { output: z.date() }, () => new Date(0));
  const input = workflow("input", (cx) => cx.step(taking, new Date(0), { undo: plain }));
  const output = workflow("output", async (cx) => void (await cx.step(giving, undefined, { undo: plain })));
  const { holdfast, warnings } = await serve(t, [input, output], [plain, taking, giving]);
  await assert.rejects((await holdfast.start(input, "input")).result(), /step plain .* Date.* schemas of step taking/);
  await (await holdfast.start(output, "output")).result();
  assert.match(warnings.join("\n"), /step plain: output would not arrive intact; undo\(\)/);
});

test("a probe gets the input, and gives the output, with the schemas of its step", async (t) => {
  const book = step("book", both, (value) => value);
  let mails = 0;
  const mail = step("mail", () => {
    mails += 1;
  });
  const findBooking = probe("find-booking", book, ({ input }) => Found.done({ ...input, id: input.id + 1n }));
  const findMail = probe("find-mail", mail, () => Found.done(undefined));
  const booking = workflow("booking", { output: Rich }, async (cx) => {
    await cx.step(mail, undefined, { reconcile: findMail });
    return await cx.step(book, rich, { reconcile: findBooking });
  });
  const { holdfast } = await serve(t, [booking], [book, mail, findBooking, findMail]);
  await holdfast.crashWorkerAfter(mail);
  await holdfast.crashWorkerAfter(book);
  const run = await holdfast.start(booking, "run");
  assert.deepEqual(await run.result(), { ...rich, id: rich.id + 1n });
  assert.equal(mails, 1);
});

test("undefined becomes a default or null, and a warning says where it is lost", async (t) => {
  const greet = step("greet", (name: string | undefined = "you") => name);
  const keep = step("keep", (name: string | null) => name === null);
  const lose = step("lose", (name?: string) => name === undefined);
  const count = step("count", (_, attempt) => attempt.number);
  const find = step("find", (key: string) => ({ a: 1 })[key]);
  const optional = step("optional", { output: z.string().optional() }, () => undefined);
  const all = workflow("all", async (cx, name: string | undefined = "all") => [
    name,
    await cx.step(greet),
    await cx.step(keep, null),
    await cx.step(lose),
    await cx.step(count),
    await cx.map(find, ["a", "b", "c"]),
    (await cx.step(optional)) === undefined,
  ]);
  const { holdfast, warnings } = await serve(t, [all], [greet, keep, lose, count, find, optional]);
  const run = await holdfast.start(all, "run");
  assert.deepEqual(await run.result(), ["all", "you", true, false, 1, [1, null, null], true]);
  assert.deepEqual(warnings, [
    "the input of step lose: it is undefined, which arrives as null; pass null, or give the parameter a default",
    "the output of step find: it is sometimes undefined, which arrives as null; return null instead",
  ]);
});

test("a default that varies is named, also if the sender had no schema", async (t) => {
  let next = 0;
  const input = z.object({ id: z.number().default(() => next++) });
  const { holdfast, warnings } = await serve(t, [workflow("varying", { input }, async () => {})]);
  await (await holdfast.start(workflow<object>("varying"), "run", {})).result();
  assert.match(warnings.join("\n"), /input of workflow varying: id has a default that differs each time/);
});

test("a plain no is false for every schema of a boolean, and a question needs a schema", async (t) => {
  const schemas = [yesOrNo, z.coerce.boolean(), v.boolean(), json()];
  const asking = workflow("asking", (cx, index: number) =>
    cx.wait(signal<unknown>("approval", schemas[index] as never), { ask: "Ship?" }),
  );
  const { holdfast } = await serve(t, [asking]);
  const answers = [];
  for (const index of [0, 1, 2]) {
    const run = await holdfast.start(asking, `run-${index}`, index);
    await holdfast.advance();
    const [question] = await holdfast.waits(run.id);
    await holdfast.reject(question?.token as string, "no");
    answers.push(await run.result());
  }
  assert.deepEqual(answers, [false, false, false]);
  await assert.rejects((await holdfast.start(asking, "json", 3)).result(), /a question needs a schema/);
  await assert.rejects((await holdfast.start(asking, "none", 4)).result(), /a question needs a schema/);
});

test("a plain yes or no cannot answer a wait that asks nothing", async (t) => {
  const confirmed = signal<boolean>("confirmed");
  const token = view<string>("token");
  const waiting = workflow("waiting", async (cx) => {
    const answer = cx.openWait(confirmed);
    cx.publish(token, answer.token);
    return await answer;
  });
  const { holdfast } = await serve(t, [waiting]);
  const run = await holdfast.start(waiting, "run");
  await holdfast.advance();
  const given = (await run.view(token)) as string;
  await assert.rejects(holdfast.reject(given, "no"), { name: "ClientError" });
  await assert.rejects(holdfast.approve(given), { name: "ClientError" });
  await holdfast.resolve(given, false);
  assert.equal(await run.result(), false);
});

test("half of a character stops no run, and each place is named", async (t) => {
  const [cut, repaired] = ["Hi 😀".slice(0, 4), "Hi \ufffd"];
  const [approval, shown, pieces] = [signal("approval", yesOrNo), view("shown", z.string()), stream("pieces")];
  const slice = step("slice", async (text: string, attempt) => {
    await attempt.emit(pieces, cut);
    if (attempt.number === 1) throw new Error(cut);
    return { text: text + cut };
  });
  const slicing = workflow("slicing", async (cx) => {
    log.info(cut);
    cx.publish(shown, cut);
    cx.setAttribute("title", cut);
    await cx.wait(approval, { ask: cut });
    return [(await cx.step(slice, cut)).text, cut, "\\ud83d"];
  });
  const { holdfast, warnings } = await serve(t, [slicing], [slice]);
  const run = await holdfast.start(slicing, "run");
  await holdfast.advance();
  assert.equal((await holdfast.waits())[0]?.ask, repaired);
  await run.signal(approval, true);
  assert.deepEqual(await run.result(), [repaired + repaired, repaired, "\\ud83d"]);
  assert.equal(await run.view(shown), repaired);
  const read = [];
  for await (const batch of run.read(pieces)) read.push(...batch.pieces);
  assert.equal(read.at(-1), repaired);
  const named = warnings.filter((warning) => warning.includes("half of a character")).join("\n");
  const places = ["pieces", "shown", "input of step slice", "slice: text", "slicing: [1]", '"ask"', '"message"'];
  for (const place of places) assert.ok(named.includes(place), `${place} in ${named}`);
});

test("half of a character in the state of an entity is replaced", async (t) => {
  const titled = entity("titled", {
    state: () => ({ title: "" }),
    handlers: {
      rename(_cx, state, title: string) {
        const earlier = state.title;
        state.title = title.slice(0, 1);
        return earlier;
      },
    },
  });
  const { holdfast, warnings } = await serve(t, [titled]);
  const rename = () => holdfast.entity(titled, "one").request(titled.handlers.rename, "😀");
  assert.deepEqual([await rename(), await rename()], ["", "\ufffd"]);
  assert.match(warnings.join(), /state of entity titled: title has half of a character/);
});

const User = z.object({ name: z.string() });
const [ada, row] = [{ name: "Ada" }, { name: "Ada", passwordHash: "secret" }];

test("a field that the schema strips is stored in no result, and in no call of a client", async (t) => {
  // The readers have no schemas, so they get what is stored.
  const seen: unknown[] = [];
  const give = step("give", { output: User }, async (_, attempt) => {
    if (attempt.number > 1) seen.push(await attempt.saved());
    else await attempt.save(row, User).then(() => Promise.reject(new NotYet("1s")));
    await attempt.emit(stream("pieces", User), row);
    return row;
  });
  const swap = request("swap", { input: User, reply: User });
  const child = workflow("child", async (cx) => cx.folded() ?? (await cx.fold(row, User)));
  const leaking = workflow(
    "leaking",
    { output: z.object({ user: User, all: z.unknown() }) },
    async (cx, user: object) => {
      cx.publish(view("shown", User), row);
      cx.emit(stream("pieces", User), row);
      (await cx.receive(swap)).reply(row);
      const raw = await cx.receive(request<object, object>("swap"));
      const folded = await cx.child(child);
      const given = await cx.wait(signal<object>("given"));
      return { user: row, all: [user, raw.reply(raw.input), given, await cx.step(step("give")), folded] };
    },
  );
  const { holdfast } = await serve(t, [leaking, child], [give]);
  const run = await holdfast.start(workflow("leaking", { input: User }), "run", row);
  seen.push(await run.request(request<object, object>("swap"), ada));
  await run.signal(signal("given", User), row);
  await run.request(swap, row);
  assert.deepEqual(await run.result(), { user: ada, all: Array(5).fill(ada) });
  seen.push(await run.view(view("shown")));
  for await (const batch of run.read(stream("pieces"))) seen.push(...batch.pieces);
  assert.deepEqual(seen, Array(5).fill(ada));
});

test("the inputs that a workflow passes on are stored whole, so a run replays with a narrower schema", async (t) => {
  // Without a schema, the payloads are those that release 0.3.0 has sent with one.
  let input: Schema<object> = json();
  const echo = step("echo", (user: object) => user);
  const child = workflow("child", async (_, user: object) => user);
  const [pause, forget, go] = [step("pause", () => {}), step("forget", () => {}), signal("go")];
  const older = workflow("older", async (cx) => {
    const users: object[] = [];
    for (let round = 0; round < 3; round++) {
      const typed = step<object, object>("echo", { input });
      users.push(await cx.step(typed, row), ...(await cx.map(typed, [row])));
      users.push(await cx.child(workflow<object, object>("child", { input }), row));
      await cx.addUndo(
        undo("forget", typed, () => {}),
        row,
      );
      await cx.signal("listener", signal("user", input), row);
      cx.send("listener", request<object, void>("note", { input }), row);
      await cx.wait(go);
      await cx.step(pause);
    }
    return users;
  });
  const listener = workflow("listener", (cx) => cx.wait(go));
  const { holdfast, warnings } = await serve(t, [older, child, listener], [echo, pause, forget]);
  await holdfast.start(listener, "listener");
  const run = await holdfast.start(older, "run");
  await holdfast.advance();
  input = User;
  for (let round = 0; round < 3; round++) {
    await holdfast.crashWorkerAfter(pause);
    await run.signal(go);
    await holdfast.advance("1m");
  }
  assert.deepEqual(await run.result(), Array(9).fill(row));
  assert.match(warnings.join(), /input of step echo: passwordHash is stored, although/);
  assert.doesNotMatch(warnings.join(), /passwordHash is not stored/);
});

test("a stripped field does not change the key of a step, in a restart or in a run that begins again", async (t) => {
  // Without a schema, the payloads are those that release 0.3.0 has sent with one.
  let input: Schema<object> = json();
  const keys: string[] = [];
  const pay = step("pay", (_: object, attempt) => {
    if (keys.push(attempt.idempotencyKey) === 1) throw new Error("no answer");
  });
  const paying = workflow("paying", (cx) =>
    cx.step(step<object, void>("pay", { input }), row, { retry: { maxAttempts: 1 } }),
  );
  const { holdfast } = await serve(t, [paying], [pay]);
  const run = await holdfast.start(paying, "first");
  await holdfast.advance();
  await run.terminate();
  input = User;
  await run.restart({ fromFailure: true });
  await run.result();
  await (await holdfast.start(paying, "second")).result();
  assert.deepEqual(keys.slice(1), [keys[0], keys[0]?.replace("first", "second")]);
});

test("a variable stores the stripped fields, and a call is a repeat with and without it", async (t) => {
  t.after(() => delete process.env.HOLDFAST_STORE_ALL_FIELDS);
  const lookUp = workflow("look-up", { input: z.array(User), output: User }, async () => row);
  const { holdfast, warnings } = await serve(t, [lookUp]);
  for (const [id, settings, stored] of [
    ["all", ["1", ""], row],
    ["few", ["", "1"], ada],
  ] as const) {
    process.env.HOLDFAST_STORE_ALL_FIELDS = settings[0];
    assert.deepEqual(await (await holdfast.start(lookUp, id, [row])).result(), ada);
    assert.deepEqual(await holdfast.run(id).result(), stored);
    for (const setting of settings) {
      process.env.HOLDFAST_STORE_ALL_FIELDS = setting;
      await holdfast.start(lookUp, id, [row]);
      await holdfast.collect(lookUp, `${id}~1`, row, { serialKey: id, maxItems: 1, maxWait: "1s" });
      await assert.rejects(holdfast.start(lookUp, id, [{ ...row, name: "Bo" }]), { kind: "id_conflict" });
    }
  }
  assert.match(warnings.join(), /output of workflow look-up: passwordHash is stored, although/);
});

test("a call that was first sent with stripped fields still counts as a repeat", async (t) => {
  const count = request<object, number>("count");
  const counting = workflow("counting", async (cx, _: object) => {
    for (let calls = 1; ; calls++) (await cx.receive(count)).reply(calls);
  });
  const { holdfast } = await serve(t, [counting]);
  for (const input of [json<object>(), User]) {
    const run = await holdfast.start(workflow<object>("counting", { input }), "run", row);
    assert.equal(await run.request(request<object, number>("count", { input }), row, { id: "first" }), 1);
    await holdfast.run("run", { request: "key" }).signal(signal<object>("user", input), row);
  }
  const other = { ...row, name: "Bo" };
  await assert.rejects(holdfast.start(workflow("counting", { input: User }), "run", other), { kind: "id_conflict" });
});

test("steps may return the results of several promises, and a string that their schema trims", async (t) => {
  const mail = async () => {};
  const all = workflow("all", async (cx) => [
    await cx.run("trim", () => " a ", { output: z.string().trim() }),
    await cx.run("all", () => Promise.all([mail(), mail()])),
    await cx.run("settled", () => Promise.allSettled([Promise.reject(new Error("no"))])),
  ]);
  const { holdfast } = await serve(t, [all]);
  const rejected = { status: "rejected", reason: { name: "Error", message: "no" } };
  assert.deepEqual(await (await holdfast.start(all, "run")).result(), ["a", [null, null], [rejected]]);
});

test("the node accepts an input without the fields that its schema fills", async (t) => {
  const input = z.object({
    caught: z.number().catch(1),
    prepared: z.preprocess((value) => Number(value ?? 2), z.number()),
    inner: z.object({ count: z.number().default(3) }).prefault({}),
  });
  const { holdfast } = await serve(t, [workflow("filling", { input }, async (_, filled) => filled)]);
  for (const [id, given] of [{}, { prepared: "2", inner: {} }].entries()) {
    const run = await holdfast.start(workflow<object, object>("filling"), id, given);
    assert.deepEqual(await run.result(), { caught: 1, prepared: 2, inner: { count: 3 } });
  }
});

test("a plain step that is the undo of a step with a default gets a warning", async (t) => {
  const release = step("release", (_: Undo<{ seats: number }>) => {});
  const reserve = step("reserve", { input: z.object({ seats: z.number().default(1) }) }, () => {});
  const reserving = workflow("reserving", (cx) => cx.step(reserve, {}, { undo: release }));
  const { holdfast, warnings } = await serve(t, [reserving], [release, reserve]);
  await (await holdfast.start(reserving, "run")).result();
  assert.match(warnings.join(), /step release: input\.seats would not arrive intact; undo\(\)/);
});
