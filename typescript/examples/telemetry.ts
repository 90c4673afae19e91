// A span of OpenTelemetry and a scope of Sentry around each attempt. docs/workflows/logging.md explains it.

import { context, propagation, ROOT_CONTEXT, SpanStatusCode, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { W3CTraceContextPropagator } from "@opentelemetry/core";
import {
  AlwaysOnSampler,
  BatchSpanProcessor,
  ConsoleSpanExporter,
  type SpanProcessor,
  TracerProvider,
} from "@opentelemetry/sdk-trace";
import * as Sentry from "@sentry/node";
import { type AttemptHook, type Logger, serve, setLogger, step, workflow } from "holdfast";

const tracer = trace.getTracer("shop");

export const observe: AttemptHook = async (attempt, next) => {
  const run = propagation.extract(ROOT_CONTEXT, { traceparent: await attempt.traceparent() });
  await tracer.startActiveSpan(attempt.step, {}, run, async (span) => {
    try {
      await Sentry.withIsolationScope((scope) => {
        scope.setTags({ run: attempt.runId, step: attempt.step });
        return next();
      });
    } catch (error) {
      span.setStatus({ code: SpanStatusCode.ERROR });
      throw error;
    } finally {
      span.end();
    }
  });
};

export const logToSentry: Logger = ({ level, message, fields, ...origin }) => {
  const mayHeal = origin.attempt !== undefined && origin.attempt < 3;
  if (level === "error" && !mayHeal) Sentry.captureException(fields.error ?? new Error(message));
  if (level !== "debug") console[level](message, { ...origin, ...fields });
};

export const askSupplier = step("ask-supplier", (_product: string, attempt) => {
  if (attempt.number <= 3) throw new Error("the supplier does not answer");
  return 120;
});

export const quote = workflow("quote", async (cx, product: string) => {
  if (!cx.isReplaying) cx.unchecked(() => tracer.startSpan("quote requested").end());
  return await cx.step(askSupplier, product);
});

export function startTracing(processor: SpanProcessor): TracerProvider {
  // A run without a caller's trace counts as sampled only if the worker exports spans too.
  const provider = new TracerProvider({ sampler: new AlwaysOnSampler(), spanProcessors: [processor] });
  trace.setGlobalTracerProvider(provider);
  context.setGlobalContextManager(new AsyncLocalStorageContextManager());
  propagation.setGlobalPropagator(new W3CTraceContextPropagator());
  return provider;
}

if (import.meta.main) {
  const provider = startTracing(new BatchSpanProcessor({ exporter: new ConsoleSpanExporter() }));
  Sentry.init(); // reads SENTRY_DSN
  setLogger(logToSentry);
  await serve({ queue: "quotes", workflows: [quote], steps: [askSupplier], aroundAttempt: observe });
  await Promise.all([provider.shutdown(), Sentry.close()]);
}
