"""Wrong code is named with its file and line, harms only its own run, and loses nothing."""

import asyncio
import logging
import math
import os
import queue
import random
import socket
import subprocess
import sys
import threading
import time
import uuid
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from time import sleep
from typing import Any, NoReturn
from zoneinfo import ZoneInfo

import pytest

import holdfast as hf
from holdfast.testing import Cluster
from support import Node, echo, here, marked_line, output_of, reason_of, until

# ruff: noqa: PLW0108 - each wrong call needs a line of its own
WRONG_CALLS: list[tuple[Callable[[], object], str]] = [
    (lambda: time.sleep(1), "time.sleep; use `await asyncio.sleep"),
    (lambda: sleep(1), "time.sleep; use `await asyncio.sleep"),
    (lambda: time.time(), "the clock; use cx.now()"),
    (lambda: time.monotonic(), "the clock; use cx.now()"),
    (lambda: datetime.now(UTC), "the clock; use cx.now()"),
    (lambda: random.randint(1, 6), "a random number; use cx.random()"),
    (lambda: uuid.uuid4(), "a random number; use cx.random() or cx.uuid()"),
    (lambda: time.localtime(), "the clock; use cx.now()"),
    (lambda: time.strftime("%Y"), "the clock; use cx.now()"),
    (lambda: time.localtime(0), "the time zone of the machine"),
    (lambda: uuid.uuid1(), "a random number; use cx.random() or cx.uuid()"),
    (lambda: random.Random(), "a random number; use cx.random()"),
    (lambda: Path(__file__).exists(), "a file (stat); move it into a step"),
    (lambda: Path(__file__).read_text(), "a file (open); move it into a step"),
    (lambda: socket.getaddrinfo("127.0.0.1", 1), "the network"),
    (lambda: subprocess.run(["true"], check=True), "another process"),
    (lambda: os.fork(), "another process"),
    (lambda: threading.Thread().start(), "a thread"),
    (lambda: asyncio.get_running_loop().run_in_executor(None, int), "the event loop for run_in_executor"),
    (lambda: hf.Client().runs(), "a client"),
]


@pytest.mark.quick
@pytest.mark.parametrize(("call", "named"), WRONG_CALLS)
def test_a_wrong_call_is_named_even_if_it_is_caught(call: Callable[[], object], named: str, holdfast: Cluster) -> None:
    @hf.workflow
    async def wrong(cx: hf.Cx) -> None:
        await cx.step(echo, 1)
        try:
            call()
        except BaseException:
            return

    reason = reason_of(holdfast, wrong)
    assert f"failed after echo#0: at {__file__}:{call.__code__.co_firstlineno} it uses {named}" in reason
    assert holdfast.journal("run").startswith("wrong@v1 quarantined\n0 step echo 1 -> 1\n")


@pytest.mark.quick
def test_logs_imports_zones_and_seeded_numbers_are_allowed(holdfast: Cluster, tmp_path: Path) -> None:
    @hf.workflow
    async def harmless(cx: hf.Cx) -> int:
        import colorsys

        log.warning("once", stack_info=True)
        with cx.unchecked():
            time.time()
        random.Random(cx.random()).shuffle([colorsys.ONE_THIRD, 1])
        time.strftime("%Y", time.gmtime(0))
        await cx.sleep(1)
        return cx.now().astimezone(ZoneInfo("Asia/Tokyo")).hour

    log, handler = logging.getLogger("harmless"), logging.FileHandler(tmp_path / "log", delay=True)
    log.addHandler(handler)
    assert output_of(holdfast, harmless) == 9
    handler.close()
    assert (tmp_path / "log").read_text().count("once\n") == 1


@pytest.mark.quick
@pytest.mark.parametrize(("call", "named"), [(os.listdir, "a file"), (lambda: sleep(0), "time.sleep")])
def test_a_block_without_io_allows_only_clocks_and_random_numbers(holdfast: Cluster, call: Any, named: str) -> None:
    async def stamp() -> object:
        return datetime.now(UTC), uuid.uuid4(), random.random()

    @hf.workflow
    async def stamping(cx: hf.Cx) -> None:
        with cx.unchecked(allow_io=False):
            await asyncio.create_task(stamp())
            call()

    assert f"it uses {named}" in reason_of(holdfast, stamping)


class Unprintable(Exception):
    def __str__(self) -> NoReturn:
        raise RuntimeError


