"""Makes `asyncio.as_completed` begin its coroutines in their order, and not in that of a set, in workflows."""

import asyncio
from collections.abc import Iterable
from types import FunctionType
from typing import Any

from .._context import this_thread


def keep_order_in_as_completed() -> None:
    """Changes the code of the function itself, because programs have imported it by its name before."""
    function: Any = asyncio.tasks.as_completed
    original = FunctionType(function.__code__, function.__globals__, function.__name__)
    original.__kwdefaults__ = function.__kwdefaults__

    def in_order(fs: Iterable[Any], timeout: float | None) -> Any:
        if this_thread.function:
            fs = [asyncio.ensure_future(awaitable) for awaitable in dict.fromkeys(fs)]
        return original(fs, timeout=timeout)

    # It gets the globals of asyncio, so it can reach this module only through a default.
    def as_completed(fs: Iterable[Any], *, timeout: float | None = None, _in_order: Any = None) -> Any:
        return _in_order(fs, timeout)

    function.__wrapped__ = original  # for `inspect.signature`
    function.__kwdefaults__ = {"timeout": None, "_in_order": in_order}
    function.__code__ = as_completed.__code__
