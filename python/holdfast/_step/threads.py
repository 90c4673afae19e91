"""The threads that execute `def` steps, slow turns and other jobs that may block."""

from __future__ import annotations

import asyncio
import contextvars
import os
import threading
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from functools import cache, cached_property
from typing import NoReturn

from .._errors import Dropped
from .._inputs import T
from .django import close_connections_of_thread
from .helpers import count_helpers_of_attempts
from .thread_locals import collect_after

_IDLE_THREAD_ENDS_S = 60


def pause(seconds: float) -> None:
    """Tests of programs replace `time.sleep`."""
    threading.Event().wait(seconds)


def retire_thread() -> NoReturn:
    """Ends a job together with its thread, whose thread-local values must not reach the next job."""
    collect_after(threading.current_thread().join)
    raise Dropped


class Threads:
    """Executes jobs. No job waits for another one, which may be blocked.

    Invariant: while a job is queued, a thread is on its way to the queue. That one gets the interpreter as soon as the
    others wait or compute for long. Until then they take job after job, which saves a change of threads for each.
    """

    def __init__(self) -> None:
        self._jobs = deque[Callable[[], None]]()
        self._lock = threading.Lock()
        self._idle: list[threading.Lock] = []
        """A thread without a job waits for its own lock."""
        self._on_their_way = 0

    def submit(self, job: Callable[[], None]) -> None:
        self._jobs.append(job)
        if not self._on_their_way:
            self._add_thread()

    def _add_thread(self) -> None:
        with self._lock:
            self._on_their_way += 1
            if self._idle:
                return self._idle.pop().release()
        try:
            threading.Thread(target=self._work, name="holdfast", daemon=True).start()
        except RuntimeError:  # the system has no more threads
            with self._lock:
                self._on_their_way -= 1
            raise

    def _work(self) -> None:
        woken = threading.Lock()
        woken.acquire()
        with suppress(Dropped):  # the watchdog has given up on this thread, or an attempt has failed in it
            self._take_jobs()
            while self._wait_for_jobs(woken):
                self._take_jobs()
        close_connections_of_thread()

    def _take_jobs(self) -> None:
        with self._lock:
            self._on_their_way -= 1
        job = self._next_job()
        if self._jobs:
            self._add_threads_for_queue()
        while job:
            contextvars.Context().run(job)
            job = self._next_job()

    def _add_threads_for_queue(self) -> None:
        """If all jobs block, the number of threads doubles with each round."""
        with suppress(RuntimeError):
            for _ in range(min(len(self._jobs) - self._on_their_way, 2)):
                self._add_thread()

    def _next_job(self) -> Callable[[], None] | None:
        try:
            return self._jobs.popleft()
        except IndexError:
            return None

    def _wait_for_jobs(self, woken: threading.Lock) -> bool:
        """Returns False if this thread is not needed any more."""
        with self._lock:
            self._idle.append(woken)
        if woken.acquire(timeout=_IDLE_THREAD_ENDS_S):
            return True
        with self._lock:
            if woken in self._idle:
                self._idle.remove(woken)
                return False
        return woken.acquire()

    @cached_property
    def loop(self) -> asyncio.AbstractEventLoop:
        """The event loop of async steps, unless a worker has that of the program."""
        loop = asyncio.new_event_loop()
        count_helpers_of_attempts(loop)
        threading.Thread(target=loop.run_forever, name="holdfast", daemon=True).start()
        return loop


@cache
def threads() -> Threads:
    return Threads()


# A fork has none of the threads of its parent.
os.register_at_fork(after_in_child=threads.cache_clear)


async def in_thread(call: Callable[[], T]) -> T:
    """Like `asyncio.to_thread`, without taking one of the few threads that the event loop has for the program."""
    result = Future[T]()
    result.set_running_or_notify_cancel()

    def job() -> None:
        try:
            result.set_result(call())
        except BaseException as error:
            result.set_exception(error)

    threads().submit(job)
    return await asyncio.wrap_future(result)
