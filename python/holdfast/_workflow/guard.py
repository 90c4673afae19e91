"""Finds calls that a workflow function must not make, while it makes them.

There is no sandbox. I/O and processes are always refused. Finding clocks and random numbers slows every call down, so
tests and checks refuse them, and a worker only warns about them in the first runs of each workflow.
"""

from __future__ import annotations

import asyncio
import dis
import gc
import inspect
import os
import random
import socket
import sys
import threading
import time
import traceback
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from datetime import date
from functools import cache
from itertools import count
from types import FrameType
from typing import TYPE_CHECKING, Any, NamedTuple

from .._context import log, this_thread
from .._inputs import T, Ts
from .._source_lines import is_in_program, source_line_of
from .._values.hints import has_own_method
from .as_completed import keep_order_in_as_completed

if TYPE_CHECKING:
    from .function import Function


class Finding(NamedTuple):
    what: str
    advice: str = "move it into a step"


_CLOCK = Finding("the clock", "use cx.now()")
_CHANCE = Finding("a random number", "use cx.random() or cx.uuid()")
_LOCAL_TIME = Finding("the time zone of the machine", "use cx.now() and a ZoneInfo")
_FILE_STATUS = Finding("a file (stat)")
_PRINT = Finding("print", "replays repeat it, so use logging")
_SLEEP = Finding("time.sleep", "use `await asyncio.sleep(…)`")
_THREAD = Finding("a thread")
_OPEN_CONNECTION = Finding("a connection", "replays repeat what it sends, so move it into a step")
_ENVIRONMENT = Finding(
    "an environment variable", "a replay on another worker may get another value, so read it in a step"
)
# These get only a warning, also in tests. A connection may carry metrics, and a table or a variable may never change.
_TOLERATED = (_PRINT, _OPEN_CONNECTION, _ENVIRONMENT)

_FORBIDDEN_EVENTS = {
    **dict.fromkeys(["open", "os.listdir", "os.scandir", "os.remove", "os.rename", "os.mkdir"], "a file"),
    **dict.fromkeys(["socket.connect", "socket.getaddrinfo", "socket.gethostbyname", "socket.sendto"], "the network"),
    **dict.fromkeys(["socket.bind", "http.client.send", "urllib.Request", "smtplib.send"], "the network"),
    **dict.fromkeys(["subprocess.Popen", "os.system", "os.fork", "os.posix_spawn", "os.exec"], "another process"),
    **dict.fromkeys(["_thread.start_new_thread", "_thread.start_joinable_thread"], "a thread"),
    "sqlite3.connect": "a database",
    "builtins.input": "the keyboard",
}
_IN_MODULE_TIME = {
    **dict.fromkeys(["time", "time_ns", "monotonic", "monotonic_ns", "perf_counter", "perf_counter_ns"], _CLOCK),
    **dict.fromkeys(["clock_gettime", "clock_gettime_ns", "process_time", "process_time_ns"], _CLOCK),
    **dict.fromkeys(["localtime", "ctime", "mktime"], _LOCAL_TIME),
    "sleep": _SLEEP,
}
# These read the clock unless a call has this many arguments.
_ARGUMENTS_WITH_TIME = {"gmtime": 1, "localtime": 1, "ctime": 1, "asctime": 1, "strftime": 2}
_IN_MODULE_OS = {
    **dict.fromkeys(["urandom", "getrandom"], _CHANCE),
    **dict.fromkeys(["stat", "lstat", "access"], _FILE_STATUS),
}

DEBUGGERS = frozenset({"bdb", "pdb", "pydevd", "_pydevd_bundle"})
# What these modules do cannot change what the function decides.
_HARMLESS = DEBUGGERS | {"importlib", "linecache", "traceback", "warnings", "weakref", "zoneinfo", "coverage"}
_HARMLESS |= {"logging", "loguru", "structlog", "opentelemetry", "sentry_sdk"}

_FIRST_CALLS = 50_000

_warn_once = cache(log.warning)
_is_unchecked = ContextVar("holdfast_unchecked", default=False)
_allows_clocks = ContextVar("holdfast_allows_clocks", default=False)
_changing_profiler = threading.RLock()


def _set_profiler(profiler: Callable[[FrameType, str, Any], object] | None) -> None:
    """Python 3.11 raises if two threads do this at once, and it can switch threads in the audit hook of the call."""
    with _changing_profiler:
        sys.setprofile(profiler)


