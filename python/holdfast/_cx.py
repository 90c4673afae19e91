"""`Cx`: the operations of a workflow function."""

from __future__ import annotations

import asyncio
import re
import secrets
import uuid
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from contextlib import AbstractContextManager
from datetime import datetime, timedelta
from typing import Any, Generic, NewType, NoReturn, TypedDict, Unpack, overload

from . import _guard
from ._branches import Rules, check_in_flight, outputs_of, run_branches
from ._errors import Dropped, Fail, StepFailed
from ._function import Function, Operation
from ._names import Found, In, MapOptions, Out, Probe, Readable, Retry, Signal, Step, StepOptions, Undo, View, Workflow
from ._places import place_of, place_of_code
from ._values import EPOCH, BadValue, Duration, T, decode, encode, ms, shape

Op = Coroutine[Any, Any, T]
"""An operation. It starts when it is awaited, or given to `gather` or `create_task`."""
Mark = NewType("Mark", int)
_NOTHING: Any = None


class WaitOptions(TypedDict, total=False):
    ask: str
    timeout: Duration
    fallible: bool
    heartbeat: Duration


class DetachOptions(TypedDict, total=False):
    id: str | None
    timeout: Duration | None


class ChildOptions(DetachOptions, total=False):
    retry: Retry | None


class ItemOptions(MapOptions, Rules, total=False):
    pass


class OpenWait(Operation[T], Generic[T]):
    """A wait that is open. Whoever has its `token` can answer it. `cancel()` closes it."""

    token: str


