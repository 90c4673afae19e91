"""Workflows and steps beside the libraries that programs use, and what the package leaves alone."""

import asyncio
import contextlib
import gc
import logging
import pickle
import random
import sys
import time
import traceback
from collections.abc import AsyncGenerator
from typing import Any

import anyio
import pytest
import sentry_sdk
import structlog
from loguru import logger
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from sentry_sdk.envelope import Envelope
from sentry_sdk.integrations.logging import LoggingIntegration

import holdfast as hf
import telemetry
from holdfast.testing import Cluster
from support import echo, here, output_of, reason_of, run_python

pytestmark = pytest.mark.quick


def test_a_workflow_may_format_a_traceback(holdfast: Cluster) -> None:
    @hf.workflow
    async def formatting(cx: hf.Cx) -> bool:
        try:
            return bool({"a": 1}["b"] + 1)
        except KeyError:
            return "KeyError" in traceback.format_exc()

    assert output_of(holdfast, formatting)


async def pages(cx: hf.Cx) -> AsyncGenerator[int, None]:
    try:
        yield await cx.step(echo, 1)
    finally:
        await cx.step(echo, "close")


def test_a_break_out_of_a_generator_that_awaits_in_finally_names_aclosing(holdfast: Cluster) -> None:
    @hf.workflow
    async def leaving(cx: hf.Cx) -> None:
        async for _ in pages(cx):
            break  # here

    @hf.workflow
    async def closing(cx: hf.Cx) -> None:
        async with contextlib.aclosing(pages(cx)) as all_pages:
            async for _ in all_pages:
                break

    reason = reason_of(holdfast, leaving)
    assert "contextlib.aclosing" in reason and here(leaving).rpartition(":")[0] in reason
    holdfast.serve(closing, echo, queue="other")
    holdfast.start(closing, "other").result()
    assert 'step echo "close"' in holdfast.journal("other")


def test_an_anyio_task_group_cancels_its_tasks_in_the_same_order_in_each_replay(holdfast: Cluster) -> None:
    async def member(cx: hf.Cx, number: int, cancelled: list[int]) -> None:
        scattered = [object() for _ in range(random.Random(id(cancelled)).randrange(50))]  # moves the addresses
        with anyio.CancelScope():
            try:
                await cx.sleep(len(scattered) + 100)
            finally:
                cancelled.append(number)

    @hf.workflow
    async def grouped(cx: hf.Cx) -> list[int]:
        cancelled: list[int] = []
        async with anyio.create_task_group() as group:
            for number in range(20):
                group.start_soon(member, cx, number, cancelled)
            await cx.step(echo, 1)
            group.cancel_scope.cancel()
        return cancelled

    assert output_of(holdfast, grouped) == list(range(20))


@pytest.mark.skipif(sys.version_info < (3, 14), reason="earlier versions have no such option")
def test_a_task_with_eager_start_begins_at_once(holdfast: Cluster) -> None:
    @hf.workflow
    async def eager(cx: hf.Cx) -> list[str]:
        events = []

        async def note() -> None:
            events.append("task")
            await cx.sleep(1)

        options: Any = {"eager_start": True}
        task = asyncio.create_task(note(), **options)
        events.append("caller")
        await task
        return events

    assert output_of(holdfast, eager) == ["task", "caller"]


def test_a_test_may_replace_time_sleep(holdfast: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(time, "sleep", lambda _: None)

    @hf.workflow
    async def computing(cx: hf.Cx) -> int:
        return sum(range(3_000_000))

    assert output_of(holdfast, computing)


def test_a_callback_of_the_garbage_collector_may_read_the_clock(holdfast: Cluster) -> None:
    times = []

    def measure(*_: object) -> None:
        times.append(time.perf_counter())

    @hf.workflow
    async def collecting(cx: hf.Cx) -> None:
        gc.collect(0)

    gc.callbacks.append(measure)
    try:
        output_of(holdfast, collecting)
    finally:
        gc.callbacks.remove(measure)
    assert times


def test_the_functions_of_the_standard_library_can_still_be_pickled(holdfast: Cluster) -> None:
    for function in (time.sleep, asyncio.as_completed, asyncio.tasks.as_completed):
        assert pickle.loads(pickle.dumps(function)) is function


def test_a_log_format_may_have_the_run_before_the_first_worker() -> None:
    program = (
        "import logging, holdfast; logging.basicConfig(format='%(holdfast_run)s %(message)s'); logging.error('hi')"
    )
    assert run_python(program).stderr == "None hi\n"


def test_loguru_and_structlog_work_in_a_workflow_and_can_leave_out_replays(
    holdfast: Cluster, capsys: pytest.CaptureFixture[str]
) -> None:
    lines: list[str] = []
    sink = logger.add(lines.append, format="{message}", filter=lambda _: not hf.is_replaying())

    @hf.workflow
    async def logging_(cx: hf.Cx) -> None:
        logger.info("by loguru")
        if not cx.is_replaying:
            structlog.get_logger().info("by structlog")
        await cx.step(echo, 1)

    holdfast.serve(logging_, echo)
    holdfast.crash_worker_after(echo)
    holdfast.start(logging_, "run").result()
    logger.remove(sink)
    assert (lines, capsys.readouterr().out.count("by structlog")) == (["by loguru\n"], 1)


def test_each_attempt_is_a_span_in_the_trace_of_its_run_and_sentry_gets_its_exception(
    holdfast: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    spans, provider = InMemorySpanExporter(), TracerProvider(sampler=telemetry.SAMPLER)
    provider.add_span_processor(SimpleSpanProcessor(spans))
    monkeypatch.setattr(telemetry, "tracer", provider.get_tracer("test"))
    events: list[Any] = []

    class Collector(sentry_sdk.Transport):
        def capture_envelope(self, envelope: Envelope) -> None:
            events.extend(filter(None, [envelope.get_event()]))

    # Of the default integrations, only this one matters here. The others would change this process for later tests.
    integrations = [LoggingIntegration(event_level=logging.ERROR)]
    sentry = sentry_sdk.Client(
        transport=Collector(),
        default_integrations=False,
        integrations=integrations,
        before_send=telemetry.without_early_attempts,
    )
    sentry_sdk.get_global_scope().set_client(sentry)
    try:
        holdfast.serve(telemetry, around_attempt=telemetry.observe)
        assert holdfast.start(telemetry.quote, "run", "desk").result() == 120
    finally:
        sentry_sdk.get_global_scope().set_client(None)
        sentry.close()
    finished = spans.get_finished_spans()
    assert [(span.name, span.status.is_ok) for span in finished] == [
        ("quote requested", True),
        *[("ask_supplier", False)] * 3,
        ("ask_supplier", True),
    ]
    assert finished[1].context.trace_id == finished[2].context.trace_id
    [event] = events
    [exception] = event["exception"]["values"]
    assert (exception["type"], exception["stacktrace"]["frames"][-1]["function"]) == ("ConnectionError", "ask_supplier")
    assert event["tags"] == {"run": "run", "step": "ask_supplier"}
