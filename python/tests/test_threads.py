"""Plays the host to test which threads read, execute turns and write, and what goes on if one of them blocks."""

import asyncio
import json
import math
import os
import queue
import select
import subprocess
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from types import SimpleNamespace
from typing import Any

import pytest

import holdfast as hf
from holdfast._host.pipe import LENGTH_BYTES, Pipe
from holdfast._worker import turn_queue
from holdfast._worker.guest import Guest
from holdfast._worker.registry import Registry
from support import PATIENCE_S, until
from turns import START

READER = "holdfast-pipe"
LINES = hf.Stream[str]("lines")

gate = queue.SimpleQueue[None]()
attempts = queue.SimpleQueue[hf.Attempt]()


@hf.workflow
async def name_thread(cx: hf.Cx, wait_s: float) -> str:
    if wait_s == PATIENCE_S:
        gate.get()
    elif wait_s:
        select.select([], [], [], wait_s)
    return threading.current_thread().name


@hf.step
def work(blocks: bool, attempt: hf.Attempt) -> str:
    attempts.put(attempt)
    if blocks:
        gate.get()
    return threading.current_thread().name


@hf.step
async def work_in_loop(blocks: bool) -> None:
    if blocks:
        gate.get()


class Host:
    """Stands in for the process. Its calls have the ids 1, 2 and so on."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.from_guest, stdin = self._open_pipe()
        stdout, self.to_guest = self._open_pipe()
        self._ids = count(1)
        process = SimpleNamespace(stdin=stdin, stdout=stdout, kill=self.to_guest.close, wait=lambda: 0)
        with monkeypatch.context() as patch:
            patch.setattr(subprocess, "Popen", lambda *_, **__: process)
            patch.setattr(Pipe, "_greet", lambda pipe: pipe._calls.clear())
            self.pipe = Pipe(has_codec=False)
        self.guest = Guest(self.pipe)
        self.guest.registries.append(
            Registry((name_thread, work, work_in_loop), "q", {"blocked_after": 600}, has_codec=False)
        )

    @staticmethod
    def _open_pipe() -> tuple[Any, Any]:
        reading, writing = os.pipe()
        return os.fdopen(reading, "rb", 0), os.fdopen(writing, "wb", 0)

    def call(self, *calls: object) -> None:
        """The guest gets these calls with one read."""
        bodies = [json.dumps({"id": next(self._ids), "call": call}).encode() for call in calls]
        self.to_guest.write(b"".join(len(body).to_bytes(LENGTH_BYTES, "big") + body for body in bodies))

    def has_frame(self, within_s: float) -> bool:
        return bool(select.select([self.from_guest], [], [], within_s)[0])

    def _read(self, size: int) -> bytes:
        data = b""
        while len(data) < size:
            assert self.has_frame(PATIENCE_S)
            data += self.from_guest.read(size - len(data))
        return data

    def answers(self, number: int) -> dict[int, Any]:
        found: dict[int, Any] = {}
        ends = time.monotonic() + PATIENCE_S
        while len(found) < number:
            assert time.monotonic() < ends, found
            frame = json.loads(self._read(int.from_bytes(self._read(LENGTH_BYTES), "big")))
            if "call" not in frame:
                found[frame["id"]] = frame["answer"]
        return found

    def thread_of_turn(self, wait_s: float = 0) -> str:
        self.call(turn(wait_s))
        [[action]] = self.answers(1).values()
        return str(json.loads(action["do"]["complete"]["output"]))


_functions = count()


def turn(wait_s: float = 0) -> object:
    start = {**START, "workflow": name_thread.name, "input": str(wait_s)}
    return {"turn": {"function": next(_functions), "event": {"start": start}, "now_ms": 0, "recorded": 0}}


def blocking_turn() -> object:
    return turn(PATIENCE_S)


def lease_end_ms(seconds: float) -> int:
    return int((time.clock_gettime(time.CLOCK_MONOTONIC) + seconds) * 1000)


def step(name: str, *, blocks: bool = False) -> object:
    attempt = {"run": "run", "item": None, "number": 1, "key": "key", "fence": "1", "lease_end_ms": lease_end_ms(600)}
    return {"step": {"worker": 0, "name": name, "input": json.dumps(blocks), **attempt}}


@pytest.fixture
def host(monkeypatch: pytest.MonkeyPatch) -> Iterator[Host]:
    monkeypatch.setitem(globals(), "gate", queue.SimpleQueue())
    monkeypatch.setitem(globals(), "attempts", queue.SimpleQueue())
    host = Host(monkeypatch)
    yield host
    for _ in range(10):
        gate.put(None)
    host.pipe.kill()
    host.pipe.ended.result(PATIENCE_S)
    until(lambda: not host.guest.watchdog.turns and not host.guest.running_steps)
    host.from_guest.close()


@pytest.fixture
def one_reader(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(turn_queue, "NEW_READER_AFTER_S", math.inf)


@pytest.mark.usefixtures("one_reader")
def test_the_thread_that_reads_executes_a_turn_but_no_step(host: Host) -> None:
    assert host.thread_of_turn() == READER
    host.call(step("work"))
    assert host.answers(1) == {2: '"holdfast"'}


def test_turns_steps_pings_and_renewals_continue_while_turns_block(host: Host) -> None:
    host.call(step("work", blocks=True), blocking_turn(), blocking_turn(), turn(), step("work_in_loop"))
    assert host.answers(2).keys() == {4, 5}
    host.call({"renew": {"attempt": 1, "lease_end_ms": lease_end_ms(6000)}}, {"ping": {}}, turn())
    assert host.answers(2).keys() == {7, 8}
    assert attempts.get(timeout=PATIENCE_S).lease_remaining() > 600
    for _ in range(3):
        gate.put(None)
    assert host.answers(3).keys() == {1, 2, 3}
    assert host.thread_of_turn()


def test_the_end_of_the_host_is_noticed_while_a_turn_blocks(host: Host) -> None:
    host.call(blocking_turn())
    host.pipe.kill()
    assert host.pipe.ended.result(PATIENCE_S) == 0


@pytest.mark.usefixtures("one_reader")
def test_after_a_turn_that_has_waited_turns_use_the_pool_for_a_while(host: Host) -> None:
    until(lambda: host.thread_of_turn(wait_s=0.005) != READER)
    assert any(host.thread_of_turn() == READER for _ in range(2000))


@pytest.mark.usefixtures("one_reader")
def test_a_result_leaves_even_if_the_next_turn_or_step_blocks(host: Host) -> None:
    host.call(step("work_in_loop"), step("work_in_loop", blocks=True))
    assert host.answers(1).keys() == {1}
    host.call(turn(), blocking_turn())
    assert host.answers(1).keys() == {3}


def test_an_answer_has_left_the_process_before_its_thread_continues(host: Host) -> None:
    with host.pipe._writer._lock:  # no other thread can write
        host.pipe.answer(1, {"answer": "done"})
        assert host.has_frame(within_s=0)


def test_a_call_of_the_main_thread_takes_no_lock_in_which_a_signal_handler_could_wait(host: Host) -> None:
    has_lock, has_called = threading.Event(), threading.Event()

    def keep_lock() -> bool:
        with host.pipe._writer._lock:
            has_lock.set()
            return has_called.wait(PATIENCE_S)

    with ThreadPoolExecutor() as pool:
        kept = pool.submit(keep_lock)
        has_lock.wait()
        host.pipe.call({"clock": {}})
        has_called.set()
        assert kept.result()
    assert host.has_frame(within_s=PATIENCE_S)


def test_frames_of_all_sizes_and_threads_arrive_whole_and_in_their_order(host: Host) -> None:
    sizes = [10, 200_000, 4000, 5000, 10] * 3

    def answer_all(first_id: int) -> None:
        for id, size in enumerate(sizes, first_id):
            host.pipe.answer(id, {"answer": "x" * size})

    for first_id in (100, 200):
        threading.Thread(target=answer_all, args=[first_id]).start()
    answer_all(0)
    answers = host.answers(3 * len(sizes))
    for sender in range(3):
        assert [len(text) for id, text in answers.items() if id // 100 == sender] == sizes


def test_a_task_that_waits_for_an_answer_learns_that_the_host_has_ended(host: Host) -> None:
    async def main() -> None:
        for _ in ("before the end", "after it"):
            answer = host.pipe.call_async({"clock": {}})
            host.pipe.kill()
            with pytest.raises(hf.HostError):
                await asyncio.wait_for(answer.future, PATIENCE_S)

    asyncio.run(main())


def test_the_first_piece_is_refused_after_the_end_of_its_attempt(host: Host) -> None:
    host.call(step("work"))
    host.answers(1)
    attempt = attempts.get()
    with pytest.raises(hf.Stopped):
        attempt.emit(LINES, "late")
    assert attempt._helpers.is_closed


def test_the_first_piece_is_refused_after_a_stop(host: Host) -> None:
    host.call(step("work", blocks=True))
    attempt = attempts.get(timeout=PATIENCE_S)
    host.call({"stop": {"attempt": 1}}, {"ping": {}})
    host.answers(1)
    with pytest.raises(hf.Stopped):
        attempt.emit(LINES, "late")
