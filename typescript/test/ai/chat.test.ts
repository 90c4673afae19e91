// A chat as an entity: what its history keeps, and how much it writes.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { Output, tool } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { entity, Fail, NotYet, workflow } from "holdfast";
import { type Agent, type AskOptions, ask, historyOf, messagesOf } from "holdfast/ai";
import { testCluster } from "holdfast/testing";
import { z } from "zod";
import { freePorts, TestNode, until } from "../support/cluster.ts";
import { call, captureWarnings, generating, httpError, lastPromptOf, reply, say, toolOf } from "./support.ts";

const refund = toolOf(() => "the money is back");

function chatOf(agent: Omit<Agent, "name">, options: Partial<AskOptions> = {}) {
  return entity("chat", {
    state: () => ({ history: historyOf() }),
    handlers: {
      ask: (cx, { history }, question: string) =>
        ask(cx, { name: "agent", ...agent }, history, { question, ...options }),
    },
  });
}

async function open(t: TestContext, agent: Omit<Agent, "name">, options?: Partial<AskOptions>) {
  const chat = chatOf(agent, options);
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [chat] });
  const run = holdfast.entity(chat, "chat-1");
  const messages = async () => messagesOf((await run.state()).history);
  return {
    holdfast,
    run,
    messages,
    ask: (question: string) => run.request(chat.handlers.ask, question),
    send: (question: string) => run.sendRequest(chat.handlers.ask, question),
    roles: async () => (await messages()).map(({ role }) => role).join(" "),
  };
}

test("after the model has failed for good, the next turn has the results and the failures of all tools", async (t) => {
  const mail = toolOf(() => {
    throw new Fail("NO_ADDRESS", "there is no address");
  });
  const model = generating(call("refund", "mail"), httpError(400), say("It is refunded."));
  const onStepEnd = t.mock.fn();
  const chat = await open(t, { model, tools: { refund, mail } }, { onStepEnd, instructions: "Be brief." });
  assert.equal((await chat.ask("Refund it.")).failure, "MODEL_REFUSED_400");
  assert.equal(await chat.roles(), "user assistant tool assistant");
  assert.deepEqual(await chat.ask("Well?"), {
    output: "It is refunded.",
    finishReason: "stop",
    failure: null,
    message: "",
  });
  assert.match(lastPromptOf(model), /Be brief.*the money is back.*there is no address.*Well\?/);
  assert.ok(onStepEnd.mock.callCount() > 0);
});

test("an answer that does not match its schema keeps the tool calls too", async (t) => {
  const output = Output.object({ schema: z.object({ euros: z.int() }) });
  const chat = await open(
    t,
    { model: generating(call("refund"), say("{}"), say('{"euros":5}')), tools: { refund } },
    { output },
  );
  assert.equal((await chat.ask("Refund it.")).failure, "MODEL_OUTPUT_INVALID");
  assert.equal(await chat.roles(), "user assistant tool assistant");
  assert.deepEqual((await chat.ask("Well?")).output, { euros: 5 });
});

test("a question that the provider refuses does not stay in the history", async (t) => {
  const chat = await open(t, { model: generating(httpError(400)) });
  assert.ok((await chat.ask("")).failure);
  assert.deepEqual(await chat.messages(), []);
});

test("a call that nothing executes gets a result, and a turn with only reasoning gets an answer", async (t) => {
  const manual = tool({ inputSchema: z.object({}), outputSchema: z.string() });
  const model = generating(call("refund", "manual"), reply({ type: "reasoning", text: "Hm." }), say("done"));
  const chat = await open(t, { model, tools: { refund, manual } });
  for (const question of ["One", "Two", "Three"]) assert.equal((await chat.ask(question)).failure, null);
  assert.match(lastPromptOf(model), /the money is back.*was not executed.*Two.*without an answer.*Three/);
  assert.doesNotMatch(lastPromptOf(model), /Hm/);
});

test("a turn ends after 20 calls of the model", async (t) => {
  const model = new MockLanguageModelV4({ doGenerate: call("refund") });
  const chat = await open(t, { model, tools: { refund } });
  assert.equal((await chat.ask("Refund it.")).finishReason, "tool-calls");
  assert.equal(model.doGenerateCalls.length, 20);
});

