"""The answers to calls of this program, for a thread or for a task."""

import asyncio
from collections import deque
from concurrent.futures import Future
from contextlib import suppress
from typing import Any


class Answer(Future[Any]):
    """The answer to one call. Nothing cancels it, because the thread that reads will set it."""

    def __init__(self, id: int) -> None:
        super().__init__()
        self.id = id
        self.set_running_or_notify_cancel()


class AsyncAnswer:
    """The answer for a task, which awaits `future`. Once it is set, it waits in `arrived` for `deliver`."""

    def __init__(self, id: int, arrived: "deque[AsyncAnswer]") -> None:
        self.id = id
        self.future: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        self._arrived = arrived
        self._result: object = None
        self._error: BaseException | None = None

    def set_result(self, result: object) -> None:
        self._result = result
        self._arrived.append(self)

    def set_exception(self, error: BaseException) -> None:
        self._error = error
        self._arrived.append(self)


def deliver(arrived: deque[AsyncAnswer]) -> None:
    """Waking an event loop is a system call, so the answers that have arrived together share one."""
    by_loop: dict[asyncio.AbstractEventLoop, list[AsyncAnswer]] = {}
    with suppress(IndexError):  # after the end of a host, several threads deliver its errors
        while arrived:
            answer = arrived.popleft()
            by_loop.setdefault(answer.future.get_loop(), []).append(answer)
    for loop, answers in by_loop.items():
        with suppress(RuntimeError):  # the program has closed its loop
            loop.call_soon_threadsafe(_set_futures, answers)


def _set_futures(answers: list[AsyncAnswer]) -> None:
    for answer in answers:
        if answer.future.cancelled():
            continue
        if answer._error is None:
            answer.future.set_result(answer._result)
        else:
            answer.future.set_exception(answer._error)
