// Runs that the package of the release begins, and that a later package has to finish.
//
// Each case in values.ts has a run, which passes its value through every place that records one.

import assert from "node:assert/strict";
import { inspect, isDeepStrictEqual } from "node:util";
import {
  type Cx,
  Fail,
  NotYet,
  request,
  type Schema,
  signal,
  step,
  stream,
  undo,
  view,
  workflow,
  yesOrNo,
} from "holdfast";
import { client, isBeginning, PATIENTLY, play, until, untilPolling, YEARS } from "./phase.ts";
import { CASES, type Case } from "./values.ts";

function carrierFor(name: string, { value, schema: schemaIfAny }: Case) {
  const schema = schemaIfAny as Schema; // plain JSON has none
  const schemas = { input: schema, output: schema };
  const [sent, shown, pieces] = [signal("value", schema), view("value", schema), stream("value", schema)];
  const asked = request("value", { input: schema, reply: schema });
  const id = `typescript-${name}`;
  // A workflow could not tell these values from a run that has not folded.
  const folds = value !== undefined && value !== null;

  function expect(place: string, actual: unknown): unknown {
    if (isDeepStrictEqual(actual, value)) return actual;
    throw new Fail("WRONG_VALUE", `${name}: ${place} is ${inspect(actual)}, and not ${inspect(value)}`);
  }

  const echo = step(`echo-${name}`, schemas, (input) => expect("the input of a step", input));
  const hold = step(`hold-${name}`, schemas, async (input, attempt) => {
    expect("the input of an open step", input);
    if (!isBeginning) return expect("the saved value", await attempt.saved(schema));
    await attempt.save(value, schema);
    throw new NotYet(YEARS);
  });
  let undone: unknown[] = [];
  const takeBack = undo(`undo-${name}`, echo, (done) => {
    undone = [done.input, done.output ?? null];
  });
  const child = workflow(`ts-return-${name}`, schemas, async (_, input) => input);

  const carry = workflow(`ts-carry-${name}`, schemas, async (cx, given) => {
    expect("the input", given);
    if (folds) expect("the folded state", cx.folded(schema) ?? (await cx.fold(value, schema)));
    const mark = await cx.mark();
    // A replay compares inputs by their bytes: of a value as the program has made it, and as the package has read it.
    const output = expect("the output of a step", await cx.step(echo, value, { undo: takeBack }));
    expect("the output of an item", (await cx.map(echo, [value, output]))[1]);
    expect("the output of a child", await cx.child(child, value, { id: `${id}-child` }));
    expect("a signal that was read", await cx.wait(sent));
    const answered = await cx.receive(asked);
    answered.reply(expect("a request that was received", answered.input));
    cx.publish(shown, value);
    cx.emit(pieces, value);
    expect("the output of the open step", await cx.step(hold, given));
    // The release has recorded everything up to here, and the next signal and request.
    expect("a signal that was kept", await cx.wait(sent));
    const queued = await cx.receive(asked);
    queued.reply(expect("a request that was queued", queued.input));
    await cx.undoTo(mark);
    return await cx.step(echo, output);
  });

  async function begin(): Promise<void> {
    const run = await client.start(carry, id, value);
    for (const requestId of ["answered", "queued"]) {
      await run.signal(sent, value);
      await run.sendRequest(asked, value, { id: requestId });
    }
    await untilPolling(run);
  }

  async function finish(): Promise<void> {
    // A repeated start or request is refused if its input has other bytes.
    const run = await client.start(carry, id, value);
    expect("a reply", await run.request(asked, value, { id: "answered" }));
    expect("the view", await run.view(shown));
    expect("the output of a run of the release", await client.run(child, `${id}-child`).result(PATIENTLY));
    await run.retry();
    expect("the output", await run.result(PATIENTLY));
    assert.deepEqual(undone, [value, value ?? null]);
    const batches = await Array.fromAsync(run.read(pieces));
    assert.deepEqual(
      batches.flatMap((batch) => batch.pieces),
      [value],
    );
  }

  return { workflows: [carry, child], steps: [echo, hold, takeBack], begin, finish };
}

const go = signal("go", yesOrNo);
const drawn = view<string>("drawn");
const double = step("double", (number: number) => 2 * number);
const refuse = step("refuse", (): void => {
  throw new Fail("CLOSED", "the counter is closed");
});

async function twice(cx: Cx, number: number): Promise<number> {
  await cx.sleep(10 * number);
  return await cx.step(double, await cx.step(double, number));
}

/** Its journal depends on the order in which the package settles promises. */
const errands = workflow("ts-errands", async (cx) => {
  const draw = `${cx.now().toISOString()} ${cx.random()} ${cx.uuid()}`;
  cx.publish(drawn, draw);
  cx.setAttribute("language", "TypeScript");
  const results: unknown[] = [draw, cx.patched("new-route"), await cx.run("closure", () => 2)];
  results.push(await Promise.all([twice(cx, 2), twice(cx, 1)]));
  const branches = [5, 6, 7].map((number) => (branch: Cx) => twice(branch, number));
  results.push(await cx.branches(branches, { maxInFlight: 2 }));
  results.push(await cx.race(cx.sleep(YEARS), cx.step(double, 8)));
  results.push(await cx.step(refuse).catch((failure: Fail) => failure.code));
  const answer = cx.openWait(go, { ask: "Are the errands done?", timeout: YEARS });
  await cx.run("send-token", () => answer.token.length, { input: answer.token });
  return [...results, await answer];
});

const tokenOfErrands = () => until(async () => (await client.waits("typescript-errands"))[0]?.token);

async function beginErrands(): Promise<void> {
  await client.start(errands, "typescript-errands");
  await tokenOfErrands();
}

async function finishErrands(): Promise<void> {
  const run = client.run(errands, "typescript-errands");
  const expected = [await run.view(drawn), true, 2, [8, 4], [20, 24, 28], 16, "CLOSED", true];
  await client.approve(await tokenOfErrands());
  assert.deepEqual(await run.result(PATIENTLY), expected);
}

const carriers = Object.entries(CASES).map(([name, one]) => carrierFor(name, one));
await play(
  {
    queue: "typescript-office",
    workflows: [errands, ...carriers.flatMap(({ workflows }) => workflows)],
    steps: [double, refuse, ...carriers.flatMap(({ steps }) => steps)],
  },
  {
    begin: [beginErrands, ...carriers.map(({ begin }) => begin)],
    finish: [finishErrands, ...carriers.map(({ finish }) => finish)],
  },
);
