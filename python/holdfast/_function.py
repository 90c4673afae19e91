"""`Function`: one execution of a workflow function. In each turn it gets an event, and answers with its requests."""

import asyncio
import contextvars
import threading
from collections import deque
from collections.abc import Callable, Coroutine
from contextlib import suppress
from itertools import count
from typing import Any, Generic, NoReturn

from . import _guard
from ._errors import Cancelled, ChildFailed, Dropped, Fail, StepFailed, WaitFailed, WaitTimedOut
from ._loop import Future, Loop
from ._names import Step
from ._places import describe, place_of, place_of_coroutine, text_of
from ._values import BadValue, T, decode, encode, ms

Request = dict[str, Any]

# How often the tasks of a function that is dropped are cancelled. Each may catch it.
CANCELS_MAX = 20
# The host has the same limit.
REQUESTS_MAX = 100_000


class Operation(Future[T], Generic[T]):
    """A request that has an outcome. Cancelling it, or a task that awaits it, withdraws the request."""

    def __init__(self, function: "Function", action: Any, at: str, what: str = "", output: Any = Any) -> None:
        super().__init__(function)
        self._function, self._at, self._what, self._output = function, at, what, output
        self._kind = next(iter(action))
        self._op = function.request(action, at)
        function.open[self._op] = self

    def cancel(self, msg: Any = None) -> bool:
        if self._function.open.pop(self._op, None):
            self._function.withdraw(self._op, self._at)
        return super().cancel(msg)

    def _read(self, outcome: dict[str, Any]) -> Any:
        if "items" in outcome:
            return [self._read(item) for item in outcome["items"]]
        if "done" in outcome:
            return decode(outcome["done"], self._output)
        failed = outcome["failed"]
        code, message = failed["code"], failed["message"]
        error: Fail
        if self._kind == "wait":
            error = (WaitTimedOut if code == "TIMED_OUT" else WaitFailed)(code, f"wait for {self._what}: {message}")
        elif self._kind == "child":
            error = ChildFailed(code, f"child run {failed['run']}: {message}")
            error.run = failed["run"]
        else:
            error = StepFailed(code, f"{self._what}: {message}")
            error.step, error.attempts, error.item = self._what, failed["attempts"], failed["item"]
        return error


