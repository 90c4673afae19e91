// The telemetry of the AI SDK in replays.

import assert from "node:assert/strict";
import { test } from "node:test";
import { OpenTelemetry } from "@ai-sdk/otel";
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from "@opentelemetry/sdk-trace";
import { registerTelemetry, type Telemetry } from "ai";
import { call, generating, say, start, toolOf } from "./support.ts";

test("the tokens of each model call count once, although the run is replayed", async (t) => {
  const spans = new InMemorySpanExporter();
  const provider = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter: spans })] });
  registerTelemetry(new OpenTelemetry({ tracer: provider.getTracer("test") }) as unknown as Telemetry);
  const { run } = await start(t, { model: generating(call("look"), say("Done.")), tools: { look: toolOf(() => 1) } });
  await run.result();
  await provider.forceFlush();
  const tokens = spans.getFinishedSpans().flatMap(({ attributes }) => attributes["gen_ai.usage.input_tokens"] ?? []);
  assert.deepEqual(tokens, [10, 10, 20], "two calls, and their sum in the span of the agent");
});