class Cx:
    """What a workflow function can do. It is replayed after a crash, so all I/O belongs in steps."""

    def __init__(self, function: Function, local_steps: Iterable[str]) -> None:
        self._function, self._local_steps = function, local_steps
        self.run_id: str = function.run_id

    def step(
        self,
        step: Step[In, Out],
        input: In = _NOTHING,
        *,
        undo: Step[Undo[In, Any], None] | None = None,
        reconcile: Step[Probe[In], Found[Out]] | None = None,
        **options: Unpack[StepOptions],
    ) -> Op[Out]:
        """Runs a step, and records its output. The options replace those of `@step`.

        `undo` runs if the run fails or is cancelled. If the worker dies, `reconcile` looks for the effect of the step.
        """
        if not isinstance(step, Step):
            raise TypeError("cx.step needs a function with the decorator @step; for other functions use cx.run")
        request = _step_request(step, input, {**step._options, **options, "undo": undo, "reconcile": reconcile})
        if "queue" in request or step.name not in self._local_steps:
            request["output"] = shape(step._types[1])
        return self._await({"step": request}, step.name, step._types[1])

    @overload
    def run(self, name: str, code: Callable[..., Awaitable[T]], input: object = None, **options: Any) -> Op[T]: ...
    @overload
    def run(self, name: str, code: Callable[..., T], input: object = None, **options: Any) -> Op[T]: ...
    def run(self, name: str, code: Callable[..., Any], input: object = None, **options: Any) -> Op[Any]:
        """Runs a closure as a step, with the options of `step`. It may take the input and the `Attempt`."""
        closure = Step[Any, Any](name, code)
        request = _step_request(closure, input, {**options, "inline": True})
        return self._await({"step": request}, name, closure._types[1], closure)

    def map(self, step: Step[In, Out], items: Iterable[In], **options: Unpack[ItemOptions]) -> Op[list[Out]]:
        """Runs a step of this worker for up to 100,000 items, 64 at a time by default. Returns the outputs in order."""
        return self._map(step, items, options)

    def map_settled(
        self, step: Step[In, Out], items: Iterable[In], **options: Unpack[ItemOptions]
    ) -> Op[list[Out | StepFailed]]:
        """Like `map`, but returns failures in place of outputs. Items without an outcome have the code STOPPED."""
        return self._map(step, items, {**options, "settle": True})

    def _map(self, step: Step[Any, Any], items: Iterable[Any], options: Any) -> Op[Any]:
        inputs = [_encode(f"item {nth} of step {step.name}", item) for nth, item in enumerate(items)]
        check_in_flight(self._function, options, len(inputs))
        request = {**_options({**step._options, **options}), "name": step.name, "items": inputs}
        return self._await({"map": request}, step.name, step._types[1])

    def child(self, workflow: Workflow[In, Out], input: In = _NOTHING, **options: Unpack[ChildOptions]) -> Op[Out]:
        """Starts another run, and waits for its output. It is cancelled if this run ends first."""
        return self._child(workflow.name, input, options, workflow._types[1])

    def detach(self, workflow: Workflow[In, Any], input: In = _NOTHING, **options: Unpack[DetachOptions]) -> Op[str]:
        """Starts a child run that continues without this one, and returns its id."""
        return self._child(workflow.name, input, {**options, "detached": True}, str)

    def _child(self, name: str, input: object, options: object, output: Any) -> Op[Any]:
        request = {**_options(options), "workflow": name, "input": _encode(f"the input of workflow {name}", input)}
        return self._await({"child": request}, f"workflow {name}", output)

    @overload
    def wait(self, signal: Readable[T], **options: Unpack[WaitOptions]) -> Op[T]: ...
    @overload
    def wait(self, signal: str, **options: Unpack[WaitOptions]) -> Op[Any]: ...
    def wait(self, signal: Readable[Any] | str, **options: Unpack[WaitOptions]) -> Op[Any]:
        """Waits for a signal, or for a person's answer to the question `ask`. Raises `TimeoutError` after `timeout`.

        A signal that arrives early is kept, and one of another type is ignored. A `fallible` wait can be rejected.
        """
        named, at = Signal[Any](signal) if isinstance(signal, str) else signal, place_of()

        async def wait() -> Any:
            return await self._open_wait(named, options, at, has_token=False)

        return wait()

    def open_wait(self, signal: Signal[T], **options: Unpack[WaitOptions]) -> OpenWait[T]:
        """Opens a wait at once, so that a step can send its token. Await it later."""
        wait = self._open_wait(signal, options, place_of(), has_token=True)
        if task := asyncio.current_task():
            task.add_done_callback(lambda ended: ended.cancelled() and wait.cancel())
        return wait

    def _open_wait(self, signal: Readable[T], options: WaitOptions, at: str, *, has_token: bool) -> OpenWait[T]:
        known = self._function.values.get(signal.name)
        with _guard.unchecked():
            token = (known and known.popleft()) or secrets.token_hex(16)
        request = {**_options(options), "signal": signal.name, "payload": shape(signal._types[0])}
        request.update({"token": token} if has_token else {}, **{"fallible": True} if "heartbeat" in options else {})
        wait = OpenWait[T](self._function, {"wait": request}, at, signal.name, signal._types[0])
        wait.token = token
        return wait

    def sleep(self, duration: Duration) -> Op[None]:
        """Sleeps without a worker, for years if need be. `asyncio.sleep` does the same."""
        return self._await({"sleep": ms(duration)}, "sleep", None)

    def sleep_until(self, time: datetime) -> Op[None]:
        """Sleeps until this time, by the clock of the cluster."""
        return self._await({"sleep_until": ms(time)}, "sleep", None)

    async def race(self, *branches: Awaitable[T]) -> tuple[int, T]:
        """Returns the position and the result of what ends first. The others are cancelled, and so withdrawn."""
        if not branches:
            raise ValueError("cx.race has got nothing, so it would wait forever")
        ended = await run_branches(self._function, branches, {"enough": 1, "tolerate": 0})
        [(position, task)] = ended.items()
        return position, task.result()

    async def branches(self, branches: Iterable[Awaitable[T]], **rules: Unpack[Rules]) -> list[T]:
        """Runs `max_in_flight` branches at a time, until `enough` have succeeded or more than `tolerate` have failed.

        Returns the outputs in order. By default all begin at once, and the first failure cancels the others.
        """
        branches = list(branches)
        return outputs_of(await run_branches(self._function, branches, rules), len(branches), rules)

    async def branches_settled(self, branches: Iterable[Awaitable[T]], **rules: Unpack[Rules]) -> dict[int, T | Fail]:
        """Like `branches`, but returns the output or the failure of each branch that has ended, by its position."""
        branches = list(branches)
        ended: Any = await run_branches(self._function, branches, {"tolerate": len(branches), **rules})
        return {position: ended[position].exception() or ended[position].result() for position in sorted(ended)}

    def mark(self) -> Op[Mark]:
        """Marks this place, to which `undo_to` goes back. The mark stays valid in the state of a fold."""
        return self._await({"mark": None}, "mark", int)

    def undo_to(self, mark: Mark) -> Op[None]:
        """Undoes all steps since the mark, the newest first, and cancels the child runs. The run goes on."""
        return self._await({"undo_to": mark}, "undo_to", None)

    def patched(self, change: str) -> bool:
        """False for runs that had passed this place before the code was changed, and true for all others."""
        function = self._function
        if change not in function.patches:
            is_new = bool(function.values.get(f"cx.patched.{change}")) or function.recorded <= 0
            function.patches[change] = is_new and function.record(f"patched.{change}", lambda: True)
        return function.patches[change]

    def fold(self, state: object) -> NoReturn:
        """Drops the journal and begins the function again, so a loop can run for years. `folded` has the state."""
        self._function.end({"fold": _encode("the state of a fold", state)}, place_of())
        raise Dropped

    def folded(self, kind: type[T]) -> T | None:
        """The state of the last fold. None: the run has not folded."""
        state = self._function.start["folded"]
        return None if state is None else decode(state, kind)

    def publish(self, view: View[T], value: T) -> None:
        """Publishes a value that clients read with `Run.view`. A bad one is left out with a warning."""
        try:
            self._function.request({"publish": [view.name, encode(value)]}, place_of())
        except BadValue as cause:
            self._function.request({"leave_out": [f"view.{view.name}", str(cause)]}, place_of())

    def set_attribute(self, name: str, value: str | int | bool) -> None:
        """Sets one of at most eight attributes, by which `Client.runs` finds the run."""
        is_valid = isinstance(value, str) or (isinstance(value, int) and abs(value) < 2**63)
        left_out = {"leave_out": [f"attribute.{name}", "an attribute is a text, a flag or a whole number of 64 bits"]}
        self._function.request({"attribute": [name, value]} if is_valid else left_out, place_of())

    def now(self) -> datetime:
        """The current time in UTC. It is recorded, like the next two, so that every replay gets the same."""
        return EPOCH + timedelta(milliseconds=self._function.record("now", lambda: self._function.now_ms))

    def random(self) -> float:
        """A number from 0 to below 1. For many numbers, use `random.Random(cx.random())`."""
        return float((self._function.record("random", lambda: secrets.randbits(64)) >> 11) / 2**53)

    def uuid(self) -> uuid.UUID:
        return uuid.UUID(int=self._function.record("uuid", lambda: uuid.uuid4().int))

    def scheduled_for(self) -> datetime | None:
        """The time for which a schedule has started this run, in the zone of the schedule."""
        time = re.search(r"/(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{3})?[+-]\d\d:\d\d)$", self.run_id)
        return datetime.fromisoformat(time[1]) if time else None

    def unchecked(self) -> AbstractContextManager[None]:
        """Allows clocks and I/O in a block whose results change no decision of the function, such as metrics."""
        return _guard.unchecked()

    def _await(self, action: object, what: str, output: Any, closure: Step[Any, Any] | None = None) -> Op[Any]:
        at = place_of()

        async def operation() -> Any:
            started: Operation[Any] = Operation(self._function, action, at, what, output)
            if closure:
                self._function.closures[started._op] = closure
            return await started

        coroutine = operation()
        coroutine.__qualname__ = f"{what} at {at}"  # Python names it if nothing awaits it
        return coroutine


