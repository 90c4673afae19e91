"""`Execution`: calls the function of a step for one attempt, and tells the host how it has ended."""

import asyncio
import contextvars
import json
import os
import sys
import threading
from collections.abc import Callable, Coroutine, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from functools import partial
from typing import Any

from .._context import current_attempt, log
from .._definitions.signature import Signature, is_async
from .._definitions.steps import Step
from .._errors import Fail, NotYet, Stopped, Throttled, TryAgain, Unsure, leaves_of
from .._failures import fields_of
from .._host import wire
from .._host.pipe import Frame, error_frame
from .._inputs import Found, Undo
from .._source_lines import (
    describe,
    source_line_of,
    source_line_of_code,
    source_line_of_coroutine,
    text_of,
    traceback_of,
)
from .._time import Duration, ms
from .._values import BadValue, converter_for, decode, dumps, send
from .attempt import Attempt
from .django import is_django_used
from .skipped_once import warn_of_skipped_once
from .threads import retire_thread, threads
from .unanswered import is_unanswered
from .variables import inherit_variables

THROTTLED_BY_DEFAULT_MS = 60_000
_NO_OUTPUT = "undo.output is None, because an undo also runs if its step has failed; find the effect by undo.key"
# The names that outcomes have in the logs and metrics of Rust.
_OUTCOMES = {"retry": "retryable", "fail": "terminal", "crashed": "panicked", "unreadable": "terminal"}

AttemptHook = Callable[[Attempt], AbstractContextManager[object]]
"""Returns a context manager that is entered around one attempt of a step."""


class _UnreadableInput(Exception):
    pass


