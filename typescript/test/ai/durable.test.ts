// The steps of `durable`, with models that reply as each test says.

import assert from "node:assert/strict";
import { test } from "node:test";
import { inspect } from "node:util";
import { LoadAPIKeyError } from "@ai-sdk/provider";
import { generateText, Output, streamText, ToolLoopAgent, tool } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { TryAgain } from "holdfast";
import { z } from "zod";
import {
  call,
  FINISH,
  generating,
  httpError,
  PROMPT,
  reply,
  say,
  shownBy,
  start,
  streaming,
  tokens,
} from "./support.ts";

test("the journal has the replies, and neither the conversation nor the headers", async (t) => {
  const response = { headers: { "set-cookie": PROMPT }, body: PROMPT };
  const { run } = await start(t, { model: generating({ ...say("a reply"), request: { body: PROMPT }, response }) });
  await run.result();
  const journal = inspect(await run.journal(), { depth: null });
  assert.match(journal, /a reply/);
  assert.ok(!journal.includes(PROMPT));
});

test("dates, files and objects that look like packed values arrive as they were sent", async (t) => {
  const timestamp = new Date("2026-03-04T05:06:07.089Z");
  const providerMetadata = { acme: { $: "date", value: { $: "object" } } };
  const bytes = new Uint8Array([0, 128, 255]);
  const files = reply(
    { type: "file", mediaType: "image/png", data: { type: "data", data: bytes } },
    { type: "file", mediaType: "image/png", data: { type: "url", url: new URL("data:image/png;base64,AID/") } },
  );
  const model = generating({ ...files, providerMetadata, response: { timestamp } });
  const { holdfast, run } = await start(t, { model }, async (settings) => {
    const { files, finalStep } = await generateText({ ...settings, prompt: PROMPT });
    return inspect([files.map((file) => file.uint8Array), finalStep.response.timestamp, finalStep.providerMetadata]);
  });
  assert.equal(await run.result(), inspect([[bytes, bytes], timestamp, providerMetadata]));
  assert.match(await holdfast.journal(run.id), /agent\.download/);
});

test("the tools of one reply run at the same time, also with a ToolLoopAgent", async (t) => {
  const [leftHasBegun, rightHasBegun] = [Promise.withResolvers<string>(), Promise.withResolvers<string>()];
  const left = tool({
    inputSchema: z.object({}),
    execute() {
      leftHasBegun.resolve("left has begun");
      return rightHasBegun.promise;
    },
  });
  const right = tool({
    inputSchema: z.object({}),
    async *execute() {
      rightHasBegun.resolve("right has begun");
      yield "waiting";
      yield await leftHasBegun.promise;
    },
  });
  const model = generating(call("left", "right"), say("done"));
  const { run } = await start(t, { model, tools: { left, right } }, async (settings) => {
    const { steps } = await new ToolLoopAgent(settings).generate({ prompt: PROMPT });
    return String(steps[0]?.toolResults.map(({ output }) => output));
  });
  assert.equal(await run.result(), "right has begun,left has begun");
});

test("a tool is retried as its options say, and the model then gets its error", async (t) => {
  const execute = t.mock.fn((): string => {
    throw new TryAgain("it is down");
  });
  const model = generating(call("flaky"), say("sorry"));
  const tools = { flaky: tool({ inputSchema: z.object({}), execute }) };
  const { run } = await start(t, { model, tools, byTool: { flaky: { retry: { maxAttempts: 3, onGiveUp: "fail" } } } });
  assert.equal(await run.result(), "sorry");
  assert.equal(execute.mock.callCount(), 3);
  assert.match(JSON.stringify(model.doGenerateCalls[1]?.prompt), /it is down/);
});

test("a 429 waits for Retry-After, and does not count as an attempt", async (t) => {
  const model = generating(httpError(429, { responseHeaders: { "retry-after": "120" } }), say("at last"));
  const { run, seconds } = await start(t, { model, modelSteps: { retry: { maxAttempts: 1, onGiveUp: "fail" } } });
  assert.equal(await run.result(), "at last");
  assert.ok((await seconds()) >= 120);
});

test("a 503 is retried after Retry-After", async (t) => {
  const model = generating(httpError(503, { responseHeaders: { "retry-after": "30" } }), say("at last"));
  const { run, seconds } = await start(t, { model });
  assert.equal(await run.result(), "at last");
  assert.equal(await seconds(), 30);
});

for (const [what, error, code] of [
  ["a wrong API key", httpError(401), "MODEL_REFUSED_401"],
  ["a missing API key", new LoadAPIKeyError({ message: "no key" }), "MODEL_REFUSED"],
  ["a used-up quota", httpError(429, { responseBody: '{"code": "insufficient_quota"}' }), "MODEL_REFUSED_429"],
] as const) {
  test(`${what} fails the run without a retry`, async (t) => {
    const { run } = await start(t, { model: generating(error, say("a retry")) });
    await assert.rejects(run.result(), { name: "RunFailed", code });
  });
}

