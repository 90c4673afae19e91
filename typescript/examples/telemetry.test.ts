// Tests of `telemetry.ts`. Spans and events stay in memory.

import assert from "node:assert/strict";
import { test } from "node:test";
import { SpanStatusCode } from "@opentelemetry/api";
import { InMemorySpanExporter, SimpleSpanProcessor } from "@opentelemetry/sdk-trace";
import * as Sentry from "@sentry/node";
import { setLogger } from "holdfast";
import { testCluster } from "holdfast/testing";
import { askSupplier, logToSentry, observe, quote, startTracing } from "./telemetry.ts";

test("each attempt is a span in the trace of its run, and Sentry gets its error", async (t) => {
  const spans = new InMemorySpanExporter();
  const provider = startTracing(new SimpleSpanProcessor({ exporter: spans }));
  const events: Sentry.ErrorEvent[] = [];
  Sentry.init({
    dsn: "http://test@127.0.0.1/1",
    defaultIntegrations: false,
    transport: () => ({ send: async () => ({}), flush: async () => true }),
    beforeSend(event) {
      events.push(event);
      return event;
    },
  });
  for (const level of ["info", "warn", "error"] as const) t.mock.method(console, level, () => {});
  setLogger(logToSentry);
  t.after(() => setLogger(undefined));

  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [quote], steps: [askSupplier], aroundAttempt: observe });
  const run = await holdfast.start(quote, "quote-1", "desk");
  assert.equal(await run.result(), 120);
  await Promise.all([provider.forceFlush(), Sentry.flush()]);

  const finished = spans.getFinishedSpans();
  assert.deepEqual(
    finished.map(({ name, status }) => [name, status.code]),
    [
      ["quote requested", SpanStatusCode.UNSET],
      ...Array(3).fill(["ask-supplier", SpanStatusCode.ERROR]),
      ["ask-supplier", SpanStatusCode.UNSET],
    ],
  );
  assert.equal(finished[1]?.spanContext().traceId, finished[2]?.spanContext().traceId);
  assert.deepEqual(
    events.map(({ exception, tags }) => [exception?.values?.[0]?.value, tags]),
    [["the supplier does not answer", { run: "quote-1", step: "ask-supplier" }]],
  );
});