def _encode(what: str, value: object) -> str:
    try:
        return encode(value)
    except BadValue as cause:
        raise ValueError(f"{what} cannot be recorded: {cause}") from None


def _step_request(step: Step[Any, Any], input: object, options: object) -> dict[str, Any]:
    return {**_options(options), "name": step.name, "input": _encode(f"the input of step {step.name}", input)}


def _options(options: Any) -> dict[str, Any]:
    """The options as the host reads them. It refuses those that it does not know."""
    request: dict[str, Any] = {}
    for name, value in options.items():
        if name in ("timeout", "heartbeat"):
            request[f"{name}_ms"] = ms(value)
        elif name == "limit":
            request["limits"] = [value] if isinstance(value, str) else list(value)
        elif value is not None:
            request[name] = value._request() if isinstance(value, Retry | Step) else value
    return request


async def execute(function: Function, workflow: Workflow[Any, Any], local_steps: Iterable[str]) -> None:
    """Calls the workflow function with its input, and ends the run with its output."""
    code: Any = workflow.function
    try:
        input = decode(function.start["input"], workflow._types[0])
    except BadValue as cause:
        return function.end({"unreadable_input": str(cause)})
    output = await code(Cx(function, local_steps), *workflow._arguments(input))
    at = place_of_code(code)
    try:
        function.end({"complete": encode(output)}, at)
    except BadValue as cause:
        function.break_with(f"the output of the function at {at} cannot be recorded: {cause}")