class Execution:
    def __init__(
        self,
        attempt: Attempt,
        step: Step[Any, Any],
        caller: contextvars.Context | None,
        hook: AttemptHook | None,
        program_loop: asyncio.AbstractEventLoop | None,
        replacement: Callable[..., Any] | None,
        on_end: Callable[[int], object],
    ) -> None:
        """A test may give the step a `replacement`, which gets only its inputs. `on_end` gets the id of the call."""
        assert step.function and step._signature, "a worker registers only steps with code"
        self.attempt = attempt
        self.is_async = is_async(replacement) if replacement else step._is_async
        self.is_in_program = False
        """Whether code of the program may be running for it. Under load, it can wait long before and after that."""
        self.overdue_checks = 0
        self.checks_since_stop = 0
        self.loop: asyncio.AbstractEventLoop | None = None
        """Where its coroutine runs, if it has one."""
        self.loop_thread = 0
        self.task: asyncio.Task[Any] | None = None
        self._step = step
        self._function = step.function
        self._signature: Signature = step._signature
        self._caller = caller
        self._hook = hook
        self._program_loop = program_loop
        self._replacement = replacement
        self._on_end = on_end
        self._coroutine: Coroutine[Any, Any, Any] | None = None
        self._thread = 0

    def find_loop(self) -> asyncio.AbstractEventLoop:
        return self._program_loop or threads().loop

    def renew(self, lease_end_ms: int) -> None:
        self.attempt._lease_end_ms = lease_end_ms
        if self.attempt._lease_left() > 0:
            self.overdue_checks = 0

    def place(self) -> str:
        """Where the attempt is now."""
        threads_at_work = list(self.attempt._helpers.threads)
        if not threads_at_work and self._coroutine and not getattr(self._coroutine, "cr_running", False):
            return source_line_of_coroutine(self._coroutine)
        frame = sys._current_frames().get(threads_at_work[0] if threads_at_work else self._thread)
        return source_line_of(frame) if frame else "an unknown place"

    def _run_in_thread(self) -> None:
        try:
            if is_django_used():
                self.attempt._django.check_thread()
            self._begin()
            if self._hook:
                with self._in_hook(self._hook):
                    output = self._execute()
            else:
                output = self._execute()
        except BaseException as error:
            self._end_in_thread(None, error)
        else:
            return self._end_in_thread(output, None)
        retire_thread()

    def _execute(self) -> Any:
        try:
            output = self._call_function()
            if asyncio.iscoroutine(output):  # a lambda or a decorator around an async function
                self.loop = self.find_loop()
                output, error = asyncio.run_coroutine_threadsafe(self._settle(output), self.loop).result()
                if error is not None:
                    raise error
        except BaseException as error:
            if not self.attempt._has_new_input:
                self._log_if_unexpected(error)
                raise
        if self.attempt._has_mark_without_row:
            with suppress(Stopped):
                self.attempt.save(None)
        return self._execute() if self._takes_new_input() else output

    def _end_in_thread(self, output: object, error: BaseException | None) -> None:
        if is_django_used():  # the step itself may have imported it
            self.attempt._django.leave_thread(error)
        self._end(output, error)

    async def _run_in_task(self) -> None:
        try:
            self._begin()
            if self._hook:
                with self._in_hook(self._hook):
                    output = await self._execute_async()
            else:
                output = await self._execute_async()
        except BaseException as error:
            return self._end(error=error)
        self._end(output)

    async def _execute_async(self) -> Any:
        try:
            output = await self._await(self._call_function())
        except BaseException as error:
            if not self.attempt._has_new_input:
                self._log_if_unexpected(error)
                raise
        if self.attempt._has_mark_without_row:
            with suppress(Stopped):
                await self.attempt.save_async(None)
        return await self._execute_async() if self._takes_new_input() else output

    def _takes_new_input(self) -> bool:
        """`once` may have found the output that an undo lacks. What the first call has raised does not count then."""
        if not self.attempt._has_new_input:
            return False
        self.attempt._has_new_input = False
        self.attempt.inputs = self._read_inputs(self.attempt._input)
        return True

    async def _settle(self, coroutine: Coroutine[Any, Any, Any]) -> tuple[Any, BaseException | None]:
        """An exception that leaves a task may end its loop, as `SystemExit` does."""
        try:
            return await self._await(coroutine), None
        except BaseException as error:
            return None, error

    async def _await(self, coroutine: Coroutine[Any, Any, Any]) -> Any:
        task = asyncio.current_task(self.loop)
        assert task, "a coroutine runs in a task"
        self.task = task
        self._thread = self.loop_thread = threading.get_ident()
        self._coroutine = coroutine
        cancel = partial(_cancel_soon, task)
        self.attempt._on_stop.append(cancel)
        try:
            if self.attempt._is_stopped:
                coroutine.close()
                raise Stopped
            return await coroutine
        finally:
            # The context of the task has the attempt. In a cycle, both would wait for the garbage collector.
            self.attempt._on_stop.remove(cancel)

    def _begin(self) -> None:
        self._thread = threading.get_ident()
        if self._caller:
            inherit_variables(self._caller)
        current_attempt.set(self.attempt)
        self.attempt.check()
        self.is_in_program = True
        self.attempt.inputs = self._read_inputs(self.attempt._input)

    @contextmanager
    def _in_hook(self, hook: AttemptHook) -> Iterator[None]:
        failure = None
        with hook(self.attempt):
            try:
                yield
            except BaseException as error:
                failure = error
                raise
        if failure is not None:
            raise failure  # the hook has swallowed it, but the step has no output

    def _log_if_unexpected(self, error: BaseException) -> None:
        """Call this within the hook, whose scope or span the record belongs to."""
        errors, attempt = leaves_of(error), self.attempt
        if not self._has_followed_stop(errors) and not _meant_outcome(errors):
            names = attempt.number, attempt.step, attempt.run_id
            log.error("attempt %s of step %s in run %s has raised", *names, exc_info=error)

    def _has_followed_stop(self, errors: list[BaseException]) -> bool:
        stops = (Stopped, asyncio.CancelledError) if self.attempt._is_stopped else Stopped
        return any(isinstance(error, stops) for error in errors)

    def _read_inputs(self, text: str) -> dict[str, Any]:
        converter, has_names = self._signature.converter_for_text(text)
        try:
            input = decode(text, converter)
        except BadValue as cause:
            plain = json.loads(text)
            if converter.cls is Undo and cause.path.startswith(".output") and plain["output"] is not None:
                # An older version of the step has recorded it. The undo has to run all the same.
                return self._read_inputs(dumps({**plain, "output": None}))
            raise _UnreadableInput(cause) from None
        return input if has_names else self._signature.by_name(input)

    def _call_function(self) -> Any:
        if self._replacement:
            return self._replacement(*(self.attempt.inputs.values() or [None]))
        arguments, keywords = self._signature.bind(self.attempt.inputs, self.attempt)
        process = os.getpid()
        try:
            return self._function(*arguments, **keywords)
        finally:
            if os.getpid() != process:
                place = source_line_of_code(self._function)
                log.error("a fork of step %s at %s ends here; use os._exit", self._step.name, place)
                os._exit(1)

    def _end(self, output: object = None, error: BaseException | None = None) -> None:
        try:
            answer = self._write_output(output) if error is None else self._explain(error)
        except Exception as cause:  # also that of a `to_json`, which must not repeat a step that is done
            why = f"{cause} ({source_line_of_code(self._function)})" if isinstance(cause, BadValue) else describe(cause)
            answer = error_frame("unrecorded" if error is None else "retry", why)
        kind = answer["error"]["kind"] if "error" in answer else "done"
        if self.attempt._is_undo and error is None and not self._replacement:
            warn_of_skipped_once(self.attempt, self._function)
        log.debug("%s", _OUTCOMES.get(kind, kind))
        helpers = self.attempt._note_return()
        if helpers is None:
            self.is_in_program = False
            return self._answer_after_last_piece(answer)
        pipe, call = self.attempt._pipe, self.attempt._call
        finish = partial(self._answer_after_last_piece, answer)
        if error is not None:
            finish = partial(helpers.end_killed_processes, pipe, call, finish)
            # A step that polls, or has saved the ID of a job, means its process to go on.
            if kind != "not_yet" and not self.attempt._has_saved:
                helpers.end_abandoned_processes(pipe, call)
        helpers.after_last(finish, has_failed=error is not None)

    def _answer_after_last_piece(self, answer: Frame) -> None:
        if emitter := self.attempt._note_last_piece():
            emitter.close(partial(self._answer, answer))
        else:
            self._answer(answer)

    def _answer(self, answer: Frame) -> None:
        self.attempt._has_ended = True
        self._on_end(self.attempt._call)
        if self.attempt._has_read_key:
            answer["read_key"] = True
        self.attempt._pipe.answer(self.attempt._call, answer)

    def _write_output(self, output: object) -> Frame:
        converter = self._step._output
        if type(output) is Found and converter.is_verbatim:  # a probe without a type hint
            converter = converter_for(Found)
        what = f"the output of step {self._step.name}"
        return {"answer": send(what, output, converter, has_codec=self.attempt._pipe.has_codec)}

    def _explain(self, error: BaseException) -> Frame:
        leaves = leaves_of(error)
        if self._has_followed_stop(leaves):
            return error_frame("stopped", "")
        if isinstance(error, Unsure):
            return error_frame("unsure", str(error))
        if isinstance(error, _UnreadableInput):
            return error_frame("unreadable", str(error))
        # The message of a cause may have a value that a codec has to hide.
        traceback = traceback_of(error, with_messages=not self.attempt._pipe.has_codec)
        if meant := _meant_outcome(leaves):
            others = [text_of(one) if isinstance(one, Fail) else describe(one) for one in leaves if one is not meant]
            return {"error": _error_for_host(meant, others, traceback)}
        kind: wire.ErrorKind = "retry" if isinstance(error, Exception) else "crashed"
        failure: wire.CallError = {"kind": kind, "message": describe(error), "traceback": traceback}
        if _may_have_read_missing_output(self.attempt, error):
            failure["message"] += f"; {_NO_OUTPUT}"
        if is_unanswered(error):
            failure["is_unanswered"] = True
        return {"error": failure}


