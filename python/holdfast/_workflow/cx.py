"""`Cx`: the operations of a workflow function."""

from __future__ import annotations

import asyncio
import re
import secrets
import sys
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping
from contextlib import AbstractContextManager
from contextvars import copy_context
from datetime import datetime, timedelta
from typing import Any, Generic, NewType, NoReturn, Unpack, overload
from uuid import UUID, uuid4

from .._context import warn_once
from .._definitions.entities import Handler, check_kind
from .._definitions.step_options import Registered, options_of_call, warn_of_role
from .._definitions.steps import Step
from .._definitions.workflows import Workflow
from .._errors import Dropped, Fail, StepFailed
from .._host import wire
from .._ids import Id, id_text
from .._inputs import Found, In, Inputs, Out, Probe, T, Ts, Undo
from .._names import Readable, Request, Signal, Stream, View, named
from .._options import (
    BranchOptions,
    ChildOptions,
    DetachOptions,
    ItemOptions,
    StepOptions,
    WaitOptions,
    options_for_host,
    required,
)
from .._source_lines import source_line_of, source_line_of_code
from .._step.attempt import Attempt
from .._time import EPOCH, Duration, ms
from .._values import OWN_CLASS, BadValue, Converter, converter_for, loads
from .._values.marks import in_zone
from .._values.records import Record
from .._values.unread import unread_fields
from . import guard
from .arguments import check_helpers, check_missing_input, check_options
from .branches import at_least_one, outputs_of, run_branches
from .closures import Closure
from .function import Function, Operation
from .losers import Watched
from .receive import Receive, Received, by_name

Op = Coroutine[Any, Any, T]
"""An operation of `Cx`. It starts when it is awaited, or passed to `asyncio.gather` or `asyncio.create_task`."""

Mark = NewType("Mark", int)
"""A place in a workflow function, to which `Cx.undo_to` goes back."""

_NO_INPUT: Any = object()
_TIME_IN_RUN_ID = re.compile(r"/(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{3})?[+-]\d\d:\d\d)$")


class OpenWait(Operation[T], Watched[T], Generic[T]):
    """A wait that `Cx.open_wait` has opened. Await it for its value. `cancel()` closes it.

    Attributes:
        token: Anyone who has this string can answer the wait, for example with `Client.resolve`.
    """

    token: str


