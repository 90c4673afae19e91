"""`Loop`: the event loop of one workflow function. It has no clock, no thread and no I/O, so it is deterministic.

Invariant: a function makes the same requests in the same order on every version of Python.
"""

import asyncio
import sys
import zlib
from abc import abstractmethod
from collections import deque
from collections.abc import Callable
from contextvars import Context
from itertools import count
from types import FrameType
from typing import Any, Generic, NoReturn

from .._inputs import T
from .losers import Losers, Watched

_WAIT_FOR = asyncio.wait_for.__code__
_TIMEOUT = asyncio.timeout.__code__


class Future(asyncio.Future[T], Generic[T]):
    """`asyncio.wait` and `TaskGroup` go through sets, whose order would otherwise follow the addresses of futures."""

    def __init__(self, loop: "Loop") -> None:
        self._number = next(loop.numbers)
        self._workflow_loop = loop
        super().__init__(loop=loop)

    def __hash__(self) -> int:
        return self._number


class Task(Watched[Any], asyncio.Task[Any]):
    def __init__(self, coroutine: Any, loop: "Loop", **options: Any) -> None:
        self._number = next(loop.numbers)
        self._workflow_loop = loop
        super().__init__(coroutine, loop=loop, **options)

    def __hash__(self) -> int:
        return self._number

    def cancel(self, msg: Any = None) -> bool:
        if not sys._getframe(1).f_globals.get("__name__", "").startswith("anyio."):
            return super().cancel(msg)
        # Anyio goes through a set of its scopes, in the order of their addresses.
        ready = self._workflow_loop._ready
        earlier = len(ready)
        is_cancelled = super().cancel(msg)
        wakeups = [ready.pop() for _ in range(len(ready) - earlier)]
        self._workflow_loop._cancelled_by_anyio.append((self._number, wakeups[::-1]))
        return is_cancelled


class Timer(asyncio.TimerHandle):
    operation: asyncio.Future[Any]

    def cancel(self) -> None:
        self.operation.cancel()
        super().cancel()