class Function(Loop):
    def __init__(self, start: dict[str, Any], main: Callable[["Function"], Coroutine[Any, Any, None]]) -> None:
        super().__init__(start["run"])
        self.start, self.run_id, self._main = start, start["run"], main
        self.open: dict[int, Operation[Any]] = {}
        self.closures: dict[int, Step[Any, Any]] = {}
        self.patches: dict[str, bool] = {}
        self.values: dict[str, deque[str | None]] = {}
        self.recorded = self.now_ms = 0
        self.is_silent = self.is_over = False
        self.broken: str | None = None
        self._ops, self.in_turn = count(1), threading.Lock()
        self._requests: list[Request] = []
        self._cancelled: str | None = None
        self._time: float | None = None

    def turn(self, turn: dict[str, Any] | None) -> list[Request]:
        """Shows the function an event, or drops it without one. If it is `broken` then, its requests do not count."""
        if turn and not self.is_over:
            self._show(turn)
        if self.is_over or not turn:
            self._drop()
        return self._requests

    def _show(self, turn: dict[str, Any]) -> None:
        self.recorded, self.now_ms, self._time, self._requests = turn["recorded"], turn["now_ms"], None, []
        self.is_silent = self.recorded > 0 or self.start["is_check"]
        if "values" in turn:
            self.values = {name: deque(values) for name, values in turn["values"].items()}
        [(kind, event)] = turn["event"].items()
        with _guard.running(self):
            if kind == "start":
                self._task = self.create_task(self._execute(), context=contextvars.Context())
            elif kind == "cancel":
                self._cancel(event)
            elif event["op"] in self.open:
                self._end_operation(event)
            self.drain(lambda: self.is_over)
            if not (self.is_over or self.open):
                place = place_of_coroutine(self._task.get_coro())
                self.break_with(f"at {place} it waits for something that is no operation of cx, and would wait forever")

    async def _execute(self) -> None:
        try:
            await self._main(self)
        except BaseException as error:
            causes = _leaves(error)
            bug = next((cause for cause in causes if not isinstance(cause, Fail)), None)
            if isinstance(bug, asyncio.CancelledError) and self._cancelled is not None:
                self.end({"fail": {"code": "CANCELLED", "message": self._cancelled}})
            elif bug is not None:
                self.break_with(describe(bug), bug)
            elif isinstance(fail := causes[0], Fail):
                self.end({"fail": {"code": text_of(fail.code), "message": text_of(fail.message)}})

    def _end_operation(self, event: dict[str, Any]) -> None:
        operation = self.open[event["op"]]
        if self._cancelled is not None and "failed" in event:
            return self._cancel(self._cancelled, operation)
        try:
            outcome = operation._read(event)
        except BadValue as cause:
            if operation._kind == "wait":
                return self._requests.append({"op": event["op"], "at": operation._at, "do": {"unreadable": str(cause)}})
            why = f"the output of {operation._what} at {operation._at} is of another type: {cause}"
            return self.break_with(f"{why}; register code that can read it, then resume the run")
        del self.open[event["op"]]
        self.closures.pop(event["op"], None)
        (operation.set_exception if "failed" in event else operation.set_result)(outcome)

    def _cancel(self, reason: str, late: Operation[Any] | None = None) -> None:
        """Cancels all tasks, or only what awaits an operation that was requested after the cancellation."""
        self._cancelled = reason
        for operation in [late] if late else list(self.open.values()):
            del self.open[operation._op]
            operation.set_exception(Cancelled(reason))
        if not late or not late._what:  # no task awaits a timer of asyncio directly
            for task in list(self.tasks):
                task.cancel(reason)

    def request(self, action: object, at: str) -> int:
        """Adds a request that becomes an entry of the journal, and returns its number."""
        if self.is_over or asyncio._get_running_loop() is not self:
            raise Dropped if self.is_over else RuntimeError("only the workflow function itself can use its cx")
        if len(self._requests) >= REQUESTS_MAX:
            self.refuse(f"{REQUESTS_MAX} operations without awaiting any", "await one in each round of its loop")
        self.recorded -= 1
        self._requests.append({"op": (op := next(self._ops)), "at": at, "do": action})
        return op

    def withdraw(self, op: int, at: str) -> None:
        if self._requests and "withdraw" in self._requests[-1]["do"]:
            self._requests[-1]["do"]["withdraw"].append(op)
        elif not self.is_over:
            self.request({"withdraw": [op]}, at)

    def record(self, name: str, create: Callable[[], int | bool]) -> Any:
        """Returns the value that the journal has, or records a new one."""
        known = self.values.get(f"cx.{name}")
        with _guard.unchecked():
            text = (known and known.popleft()) or encode(create())
        self.request({"record": [name, text]}, place_of())
        return decode(text, Any)

    def end(self, action: object, at: str = "") -> None:
        if not self.is_over:
            self._requests.append({"at": at, "do": action})
        self.is_over = True

    def break_with(self, why: str, error: BaseException | None = None) -> None:
        """Ends the function without its run: the node retries it, and then quarantines it with this text."""
        if not self.is_over:
            self.broken = why
            if error:
                _guard.log.error("the workflow function of run %s has raised", self.run_id, exc_info=error)
        self.is_over = True

    def refuse(self, what: str, advice: str = "move it into a step") -> NoReturn:
        self.break_with(f"at {place_of()} it uses {what}; {advice}")
        raise Dropped

    def _drop(self) -> None:
        """Unwinds all tasks on this thread. Their `finally` blocks cannot request anything."""
        unread = [task.exception() for task in self.failed_tasks if task._log_traceback]
        if errors := [error for error in unread if error and not isinstance(error, Dropped) and not self.is_silent]:
            texts = (text_of(error) if isinstance(error, Fail) else describe(error) for error in errors)
            _guard.log.warning("run %s has not awaited tasks that have failed: %s", self.run_id, "; ".join(texts))
        self.is_over = self.is_silent = True
        self.open.clear()
        with _guard.running(self):
            for _ in range(CANCELS_MAX):
                for task in list(self.tasks):
                    task.cancel()
                with suppress(SystemExit, KeyboardInterrupt, Dropped):
                    self.drain(lambda: False)
                if not self.tasks:
                    break
        self.failed_tasks.clear()

    def start_timer(self, seconds: float) -> asyncio.Future[Any]:
        return Operation(self, {"sleep": ms(seconds)}, place_of())

    def time(self) -> float:
        if self._time is None:
            self._time = self.record("now", lambda: self.now_ms) / 1000
        return self._time

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Gets the errors of callbacks. What the garbage collector reports here, `_drop` has reported before."""
        if "handle" in context:
            self.break_with(describe(context["exception"]), context["exception"])


def _leaves(error: BaseException) -> list[BaseException]:
    if isinstance(error, BaseExceptionGroup):
        return [leaf for part in error.exceptions for leaf in _leaves(part)]
    return [error]
