// An option of an agent is applied or reported, and so is code that a replay would not repeat.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { generateText, isStepCount, Output, tool } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { currentAttempt, workflow } from "holdfast";
import { durable } from "holdfast/ai";
import { testCluster } from "holdfast/testing";
import { z } from "zod";
import {
  call,
  captureWarnings,
  FINISH,
  generating,
  PROMPT,
  say,
  start,
  streaming,
  text,
  tokens,
  toolOf,
} from "./support.ts";

const REFUSED: [what: string, options: object, message: RegExp][] = [
  ["a misspelt name in byTool", { byTool: { bok: { atMostOnce: true } } }, /byTool .* names bok, .* tools: book /],
  ["byTool for a tool without a function", { byTool: { manual: {} } }, /byTool .* names manual/],
  ["a misspelt name in approvals", { approvals: { bok: () => "Book?" } }, /approvals .* names bok/],
  ["a question that is null", { approvals: { book: () => null } }, /approvals.book .* a string or undefined/],
  ["an option of generateText", { instructions: "Be brief." }, /has no option instructions/],
  ["a misspelt option of a tool", { byTool: { book: { atMostOnse: true } } }, /has no option atMostOnse/],
  ["a queue", { modelSteps: { queue: "gpu" } }, /has no option queue/],
  ["a movable tool", { toolSteps: { movable: true } }, /has no option movable/],
  ["a timeout without approvals", { approvalTimeout: 1000 }, /approvalTimeout .* needs the option approvals/],
  ["a string as the model", { model: "acme/large" }, /needs a model object/],
  ["a string as the stream", { tokens: "tokens" }, /tokens .* needs a stream/],
  ["a missing name", { name: undefined }, /needs a name/],
];
for (const [what, options, message] of REFUSED) {
  test(`${what} quarantines the run before a tool runs`, async (t) => {
    captureWarnings(t);
    const book = t.mock.fn();
    const tools = { book: toolOf(book), manual: tool({ inputSchema: z.object({}), outputSchema: z.string() }) };
    const model = new MockLanguageModelV4({ doGenerate: call("book") });
    const { holdfast, run } = await start(t, { model, tools, ...options });
    await holdfast.advance();
    await assert.rejects(run.result(), { kind: "held", message });
    assert.equal(book.mock.callCount(), 0);
  });
}

test("a run that has passed a timeout without approvals replays", async (t) => {
  const agent = { name: "agent", model: generating(say("done")), approvalTimeout: undefined as number | undefined };
  const answer = workflow("answer", async (cx) => {
    const reply = await durable(cx, agent, text);
    await cx.sleep("1h");
    return reply;
  });
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [answer] });
  const run = await holdfast.start(answer, "answer-1");
  await holdfast.advance("1m");
  agent.approvalTimeout = 1000;
  assert.equal(await run.result(), "done");
});

test("options that do not have the effect they seem to have get a warning", async (t) => {
  const warnings = captureWarnings(t);
  const agent = {
    model: generating(say("done")),
    tools: { book: { ...toolOf(() => {}), needsApproval: true } },
    toolSteps: { atMostOnce: true, retry: { maxAttempts: 5 } },
  };
  const { run } = await start(t, agent, (settings) => text({ ...settings, tools: { extra: toolOf(() => {}) } }));
  await run.result();
  assert.match(warnings(), /tool book has needsApproval/);
  assert.match(warnings(), /the retry of toolSteps repeats no tool/);
  assert.match(warnings(), /tool extra is no step/);
});

test("plain tools in place of those of the settings get a warning, and copies of those do not", async (t) => {
  const warnings = captureWarnings(t);
  const tools = { plain: toolOf(() => {}), copied: toolOf(() => {}), kept: toolOf(() => {}) };
  const { run } = await start(t, { model: generating(say("done")), tools }, (settings) => {
    const copied = Object.assign({}, settings.tools.copied ?? assert.fail());
    return text({ ...settings, tools: { ...settings.tools, plain: tools.plain, copied } });
  });
  await run.result();
  assert.match(warnings(), /tool plain is no step/);
  assert.doesNotMatch(warnings(), /copied|kept/);
});

test("a random default gets a warning, and fails the test if the result depends on it", async (t) => {
  const warnings = captureWarnings(t);
  const schema = z.object({ id: z.string().default(randomUUID) });
  const tools = { file: tool({ inputSchema: schema, execute() {} }) };
  const { run } = await start(t, { model: generating(say("{}")), tools }, async (settings) => {
    return (await generateText({ ...settings, prompt: PROMPT, output: Output.object({ schema }) })).output.id;
  });
  await assert.rejects(run.result(), /replay/);
  assert.match(warnings(), /its output has a UUID as a default.*tool file has a UUID/s);
});

test("a tool that changes its context gets a warning, and fails the test if the result depends on it", async (t) => {
  const warnings = captureWarnings(t);
  const schemas = { inputSchema: z.object({}), contextSchema: z.custom<{ notes: string[]; pool: AbortController }>() };
  const note = tool({ ...schemas, execute: (_, { context }) => context.notes.push("seen") });
  const query = tool({ ...schemas, execute: (_, { context }) => context.pool.abort() });
  const model = generating(call("query"), call("note"), say("done"));
  const notes = workflow("notes", async (cx) => {
    const context = { notes: [] as string[], pool: new AbortController() };
    const options = { prompt: PROMPT, stopWhen: isStepCount(3), toolsContext: { note: context, query: context } };
    await durable(cx, { name: "agent", model, tools: { note, query } }, (settings) =>
      generateText({ ...settings, ...options }),
    );
    return context.notes;
  });
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [notes] });
  await assert.rejects((await holdfast.start(notes, "notes-1")).result(), /replay/);
  assert.match(warnings(), /tool note changes its input or its context/);
  assert.doesNotMatch(warnings(), /tool query/);
});

test("runs that share an agent wait for its limits, and toolCallConcurrency applies", async (t) => {
  const running = new Set<string>();
  const overlaps: string[] = [];
  async function occupy(what: string): Promise<void> {
    if (running.has(what)) overlaps.push(what);
    running.add(what);
    await sleep(20);
    running.delete(what);
  }
  const model = new MockLanguageModelV4({
    async doGenerate({ prompt }) {
      await occupy("model");
      return prompt.length === 1 ? call("left", "right") : say("done");
    },
  });
  const work = toolOf(() => occupy(`tool of ${currentAttempt()?.runId}`));
  const agent = { name: "agent", model, tools: { left: work, right: work }, modelSteps: { limit: "gpu" } };
  const answer = workflow("answer", (cx) =>
    durable(cx, agent, (settings) => text(Object.assign(settings, { toolCallConcurrency: 1 }))),
  );
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [answer], limits: { gpu: { concurrency: 1 } } });
  const runs = await Promise.all(["a", "b"].map((id) => holdfast.start(answer, id)));
  for (const run of runs) assert.equal(await run.result(), "done");
  assert.deepEqual(overlaps, []);
});

test("with the option heartbeat, each part of a stream is one", async (t) => {
  const model = streaming([{ type: "ping" }, FINISH]);
  const agent = { name: "agent", model, tokens, modelSteps: { heartbeat: 60_000 } };
  const answer = workflow("answer", (cx) => durable(cx, agent, text));
  const heartbeat = t.mock.fn(async () => {});
  const holdfast = await testCluster(t);
  await holdfast.serve({
    workflows: [answer],
    aroundAttempt(attempt, next) {
      attempt.heartbeat = heartbeat;
      return next();
    },
  });
  await (await holdfast.start(answer, "answer-1")).result();
  assert.equal(heartbeat.mock.callCount(), 2);
});