class Loop(asyncio.AbstractEventLoop):
    def __init__(self, run_id: str) -> None:
        # Asyncio has one set of all tasks, which would be slow if each loop had the same numbers.
        self.numbers = count(zlib.crc32(run_id.encode()))
        # Holding the tasks keeps the garbage collector from running their `finally` blocks on some other thread.
        self.tasks: dict[asyncio.Task[Any], None] = {}
        self.failed_tasks: list[asyncio.Task[Any]] = []
        self.losers = Losers()
        self._ready: deque[asyncio.Handle] = deque()
        self._idle: list[asyncio.Future[None]] = []
        self._cancelled_by_anyio: list[tuple[int, list[asyncio.Handle]]] = []
        self._is_in_portable_wait_for = False

    @abstractmethod
    def start_timer(self, seconds: float) -> asyncio.Future[Any]: ...

    @abstractmethod
    def recorded_time(self) -> float: ...

    @abstractmethod
    def has_format(self, name: str) -> bool: ...

    @abstractmethod
    def refuse(self, what: str, advice: str = "move it into a step") -> NoReturn: ...

    def drain(self, is_over: Callable[[], object]) -> None:
        """Runs callbacks until all tasks wait."""
        while (self._ready or self._idle or self._cancelled_by_anyio) and not is_over():
            if self._cancelled_by_anyio:
                for _, wakeups in sorted(self._cancelled_by_anyio, key=lambda cancelled: cancelled[0]):
                    self._ready.extend(wakeups)
                self._cancelled_by_anyio.clear()
            elif self._ready:
                handle = self._ready.popleft()
                if not handle.cancelled():
                    handle._run()
            elif not (idle := self._idle.pop()).done():
                idle.set_result(None)

    def idle(self) -> asyncio.Future[None]:
        """Is done once the tasks that were started before it have got as far as they can."""
        self._idle.append(Future(self))
        return self._idle[-1]

    def call_soon(self, callback: Any, *args: Any, context: Context | None = None) -> asyncio.Handle:  # type: ignore[override]
        handle = asyncio.Handle(callback, args, self, context)
        self._ready.append(handle)
        return handle

    def call_later(self, delay: float, callback: Any, *args: Any, context: Context | None = None) -> Timer:  # type: ignore[override]
        if sys._getframe(1).f_code is _WAIT_FOR:  # Python 3.11
            self._is_in_portable_wait_for = self.has_format("wait_for")
        timer = Timer(delay, callback, args, self, context)
        timer.operation = self.start_timer(delay) if delay > 0 else self.idle()

        def fire(operation: asyncio.Future[Any]) -> None:
            if not (operation.cancelled() or operation.exception()):
                self._ready.append(timer)

        timer.operation.add_done_callback(fire)
        return timer

    def call_at(self, when: float, callback: Any, *args: Any, context: Context | None = None) -> Timer:  # type: ignore[override]
        return self.call_later(when - self._time_for(sys._getframe(1)), callback, *args, context=context)

    def time(self) -> float:
        return self._time_for(sys._getframe(1))

    def _time_for(self, caller: FrameType) -> float:
        """From Python 3.12 on, `wait_for` reads the time, but only to compute its timeout back from it."""
        frame: FrameType | None = caller
        while frame and frame.f_code.co_filename == _TIMEOUT.co_filename:
            frame = frame.f_back
        if frame is None or frame.f_code is not _WAIT_FOR:
            return self.recorded_time()
        if caller.f_code is _TIMEOUT:
            self._is_in_portable_wait_for = self.has_format("wait_for")
        return 0 if self._is_in_portable_wait_for else self.recorded_time()

    def _timer_handle_cancelled(self, _: asyncio.TimerHandle) -> None:
        """`Timer.cancel` has withdrawn the operation."""

    def create_future(self) -> asyncio.Future[Any]:
        return Future(self)

    def create_task(
        self, coro: Any, *, name: str | None = None, context: Context | None = None, eager_start: bool | None = None
    ) -> Task:
        options = {"eager_start": True} if eager_start and self.has_format("eager_start") else {}
        task = Task(coro, self, name=name, context=context, **options)
        self.tasks[task] = None
        asyncio.Task.add_done_callback(task, self._forget)  # saves each task a call in Python
        if sys.version_info < (3, 12) and self._is_in_portable_wait_for and _is_called_by_wait_for():
            # Later versions make no task, so the coroutine begins before all that are waiting for their turn.
            self._ready.rotate()
            self._is_in_portable_wait_for = False
        return task

    def _forget(self, task: asyncio.Task[Any]) -> None:
        del self.tasks[task]
        if task._log_traceback:  # type: ignore[truthy-bool,unused-ignore]  # `exception()` would count as reading it
            self.failed_tasks.append(task)

    def forget_last_task(self) -> bool:
        """Returns True if all that was left to run is the call of `_forget` for the only task."""
        if len(self.tasks) != 1 or len(self._ready) != 1 or self._idle or self._cancelled_by_anyio:
            return False
        [task] = self.tasks
        if not asyncio.Task.done(task):
            return False
        self._ready.clear()
        self._forget(task)
        return True

    def get_task_factory(self) -> None:
        return None

    def get_debug(self) -> bool:
        return False

    def is_running(self) -> bool:
        return True

    def is_closed(self) -> bool:
        return False


def _is_called_by_wait_for() -> bool:
    frame = sys._getframe(2)
    while frame.f_back and frame.f_code.co_name in ("ensure_future", "_ensure_future"):
        frame = frame.f_back
    return frame.f_code is _WAIT_FOR


def _refusing(name: str) -> Callable[..., NoReturn]:
    return lambda loop, *_, **__: loop.refuse(f"the event loop for {name}")


# The other methods of an event loop are for threads, sockets and processes.
for _name in vars(asyncio.AbstractEventLoop).keys() - vars(Loop).keys() - {"call_exception_handler"}:
    if not _name.startswith("_"):
        setattr(Loop, _name, _refusing(_name))
