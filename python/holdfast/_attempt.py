"""`Attempt`: one execution of a step, and what it can ask the host."""

import asyncio
import json
import os
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from typing import Any, get_origin

from ._errors import Fail, NotYet, Stopped, Throttled, TryAgain
from ._guard import current_attempt, log
from ._names import Step, Undo
from ._pipe import Pipe, error_frame
from ._places import describe, place_of, place_of_code, place_of_coroutine, text_of
from ._values import BadValue, Duration, T, decode, dumps, encode, ms

THROTTLED_BY_DEFAULT_MS = 60_000
_OUTCOMES = {"retry": "retryable", "fail": "terminal", "crashed": "panicked", "unreadable": "terminal"}


class Attempt:
    """What a step gets as its second parameter."""

    def __init__(self, pipe: Pipe, call: int, fields: dict[str, Any], on_end: Callable[[], object]) -> None:
        self.idempotency_key: str = fields["key"]
        """The same for all attempts of this step. Pass it to the API that you call."""
        self.fence: int = fields["fence"]
        """Grows with each attempt. A database can use it to refuse a late write."""
        self.number: int = fields["number"]
        """The first attempt has the number 1."""
        self.run_id: str = fields["run"]
        self.step: str = fields["name"]
        self.item: int | None = fields["item"]
        """The position of the item, if the step belongs to a map."""
        self._pipe, self._call, self._input, self._on_end = pipe, call, fields["input"], on_end
        self._is_stopped = False
        self._on_stop: list[Callable[[], object]] = []
        self._coroutine: Any = None
        self._thread = self._overdue_checks = 0
        self._renew(fields["lease_end_ms"])

    def check(self) -> None:
        """Raises `Stopped` if the attempt has to stop. Call it in a long `def` step. Async steps are cancelled."""
        while not (self._is_stopped or self.lease_remaining()):
            time.sleep(0.005)  # a renewal may wait in the pipe; otherwise the watchdog stops the attempt
        if self._is_stopped:
            raise Stopped

    def sleep(self, duration: Duration) -> None:
        """Sleeps in a `def` step, but raises `Stopped` as soon as the attempt has to stop."""
        stopped = threading.Event()
        self._on_stop.append(stopped.set)
        self.check()
        stopped.wait((ms(duration) or 0) / 1000)
        self._on_stop.remove(stopped.set)
        self.check()

    def lease_remaining(self) -> float:
        """The seconds for which the attempt may continue. They are renewed as long as the cluster answers."""
        return 0 if self._is_stopped else max(self._lease_left(), 0)

    def heartbeat(self, progress: object = None) -> None:
        """Shows that the attempt is alive, and records its progress for the next one. Raises `Stopped` like `check`."""
        self._ask({"heartbeat": encode(progress)})

    def progress(self, kind: type[T]) -> T | None:
        """The last progress of an earlier attempt."""
        with suppress(BadValue):  # it is only a shortcut
            return self._read("progress", kind)
        return None

    def save(self, value: object) -> None:
        """Saves a value of up to 16 KiB for the next attempts, and returns once it is committed."""
        self._ask(_saving(value))

    async def save_async(self, value: object) -> None:
        """`save` for async steps."""
        await asyncio.wrap_future(self._pipe.call({"attempt": [self._call, _saving(value)]}))

    def saved(self, kind: type[T]) -> T | None:
        """The last value that this attempt or an earlier one has saved."""
        return self._read("saved", kind)

    def saved_by_step(self, kind: type[T]) -> T | None:
        """In an undo: what its step has saved, unless the step has an output."""
        return self._read("saved_by_step", kind)

    def output_of_step(self, kind: type[T]) -> T | None:
        """In an undo: the output of its step as another type, for example that of an older version."""
        return self._read("output_of_step", kind)

    def traceparent(self) -> str:
        """The header with which requests join the trace of the run."""
        return str(self._ask("traceparent"))

    def _ask(self, question: object) -> Any:
        return self._pipe.ask({"attempt": [self._call, question]})

    def _read(self, question: str, kind: type[T]) -> T | None:
        text = self._ask(question)
        return None if text is None else decode(text, kind)

    def _lease_left(self) -> float:
        return self._lease_end_ms / 1000 - time.clock_gettime(time.CLOCK_MONOTONIC)

    def _renew(self, lease_end_ms: int) -> None:
        self._lease_end_ms = lease_end_ms
        if self._lease_left() > 0:
            self._overdue_checks = 0

    def _stop(self) -> None:
        was_stopped, self._is_stopped = self._is_stopped, True
        for stop in [] if was_stopped else list(self._on_stop):
            stop()

    def _place(self) -> str:
        if self._coroutine and not self._coroutine.cr_running:
            return place_of_coroutine(self._coroutine)
        return place_of(sys._current_frames().get(self._thread))

    def _call_function(self, step: Step[Any, Any], function: Callable[..., Any]) -> Any:
        self._thread, self._function, process = threading.get_ident(), function, os.getpid()
        current_attempt.set(self)
        self.check()
        try:
            return function(*step._arguments(_read_input(self._input, step._types[0]), self))
        finally:
            if os.getpid() != process:
                log.error("a fork of step %s at %s ends here; use os._exit", step.name, place_of_code(function))
                os._exit(1)

    def _execute(self, step: Step[Any, Any], function: Callable[..., Any], loop: Callable[[], Any]) -> None:
        try:
            output = self._call_function(step, function)
        except BaseException as error:
            return self._answer(error=error)
        # A lambda or a decorator around an async function returns a coroutine.
        self._execute_on(loop(), lambda: output) if asyncio.iscoroutine(output) else self._answer(output)

    def _execute_on(self, loop: asyncio.AbstractEventLoop, begin: Callable[[], Any]) -> None:
        async def execute() -> None:
            task: Any = asyncio.current_task()
            self._on_stop.append(lambda: loop.call_soon_threadsafe(task.cancel))
            try:
                self.check()
                self._coroutine = begin()
                self._answer(await self._coroutine)
            except BaseException as error:
                self._answer(error=error)

        loop.call_soon_threadsafe(loop.create_task, execute())

    def _answer(self, output: object = None, error: BaseException | None = None) -> None:
        try:
            answer: dict[str, Any] = self._explain(error) if error is not None else {"answer": encode(output)}
        except Exception as cause:  # also that of a `to_json`, which must not repeat a step that is done
            why = f"{cause} ({place_of_code(self._function)})" if isinstance(cause, BadValue) else describe(cause)
            answer = error_frame("unrecorded" if error is None else "retry", why)
        kind = answer["error"]["kind"] if "error" in answer else "done"
        log.debug("%s", _OUTCOMES.get(kind, kind), exc_info=None if isinstance(error, Fail | TryAgain) else error)
        self._on_end()
        self._pipe.answer(self._call, answer)

    def _explain(self, error: BaseException) -> dict[str, Any]:
        if isinstance(error, Stopped) or (isinstance(error, asyncio.CancelledError) and self._is_stopped):
            return error_frame("stopped", "")
        if isinstance(error, _UnreadableInput):
            return error_frame("unreadable", str(error))
        if isinstance(error, Fail):
            return error_frame("fail", text_of(error.message), code=text_of(error.code))
        if isinstance(error, Throttled):
            after = THROTTLED_BY_DEFAULT_MS if (after := _delay_ms(error.after)) is None else after
            return error_frame("throttled", text_of(error), limit=text_of(error.limit), after_ms=after)
        if isinstance(error, TryAgain):
            kind = "not_yet" if isinstance(error, NotYet) else "retry"
            return error_frame(kind, text_of(error), after_ms=_delay_ms(error.after))
        return error_frame("retry" if isinstance(error, Exception) else "crashed", describe(error))


class _UnreadableInput(Exception):
    pass


def _read_input(text: str, hint: Any) -> Any:
    try:
        return decode(text, hint)
    except BadValue as cause:
        if get_origin(hint) is Undo and cause.path.startswith(".output"):
            # An older version of the step has recorded it. The undo has to run all the same.
            return _read_input(dumps({**json.loads(text), "output": None}), hint)
        raise _UnreadableInput(cause) from None


def _saving(value: object) -> dict[str, str]:
    try:
        return {"save": encode(value)}
    except BadValue as cause:  # a retry would begin the same work again
        raise Fail("NOT_SAVED", f"the saved value cannot be recorded: {cause}") from None


def _delay_ms(after: Duration | str | None) -> int | None:
    """Also reads the header Retry-After, which has seconds or a date."""
    if not isinstance(after, str):
        return ms(after)
    with suppress(ValueError):
        return ms(float(after))
    try:
        return ms(parsedate_to_datetime(after) - datetime.now(UTC))
    except (ValueError, TypeError):
        log.warning("%r is neither seconds nor a date with its zone, so the next attempt begins in a minute", after)
        return THROTTLED_BY_DEFAULT_MS
