"""Makes the threads of `def` tools a part of their attempt."""

import asyncio
from collections.abc import AsyncIterator, Callable
from concurrent.futures import Future
from contextlib import asynccontextmanager
from typing import Any

from pydantic_ai import Agent

from .._step.helpers import UncountedExecutor
from .._step.threads import retire_thread, threads


class _ThreadsOfAttempt(UncountedExecutor):
    def __init__(self) -> None:
        self.calls: list[Future[Any]] = []

    def submit(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        call = Future[Any]()

        def job() -> None:
            if call.set_running_or_notify_cancel():
                try:
                    call.set_result(function(*args, **kwargs))
                except BaseException as error:
                    call.set_exception(error)
                    retire_thread()

        threads().submit(job)
        self.calls.append(call)
        return call


@asynccontextmanager
async def owning_threads() -> AsyncIterator[None]:
    """An attempt that is stopped ends only with its threads, so that the next one does not run beside them.

    The `timeout` of a tool in Pydantic AI stops no attempt, and abandons the thread as it does without Holdfast.
    """
    executor = _ThreadsOfAttempt()
    try:
        with Agent.using_thread_executor(executor):
            yield
    except asyncio.CancelledError:
        await asyncio.gather(*map(asyncio.wrap_future, executor.calls), return_exceptions=True)
        raise
