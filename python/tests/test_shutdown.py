"""A step learns at once that its worker shuts down, and can hand its work over to another one."""

import asyncio
import threading
from queue import SimpleQueue
from typing import Any

import pytest

import holdfast as hf
from holdfast.testing import Cluster
from support import PATIENCE_S, Node, output_of

HOUR = 3600
ONCE = hf.Retry(max_attempts=1)


@pytest.mark.parametrize("cause", ["stop", "drain"])
def test_steps_hand_over_with_their_progress_and_without_using_up_an_attempt(node: Node, cause: str) -> None:
    flags = SimpleQueue[bool]()

    @hf.step(retry=ONCE)
    def blocking(attempt: hf.Attempt) -> str:
        flags.put(attempt.is_shutting_down)
        if progress := attempt.progress(str):
            return progress
        assert attempt.wait_for_shutdown(PATIENCE_S)
        attempt.heartbeat("half")
        raise hf.Stopped

    @hf.step(retry=ONCE)
    async def awaiting(attempt: hf.Attempt) -> str:
        flags.put(attempt.is_shutting_down)
        if saved := attempt.saved(str):
            return saved
        await attempt.wait_for_shutdown_async()
        await attempt.save_async("half")
        raise hf.Stopped

    @hf.workflow
    async def export(cx: hf.Cx) -> Any:
        steps = cx.step(blocking), cx.step(awaiting), cx.step(awaiting, queue="exports")
        return await asyncio.gather(*steps)

    worker = hf.Worker(export, blocking, awaiting, queue="exports", name="first", grace=HOUR, client=node.client)
    with worker:
        run = node.client.start(export, "export-1")
        assert [flags.get(timeout=PATIENCE_S) for _ in range(3)] == [False] * 3
        if cause == "drain":
            assert node.command("worker", "drain", "first").returncode == 0
            worker.wait()
    assert flags.empty(), "the worker that leaves has started a step again"
    with hf.Worker(export, blocking, awaiting, queue="exports", client=node.client):
        assert run.result(PATIENCE_S, unless_held=True) == ["half"] * 3


def test_a_step_that_goes_on_after_the_notice_has_its_grace(node: Node) -> None:
    has_begun = threading.Event()

    @hf.step
    def finish(attempt: hf.Attempt) -> list[bool]:
        before = attempt.wait_for_shutdown(0.01)
        has_begun.set()
        attempt.wait_for_shutdown(PATIENCE_S)
        attempt.sleep(0.3)
        return [before, attempt.is_shutting_down]

    @hf.workflow
    async def export(cx: hf.Cx) -> list[bool]:
        return await cx.step(finish)

    with hf.Worker(export, finish, queue="exports", grace=HOUR, client=node.client):
        run = node.client.start(export, "export-1")
        assert has_begun.wait(PATIENCE_S)
    assert run.result(0) == [False, True]


def test_waiting_for_a_shutdown_ends_when_the_attempt_has_to_stop(holdfast: Cluster) -> None:
    @hf.step(timeout=0.2)
    def wait(attempt: hf.Attempt) -> int:
        if attempt.number == 1:
            attempt.wait_for_shutdown()
        return attempt.number

    @hf.workflow
    async def waits(cx: hf.Cx) -> int:
        return await cx.step(wait)

    assert output_of(holdfast, waits, wait) > 1  # On a busy machine, later attempts can time out too.