def start_in_threads(executions: list[Execution]) -> None:
    """Starts the attempts of `def` steps."""
    for execution in executions:
        threads().submit(execution._run_in_thread)


def start_in_loop(loop: asyncio.AbstractEventLoop, executions: list[Execution]) -> None:
    """Starts the attempts of async steps."""

    def create_tasks() -> None:
        for execution in executions:
            execution.task = loop.create_task(execution._run_in_task())

    for execution in executions:
        execution.loop = loop
    try:
        loop.call_soon_threadsafe(create_tasks, context=contextvars.Context())
    except RuntimeError:  # the program has closed its loop
        for execution in executions:
            execution._end(error=Stopped())


def _cancel_soon(task: asyncio.Task[Any]) -> None:
    with suppress(RuntimeError):  # the program has closed its loop
        task.get_loop().call_soon_threadsafe(task.cancel)


def _may_have_read_missing_output(attempt: Attempt, error: BaseException) -> bool:
    lacks_output = any(isinstance(input, Undo) and input.output is None for input in attempt.inputs.values())
    return lacks_output and isinstance(error, AttributeError | TypeError) and "NoneType" in text_of(error)


def _meant_outcome(errors: list[BaseException]) -> Fail | TryAgain | None:
    """Finds the exception with which the step has said what follows. A task group may have raised several."""
    for decisive in (Fail, Throttled):
        for error in errors:
            if isinstance(error, decisive):
                return error
    retries = [error for error in errors if isinstance(error, TryAgain)]
    if len(retries) < len(errors):
        return None
    return next((error for error in retries if not isinstance(error, NotYet)), retries[0])


def _error_for_host(error: Fail | TryAgain, others: list[str], traceback: str) -> wire.CallError:
    def with_others(message: str) -> str:
        return "; ".join(filter(None, [message, *others]))

    if isinstance(error, Fail):
        fields = fields_of(error)
        message = with_others(fields["message"])
        failure: wire.CallError = {"kind": "fail", "message": message, "traceback": traceback, "code": fields["code"]}
        if details := fields.get("details"):
            failure["details"] = details
        return failure
    message = with_others(text_of(error))
    after_ms = _delay_ms(error.after)
    if isinstance(error, NotYet):
        return {"kind": "not_yet", "message": message, "after_ms": after_ms}
    if isinstance(error, Throttled):
        after_ms = THROTTLED_BY_DEFAULT_MS if after_ms is None else after_ms
        return {
            "kind": "throttled",
            "message": message,
            "limit": text_of(error.limit),
            "after_ms": after_ms,
            "traceback": traceback,
        }
    return {"kind": "retry", "message": message, "after_ms": after_ms, "traceback": traceback}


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
