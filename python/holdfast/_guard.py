"""Finds calls that a workflow function must not make, while it makes them, and keeps replays out of the log.

There is no sandbox. I/O, threads and `time.sleep` are always refused. Finding clocks and random numbers slows every
call down, so tests and checks refuse them, and a worker only warns about them in the first runs of each workflow.
"""

from __future__ import annotations

import asyncio
import logging
import random
import sys
import threading
import time
import traceback
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from datetime import date
from functools import cache
from types import FrameType
from typing import TYPE_CHECKING, Any

from ._places import place_of

if TYPE_CHECKING:
    from ._attempt import Attempt
    from ._function import Function

log = logging.getLogger("holdfast")
current_attempt: ContextVar[Attempt | None] = ContextVar("holdfast_attempt", default=None)
_warn_once = cache(log.warning)
_is_unchecked = ContextVar("holdfast_unchecked", default=False)

_FORBIDDEN = {
    **dict.fromkeys(["open", "os.listdir", "os.scandir", "os.remove", "os.rename", "os.mkdir"], "a file"),
    **dict.fromkeys(["socket.connect", "socket.getaddrinfo", "socket.gethostbyname", "socket.sendto"], "the network"),
    **dict.fromkeys(["socket.bind", "http.client.send", "urllib.Request", "smtplib.send"], "the network"),
    **dict.fromkeys(["subprocess.Popen", "os.system", "os.fork", "os.posix_spawn", "os.exec"], "another process"),
    **dict.fromkeys(["_thread.start_new_thread", "_thread.start_joinable_thread"], "a thread"),
    "sqlite3.connect": "a database",
    "builtins.input": "the keyboard",
}
_CLOCKS = {"time", "time_ns", "monotonic", "monotonic_ns", "perf_counter", "perf_counter_ns", "now", "utcnow", "today"}
DEBUGGERS = {"bdb", "pdb", "pydevd", "_pydevd_bundle"}
# What these modules and destructors do cannot change what the function decides.
_HARMLESS = {"importlib", "logging", "linecache", "warnings", "zoneinfo", "weakref", "coverage", ".__del__"} | DEBUGGERS
_SLEEP_ADVICE = "use `await asyncio.sleep(…)`"
_sleep, _as_completed = time.sleep, asyncio.as_completed


class _Thread(threading.local):
    function: Function | None = None


_thread = _Thread()


@contextmanager
def running(function: Function) -> Iterator[None]:
    """This thread executes the function."""
    earlier = sys.getprofile()
    _thread.function = function
    asyncio._set_running_loop(function)
    if function.start["findings"]:
        sys.setprofile(_on_call)
    try:
        yield
    finally:
        if function.start["findings"]:
            sys.setprofile(earlier)
        asyncio._set_running_loop(None)
        _thread.function = None


@contextmanager
def unchecked() -> Iterator[None]:
    token = _is_unchecked.set(True)
    try:
        yield
    finally:
        _is_unchecked.reset(token)


def is_inside(frame: FrameType, names: set[str]) -> bool:
    stack = (caller for caller, _ in traceback.walk_stack(frame))
    return any(names & {f.f_globals.get("__name__", "").partition(".")[0], f.f_code.co_qualname[-8:]} for f in stack)


def _checked_function() -> Function | None:
    """The function that makes the present call, unless the call is allowed."""
    is_allowed = _thread.function is None or _is_unchecked.get() or is_inside(sys._getframe(1), _HARMLESS)
    return None if is_allowed else _thread.function


def refuse_in_workflow(what: str, advice: str = "move it into a step") -> None:
    if function := _checked_function():
        function.refuse(what, advice)


def _on_audit(event: str, arguments: tuple[object, ...]) -> None:
    if event in _FORBIDDEN and _thread.function and "/zoneinfo/" not in str(arguments[:1]):
        refuse_in_workflow(f"{_FORBIDDEN[event]} ({event})")


def _on_call(_: FrameType, event: str, called: Any) -> None:
    if event != "c_call":
        return
    owner, name = getattr(called, "__self__", None), called.__name__
    if called is _sleep:
        return refuse_in_workflow("time.sleep", _SLEEP_ADVICE)
    if name == "start_new_thread":  # Python 3.11 does not report it to audit hooks
        return refuse_in_workflow("a thread")
    if name in _CLOCKS and (owner is time or (isinstance(owner, type) and issubclass(owner, date))):
        what, advice = "the clock", "use cx.now()"
    elif owner is random._inst or name in ("urandom", "getrandom"):  # type: ignore[attr-defined,unused-ignore]
        what, advice = "a random number", "use cx.random() or cx.uuid()"
    elif called is print:
        what, advice = "print", "replays repeat it, so use logging"
    else:
        return
    if function := _checked_function():
        if function.start["findings"] == "refuse" and called is not print:
            function.refuse(what, advice)
        _warn_once(f"workflow {function.start['workflow']}: at {place_of()} it uses {what}; {advice}")


def _guarded_sleep(seconds: float, /) -> None:
    refuse_in_workflow("time.sleep", _SLEEP_ADVICE)
    _sleep(seconds)


def _as_completed_in_order(fs: Iterable[Any], *, timeout: float | None = None) -> Any:
    """The original starts coroutines in the order of a set."""
    if _thread.function:
        fs = [asyncio.ensure_future(awaitable) for awaitable in dict.fromkeys(fs)]
    return _as_completed(fs, timeout=timeout)


@cache
def install() -> None:
    """Changes the process once. Outside of workflows and steps, everything works as before."""
    create_record = logging.getLogRecordFactory()

    def create_named_record(*args: Any, **kwargs: Any) -> logging.LogRecord:
        record, function, attempt = create_record(*args, **kwargs), _thread.function, current_attempt.get()
        for name, field in {"run": "run_id", "step": "step", "item": "item", "attempt": "number"}.items():
            vars(record)[f"holdfast_{name}"] = getattr(function or attempt, field, None)
        if function and function.is_silent and record.name != log.name:
            record.levelno = -1  # no handler takes it
        return record

    logging.setLogRecordFactory(create_named_record)
    sys.addaudithook(_on_audit)
    # Like the original, it must not become a method if a class has it as an attribute.
    vars(time)["sleep"], vars(asyncio)["as_completed"] = staticmethod(_guarded_sleep), _as_completed_in_order
