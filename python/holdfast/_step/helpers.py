"""`Helpers`: the threads and processes that work for an attempt. Cancelling its task stops none of them."""

import asyncio
import gc
import os
import sys
import threading
from collections import deque
from collections.abc import Callable
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from contextlib import suppress
from functools import partial, update_wrapper
from importlib import import_module
from typing import Any

from .._context import current_attempt
from .._host.pipe import Pipe
from .._inputs import T
from .processes import CAN_END_PROCESSES, end_processes, note_process
from .thread_locals import collect_after

# The threads of a pool end when it is dropped.
_idle_pools = deque[ThreadPoolExecutor](maxlen=16)
os.register_at_fork(after_in_child=_idle_pools.clear)


class UncountedExecutor(Executor):
    """An executor whose owner decides for which of its calls the attempt waits."""


class Helpers:
    def __init__(self) -> None:
        self.is_closed = False
        self.threads: set[int] = set()
        self.processes: list[asyncio.SubprocessTransport] = []
        self.killed: set[int] = set()
        """The processes that the step has killed itself, which ends none of their descendants."""
        self._lock = threading.Lock()
        self._calls: set[Future[Any]] = set()
        self._on_end: Callable[[], None] | None = None
        self._pool: ThreadPoolExecutor | None = None

    def own_pool(self) -> ThreadPoolExecutor:
        """As large as the default one of asyncio, but no other attempt takes its threads."""
        if self._pool is None:
            try:
                self._pool = _idle_pools.pop()
            except IndexError:
                self._pool = ThreadPoolExecutor(thread_name_prefix="holdfast")
        return self._pool

    def in_thread(self, call: Callable[..., T], *arguments: Any) -> T:
        self.threads.add(threading.get_ident())
        try:
            return call(*arguments)
        finally:
            self.threads.discard(threading.get_ident())

    def add(self, call: Future[Any]) -> None:
        self._calls.add(call)
        call.add_done_callback(self._remove)

    def _remove(self, call: Future[Any]) -> None:
        with self._lock:
            self._calls.discard(call)
            on_end = None if self._calls else self._on_end
        if on_end:
            on_end()

    def end_abandoned_processes(self, pipe: Pipe, attempt: int) -> None:
        abandoned = [process for process in self.processes if _is_abandoned(process)]
        if not CAN_END_PROCESSES:
            for process in abandoned:
                with suppress(OSError):
                    process.kill()
        elif abandoned:
            self.add(end_processes(pipe, attempt, [process.get_pid() for process in abandoned]))

    def end_killed_processes(self, pipe: Pipe, attempt: int, on_end: Callable[[], None]) -> None:
        """Call this after the last thread, which may kill a process as it ends."""
        pids = self.killed.union(process.get_pid() for process in self.processes if _is_killed(process))
        if not pids or not CAN_END_PROCESSES:
            return on_end()
        end_processes(pipe, attempt, list(pids)).add_done_callback(lambda _: on_end())

    def after_last(self, on_end: Callable[[], None], *, has_failed: bool) -> None:
        """Calls the function now, or when the last call of an executor has ended."""
        end = partial(self._release_pool, on_end, has_failed=has_failed) if self._pool else on_end
        with self._lock:
            self.is_closed = True
            if self._calls:
                self._on_end = end
                return
        end()

    def _release_pool(self, on_end: Callable[[], None], *, has_failed: bool) -> None:
        pool, self._pool = self.own_pool(), None
        if has_failed:
            pool.shutdown(wait=False)
            collect_after(pool.shutdown)
        else:
            _idle_pools.append(pool)
        on_end()


def _is_killed(process: asyncio.SubprocessTransport) -> bool:
    return (process.get_returncode() or 0) < 0


def _is_abandoned(process: asyncio.SubprocessTransport) -> bool:
    """One whose input is still open may be a server that other attempts use, such as the driver of a browser."""
    input = process.get_pipe_transport(0)
    return process.get_returncode() is None and (input is None or input.is_closing())


def count_helpers_of_attempts(loop: asyncio.AbstractEventLoop) -> None:
    """Makes the executor calls and the subprocesses of a step a part of its attempt. Those of other code stay."""
    if "run_in_executor" not in vars(loop):
        vars(loop).update(
            run_in_executor=partial(_run_in_executor, loop, loop.run_in_executor),
            subprocess_exec=partial(_start_process, loop.subprocess_exec),
            subprocess_shell=partial(_start_process, loop.subprocess_shell),
        )
    # Starlette and FastAPI have the threads of anyio.
    to_thread: Any = "anyio" in sys.modules and import_module("anyio.to_thread")
    if to_thread and not isinstance(to_thread.run_sync, partial):
        to_thread.run_sync = update_wrapper(partial(_run_in_anyio, to_thread.run_sync), to_thread.run_sync)


def _run_in_executor(
    loop: asyncio.AbstractEventLoop, original: Any, executor: Executor | None, func: Callable[..., Any], *args: Any
) -> Any:
    attempt = current_attempt.get()
    if attempt and isinstance(executor, ThreadPoolExecutor | None):
        func = partial(attempt._helpers.in_thread, attempt._django.run_in, executor, func)
    # A task may outlive its attempt.
    if not attempt or attempt._helpers.is_closed or isinstance(executor, UncountedExecutor):
        return original(executor, func, *args)
    call = (executor or _chosen_by_program(loop) or attempt._helpers.own_pool()).submit(func, *args)
    attempt._helpers.add(call)
    return asyncio.wrap_future(call, loop=loop)


async def _run_in_anyio(original: Any, func: Callable[..., Any], *args: Any, **options: Any) -> Any:
    attempt = current_attempt.get()
    if not attempt or attempt._helpers.is_closed or options.get("abandon_on_cancel"):
        return await original(func, *args, **options)
    call = Future[None]()

    def run() -> Any:
        if not call.set_running_or_notify_cancel():
            return None
        try:
            return attempt._helpers.in_thread(func, *args)
        finally:
            call.set_result(None)

    attempt._helpers.add(call)
    try:
        return await original(run, **options)
    finally:
        call.cancel()  # only if it has not begun


def _chosen_by_program(loop: asyncio.AbstractEventLoop) -> Executor | None:
    """No event loop has a public way to read what `set_default_executor` has set."""
    if isinstance(loop, asyncio.BaseEventLoop):
        executor = getattr(loop, "_default_executor", None)
    else:  # uvloop keeps it in a field of C, and its older versions give their own executor no name
        executors = (field for field in gc.get_referents(loop) if isinstance(field, Executor))
        executor = next((one for one in executors if not _has_no_options(one)), None)
    return None if getattr(executor, "_thread_name_prefix", "") in ("asyncio", "uvloop") else executor


def _has_no_options(executor: Executor) -> bool:
    return (
        type(executor) is ThreadPoolExecutor
        and executor._thread_name_prefix.startswith("ThreadPoolExecutor-")  # type: ignore[union-attr]
        and executor._max_workers == ThreadPoolExecutor()._max_workers
        and getattr(executor, "_initializer", None) is None
    )


async def _start_process(original: Any, *args: Any, **options: Any) -> Any:
    transport, protocol = await original(*args, **options)
    if (attempt := current_attempt.get()) and not options.get("start_new_session"):
        note_process(transport.get_pid())  # uvloop does not use `Popen`
        running_or_killed = [
            one for one in attempt._helpers.processes if one.get_returncode() is None or _is_killed(one)
        ]
        attempt._helpers.processes = [*running_or_killed, transport]
    return transport, protocol