test("the history has the files of a question, and not the random IDs of approvals", async (t) => {
  const question = [{ type: "file" as const, mediaType: "image/png", data: new Uint8Array([0, 255]).buffer }];
  const model = generating(call("refund"), say("done"));
  const chat = await open(
    t,
    { model, tools: { refund }, approvals: { refund: () => "Refund?" }, approvalTimeout: "1h" },
    { question },
  );
  await chat.send("");
  await chat.holdfast.advance("2h");
  assert.deepEqual((await chat.messages())[0]?.content, question);
  assert.match(JSON.stringify(await chat.messages()), /not approved in time/);
  assert.doesNotMatch(JSON.stringify(await chat.messages()), /approvalId/);
});

test("a cancelled turn is refused with a warning of its tools, and the chat goes on", async (t) => {
  const warnings = captureWarnings(t);
  const model = generating(call("refund"), call("close"), say("done"));
  const chat = await open(t, { model, tools: { refund, close: refund }, approvals: { close: () => "Close?" } });
  const sent = await chat.send("Refund it.");
  await chat.holdfast.advance();
  await chat.run.cancel();
  await assert.rejects(sent.result(), { code: "CANCELLED" });
  // The cluster refuses the request without waiting for the worker.
  await until(() => warnings().includes("forgets a cancelled turn that has called refund"));
  assert.equal((await chat.ask("Well?")).output, "done");
  assert.equal(await chat.roles(), "user assistant");
});

test("a turn that loses a race keeps the finished one of two parallel tools", async (t) => {
  const slow = toolOf(() => Promise.reject(new NotYet("1h")));
  const agent = { name: "agent", model: generating(call("refund", "slow")), tools: { refund, slow } };
  const chat = entity("chat", {
    state: () => ({ history: historyOf() }),
    handlers: {
      async ask(cx, { history }) {
        await cx.race((cx) => ask(cx, agent, history, { question: "Refund it." }), cx.sleep("10s"));
      },
    },
  });
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [chat] });
  const run = holdfast.entity(chat, "chat-1");
  await run.sendRequest(chat.handlers.ask);
  await holdfast.advance("1m");
  assert.match(JSON.stringify(await run.state()), /the money is back.*slow.*was withdrawn/);
});

test("a chat outlives the limit of a state, and forgets only whole turns", async (t) => {
  const model = new MockLanguageModelV4({
    doGenerate: async ({ prompt }) => (prompt.at(-1)?.role === "user" ? call("read") : say("done")),
  });
  const chat = await open(t, { model, tools: { read: toolOf(() => "x".repeat(240_000)) } });
  for (let turn = 1; turn <= 10; turn++) assert.equal((await chat.ask(`Question ${turn}`)).output, "done");
  assert.match(await chat.roles(), /^(user assistant tool assistant ?){1,2}$/);
  assert.equal((await chat.messages()).at(-4)?.content, "Question 10");
});

test("a turn beyond bytesMax loses only its large parts", async (t) => {
  const tools = { refund, read: toolOf(() => "x".repeat(5000)) };
  const model = generating(call("refund", "read"), say("done"), say("again"));
  const chat = await open(t, { model, tools }, { bytesMax: 4000 });
  await chat.ask("Refund it.");
  await chat.ask("Well?");
  assert.match(lastPromptOf(model), /Refund it.*the money is back.*too large to keep.*done/);
});

for (const [option, value] of Object.entries({
  bytesMax: 2 ** 21,
  tools: {},
  prompt: "Hi",
  question: undefined,
})) {
  test(`ask reports a wrong option ${option}`, async (t) => {
    captureWarnings(t);
    const chat = await open(t, { model: generating() }, { [option]: value });
    await assert.rejects(chat.ask("Hi"), { code: "HANDLER_BUG", message: new RegExp(option) });
  });
}

test("the bytes that a node writes grow with the turns, and not with their square", async (t) => {
  const turns = process.env.PROVIDERS === "all" ? 100 : 15;
  const port = await freePorts();
  const node = await TestNode.start(t, {}, port);
  const chat = chatOf({ model: new MockLanguageModelV4({ doGenerate: say("word ".repeat(400)) }) });
  await node.serve({ workflows: [chat] });
  async function bytesAfter(questions: number): Promise<number> {
    const run = node.client.entity(chat, "chat-1");
    for (let turn = 0; turn < questions; turn++) await run.request(chat.handlers.ask, "why? ".repeat(40));
    const metrics = await (await fetch(`http://127.0.0.1:${port + 2}/metrics`)).text();
    return Number(/^holdfast_log_written_bytes_total\S* (\S+)/m.exec(metrics)?.[1]);
  }
  const before = await bytesAfter(0);
  const [half, all] = [(await bytesAfter(turns)) - before, (await bytesAfter(turns)) - before];
  t.diagnostic(`${half} bytes after ${turns} turns, and ${all} after ${2 * turns}`);
  assert.ok(all < 2.5 * half, "a growth with the square would have the factor 4");
});

