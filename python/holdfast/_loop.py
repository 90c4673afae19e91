"""`Loop`: the event loop of one workflow function. It has no clock, no thread and no I/O, so it is deterministic."""

import asyncio
import zlib
from abc import abstractmethod
from collections import deque
from collections.abc import Callable
from contextvars import Context
from itertools import count
from typing import Any, Generic, NoReturn

from ._values import T


class Future(asyncio.Future[T], Generic[T]):
    """`asyncio.wait` and `TaskGroup` go through sets, whose order would otherwise follow the addresses of futures."""

    def __init__(self, loop: "Loop") -> None:
        self._number = next(loop.numbers)
        super().__init__(loop=loop)

    def __hash__(self) -> int:
        return self._number


class Task(asyncio.Task[Any]):
    def __init__(self, coroutine: Any, loop: "Loop", **options: Any) -> None:
        self._number = next(loop.numbers)
        super().__init__(coroutine, loop=loop, **options)

    def __hash__(self) -> int:
        return self._number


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
        self._ready: deque[asyncio.Handle] = deque()
        self._idle: list[asyncio.Future[None]] = []

    @abstractmethod
    def start_timer(self, seconds: float) -> asyncio.Future[Any]: ...

    @abstractmethod
    def refuse(self, what: str, advice: str = "move it into a step") -> NoReturn: ...

    def drain(self, is_over: Callable[[], object]) -> None:
        """Runs callbacks until all tasks wait."""
        while (self._ready or self._idle) and not is_over():
            if not self._ready:
                if not (idle := self._idle.pop()).done():
                    idle.set_result(None)
            elif not (handle := self._ready.popleft()).cancelled():
                handle._run()

    def idle(self) -> asyncio.Future[None]:
        """Is done once the tasks that were started before it have got as far as they can."""
        self._idle.append(Future(self))
        return self._idle[-1]

    def call_soon(self, callback: Any, *args: Any, context: Context | None = None) -> asyncio.Handle:  # type: ignore[override]
        self._ready.append(handle := asyncio.Handle(callback, args, self, context))
        return handle

    def call_later(self, delay: float, callback: Any, *args: Any, context: Context | None = None) -> Timer:  # type: ignore[override]
        timer = Timer(delay, callback, args, self, context)
        timer.operation = self.start_timer(delay) if delay > 0 else self.idle()

        def fire(operation: asyncio.Future[Any]) -> None:
            if not (operation.cancelled() or operation.exception()):
                self._ready.append(timer)

        timer.operation.add_done_callback(fire)
        return timer

    def call_at(self, when: float, callback: Any, *args: Any, context: Context | None = None) -> Timer:  # type: ignore[override]
        return self.call_later(when - self.time(), callback, *args, context=context)

    def _timer_handle_cancelled(self, _: asyncio.TimerHandle) -> None:
        """`Timer.cancel` has withdrawn the operation."""

    def create_future(self) -> asyncio.Future[Any]:
        return Future(self)

    def create_task(self, coro: Any, *, name: str | None = None, context: Context | None = None, **_: Any) -> Task:
        task = Task(coro, self, name=name, context=context)
        self.tasks[task] = None
        task.add_done_callback(self._forget)
        return task

    def _forget(self, task: asyncio.Task[Any]) -> None:
        del self.tasks[task]
        if task._log_traceback:  # type: ignore[truthy-bool,unused-ignore]  # `exception()` would count as reading it
            self.failed_tasks.append(task)

    def get_debug(self) -> bool:
        return False

    def is_running(self) -> bool:
        return True

    def is_closed(self) -> bool:
        return False


def _refusing(name: str) -> Callable[..., NoReturn]:
    return lambda loop, *_, **__: loop.refuse(f"the event loop for {name}")


# The other methods of an event loop are for threads, sockets and processes.
for _name in vars(asyncio.AbstractEventLoop).keys() - vars(Loop).keys() - {"time", "call_exception_handler"}:
    if not _name.startswith("_"):
        setattr(Loop, _name, _refusing(_name))