test("a reply that does not match the schema fails the run, and does not quarantine it", async (t) => {
  const output = Output.object({ schema: z.object({ city: z.string() }) });
  const { run } = await start(t, { model: generating(say("{}")) }, async (settings) => {
    return (await generateText({ ...settings, prompt: PROMPT, output })).output.city;
  });
  await assert.rejects(run.result(), { name: "RunFailed", code: "MODEL_OUTPUT_INVALID" });
});

test("a token may end in the middle of an emoji", async (t) => {
  const deltas = ["\ud83d", "\ude00"].map((delta) => ({ type: "text-delta", id: "0", delta }) as const);
  const { run } = await start(t, { model: streaming([...deltas, FINISH]), tokens });
  assert.equal(await run.result(), "😀");
  assert.equal(await shownBy(run), "😀");
});

test("a stream that fails or is cut off is repeated, and its reasoning is recorded but not emitted", async (t) => {
  const delta = (delta: string) => ({ type: "text-delta", id: "0", delta }) as const;
  const providerMetadata = { acme: { signature: "abc" } };
  const model = streaming(
    [delta("One"), { type: "error", error: { message: "overloaded" } }, FINISH],
    [delta("Two")],
    [
      { type: "reasoning-delta", id: "0", delta: "Hm." },
      { type: "reasoning-end", id: "0", providerMetadata },
      ...[delta("Thr"), delta("ee"), FINISH],
    ],
  );
  const { run } = await start(t, { model, tokens }, async (settings) => {
    return JSON.stringify((await generateText({ ...settings, prompt: PROMPT })).content);
  });
  assert.deepEqual(JSON.parse(await run.result()), [
    { type: "reasoning", text: "Hm.", providerMetadata },
    { type: "text", text: "Three" },
  ]);
  assert.equal(await shownBy(run), "One|Two|Three");
});

test("a cancellation aborts the request to the model", async (t) => {
  const called = Promise.withResolvers<AbortSignal | undefined>();
  const model = new MockLanguageModelV4({
    doGenerate({ abortSignal }) {
      called.resolve(abortSignal);
      return new Promise((_, reject) => abortSignal?.addEventListener("abort", reject));
    },
  });
  const { holdfast, run } = await start(t, { model });
  const signal = await called.promise;
  await run.cancel();
  await holdfast.advance("10s");
  await assert.rejects(run.result(), { code: "CANCELLED" });
  assert.equal(signal?.aborted, true);
});

test("streamText quarantines the run, and the error names the alternative", async (t) => {
  const { run } = await start(t, { model: streaming() }, async (settings) => {
    return await streamText({ ...settings, prompt: PROMPT, onError() {} }).text;
  });
  await assert.rejects(run.result(), { kind: "held", message: /use generateText and the option tokens/ });
});

test("the test cluster refuses the option timeout of the AI SDK, which starts a real timer", async (t) => {
  const { run } = await start(t, { model: generating(say("late")) }, async (settings) => {
    return (await generateText({ ...settings, prompt: PROMPT, timeout: 1000 })).text;
  });
  await assert.rejects(run.result(), { kind: "held", message: /time(r|out)/i });
});

test("the attempts of an outage do not count as incomplete answers", async (t) => {
  const outage = Array.from({ length: 6 }, () => httpError(503));
  const { run } = await start(t, { model: generating(...outage, httpError(200), say("at last")) });
  assert.equal(await run.result(), "at last");
});

test("a policy with a bound of its own decides how often an incomplete answer is retried", async (t) => {
  const model = generating(...Array.from({ length: 6 }, () => httpError(200)), say("at last"));
  const { run } = await start(t, { model, modelSteps: { retry: { maxAttempts: 7 } } });
  assert.equal(await run.result(), "at last");
});

test("a reply that ends with an error, or a stream that ends for no reason, is retried", async (t) => {
  const ending = (unified: "error" | "other") => [{ ...FINISH, finishReason: { unified, raw: undefined } }];
  const model = streaming(ending("error"), ending("other"), [{ type: "text-delta", id: "0", delta: "whole" }, FINISH]);
  const { run } = await start(t, { model, tokens });
  assert.equal(await run.result(), "whole");
});

test("a model with atMostOnce is not asked again, and a person can answer with a plain text", async (t) => {
  const { run } = await start(t, { model: generating(httpError(503), say("again")), modelSteps: { atMostOnce: true } });
  await assert.rejects(run.result(), { kind: "held" });
  await run.completeStep("agent.model", "by hand");
  assert.equal(await run.result(), "by hand");
});