class Cx:
    """What a workflow function or a handler can do. It is replayed after a crash, so all I/O belongs in steps.

    After the run was cancelled or has timed out, each operation raises `Cancelled`.

    Attributes:
        run_id: The ID of this run, or of this entity.
    """

    def __init__(self, function: Function, local_steps: Registered) -> None:
        self.run_id: str = function.run_id
        self._function = function
        self._local_steps = local_steps
        self._patches: dict[str, bool] = {}
        self._state_of_fold: Converter | None = None
        self._schedule_zone: str | None = None

    @overload
    def step(
        self,
        step: Step[In | None, Out] | Step[Attempt, Out],
        *,
        undo: Step[Undo[Any, Any], None] | None = None,
        reconcile: Step[Probe[Any], Found[Out]] | None = None,
        key_name: Id | None = None,
        **options: Unpack[StepOptions],
    ) -> Op[Out]: ...
    @overload
    def step(
        self,
        step: Step[In, Out],
        input: In,
        *,
        undo: Step[Undo[In, Any], None] | None = None,
        reconcile: Step[Probe[In], Found[Out]] | None = None,
        key_name: Id | None = None,
        **options: Unpack[StepOptions],
    ) -> Op[Out]: ...
    @overload
    def step(
        self,
        step: Step[Inputs[In, *Ts], Out],
        input: In,
        *more_inputs: *Ts,
        undo: Step[Undo[Any, Any], None] | None = None,
        reconcile: Step[Probe[Any], Found[Out]] | None = None,
        key_name: Id | None = None,
        **options: Unpack[StepOptions],
    ) -> Op[Out]: ...
    def step(  # type: ignore[misc]  # mypy does not see that `*Any` accepts `*Ts`
        self,
        step: Step[Any, Out],
        input: Any = _NO_INPUT,
        *more_inputs: Any,
        undo: Step[Any, Any] | None = None,
        reconcile: Step[Any, Any] | None = None,
        key_name: Id | None = None,
        **options: Unpack[StepOptions],
    ) -> Op[Out]:
        """Runs a step, records its output, and returns it.

        Args:
            step: A function with the decorator `@step`, or a `Step` that stands for code on another worker.
            input: Its input.
            *more_inputs: Its other inputs, if it has several.
            undo: A step that reverses the effect if the run fails, is cancelled or times out. It gets an `Undo`. If you
                catch the failure of a step that may have happened, call `Cx.undo_to` to take it back.
            reconcile: A step that looks for the effect after a failed or lost attempt. It gets a `Probe`, and
                returns a `Found`.
            key_name: A name from your data, such as the number of a bill. The same run ID, step and name give the same
                idempotency key, also after a restore, and in a retry or a restart. The key is new after an undo, and
                in a restart after a `Fail`.
            **options: These replace the options of the decorator; see `StepOptions`.

        Raises:
            StepFailed: The step has raised `Fail`, or its retry policy has given up with "fail".

        Example:
            ```python
            @hf.workflow
            async def buy(cx: hf.Cx) -> Receipt:
                order = await cx.step(fetch_order, "7")
                return await cx.step(charge, order, undo=refund, timeout=30)
            ```
        """
        if not isinstance(step, Step):
            raise TypeError("cx.step needs a function with the decorator @step; for other functions use cx.run")
        all_options = options_of_call(step, self._local_steps, options)
        if all_options or undo or reconcile or key_name is not None:
            all_options |= {"undo": undo, "reconcile": reconcile, "key_name": key_name}
            check_options(self._function, "cx.step", all_options, StepOptions, "undo", "reconcile", "key_name")
        if input is _NO_INPUT:
            check_missing_input(self._function, step)
        value, input_type = step._pack(() if input is _NO_INPUT else (input, *more_inputs))
        request = self._step_request(step, value, input_type, all_options)
        if "queue" in request or request.get("movable") or step.name not in self._local_steps:
            request["output"] = step._output.shape()
        return self._await({"step": request}, step.name, step._output, input_type)

    @overload
    def run(
        self, name: str, code: Callable[..., Awaitable[T]], input: object = None, *more_inputs: object, **options: Any
    ) -> Op[T]: ...
    @overload
    def run(
        self, name: str, code: Callable[..., T], input: object = None, *more_inputs: object, **options: Any
    ) -> Op[T]: ...
    def run(
        self, name: str, code: Callable[..., Any], input: object = None, *more_inputs: object, **options: Any
    ) -> Op[Any]:
        """Runs a function as a step, without registering it. It always runs on the worker that executes the workflow.

        A `lambda` has no type hints, so the workflow gets its output as plain dictionaries and lists. Pass a variable
        that changes before the step ends as an input.

        Without an input or a `key_name`, a retry or a restart tells calls with the same name apart only by their order.

        Args:
            name: The name of the step in the journal.
            code: The function. Its parameters are those of any step: the inputs and the `Attempt`.
            input: Its input.
            *more_inputs: Its other inputs, if it has several.
            **options: The options of `Cx.step`, except for `queue` and `movable`.

        Raises:
            StepFailed: The function has raised `Fail`, or its retry policy has given up with "fail".

        Example:
            ```python
            @hf.workflow
            async def locate(cx: hf.Cx) -> str:
                return await cx.run("find-folder", lambda: str(Path.cwd()))
            ```
        """
        if options.get("movable"):
            raise TypeError("cx.run has no option movable, because only this worker has the code")
        check_options(self._function, "cx.run", options, StepOptions, "undo", "reconcile", "key_name", "fingerprint")
        closure = Closure(name, code)
        value, input_type = closure._pack((input, *more_inputs))
        request = self._step_request(closure, value, input_type, {**options, "inline": True})
        self._function.oversights.note_call(closure, request["input"])
        return self._await({"step": request}, name, closure._output, input_type, closure)

    def _step_request(
        self, step: Step[Any, Any], value: object, input_type: Converter, options: Mapping[str, Any]
    ) -> wire.StepRequest:
        input = self._function.send_input(f"the input of step {step.name}", value, input_type)
        if not options:
            return {"name": step.name, "input": input}
        check_helpers(self._function, options, self._local_steps, input)
        fields: wire.StepRequest = self._step_fields(options)
        return fields | {"name": step.name, "input": input}

    def _step_fields(self, options: Mapping[str, Any]) -> Any:
        warn_of_role(options.get("undo"), self._local_steps, "undo", options)
        warn_of_role(options.get("reconcile"), self._local_steps, "probe", options)
        by_names = {name: value.name if isinstance(value, Step) else value for name, value in options.items()}
        return options_for_host(by_names)

    @overload
    def map(
        self, step: Step[Inputs[*Ts], Out], items: Iterable[tuple[*Ts]], **options: Unpack[ItemOptions]
    ) -> Op[list[Out]]: ...
    @overload
    def map(self, step: Step[In, Out], items: Iterable[In], **options: Unpack[ItemOptions]) -> Op[list[Out]]: ...
    def map(self, step: Step[Any, Out], items: Iterable[Any], **options: Unpack[ItemOptions]) -> Op[list[Out]]:
        """Runs a step for up to 100,000 items, and returns the outputs in their order.

        This costs far less than a call of `Cx.step` for each item, unless it has other options of steps than `retry`,
        `timeout` and `limit`. With the option `enough` or `tolerate`, the list has only the outputs of the items that
        have succeeded.

        Args:
            step: A step that this worker has registered, unless it has a queue.
            items: The input for each call. If the step has several inputs, each item is a tuple.
            **options: See `ItemOptions`.

        Raises:
            StepFailed: More items have failed than the map tolerates. The attribute `item` has the position.

        Example:
            ```python
            @hf.workflow
            async def fetch_all(cx: hf.Cx) -> list[Order]:
                return await cx.map(fetch_order, ["1", "2", "3"], max_in_flight=2)
            ```
        """
        return self._map(step, items, options)

    @overload
    def map_settled(
        self, step: Step[Inputs[*Ts], Out], items: Iterable[tuple[*Ts]], **options: Unpack[ItemOptions]
    ) -> Op[list[Out | StepFailed]]: ...
    @overload
    def map_settled(
        self, step: Step[In, Out], items: Iterable[In], **options: Unpack[ItemOptions]
    ) -> Op[list[Out | StepFailed]]: ...
    def map_settled(
        self, step: Step[Any, Out], items: Iterable[Any], **options: Unpack[ItemOptions]
    ) -> Op[list[Out | StepFailed]]:
        """Runs a step for up to 100,000 items, and returns the output or the failure of each, in their order.

        An item that has no outcome because the map has ended early is a `StepFailed` with the code `STOPPED`.

        Args:
            step: A step that this worker has registered, unless it has a queue.
            items: The input for each call. If the step has several inputs, each item is a tuple.
            **options: See `ItemOptions`.
        """
        return self._map(step, items, {**options, "settle": True})

    def _map(self, step: Step[Any, Any], items: Iterable[Any], options: Any) -> Op[Any]:
        check_options(self._function, "the map", options, ItemOptions, "settle")
        inputs: list[str] = []
        first_type = None
        for position, item in enumerate(items):
            value, item_type = step._pack(item if step._needs_several else [item])
            first_type = first_type or item_type
            inputs.append(self._function.send_input(f"item [{position}] of step {step.name}", value, item_type))
        if inputs:
            check_helpers(self._function, options, self._local_steps, inputs[0])
        request: wire.MapRequest = self._step_fields(options_of_call(step, self._local_steps, options))
        request |= {"name": step.name, "items": inputs}
        if "queue" in request or request.get("movable"):
            request["output"] = step._output.shape()
        if (max_in_flight := request.get("max_in_flight")) is not None:
            request["max_in_flight"] = at_least_one(max_in_flight, len(inputs))
        return self._await({"map": request}, step.name, step._output, first_type)

    @overload
    def child(self, workflow: Workflow[In | None, Out], **options: Unpack[ChildOptions]) -> Op[Out]: ...
    @overload
    def child(self, workflow: Workflow[In, Out], input: In, **options: Unpack[ChildOptions]) -> Op[Out]: ...
    @overload
    def child(self, workflow: str, input: object = None, **options: Unpack[ChildOptions]) -> Op[Any]: ...
    def child(self, workflow: Workflow[Any, Any] | str, input: Any = None, **options: Unpack[ChildOptions]) -> Op[Any]:
        """Starts a child run, and waits for its output. The child run is cancelled if this run ends first.

        Args:
            workflow: The workflow of the child run, or its name.
            input: Its input.
            **options: See `ChildOptions`.

        Raises:
            ChildFailed: The child run did not complete, or could not start.

        Example:
            ```python
            @hf.workflow
            async def reorder(cx: hf.Cx) -> Receipt:
                return await cx.child(checkout, "7", timeout=timedelta(days=7))
            ```
        """
        check_options(self._function, "cx.child", options, ChildOptions)
        workflow = named(Workflow, workflow)
        return self._child(workflow, input, options, workflow._output)

    @overload
    def detach(self, workflow: Workflow[In | None, Any], **options: Unpack[DetachOptions]) -> Op[str]: ...
    @overload
    def detach(self, workflow: Workflow[In, Any], input: In, **options: Unpack[DetachOptions]) -> Op[str]: ...
    @overload
    def detach(self, workflow: str, input: object = None, **options: Unpack[DetachOptions]) -> Op[str]: ...
    def detach(
        self, workflow: Workflow[Any, Any] | str, input: Any = None, **options: Unpack[DetachOptions]
    ) -> Op[str]:
        """Starts a child run that continues without this one, and returns its ID.

        In a handler, use `Cx.start`. A detached run goes on even if the request is refused afterwards.

        Args:
            workflow: The workflow of the child run, or its name.
            input: Its input.
            **options: See `DetachOptions`.

        Raises:
            ChildFailed: The child run could not start.
        """
        check_options(self._function, "cx.detach", options, DetachOptions)
        return self._child(named(Workflow, workflow), input, {**options, "detached": True}, converter_for(str))

    def _child(self, workflow: Workflow[Any, Any], input: object, options: Any, output: Converter) -> Op[Any]:
        what = f"workflow {workflow.name}"
        text = self._function.send_input(f"the input of {what}", input, workflow._input)
        request: wire.ChildRequest = options_for_host(options)
        request |= {"workflow": workflow.name, "input": text}
        return self._await({"child": request}, what, output, workflow._input)

    @overload
    def wait(self, signal: Readable[T], **options: Unpack[WaitOptions]) -> Op[T]: ...
    @overload
    def wait(self, signal: str, **options: Unpack[WaitOptions]) -> Op[Any]: ...
    def wait(self, signal: Readable[Any] | str, **options: Unpack[WaitOptions]) -> Op[Any]:
        """Waits for a signal, or for a person's answer to a question, and returns its value.

        The run needs no worker while it waits. A signal that arrives early is buffered. A signal whose value has
        another type is ignored.

        Args:
            signal: A `Signal`, or the name of one whose value is read as plain JSON.
            **options: See `WaitOptions`.

        Raises:
            WaitTimedOut: The timeout has passed. It is also a `TimeoutError`.
            WaitFailed: A fallible wait was rejected with a code, or its heartbeats have stopped.

        Example:
            ```python
            @hf.workflow
            async def review(cx: hf.Cx) -> bool:
                try:
                    return await cx.wait(APPROVAL, ask="Ship order 7?", timeout=timedelta(days=3))
                except TimeoutError:
                    return False
            ```
        """
        readable = named(Readable, signal)
        at = source_line_of()

        async def wait() -> Any:
            return await self._open_wait(readable, options, at, has_token=False)

        return wait()

    def open_wait(self, signal: Signal[T] | str, **options: Unpack[WaitOptions]) -> OpenWait[T]:
        """Opens a wait at once, so that a step can send its token to someone. Await it later, like `Cx.wait`.

        Args:
            signal: The name and the type of the answer, or only its name.
            **options: See `WaitOptions`.

        Example:
            ```python
            @hf.workflow
            async def confirm(cx: hf.Cx) -> bool:
                answer = cx.open_wait(APPROVAL, timeout=timedelta(days=1))
                await cx.step(notify, f"https://example.com/confirm/{answer.token}")
                try:
                    return await answer
                except TimeoutError:
                    return False
            ```
        """
        wait = self._open_wait(named(Signal, signal), options, source_line_of(), has_token=True)
        if task := asyncio.current_task():
            task.add_done_callback(lambda ended: ended.cancelled() and wait.cancel())
        return wait

    def _open_wait(self, signal: Readable[T], options: WaitOptions, at: str, *, has_token: bool) -> OpenWait[T]:
        check_options(self._function, "the wait", options, WaitOptions)
        known = self._function.values.get(signal.name)
        with guard.unchecked():
            token = (known and known.popleft()) or secrets.token_hex(16)
        request: wire.WaitRequest = options_for_host(options)
        request |= {"signal": signal.name, "payload": signal._reader.shape()}
        if has_token:
            request["token"] = token
        if "heartbeat" in options:
            request["fallible"] = True
        wait = OpenWait[T](self._function, {"wait": request}, at, signal.name, signal._reader)
        wait.token = token
        return wait

    @overload
    def receive(self, request: Request[In, T], /, *, timeout: Duration | None = None) -> Op[Received[In, T]]: ...
    @overload
    def receive(
        self, request: Request[Any, Any], /, *others: Request[Any, Any], timeout: Duration | None = None
    ) -> Op[Received[Any, Any]]: ...
    def receive(
        self, request: Request[Any, Any], /, *others: Request[Any, Any], timeout: Duration | None = None
    ) -> Op[Any]:
        """Waits for the oldest request of these kinds, and returns it as a `Received`, to which the function replies.

        The run needs no worker while it waits. Requests that arrive early are queued, also over a fold. One whose input
        has another type is refused with the code `INPUT_TYPE`. A receive that is cancelled takes no request.

        Args:
            request: The name and the types of a request.
            *others: Up to 15 further ones. `Received.of` says which has arrived.
            timeout: How long to wait. By default there is no limit.

        Raises:
            WaitTimedOut: The timeout has passed. It is also a `TimeoutError`.

        Example:
            ```python
            TAKE = hf.Request[int, int]("take")
            CLOSE = hf.Request[None, int]("close")

            @hf.workflow
            async def stock(cx: hf.Cx, left: int = 10) -> int:
                while True:
                    try:
                        request = await cx.receive(TAKE, CLOSE, timeout=timedelta(days=1))
                    except TimeoutError:
                        return left
                    if close := request.of(CLOSE):
                        return close.reply(left)
                    if (take := request.of(TAKE)) and take.input <= left:
                        left = take.reply(left - take.input)
                    else:
                        request.refuse("SOLD_OUT", f"only {left} are left")
            ```
        """
        kinds = by_name([request, *others])
        at = source_line_of()

        async def receive() -> Any:
            return await Receive(self._function, kinds, timeout, at)

        return receive()

    @overload
    def request(
        self,
        id: Id,
        kind: Handler[Any, In | None, T] | Request[In | None, T],
        *,
        timeout: Duration | None = None,
        undo: Handler[Any, In | None, Any] | Request[In | None, Any] | None = None,
        key_name: Id | None = None,
        start: Workflow[Any, Any] | None = None,
    ) -> Op[T]: ...
    @overload
    def request(
        self,
        id: Id,
        kind: Handler[Any, In, T] | Request[In, T],
        input: In,
        *,
        timeout: Duration | None = None,
        undo: Handler[Any, In, Any] | Request[In, Any] | None = None,
        key_name: Id | None = None,
        start: Workflow[Any, Any] | None = None,
    ) -> Op[T]: ...
    def request(
        self,
        id: Id,
        kind: Handler[Any, Any, T] | Request[Any, T],
        input: Any = None,
        *,
        timeout: Duration | None = None,
        undo: Handler[Any, Any, Any] | Request[Any, Any] | None = None,
        key_name: Id | None = None,
        start: Workflow[Any, Any] | None = None,
    ) -> Op[T]:
        """Sends a request to an entity or to another run, and returns the reply. It needs no worker while it waits.

        At its timeout, at a cancellation or after a lost race, the request is withdrawn. If it was received before,
        its real outcome counts. As with a step, the undo of one that has lost a race runs even if the run completes.

        Args:
            id: The ID of the entity or the run.
            kind: A handler, whose entity is started if needed, or a `Request` for a run that calls `Cx.receive`.
            input: Its input, of up to 256 KiB.
            timeout: How long the request may wait in the queue. In a handler, the default is 60 seconds, which ends a
                deadlock of two entities. In a workflow, there is no limit by default.
            undo: Another request to the same entity, which reverses this one and gets the same input. It is sent like
                the undo of a step, but only if this request has got a reply.
            key_name: A name from your data, from which the ID of the request is made, as for `Cx.step`.
            start: For a `Request`, the workflow that is started without an input unless the run is open.

        Raises:
            StepFailed: The request was refused, with the code of the refusal. After `TIMED_OUT` it is withdrawn and
                was not handled. The other codes are `NOT_FOUND`, `RUN_ENDED`, `UNANSWERED` and `REFUSED`.

        Example:
            ```python
            @hf.workflow
            async def give_bonus(cx: hf.Cx) -> int:
                return await cx.request("account-ada", Account.deposit, 10, undo=Account.withdraw)
            ```
        """
        fields = self._request_fields(id, kind, input, start, {"timeout": timeout, "key_name": key_name})
        if undo is not None:
            check_kind(undo, fields.get("workflow"))
            # An undo that refuses its input would show only when it is needed.
            self._function.send_request_input(f"the input of undo {undo.name}", input, undo._input_sender)
            fields["undo"] = undo.name
        return self._await({"request": fields}, f"request.{kind.name}", kind._reply_reader, kind._input_sender)

    @overload
    def send(
        self,
        id: Id,
        kind: Handler[Any, In | None, Any] | Request[In | None, Any],
        *,
        delay: Duration | None = None,
        key_name: Id | None = None,
        start: Workflow[Any, Any] | None = None,
    ) -> None: ...
    @overload
    def send(
        self,
        id: Id,
        kind: Handler[Any, In, Any] | Request[In, Any],
        input: In,
        *,
        delay: Duration | None = None,
        key_name: Id | None = None,
        start: Workflow[Any, Any] | None = None,
    ) -> None: ...
    def send(
        self,
        id: Id,
        kind: Handler[Any, Any, Any] | Request[Any, Any],
        input: Any = None,
        *,
        delay: Duration | None = None,
        key_name: Id | None = None,
        start: Workflow[Any, Any] | None = None,
    ) -> None:
        """Sends a request without waiting for its reply. If an entity refuses it, it becomes a dead letter there.

        Requests of one sender to one target keep their order. Those of a handler leave together with its reply, so a
        handler that fails sends nothing. If no run takes one of them, the sending entity keeps it as a dead letter.

        Args:
            id: The ID of the entity or the run. With `cx.run_id`, an entity sends a request to itself.
            kind: A handler, whose entity is started if needed, or a `Request` for a run that calls `Cx.receive`.
            input: Its input, of up to 256 KiB.
            delay: The request is delivered after this time.
            key_name: A name from your data, from which the ID of the request is made, as for `Cx.step`.
            start: For a `Request`, the workflow that is started without an input unless the run is open.

        Example:
            ```python
            @hf.workflow
            async def promise_bonus(cx: hf.Cx) -> None:
                cx.send("account-ada", Account.deposit, 10, delay=timedelta(days=30))
            ```
        """
        fields = self._request_fields(id, kind, input, start, {"delay": delay, "key_name": key_name})
        self._function.send(fields, kind._input_sender, source_line_of())

    def _request_fields(
        self,
        id: Id,
        kind: Handler[Any, Any, Any] | Request[Any, Any],
        input: object,
        start: Workflow[Any, Any] | None,
        options: Mapping[str, Any],
    ) -> wire.RunRequest:
        check_kind(kind, start.name if start else None)
        text = self._function.send_request_input(f"the input of request {kind.name}", input, kind._input_sender)
        fields: wire.RunRequest = options_for_host(options)
        fields |= {"run": id_text(id), "name": kind.name, "input": text}
        if started := kind._entity if isinstance(kind, Handler) else start:
            fields["workflow"] = started.name
        return fields

    @property
    def request_id(self) -> str:
        """The ID of the request that this handler executes. In a workflow function, it raises `RuntimeError`."""
        self._require_handler("cx.request_id", "a received request has its own `id`")
        request = self._function.start["entity"]["request"]
        assert request, "a handler runs only for a request"
        return request["id"]

    @overload
    def start(self, workflow: Workflow[In | None, Any], id: Id) -> None: ...
    @overload
    def start(self, workflow: Workflow[In, Any], id: Id, input: In) -> None: ...
    @overload
    def start(self, workflow: str, id: Id, input: object = None) -> None: ...
    def start(self, workflow: Workflow[Any, Any] | str, id: Id, input: Any = None) -> None:
        """Starts a workflow together with the reply of this handler, so a handler that fails starts nothing.

        Args:
            workflow: The workflow of the run, or its name.
            id: The ID of the run. Nothing happens if a run with this ID and input exists, or has ended. If the
                cluster refuses the start, for example for another input, the entity keeps it as a dead letter.
            input: Its input, of up to 256 KiB.

        Raises:
            RuntimeError: The caller is a workflow function.
        """
        self._require_handler("cx.start", "a workflow uses cx.detach")
        workflow = named(Workflow, workflow)
        text = self._function.send_request_input(f"the input of workflow {workflow.name}", input, workflow._input)
        self._function.notify(
            {"start": {"workflow": workflow.name, "id": id_text(id), "input": text}}, source_line_of()
        )

    def end_entity(self) -> None:
        """Deletes the state of this entity once the handler has returned. A later request begins with a new state.

        The handler continues. If it fails, the entity stays.

        Raises:
            RuntimeError: The caller is a workflow function.
        """
        self._require_handler("cx.end_entity", "a workflow ends when its function returns")
        self._function.notify({"end_entity": {}}, source_line_of())

    def _require_handler(self, what: str, advice: str) -> None:
        if not self._function.is_handler:
            raise RuntimeError(f"{what} is only for the handlers of an entity; {advice}")

    def signal(self, run: Id, signal: Signal[T] | str, value: T) -> Op[None]:
        """Sends a signal to another run. It arrives exactly once, even if this worker crashes.

        Args:
            run: The ID of the other run.
            signal: A `Signal`, or its name.
            value: Its value.

        Raises:
            StepFailed: The code is `NOT_FOUND` if there is no such run, `RUN_ENDED` if it has ended, and `REFUSED` if
                the value is too large or the run waits for another type.

        Example:
            ```python
            @hf.workflow
            async def approve_order(cx: hf.Cx) -> None:
                await cx.signal("order-7", APPROVAL, True)
            ```
        """
        signal = named(Signal, signal)
        text = self._function.send_input(f"the signal {signal.name}", value, signal._sender)
        action: wire.Action = {"signal": {"run": id_text(run), "name": signal.name, "value": text}}
        return self._await(action, "cx.signal", input_type=signal._sender)

    def sleep(self, duration: Duration) -> Op[None]:
        """Sleeps for any length of time, even years, without using a worker. `asyncio.sleep` does the same.

        Args:
            duration: A `timedelta`, or a number of seconds.
        """
        return self._await({"sleep": {"duration_ms": ms(required("the duration of cx.sleep", duration))}}, "sleep")

    def sleep_until(self, time: datetime) -> Op[None]:
        """Sleeps until a time, by the clock of the cluster.

        Args:
            time: A time with a zone.

        Raises:
            ValueError: The time has no zone.
        """
        return self._await({"sleep_until": {"time_ms": ms(required("the time of cx.sleep_until", time))}}, "sleep")

    async def race(self, *branches: Awaitable[T]) -> tuple[int, T]:
        """Waits for the first of several operations or coroutines, and returns its position and its result.

        The others are cancelled, which withdraws their operations. If the first one to end raises an exception, `race`
        raises it.

        Args:
            *branches: At least one operation or coroutine.

        Example:
            ```python
            @hf.workflow
            async def hurry(cx: hf.Cx) -> bool:
                position, _ = await cx.race(cx.step(notify, "ada"), cx.sleep(10))
                return position == 0
            ```
        """
        if not branches:
            raise ValueError("cx.race has got nothing, so it would wait forever")
        ended = await run_branches(self._function, branches, {"enough": 1, "tolerate": 0})
        [(position, task)] = ended.items()
        return position, task.result()

    async def branches(self, branches: Iterable[Awaitable[T]], **rules: Unpack[BranchOptions]) -> list[T]:
        """Runs coroutines at the same time, and returns the outputs of those that have succeeded, in their order.

        By default all begin at once, and the first failure cancels the others.

        Args:
            branches: Operations or coroutines that have not begun.
            **rules: See `BranchOptions`.

        Raises:
            Fail: More branches have failed than are tolerated. It is the last of their failures.

        Example:
            ```python
            @hf.workflow
            async def check_out_all(cx: hf.Cx) -> list[Receipt]:
                return await cx.branches((cx.child(checkout, id) for id in "123"), max_in_flight=2)
            ```
        """
        branches = list(branches)
        return outputs_of(await run_branches(self._function, branches, rules), len(branches), rules)

    async def branches_settled(
        self, branches: Iterable[Awaitable[T]], **rules: Unpack[BranchOptions]
    ) -> dict[int, T | Fail]:
        """Runs coroutines at the same time, and returns the output or the failure of each that has ended, by position.

        Args:
            branches: Operations or coroutines that have not begun.
            **rules: See `BranchOptions`. By default, every failure is tolerated.
        """
        branches = list(branches)
        ended: Any = await run_branches(self._function, branches, {"tolerate": len(branches), **rules})
        return {position: ended[position].exception() or ended[position].result() for position in sorted(ended)}

    def add_undo(self, undo: Step[Undo[In, None], None], input: In) -> Op[None]:
        """Adds an undo that belongs to no step. It runs if the run fails, is cancelled or times out later.

        It has its place among the undos of steps, which run from the newest to the oldest.

        Args:
            undo: A step that gets an `Undo`.
            input: What the step finds in `Undo.input`.

        Example:
            ```python
            @hf.step
            def apologize(undo: hf.Undo[str, None]) -> None:
                print(f"Dear {undo.input}, your order is cancelled.")

            @hf.workflow
            async def deliver(cx: hf.Cx) -> None:
                await cx.add_undo(apologize, "Ada")
                await cx.sleep(timedelta(days=2))
            ```
        """
        warn_of_role(undo, self._local_steps, "undo", {})
        _, whole = undo._pack([None])
        converter = whole.fields.get("input", OWN_CLASS) if isinstance(whole, Record) else OWN_CLASS
        text = self._function.send_input(f"the input of undo {undo.name}", input, converter)
        check_helpers(self._function, {"undo": undo}, self._local_steps, text)
        return self._await({"add_undo": {"undo": undo.name, "input": text}}, "cx.add_undo", input_type=converter)

    def mark(self) -> Op[Mark]:
        """Marks this place, to which `undo_to` goes back. The mark stays valid in the state of a fold."""
        return self._await({"mark": {}}, "mark", converter_for(int))

    def undo_to(self, mark: Mark) -> Op[None]:
        """Undoes all steps since a mark, the newest first, and cancels the child runs since then. The run continues.

        Args:
            mark: What `Cx.mark` has returned.

        Example:
            ```python
            @hf.workflow
            async def try_out(cx: hf.Cx) -> None:
                start = await cx.mark()
                await cx.step(charge, await cx.step(fetch_order, "7"), undo=refund)
                await cx.undo_to(start)
            ```
        """
        return self._await({"undo_to": {"mark": required("the mark of cx.undo_to", mark)}}, "undo_to")

    def patched(self, change: str) -> bool:
        """Returns False for runs that had passed this place before the code was changed, and True for all others.

        Args:
            change: A name for the change of the code.

        Example:
            ```python
            @hf.workflow
            async def remind(cx: hf.Cx) -> None:
                if cx.patched("notify-first"):
                    await cx.step(notify, "ada")
                await cx.sleep(60)
            ```
        """
        if change not in self._patches:
            name = f"patched.{change}"
            self._patches[change] = self._function.may_record(name) and self._function.record(name, lambda: True)
        return self._patches[change]

    def fold(self, state: object, *, upgrade: bool = False) -> NoReturn:
        """Discards the journal and starts the function again, so that a loop can run for years. It never returns.

        Args:
            state: The value that `Cx.folded` returns when the function starts again.
            upgrade: Whether the run continues with the current version of its workflow, which has to read the state.

        Example:
            ```python
            @hf.workflow
            async def count_days(cx: hf.Cx) -> int:
                days = cx.folded(int) or 0
                if days == 3:
                    return days
                await cx.sleep(timedelta(days=1))
                cx.fold(days + 1)
            ```
        """
        if state is not None and self._state_of_fold is None:
            warn_once(
                f"workflow {self._function.workflow} folds at {source_line_of()}, but has not called cx.folded, "
                "so it begins again without this state; read the state with cx.folded first"
            )
        text = self._function.send_result("the state of a fold", state, self._state_of_fold or OWN_CLASS)
        fields: wire.ActionFold = {"state": text, "upgrade": True} if upgrade else {"state": text}
        self._function.end({"fold": fields}, source_line_of())
        raise Dropped

    def folded(self, kind: type[T]) -> T | None:
        """Returns the state of the last `Cx.fold`, or None if the run has not folded.

        If the stored state has fields that the type does not read, the run gets a warning, and `holdfast deploy check`
        names them. The next fold would lose them.

        Args:
            kind: The type of the state. The next fold writes its state for this type.

        Raises:
            BadValue: The state is of another type.
        """
        self._state_of_fold = converter_for(kind)
        text = self._function.start["folded"]
        if text is None:
            return None
        state: T = self._function.receive(text, self._state_of_fold)
        with guard.unwatched():
            unread = unread_fields(loads(text), state, self._state_of_fold)
        if unread:
            self._function.notify({"unread_fields": {"fields": unread}}, source_line_of())
        return state

    def publish(self, view: View[T] | str, value: T) -> None:
        """Publishes a value that clients read with `Run.view`, even while no worker runs.

        It replaces the previous value of the view. A value that cannot be recorded is left out, and the run gets a
        warning.

        Args:
            view: The name and the type of the value, or only its name.
            value: The value, of up to 256 KiB.

        Example:
            ```python
            @hf.workflow
            async def pack(cx: hf.Cx) -> None:
                cx.publish(STAGE, "packing")
                await cx.sleep(60)
            ```
        """
        view = named(View, view)
        try:
            text = self._function.send_value(f"the view {view.name}", value, view._sender)
        except BadValue as cause:
            self._leave_out(f"view.{view.name}", str(cause))
        else:
            self._function.request({"publish": {"view": view.name, "value": text}}, source_line_of())

    def emit(self, stream: Stream[T] | str, piece: T) -> None:
        """Adds a piece to a stream, exactly once. A piece that cannot be recorded is left out with a warning.

        Each piece is recorded in the journal, so use this for a few events. Emit many pieces with `Attempt.emit`.

        Args:
            stream: The name and the type of the pieces, or only its name.
            piece: The piece, of up to 256 KiB.

        Example:
            ```python
            EVENTS = hf.Stream[str]("events")

            @hf.workflow
            async def ship(cx: hf.Cx) -> None:
                cx.emit(EVENTS, "packed")
                await cx.sleep(timedelta(days=2))
                cx.emit(EVENTS, "delivered")
            ```
        """
        stream = named(Stream, stream)
        try:
            text = self._function.send_value(f"a piece of stream {stream.name}", piece, stream._sender)
        except BadValue as cause:
            self._leave_out(f"stream.{stream.name}", str(cause))
        else:
            self._function.request({"emit": {"stream": stream.name, "pieces": [text]}}, source_line_of())

    def set_attribute(self, name: str, value: str | int | bool | UUID) -> None:
        """Sets one of at most eight attributes, by which `Client.runs` finds the run.

        A value that cannot be recorded is left out, and the run gets a warning.

        Args:
            name: The name of the attribute.
            value: A string of up to 200 bytes, an integer of 64 bits, or a bool. A `UUID` stands for its text.
        """
        if isinstance(value, UUID):
            value = str(value)
        if isinstance(value, str) or (isinstance(value, int) and abs(value) < 2**63):
            self._function.request({"attribute": {"name": name, "value": value}}, source_line_of())
        else:
            self._leave_out(f"attribute.{name}", "an attribute is a string, a boolean or an integer of 64 bits")

    def _leave_out(self, label: str, why: str) -> None:
        self._function.request({"leave_out": {"label": label, "why": why}}, source_line_of())

    def now(self) -> datetime:
        """Returns the current time in UTC. It is recorded, so that every replay gets the same time."""
        return EPOCH + timedelta(milliseconds=self._function.record("now", lambda: self._function.now_ms))

    def random(self) -> float:
        """Returns a recorded random number from 0 to below 1. For many numbers, use `random.Random(cx.random())`."""
        bits: int = self._function.record("random", lambda: secrets.randbits(64))
        return (bits >> 11) / (1 << 53)

    def uuid(self) -> UUID:
        """Returns a random UUID. It is recorded, so that every replay gets the same one."""
        return UUID(int=self._function.record("uuid", lambda: uuid4().int))

    def scheduled_for(self) -> datetime | None:
        """Returns the time for which a schedule has started this run, in its zone. It is None for other runs.

        The time is read from the end of the run ID. To test it, start a run with an ID such as
        `daily/2026-12-21T09:00:00+01:00`.
        """
        found = _TIME_IN_RUN_ID.search(self.run_id)
        if found is None:
            return None
        time = datetime.fromisoformat(found[1])
        if self._schedule_zone is None:
            self._schedule_zone = self._record_schedule_zone()
        if not self._schedule_zone:
            return time
        zoned = in_zone(time, self._schedule_zone)
        # The schedule may have got another zone since it has started this run.
        return zoned if zoned.utcoffset() == time.utcoffset() else time

    def _record_schedule_zone(self) -> str:
        function = self._function
        zone = function.start["schedule_zone"]
        has_zone = zone not in (None, "UTC") or bool(function.values.get("cx.zone"))
        return function.record("zone", lambda: zone) if has_zone and function.may_record("zone") else ""

    @property
    def is_replaying(self) -> bool:
        """Whether the function is being replayed. Use it for metrics and spans, never to decide what the run does.

        Example:
            ```python
            @hf.workflow
            async def measured(cx: hf.Cx) -> None:
                if not cx.is_replaying:
                    counters["started"] += 1
                await cx.sleep(1)
            ```
        """
        return self._function.is_silent

    def unchecked(self, *, allow_io: bool = True) -> AbstractContextManager[None]:
        """Allows clocks and I/O in a block whose results change no decision of the function, such as metrics.

        It also applies to the tasks that the block starts.

        Args:
            allow_io: With False, the block may only read clocks and random numbers. Use this around a library that
                puts times and IDs into its objects. They differ in a replay, so they must not become inputs of steps.

        Example:
            ```python
            @hf.workflow
            async def timed(cx: hf.Cx) -> None:
                with cx.unchecked():
                    counters["last seen"] = time.time_ns()
            ```
        """
        return guard.unchecked() if allow_io else guard.allowing_clocks()

    def _await(
        self,
        action: wire.Action,
        what: str,
        output: Converter | None = None,
        input_type: Converter | None = None,
        closure: Closure | None = None,
    ) -> Op[Any]:
        at = source_line_of(sys._getframe(1).f_back)  # the caller is a method of this class
        key = id(action)
        unstarted = self._function.oversights.unstarted

        async def operation() -> Any:
            unstarted.pop(key, None)
            started: Operation[Any] = Operation(self._function, action, at, what, output)
            if input_type:
                self._function.note_input_type(started._op, input_type)
            if closure:
                self._function.oversights.note_begin(closure, at)
                self._function.closures[started._op] = closure, copy_context()
            return await started

        coroutine = unstarted[key] = operation()
        coroutine.__qualname__ = f"{what} at {at}"  # Python names it if nothing awaits it
        return coroutine


async def execute(function: Function, workflow: Workflow[Any, Any], local_steps: Registered) -> None:
    """Calls the workflow function with its input, and ends the run with its output."""
    code, signature = workflow.function, workflow._signature
    assert code and signature, "a worker registers only workflows with code"
    try:
        input = function.receive_input(signature.input)
    except BadValue as cause:
        return function.end({"unreadable_input": {"why": str(cause)}})
    arguments, keywords = signature.bind(signature.by_name(input))
    output = await code(Cx(function, local_steps), *arguments, **keywords)
    if output is function.last_reply and workflow._output.cls is type(None):
        output = None  # `return request.reply(value)` only ends a function that has no output
    at = source_line_of_code(code)
    try:
        # The command line, other languages and `client.run(id)` read an output without its type hint.
        text = function.send_result(f"the output of the function at {at}", output, workflow._output, must_fit=False)
    except ValueError as refusal:
        return function.break_with(str(refusal))
    function.end({"complete": {"output": text}}, at)
