"""`Function`: one execution of a workflow function. In each turn it gets an event, and answers with its requests."""

import asyncio
import contextvars
import json
import threading
from collections import defaultdict, deque
from collections.abc import AsyncGenerator, Callable, Coroutine
from contextlib import suppress
from itertools import count
from typing import Any, Generic, Literal, NoReturn, cast

from .._context import log, this_thread, warn_once
from .._errors import Cancelled, ChildFailed, Dropped, Fail, StepFailed, WaitFailed, WaitTimedOut, leaves_of
from .._failures import details_in, fields_of
from .._host import wire
from .._inputs import In, T
from .._source_lines import describe, is_from_program, source_line_of, source_line_of_coroutine, text_of, traceback_of
from .._time import ms
from .._values import (
    BadValue,
    Converter,
    Encoded,
    decode,
    dumps,
    encode,
    encode_as_released,
    read_exactly,
    warn_of_losses,
)
from .._values.unread import unread_fields
from . import guard
from .closures import Closure
from .loop import Future, Loop
from .oversights import Oversights

Findings = Literal["refuse", "warn"] | None
"""What happens if the function reads a clock or a random number."""

# How often the tasks of a function that is dropped are cancelled. Each may catch it.
CANCELS_MAX = 20
# The host has the same limit.
REQUESTS_MAX = 100_000
# Looking for clocks in all calls that read a longer value would take seconds.
_WATCHED_CHARACTERS_MAX = 64 * 1024
# The operations that get a value from outside, and continue if they cannot read it.
_WAITS = ("wait", "receive")
# The operations that have effects outside of the run.
_WORK = ("step", "map", "child", "request")
_AFTER_EXCEPTION = "fix the code and resume the run, or raise hf.Fail where a run should fail"


class Operation(Future[T], Generic[T]):
    """A request that has an outcome. Cancelling it, or a task that awaits it, withdraws the request."""

    def __init__(
        self, function: "Function", action: wire.Action, at: str, what: str = "", output: Converter | None = None
    ) -> None:
        """`what` names the operation for people. Without `output`, its result is None."""
        super().__init__(function)
        self._function = function
        self._at = at
        self._what = what
        self._output = output
        [self._kind] = action
        self._op = function.request(action, at)
        function.open[self._op] = self
        if self._kind in _WAITS:
            function.losers.note_wait(_subjects_of(action))
        if function.recorded > 0:
            function.replayed[_name_in_journal(action)].append(self._op)

    def cancel(self, msg: Any = None) -> bool:
        """Withdraws the operation. Returns False if it has ended before."""
        if self._function.open.pop(self._op, None):
            self._function.withdraw(self._op, self._at)
        return super().cancel(msg)

    def _read(self, outcome: wire.Outcome) -> Any:
        if "items" in outcome:
            return [self._read(item) for item in outcome["items"]]
        if "failed" in outcome:
            return self._read_failure(outcome["failed"])
        return self._function.receive(outcome["done"], self._output) if self._output else None

    def _read_failure(self, failed: wire.Failure) -> Fail:
        code, message = failed["code"], failed["message"]
        if self._kind in _WAITS:
            return (WaitTimedOut if code == "TIMED_OUT" else WaitFailed)(code, f"wait for {self._what}: {message}")
        if self._kind == "child":
            of_child = ChildFailed(code, f"child run {failed['run']}: {message}", details=details_in(failed))
            of_child.run = failed["run"] or ""
            return of_child
        of_step = StepFailed(code, f"{self._what}: {message}", details=details_in(failed))
        of_step.step = self._what
        of_step.attempts = failed["attempts"]
        of_step.item = failed["item"]
        return of_step


def _subjects_of(action: wire.Action) -> list[str]:
    """What a wait or a receive could have taken in place of an earlier one. A token is for a question of its own."""
    if wait := action.get("wait"):
        return [] if "token" in wait else [f"signal {wait['signal']}"]
    return [f"request {name}" for name in action["receive"]["names"]]


def _name_in_journal(action: wire.Action) -> str:
    if step := action.get("step") or action.get("map"):
        return step["name"]
    if "wait" in action:
        return action["wait"]["signal"]
    if "child" in action:
        return f"child.{action['child']['workflow']}"
    if request := action.get("request") or action.get("send"):
        return f"request.{request['name']}"
    [kind] = action
    return "cx.sleep" if kind == "sleep_until" else f"cx.{kind}"


def read_watched(text: str | None, read: Callable[[Any, In], T], argument: In) -> T:
    """Calls `read(text, argument)`."""
    if text is None or len(text) <= _WATCHED_CHARACTERS_MAX:
        return read(text, argument)
    with guard.watching_first_calls():
        return read(text, argument)