def run_as(function: Function, call: Callable[[*Ts], T], *arguments: *Ts, is_replayed: bool = False) -> T:
    """Makes a call that executes the function. `is_replayed` says that a worker has executed this part of it before."""
    is_watched = function.findings == "refuse" or (function.findings == "warn" and not is_replayed)
    earlier_profiler = sys.getprofile()
    earlier_finalizer = sys.get_asyncgen_hooks().finalizer
    this_thread.function = function
    asyncio._set_running_loop(function)
    sys.set_asyncgen_hooks(finalizer=function.close_generator)
    if is_watched:
        _set_profiler(_on_call)
    try:
        return call(*arguments)
    finally:
        if is_watched:
            _set_profiler(earlier_profiler)
        sys.set_asyncgen_hooks(finalizer=earlier_finalizer)
        asyncio._set_running_loop(None)
        this_thread.function = None


@contextmanager
def unchecked() -> Iterator[None]:
    token = _is_unchecked.set(True)
    try:
        yield
    finally:
        _is_unchecked.reset(token)


@contextmanager
def allowing_clocks() -> Iterator[None]:
    """Allows clocks and random numbers. I/O is still refused."""
    token = _allows_clocks.set(True)
    try:
        yield
    finally:
        _allows_clocks.reset(token)


class unwatched:
    """Like `unchecked`, for a block that awaits nothing. Its calls are as fast as outside of a workflow."""

    def __enter__(self) -> None:
        self._is_watched = sys.getprofile() is _on_call
        if self._is_watched:
            _set_profiler(None)
        self._token = _is_unchecked.set(True)

    def __exit__(self, *_: object) -> None:
        _is_unchecked.reset(self._token)
        if self._is_watched:
            _set_profiler(_on_call)


@contextmanager
def watching_first_calls() -> Iterator[None]:
    """Looks for clocks only at the beginning of a block that repeats the same calls, and awaits nothing."""
    if sys.getprofile() is not _on_call:
        yield
        return
    calls = count()

    def on_call(frame: FrameType, event: str, called: Any) -> None:
        if next(calls) >= _FIRST_CALLS:
            _set_profiler(None)
        _on_call(frame, event, called)

    _set_profiler(on_call)
    try:
        yield
    finally:
        _set_profiler(_on_call)


def is_inside(frame: FrameType, packages: frozenset[str]) -> bool:
    """A coroutine does not count, because it may be a decorator around the whole workflow function."""
    for caller, _ in traceback.walk_stack(frame):
        package = caller.f_globals.get("__name__", "").partition(".")[0]
        if package in packages and not caller.f_code.co_flags & inspect.CO_COROUTINE:
            return True
    return False


def _checked_function() -> Function | None:
    """The function that makes the present call, unless the call is allowed."""
    if this_thread.function is None or _is_unchecked.get():
        return None
    frame = sys._getframe(1)
    return None if _is_in_garbage_collector(frame) or is_inside(frame, _HARMLESS) else this_thread.function


def _is_in_garbage_collector(frame: FrameType) -> bool:
    """It calls destructors, and the callbacks with which profilers and test libraries measure it, on any thread."""
    callbacks = [getattr(callback, "__code__", None) for callback in gc.callbacks]
    stack = (caller.f_code for caller, _ in traceback.walk_stack(frame))
    return any(code.co_name == "__del__" or code in callbacks for code in stack)


def refuse_in_workflow(what: str, advice: str = "move it into a step") -> None:
    if function := _checked_function():
        function.refuse(what, advice)


def _on_audit(event: str, arguments: tuple[object, ...]) -> None:
    if event in _FORBIDDEN_EVENTS and this_thread.function and "/zoneinfo/" not in str(arguments[:1]):
        refuse_in_workflow(f"{_FORBIDDEN_EVENTS[event]} ({event})")
    elif event == "time.sleep":  # since Python 3.13
        refuse_in_workflow(*_SLEEP)


def _on_call(frame: FrameType, event: str, called: Any) -> None:
    # Python calls this four times for each call, so the usual events leave first.
    if event != "c_call" and (event != "call" or frame.f_code.co_name not in _WATCHED_NAMES):
        return
    finding = _finding_of(frame, event, called)
    if finding is None or (finding in (_CLOCK, _CHANCE, _LOCAL_TIME) and _allows_clocks.get()):
        return
    if (function := _checked_function()) is None:
        return
    if finding in (_SLEEP, _THREAD) or (function.findings == "refuse" and finding not in _TOLERATED):
        function.refuse(*finding)
    _warn_once(f"workflow {function.workflow}: at {source_line_of()} it uses {finding.what}; {finding.advice}")