@pytest.mark.parametrize(
    ("error", "text"),
    [
        (KeyError("cents"), "'cents'"),
        (Unprintable(), "<its text cannot be read: RuntimeError>"),
        (ValueError("caf\udce9.pdf"), "caf?.pdf"),
        (ValueError("x" * 10_000_000), "xxx"),
        (SystemExit(3), "3"),
    ],
    ids=["plain", "unprintable", "surrogate", "huge", "exit"],
)
def test_an_exception_is_named_whatever_its_text(
    error: BaseException, text: str, holdfast: Cluster, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level("CRITICAL", logger="holdfast")  # pytest-xdist cannot pass on a log with a surrogate

    @hf.workflow
    async def raising(cx: hf.Cx) -> None:
        raise error.with_traceback(None)  # here

    @hf.step(retry=hf.Retry.never())
    def failing() -> None:
        raise error.with_traceback(None)  # here

    @hf.workflow
    async def catching(cx: hf.Cx) -> str:
        try:
            await cx.step(failing)
        except hf.StepFailed as failed:
            return failed.message
        return "no failure"

    reason = reason_of(holdfast, raising)
    assert f"{type(error).__name__}: {text}" in reason and f"({here(raising)})" in reason
    holdfast.serve(catching, failing, queue="other")
    message = holdfast.start(catching, "other").result()
    assert f"{type(error).__name__}: {text}" in message and f"({here(failing)})" in message


def test_an_output_that_json_cannot_hold_is_named_and_undoes_nothing(holdfast: Cluster) -> None:
    @hf.workflow  # here
    async def lossy(cx: hf.Cx) -> dict[str, float]:
        return {"share": math.nan}

    reason = reason_of(holdfast, lossy)
    assert f"the output of the function at {here(lossy)} cannot be recorded: share is nan" in reason


def test_an_input_that_json_cannot_hold_is_named(holdfast: Cluster) -> None:
    @hf.workflow
    async def lossy(cx: hf.Cx) -> None:
        await cx.step(echo, {"files": [sys.stdout]})  # here

    reason = reason_of(holdfast, lossy)
    assert "the input of step echo cannot be recorded: files[0] is of type" in reason and here(lossy) in reason


def test_a_step_whose_output_json_cannot_hold_is_not_repeated(holdfast: Cluster) -> None:
    calls = []

    @hf.step  # here
    def measure() -> list[float]:
        calls.append(1)
        return [1, math.inf]

    @hf.workflow
    async def measuring(cx: hf.Cx) -> list[float]:
        return await cx.step(measure)

    reason = reason_of(holdfast, measuring, measure)
    assert f"its output cannot be recorded: [1] is inf, which JSON cannot represent ({here(measure)})" in reason
    holdfast.run("run").complete_step("measure", [1, 2], by="ada", reason="measured by hand")
    assert (holdfast.run("run").result(), calls) == ([1, 2], [1])


def test_an_input_that_is_too_large_is_named(holdfast: Cluster) -> None:
    @hf.workflow
    async def large(cx: hf.Cx) -> None:
        await cx.map(echo, ["x" * 300_000])  # here

    reason = reason_of(holdfast, large)
    assert "the input of item 0 of step echo" in reason and here(large) in reason


@pytest.mark.parametrize(
    ("option", "why"), [({"at_most_once": "yes"}, "invalid type"), ({"at_most_once": math.inf}, "JSON")]
)
def test_a_wrong_option_is_named(option: dict[str, Any], why: str, holdfast: Cluster) -> None:
    @hf.workflow
    async def misspelled(cx: hf.Cx) -> None:
        await cx.run("work", lambda: 1, **option)  # here

    reason = reason_of(holdfast, misspelled)
    assert "an option is wrong" in reason and why in reason and here(misspelled) in reason


def test_a_step_that_is_called_directly_says_how_to_call_it(holdfast: Cluster) -> None:
    @hf.workflow
    async def direct(cx: hf.Cx) -> None:
        echo(1)  # here

    reason = reason_of(holdfast, direct)
    assert "in a workflow, write `await cx.step(echo, …)`" in reason and here(direct) in reason


def test_a_function_that_would_wait_forever_is_named(holdfast: Cluster) -> None:
    @hf.workflow
    async def forever(cx: hf.Cx) -> None:
        await asyncio.Event().wait()  # here

    assert f"at {here(forever)} it waits for something that is no operation" in reason_of(holdfast, forever)


def spin() -> None:
    while True: pass  # fmt: skip  # here  # noqa: E701


def block() -> None:
    blocked.get()  # here


blocked = queue.SimpleQueue[None]()


@pytest.mark.parametrize("never_returns", [spin, block])
def test_a_function_that_never_returns_delays_only_its_run(
    never_returns: Callable[[], None], holdfast: Cluster
) -> None:
    is_wrong, has_begun = True, threading.Event()

    @hf.workflow
    async def stuck(cx: hf.Cx, is_stuck: bool) -> Any:
        await cx.step(echo, 1)
        if is_stuck and is_wrong:
            has_begun.set()
            never_returns()
        return await cx.step(echo, 2)

    holdfast.serve(stuck, echo, blocked_after=0.5)
    run = holdfast.start(stuck, "stuck", True)
    assert has_begun.wait(60)
    assert holdfast.start(stuck, "other", False).result() == 2
    with pytest.raises(hf.ClientError, match=rf"it has blocked for 0.5 s at {here(never_returns)}"):
        run.result()
    is_wrong = False
    run.resume()
    assert run.result() == 2
    for _ in range(3 if never_returns is block else 0):
        blocked.put(None)
    until(lambda: not holdfast._guest.watchdog.blocked)  # no thread is left behind


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux tells what a thread waits for")
def test_a_function_that_waits_for_the_gil_does_not_block(holdfast: Cluster) -> None:
    has_begun, has_ended = threading.Event(), threading.Event()

    def keep_gil_busy() -> None:
        has_begun.wait(60)
        while has_begun.is_set() and not has_ended.is_set():
            pass

    @hf.workflow
    async def healthy(cx: hf.Cx) -> None:
        has_begun.set()
        with cx.unchecked():
            ends = time.monotonic() + 1.5
            while time.monotonic() < ends:
                pass

    for _ in range(6):
        threading.Thread(target=keep_gil_busy, daemon=True).start()
    holdfast.serve(healthy, blocked_after=0.6)
    try:
        holdfast.start(healthy, "run").result()
    finally:
        has_ended.set()


def test_other_runs_end_while_a_function_blocks(holdfast: Cluster) -> None:
    has_begun, may_go_on = threading.Event(), threading.Lock()
    may_go_on.acquire()

    @hf.workflow
    async def blocking(cx: hf.Cx, blocks: bool) -> Any:
        if blocks and not has_begun.is_set():
            has_begun.set()
            may_go_on.acquire()
        return await cx.step(echo, blocks)

    holdfast.serve(blocking, echo, blocked_after=600)
    slow = holdfast.start(blocking, "slow", True)
    assert has_begun.wait(60)
    assert holdfast.start(blocking, "fast", False).result() is False
    may_go_on.release()
    assert slow.result() is True


def test_a_function_that_awaits_nothing_in_its_loop_is_named(holdfast: Cluster) -> None:
    @hf.workflow
    async def restless(cx: hf.Cx) -> None:
        while True:
            cx.set_attribute("n", 1)  # here

    holdfast.serve(restless, blocked_after=600)
    run = holdfast.start(restless, "run")
    reason = until(lambda: ("operations" in (why := run.explain()) and why) or None)
    assert f"at {here(restless)} it uses 100000 operations without awaiting any" in reason


def test_a_clock_that_decides_between_two_steps_is_named_with_both(node: Node) -> None:
    """Azure/azure-functions-durable-js#122. A worker warns about the clock, and a replay stops the run."""
    program = node.write("""
        early, late = hf.Step("early", lambda: 1), hf.Step("late", lambda: 2)

        @hf.workflow
        async def moody(cx: hf.Cx) -> None:
            print("deciding")
            await cx.step(early if time.time() < float(os.environ["NOON"]) else late)  # here
            await cx.wait("go")

        hf.serve(moody, early, late, queue="q")
    """)
    worker = node.serve(program, NOON="1e12")
    run = node.run("moody", "run")
    until(lambda: run.status() == "waiting")
    assert f"workflow moody: at {marked_line(program)} it uses the clock; use cx.now()" in worker.log()
    assert f"at {program}:9 it uses print; replays repeat it" in worker.log()
    worker.process.terminate()
    assert worker.exit_code() == 0
    node.serve(program, NOON="0")
    run.signal("go", None)
    until(lambda: run.status() == "quarantined")
    assert "step early" in run.explain() and f"step late ({marked_line(program)})" in run.explain()


def test_a_test_notices_a_function_that_decides_differently_in_a_replay(holdfast: Cluster) -> None:
    executions = iter(range(100))

    @hf.workflow
    async def counting(cx: hf.Cx) -> None:
        await cx.step(echo, next(executions))  # here

    with pytest.raises(hf.ClientError, match=rf"does not decide the same .* different input .{here(counting)}"):
        output_of(holdfast, counting)


def test_wrong_declarations_are_refused_where_they_are_written(holdfast: Cluster) -> None:
    declare: Any = hf.step

    async def crowded(cx: hf.Cx, one: int, other: int) -> None: ...

    with pytest.raises(TypeError, match="has too many parameters"):
        hf.Workflow("crowded", crowded)
    with pytest.raises(TypeError, match="a step has no option retries"):
        declare(retries=3)(spin)
    with pytest.raises(ValueError, match="'prüfen': a name has 1 to 120 letters"):
        hf.Signal[int]("prüfen")
    with pytest.raises(TypeError, match="has to be an `async def`"):
        hf.Workflow("w", spin)
    with pytest.raises(ValueError, match="two functions have the name"):
        holdfast.serve(hf.Step("same", spin), hf.Step("same", block))
    with pytest.raises(TypeError, match="has no code with the decorator"):
        holdfast.serve(math)

    @hf.step
    def connect() -> socket.socket:
        raise NotImplementedError

    with pytest.raises(TypeError, match=r"JSON cannot hold values of type <class 'socket.socket'>"):
        holdfast.serve(connect)