class Function(Loop):
    def __init__(
        self,
        start: wire.EventStart,
        main: Callable[["Function"], Coroutine[Any, Any, None]],
        *,
        findings: Findings,
        has_codec: bool,
    ) -> None:
        super().__init__(start["run"])
        self.start = start
        self.run_id: str = start["run"]
        self.workflow: str = start["workflow"]
        self.is_handler = start.get("entity") is not None
        self.findings = findings
        self.in_turn = threading.Lock()
        self.open: dict[int, Operation[Any]] = {}
        self.closures: dict[int, tuple[Closure, contextvars.Context]] = {}
        """The steps of `cx.run` with the contexts of their callers, by their operations."""
        self.values: dict[str, deque[str | None]] = {}
        """The recorded values and tokens that the function has not requested yet, by name."""
        self.recorded = 0
        """The number of entries in the journal that the function has not requested yet."""
        self.replayed: defaultdict[str, list[int]] = defaultdict(list)
        """The operations that were requested in the replay, by their names in the journal and in their order."""
        self.input_types: dict[int, Converter] = {}
        """The types of the inputs that were requested in the replay, by their operations."""
        self.guesses = 0
        """The number of events in the present call of the host that may be wrong."""
        self.last_reply: object = None
        self.now_ms = 0
        self.is_silent = False
        self.is_over = False
        self.broken: str | None = None
        self.traceback: str | None = None
        """That of the exception which has broken a handler."""
        self.oversights = Oversights()
        self._main = main
        self.has_codec = has_codec
        self._ops = count(1)
        self._requests: list[wire.Request] = []
        self._cancelled: str | None = None
        self._time: float | None = None
        self._format_uses: defaultdict[str, int] = defaultdict(int)
        self._formats: set[str] = set()
        self._checked_failures = 0

    def turn(self, turn: wire.HostCallTurn | None) -> list[wire.Request] | wire.LookedAhead:
        """Shows the function an event, or drops it without one. If it is `broken` then, its answer does not count."""
        self.guesses = 0
        answer: list[wire.Request] | wire.LookedAhead = []
        if turn and not self.is_over:
            self.now_ms = turn["now_ms"]
            if "values" in turn:
                self.values = {name: deque(values) for name, values in turn["values"].items()}
            answer = actions = guard.run_as(self, self._show, turn["event"], turn["recorded"])
            if "ahead" in turn:
                ahead = guard.run_as(self, self._look_ahead, turn["ahead"], is_replayed=True)
                answer = {"actions": actions, "ahead": ahead}
        if self.is_over or not turn:
            self._drop()
        return answer

    def _look_ahead(self, guesses: list[wire.Guess]) -> list[wire.GuessedTurn]:
        """Plays further turns of a replay with the events that the host has guessed, for as long as they fit."""
        played: list[wire.GuessedTurn] = []
        for guess in guesses:
            ops, recorded = self.replayed.get(guess["name"], ()), self.recorded
            if self.is_over or recorded <= 0 or guess["occurrence"] >= len(ops) or self._expects_event_of_host():
                break
            op = ops[guess["occurrence"]]
            if op in self.open:  # otherwise it was withdrawn
                self.guesses += 1
                ended = cast(wire.EventEnded, {**guess, "op": op})
                actions = self._show({"ended": ended}, recorded)
                played.append({"id": guess["id"], "op": op, "recorded": recorded, "actions": actions})
        return played

    def _expects_event_of_host(self) -> bool:
        """The host follows these actions with events that the journal does not have."""
        return any("mark" in request["do"] or "undo_to" in request["do"] for request in self._requests)

    def _show(self, event: wire.Event, recorded: int) -> list[wire.Request]:
        self.recorded = recorded
        self.is_silent = recorded > 0 or self.start["is_check"]
        self._time = None
        self._requests = []
        if not recorded:
            self.replayed.clear()
            self.input_types.clear()
        self.oversights.begin_turn()
        if "start" in event:
            self._task = self.create_task(self._execute(), context=contextvars.Context())
        elif "cancel" in event:
            self._cancel(event["cancel"]["reason"])
        elif event["ended"]["op"] in self.open:
            self._end_operation(event["ended"])
        self.drain(lambda: self.is_over)
        if not (self.is_over or self.open):
            place = source_line_of_coroutine(self._task.get_coro())
            self.break_with(f"at {place} it waits for something that is no operation of cx, and would wait forever")
        if not self.broken:
            self._report_mistakes()
        return self._requests

    def _report_mistakes(self) -> None:
        """Reports what does not stop the run. The host reads nothing after the action that ends the function."""
        actions = list(self.losers.end_turn(is_over=self.is_over)) if self.losers.unread else []
        has_returned = self.is_over and bool(self._requests) and "fail" not in self._requests[-1]["do"]
        if has_returned and self.open and "fold" not in self._requests[-1]["do"]:
            self._warn_of_open_work()
        actions += self.oversights.end_turn(has_returned=has_returned, has_closures=bool(self.closures))
        if self.failed_tasks and not self.is_over and (bug := self._take_bug_of_task()):
            reason = f"nothing has awaited it so far: {describe(bug)}"
            actions.append({"warn": {"left_out": "rest of a failed task", "reason": reason}})
        for action in actions:
            self._requests.insert(len(self._requests) - self.is_over, {"at": "", "do": action})

    def _warn_of_open_work(self) -> None:
        """The usual cause is a task that nothing awaits."""
        work = [operation for operation in self.open.values() if operation._kind in _WORK]
        if not work or self.is_silent:
            return
        warning = "workflow %s has returned without awaiting %s at %s, which may not run or finish; %s"
        warn_once(warning, self.workflow, work[0]._what, work[0]._at, "await its task, or cancel it")
        # An earlier step may only have lost in `asyncio.wait`.
        of_this_turn = {request.get("op") for request in self._requests}
        for lost in work:
            if lost._op in of_this_turn or lost._kind == "request":
                self.oversights.warn(f"{lost._what} at {lost._at}", "the function has returned without awaiting it")

    def _take_bug_of_task(self) -> BaseException | None:
        """Looks at the tasks that have failed in this turn. It is usual to await a `Fail` only later."""
        tasks: list[Any] = self.failed_tasks[self._checked_failures :]
        self._checked_failures = len(self.failed_tasks)
        # `exception()` would count as reading it.
        errors = (error for task in tasks if task._log_traceback for error in leaves_of(task._exception))
        return next((error for error in errors if not isinstance(error, Fail | asyncio.CancelledError)), None)

    def places_of_requests(self) -> str:
        return ", ".join(dict.fromkeys(request["at"] for request in self._requests))

    async def _execute(self) -> None:
        try:
            await self._main(self)
        except BaseException as error:
            causes = leaves_of(error)
            bug = next((cause for cause in causes if not isinstance(cause, Fail)), None)
            if isinstance(bug, asyncio.CancelledError) and self._cancelled is not None:
                self.end({"fail": {"code": "CANCELLED", "message": self._cancelled}})
            elif bug is not None:
                has_advice = not self.is_handler and is_from_program(bug)
                self.break_with(f"{describe(bug)}; {_AFTER_EXCEPTION}" if has_advice else describe(bug), bug)
            elif isinstance(fail := causes[0], Fail):
                self.end({"fail": fields_of(fail)})

    def _end_operation(self, event: wire.EventEnded) -> None:
        op = event["op"]
        operation = self.open[op]
        if self._cancelled is not None and "failed" in event:
            return self._cancel(self._cancelled, operation)
        try:
            outcome = operation._read(event)
        except BadValue as cause:
            if operation._kind in _WAITS:
                return self._requests.append({"op": op, "at": operation._at, "do": {"unreadable": {"why": str(cause)}}})
            why = f"the output of {operation._what} at {operation._at} is of another type: {cause}"
            return self.break_with(f"{why}; register code that can read it, then resume the run")
        del self.open[op]
        if inline := self.closures.pop(op, None):
            self.oversights.note_end(inline[0], operation._at)
        if "failed" in event:
            operation.set_exception(outcome)
        else:
            if operation._kind in _WAITS:
                subject = f"request {event['request']['name']}" if "request" in event else f"signal {operation._what}"
                self.losers.note_arrival(operation, subject, operation._at)
            operation.set_result(outcome)

    def _cancel(self, reason: str, late: Operation[Any] | None = None) -> None:
        """Cancels all tasks, or only what awaits an operation that was requested after the cancellation."""
        self._cancelled = reason
        for operation in [late] if late else list(self.open.values()):
            del self.open[operation._op]
            operation.set_exception(Cancelled(reason))
        if not late or not late._what:  # no task awaits a timer of asyncio directly
            for task in list(self.tasks):
                task.cancel(reason)

    def request(self, action: wire.Action, at: str) -> int:
        """Adds a request that becomes an entry of the journal, and returns its number."""
        if self.is_over:
            raise Dropped
        if asyncio._get_running_loop() is not self:
            raise RuntimeError("only the workflow function itself can use its cx")
        if len(self._requests) >= REQUESTS_MAX:
            self.refuse(f"{REQUESTS_MAX} operations without awaiting any", "await one in each round of its loop")
        self.recorded -= 1
        op = next(self._ops)
        self._requests.append({"op": op, "at": at, "do": action})
        return op

    def notify(self, action: wire.Action, at: str) -> None:
        """Adds a request that has neither an outcome nor an entry in the journal."""
        self.request(action, at)
        self.recorded += 1

    def send(self, fields: wire.RunRequest, input_type: Converter, at: str) -> None:
        """Adds the action `send`. That of a handler is not in the journal before the handler has ended."""
        if self.is_handler:
            return self.notify({"send": fields}, at)
        op = self.request({"send": fields}, at)
        self.note_input_type(op, input_type)
        if self.recorded > 0:
            self.replayed[_name_in_journal({"send": fields})].append(op)

    def note_input_type(self, op: int, input_type: Converter) -> None:
        if self.is_silent:
            self.input_types[op] = input_type

    def reread(self, op: int, inputs: list[str]) -> list[str] | None:
        """Reads inputs with the type that an operation has today, and writes them again. Returns None if it cannot."""
        try:
            input_type = self.input_types[op]
            values = [decode(text, input_type) for text in inputs]
            return [encode(value, input_type, has_codec=self.has_codec).whole_text for value in values]
        except Exception:  # the classes of the program may raise anything
            return None

    def withdraw(self, op: int, at: str) -> None:
        if self._requests and "withdraw" in self._requests[-1]["do"]:
            self._requests[-1]["do"]["withdraw"]["ops"].append(op)
        elif not self.is_over:
            self.request({"withdraw": {"ops": [op]}}, at)

    def record(self, name: str, create: Callable[[], object]) -> Any:
        """Returns the value that the journal has, or records a new one."""
        known = self.values.get(f"cx.{name}")
        with guard.unchecked():
            text = (known and known.popleft()) or dumps(create())
        self.request({"record": {"name": name, "value": text}}, source_line_of())
        return json.loads(text)

    def may_record(self, name: str) -> bool:
        """False while the function replays a part of the journal that earlier code has written without this value."""
        return bool(self.values.get(f"cx.{name}")) or self.recorded <= 0

    def has_format(self, name: str) -> bool:
        """Whether the function does something in the way of this release here, and not in that of an earlier one.

        Call it only where the two differ. A run of 0.2.0 changes sides once it has replayed its journal, which then
        records how many calls came before. A worker of 0.2.0 does not fit such a journal, and leaves the run to others.
        """
        if name in self._formats or self.is_handler:
            return True
        earlier_uses = self._format_uses[name]
        self._format_uses[name] += 1
        known = self.values.get(f"cx.format.{name}")
        if not self.may_record(f"format.{name}") or (known and earlier_uses < int(known[0] or 0)):
            return False
        self.record(f"format.{name}", lambda: earlier_uses)
        self._formats.add(name)
        return True

    def send_input(self, what: str, value: object, converter: Converter) -> str:
        """Encodes a value that replays and restarts compare with the journal, so it keeps all of its fields."""
        encoded = self._send(what, value, converter, is_whole=True)
        if isinstance(encoded, str):
            return encoded
        # Release 0.3.0 has replayed flawed values without counting them among the uses of "values".
        if encoded.is_new_form and not self.has_format("flawed_values" if encoded.flaws else "values"):
            return encode_as_released(value)
        return encoded.whole_text

    def send_request_input(self, what: str, value: object, converter: Converter) -> str:
        """Like `send_input`, for an operation that release 0.2.0 does not have."""
        encoded = self._send(what, value, converter, is_whole=True)
        return encoded if isinstance(encoded, str) else encoded.whole_text

    def send_result(self, what: str, value: object, converter: Converter, *, must_fit: bool = True) -> str:
        """Encodes a value that no replay compares with the journal, such as the output."""
        encoded = self._send(what, value, converter, must_fit=must_fit)
        return encoded if isinstance(encoded, str) else encoded.text

    def _send(
        self, what: str, value: object, converter: Converter, *, must_fit: bool = True, is_whole: bool = False
    ) -> Encoded | str:
        """Returns only a text for a value that is refused now, but that the journal has."""
        with guard.unwatched():
            try:
                encoded = encode(value, converter, has_codec=self.has_codec, must_fit=must_fit)
            except BadValue as refusal:
                return self._send_refused(f"{what} cannot be recorded: {refusal}", value)
            warn_of_losses(what, encoded, is_whole=is_whole)
        return encoded

    def _send_refused(self, why: str, value: object) -> str:
        """Release 0.2.0 has sent some values that are refused now. Its runs go on until they send another one."""
        try:
            as_released = encode_as_released(value)
        except BadValue:
            raise ValueError(why) from None
        if self.recorded > 0:
            return as_released
        # The function must not catch this, because a replay would not raise it.
        self.break_with(f"{why} ({source_line_of()})")
        raise Dropped

    def send_value(self, what: str, value: object, converter: Converter) -> str:
        """Encodes a view, a reply or a piece, which a replay does not compare. Raises `BadValue`."""
        with guard.unwatched():
            encoded = encode(value, converter, has_codec=self.has_codec)
            warn_of_losses(what, encoded)
        return encoded.text

    def receive(self, text: str, converter: Converter) -> Any:
        return read_watched(text, self._read_value, converter)

    def _read_value(self, text: str, converter: Converter) -> Any:
        value, has_more_digits = read_exactly(text, converter)
        if has_more_digits and not self.has_format("values"):
            return decode(text, converter, keeps_digits=False)
        return value

    def receive_input(self, converter: Converter) -> Any:
        text = self.start["input"]
        value = self.receive(text, converter)
        if self.start.get("checks_input"):
            with guard.unwatched():
                self.notify({"unread_input_fields": {"fields": unread_fields(json.loads(text), value, converter)}}, "")
        return value

    def end(self, action: wire.Action, at: str = "") -> None:
        if not self.is_over:
            self._requests.append({"at": at, "do": action})
        self.is_over = True

    def break_with(self, why: str, error: BaseException | None = None) -> None:
        """Ends the function without its run: the node retries it, and then quarantines it with this text."""
        if not self.is_over:
            self.broken = why
            if error and not self.guesses:  # after a right guess it raises again, in the replay without guesses
                code = "a handler" if self.is_handler else "the workflow function"
                log.error("%s of run %s has raised", code, self.run_id, exc_info=error)
            if error and self.is_handler:
                self.traceback = traceback_of(error, with_messages=not self.has_codec)
        self.is_over = True

    def refuse(self, what: str, advice: str = "move it into a step") -> NoReturn:
        self.break_with(f"at {source_line_of()} it uses {what}; {advice}")
        raise Dropped

    def close_generator(self, generator: AsyncGenerator[Any, Any]) -> None:
        """Python calls this for an async generator that nothing refers to, for example after a `break`.

        When that happens is up to the garbage collector, so the generator must not request anything then.
        """
        closing = generator.aclose()
        try:
            closing.send(None)
        except (StopIteration, Dropped):
            return
        except BaseException as error:
            if this_thread.function is self:
                self.break_with(describe(error), error)
            return
        if this_thread.function is self:
            advice = "put it into `async with contextlib.aclosing(…)`"
            self.break_with(
                f"at {source_line_of()} it leaves an async generator that awaits when it is closed; {advice}"
            )
        with suppress(BaseException):
            closing.throw(Dropped())

    def _drop(self) -> None:
        """Unwinds all tasks on this thread. Their `finally` blocks cannot request anything."""
        if self.failed_tasks:
            self._report_failed_tasks()
        self.is_over = True
        self.is_silent = True
        self.open.clear()
        self.oversights.unstarted.clear()
        if not self.forget_last_task():
            guard.run_as(self, self._unwind)
        self.failed_tasks.clear()

    def _report_failed_tasks(self) -> None:
        unread = [task.exception() for task in self.failed_tasks if task._log_traceback]
        errors = [error for error in unread if error and not isinstance(error, Dropped)]
        if errors and not self.is_silent:
            texts = (text_of(error) if isinstance(error, Fail) else describe(error) for error in errors)
            log.warning("run %s has not awaited tasks that have failed: %s", self.run_id, "; ".join(texts))

    def _unwind(self) -> None:
        for _ in range(CANCELS_MAX):
            for task in list(self.tasks):
                task.cancel()
            with suppress(SystemExit, KeyboardInterrupt, Dropped):
                self.drain(lambda: False)
            if not self.tasks:
                break

    def start_timer(self, seconds: float) -> asyncio.Future[Any]:
        return Operation(self, {"sleep": {"duration_ms": ms(seconds)}}, source_line_of())

    def recorded_time(self) -> float:
        if self._time is None:
            self._time = self.record("now", lambda: self.now_ms) / 1000
        return self._time

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Gets the errors of callbacks. What the garbage collector reports here, `_drop` has reported before."""
        if "handle" in context:
            self.break_with(describe(context["exception"]), context["exception"])