test("a history that the provider refuses is shortened, but not for a refused question", async (t) => {
  captureWarnings(t);
  const model = new MockLanguageModelV4({
    async doGenerate({ prompt }) {
      if (prompt.length > 7 || JSON.stringify(prompt).includes("forbidden")) throw httpError(400);
      return say(String(prompt.length));
    },
  });
  const chat = await open(t, { model });
  for (const messages of ["1", "3", "5", "7", "5"]) assert.equal((await chat.ask("More.")).output, messages);
  assert.equal((await chat.ask("forbidden")).failure, "MODEL_REFUSED_400");
  assert.equal((await chat.messages()).length, 6);
});

test("a tool result that the provider refuses costs no other message", async (t) => {
  captureWarnings(t);
  const model = new MockLanguageModelV4({
    async doGenerate({ prompt }) {
      if (JSON.stringify(prompt).includes("forbidden")) throw httpError(400);
      const wanted = /"Call (\w+)/.exec(JSON.stringify(prompt.at(-1)))?.[1];
      return wanted ? call(wanted) : say("done");
    },
  });
  const chat = await open(t, { model, tools: { refund, read: toolOf(() => "forbidden") } });
  await chat.ask("Call refund");
  assert.equal((await chat.ask("Call read")).failure, "MODEL_REFUSED_400");
  assert.equal((await chat.ask("Well?")).output, "done");
  assert.match(lastPromptOf(model), /the money is back.*Call read.*Its result was removed.*Well\?/);
});

test("a file that the provider no longer accepts costs no tool call", async (t) => {
  captureWarnings(t);
  const model = generating(call("refund"), say("done"), httpError(400), say("done"));
  const chat = workflow("photos", async (cx) => {
    const [agent, history] = [{ name: "agent", model, tools: { refund } }, historyOf()];
    await ask(cx, agent, history, { question: [{ type: "file", mediaType: "image/png", data: "AAAA" }] });
    await ask(cx, agent, history, { question: "Well?" });
  });
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [chat] });
  await holdfast.execute(chat, "chat");
  assert.match(lastPromptOf(model), /A file was removed.*refund.*was executed.*Well\?/);
});

for (const image of ["%%% no Base64", "data:image/png", "data:image/png;base64,%%%"]) {
  test(`the broken image ${image} fails its question, and holds no chat`, async (t) => {
    const agent = { name: "agent", model: generating(httpError(400)) };
    const chat = workflow("chat", async (cx) => {
      await cx.run("log", () => {});
      return await ask(cx, agent, historyOf(), { question: [{ type: "image", image }] });
    });
    const holdfast = await testCluster(t);
    await holdfast.serve({ workflows: [chat] });
    const { failure } = await (await holdfast.start(chat, "chat")).result();
    assert.match(failure ?? "", /PROMPT_INVALID|MODEL_REFUSED_400/);
  });
}

test("a tool sends its request to an entity once, although the worker dies", async (t) => {
  const wallet = entity("wallet", {
    state: () => ({ credits: 0 }),
    handlers: { add: (_cx, state) => ++state.credits },
  });
  const model = generating(call("credit"), call("refund"), say("Done."));
  const chat = workflow("chat", (cx) => {
    const tools = { refund, credit: toolOf(() => cx.request("ada", wallet.handlers.add)) };
    return ask(cx, { name: "agent", model, tools, workflowTools: ["credit"] }, historyOf(), { question: "Go." });
  });
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [chat, wallet] });
  await holdfast.crashWorkerAfter("agent.tool.refund");
  const run = await holdfast.start(chat, "chat");
  assert.equal((await run.result()).output, "Done.");
  assert.equal((await run.failedAttempts())[0]?.code, "LOST");
  assert.deepEqual(await holdfast.entity(wallet, "ada").state(), { credits: 1 });
});