def _finding_of(frame: FrameType, event: str, called: Any) -> Finding | None:
    if event == "c_call":
        return _finding_of_builtin(frame, called)
    if event != "call":
        return None
    code = frame.f_code
    if code.co_name in _QUERIES:
        return _OPEN_CONNECTION if _is_of_database(frame.f_locals.get("self")) else None
    if code is _GET_VARIABLE_CODE:
        return _ENVIRONMENT if _is_called_by_program(frame) else None
    if code is _SEED_CODE:
        return _CHANCE if frame.f_locals["a"] is None else None
    return _CHANCE if code is _UUID1_CODE else None


_SEED_CODE = random.Random.seed.__code__
_UUID1_CODE = uuid.uuid1.__code__
_GET_VARIABLE_CODE = os._Environ.__getitem__.__code__
_QUERIES = frozenset({"execute", "executemany", "executescript"})
_WATCHED_NAMES = _QUERIES | {_SEED_CODE.co_name, _UUID1_CODE.co_name, _GET_VARIABLE_CODE.co_name}
_MODULES_OF_ENVIRON = ("os", "collections.abc", "_collections_abc")
_POSIX = sys.modules[os.name]


def _finding_of_builtin(caller: FrameType, called: Any) -> Finding | None:
    owner, name = getattr(called, "__self__", None), called.__name__
    if owner is time:
        lacks_time = _count_arguments(caller) < _ARGUMENTS_WITH_TIME.get(name, 0)
        return _CLOCK if lacks_time else _IN_MODULE_TIME.get(name)
    if owner is _POSIX:
        return _IN_MODULE_OS.get(name)
    if owner is random._inst:  # type: ignore[attr-defined,unused-ignore]
        return _CHANCE
    if name in ("now", "utcnow", "today") and isinstance(owner, type) and issubclass(owner, date):
        return _CLOCK
    if name == "start_new_thread":  # Python 3.11 does not report it to audit hooks
        return _THREAD
    if (name in _QUERIES and _is_of_database(owner)) or (name in ("send", "sendall", "write") and _is_network(owner)):
        return _OPEN_CONNECTION
    return _PRINT if called is print else None


def _is_called_by_program(frame: FrameType) -> bool:
    """Libraries read their own settings from the environment, so only `os.getenv` and the like may be in between."""
    callers = (caller for caller, _ in traceback.walk_stack(frame))
    return is_in_program(next(one for one in callers if one.f_globals.get("__name__") not in _MODULES_OF_ENVIRON))


def _is_of_database(owner: object) -> bool:
    """Whether it is a cursor or a connection of the DB-API. No audit hook sees the I/O of most drivers."""
    return any(callable(getattr(type(owner), method, None)) for method in ("fetchone", "cursor"))


def _is_network(owner: object) -> bool:
    """Event loops wake each other through Unix sockets."""
    is_plain = isinstance(owner, socket.socket) and owner.family in (socket.AF_INET, socket.AF_INET6)
    return is_plain or type(owner).__name__ == "_SSLSocket"


def _count_arguments(caller: FrameType) -> float:
    """A profiler does not get the arguments of a builtin function, but the instruction of the call has their number."""
    operation, count = caller.f_code.co_code[caller.f_lasti : caller.f_lasti + 2]
    return count if dis.opname[operation] in ("CALL", "PRECALL") else float("inf")


def may_vary(create: Callable[[], object]) -> bool:
    """Calls a function twice, and returns whether it reads a clock or a random number, or returns different values."""
    findings = []
    earlier_profiler = sys.getprofile()
    _set_profiler(lambda frame, event, called: findings.append(_finding_of(frame, event, called)))
    try:
        first, second = create(), create()
    finally:
        _set_profiler(earlier_profiler)
    is_comparable = has_own_method(type(first), "__eq__")
    return _CLOCK in findings or _CHANCE in findings or (is_comparable and bool(first != second))


@cache
def install() -> None:
    """Changes the process once. Outside of workflows, everything works as before."""
    sys.addaudithook(_on_audit)
    keep_order_in_as_completed()
