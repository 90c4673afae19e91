"""A span of OpenTelemetry and a scope of Sentry around each attempt. docs/workflows/logging.md explains it."""

from collections.abc import Iterator
from contextlib import contextmanager

import sentry_sdk
from opentelemetry import propagate, trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor, ConsoleSpanExporter
from opentelemetry.sdk.trace.sampling import ALWAYS_ON
from sentry_sdk.types import Event, Hint

import holdfast as hf

# A run without a caller's trace counts as sampled only if the worker exports spans too.
SAMPLER = ALWAYS_ON
tracer = trace.get_tracer("shop")


@contextmanager
def observe(attempt: hf.Attempt) -> Iterator[None]:
    run = propagate.extract({"traceparent": attempt.traceparent()})
    with tracer.start_as_current_span(attempt.step, context=run), sentry_sdk.isolation_scope() as scope:
        scope.set_tags({"run": attempt.run_id, "step": attempt.step})
        yield


def without_early_attempts(event: Event, hint: Hint) -> Event | None:
    record = hint.get("log_record")
    return None if record and record.name == "holdfast" and record.holdfast_attempt in (1, 2) else event


@hf.step
def ask_supplier(product: str, attempt: hf.Attempt) -> int:
    if attempt.number <= 3:
        raise ConnectionError("the supplier does not answer")
    return 120


@hf.workflow
async def quote(cx: hf.Cx, product: str) -> int:
    if not cx.is_replaying:
        tracer.start_span("quote requested").end()
    return await cx.step(ask_supplier, product)


if __name__ == "__main__":
    provider = TracerProvider(sampler=SAMPLER)
    provider.add_span_processor(BatchSpanProcessor(ConsoleSpanExporter()))
    trace.set_tracer_provider(provider)
    sentry_sdk.init(before_send=without_early_attempts)  # reads SENTRY_DSN
    hf.serve(quote, ask_supplier, queue="quotes", around_attempt=observe)
