"""Workflows, steps, signals and views with their types, and the decorators that make them."""

from __future__ import annotations

import inspect
import re
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING, Any, Generic, Literal, TypedDict, TypeVar, Unpack, get_args, get_type_hints, overload

from ._values import Duration, T, ms

if TYPE_CHECKING:
    from ._attempt import Attempt
    from ._cx import Cx

In = TypeVar("In")
Out = TypeVar("Out", covariant=True)


@dataclass(frozen=True, kw_only=True)
class Retry:
    """When a step is retried. Delays begin at 200 ms and double up to a minute, and after 24 h the run pauses.

    With `max_attempts`, the 24 h do not apply. With `then="fail"`, the workflow gets `StepFailed` in the end.
    """

    max_attempts: int | None = None
    delay: Duration | None = None
    factor: float | None = None
    cap: Duration | None = None
    jitter: bool = True
    give_up_after: Duration | None = None
    then: Literal["pause", "fail", "compensate"] | None = None

    @staticmethod
    def never() -> Retry:
        """After the first failure, the workflow gets `StepFailed`."""
        return Retry(max_attempts=1, then="fail")

    def _request(self) -> dict[str, Any]:
        if self == Retry.never():
            return {"never": True}
        times = {"delay_ms": ms(self.delay), "cap_ms": ms(self.cap), "give_up_after_ms": ms(self.give_up_after)}
        rules = {"max_attempts": self.max_attempts, "factor": self.factor, "then": self.then}
        return {**times, **rules, "without_jitter": not self.jitter}


@dataclass(frozen=True, kw_only=True)
class Limit:
    """Admits `rate` steps in each time `per`, `burst` of them at once, and `concurrency` at the same time."""

    rate: int | None = None
    per: Duration = 1
    burst: int | None = None
    concurrency: int | None = None


@dataclass(frozen=True)
class Undo(Generic[In, Out]):
    """The input of an undo: input, output and idempotency key of its step. The step may have no readable output."""

    input: In
    key: str
    output: Out | None = None


@dataclass(frozen=True)
class Probe(Generic[In]):
    """The input of a probe: input and idempotency key of a step whose worker has died."""

    input: In
    key: str


@dataclass(frozen=True)
class Found(Generic[Out]):
    """The answer of a probe: `Found("done", output)`, `Found("absent")`, or `Found("unsure")`, which pauses the run."""

    finding: Literal["done", "absent", "unsure"]
    output: Out | None = None

    def to_json(self) -> object:
        return {"Done": self.output} if self.finding == "done" else self.finding.capitalize()

    @classmethod
    def from_json(cls, value: Any) -> Found[Any]:
        return cls("done", value["Done"]) if isinstance(value, dict) else cls(value.lower())


class MapOptions(TypedDict, total=False):
    retry: Retry
    timeout: Duration
    limit: str | Sequence[str]


class StepOptions(MapOptions, total=False):
    heartbeat: Duration
    queue: str
    at_most_once: bool


class _Named:
    def __init__(self, name: str) -> None:
        if not re.fullmatch(r"[A-Za-z0-9._:@/-]{1,120}", name):
            raise ValueError(f"{name!r}: a name has 1 to 120 letters without accents, digits and . _ - : @ /")
        self.name = name

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.name!r})"

    @cached_property
    def _types(self) -> tuple[Any, ...]:
        """Read late, because a function may name types that are defined after it."""
        return get_args(getattr(self, "__orig_class__", None)) or (Any, Any)


class Readable(_Named, Generic[Out]):
    """Lets type checkers accept a signal or a view wherever a wider type is read."""


class Signal(Readable[T]):
    """The name of a signal, and the type of its payload: `Signal[bool]("approval")`."""


class View(Readable[T]):
    """The name and the type of a value that a run publishes: `View[str]("stage")`."""


def _is_needed(parameter: inspect.Parameter) -> bool:
    return parameter.default is parameter.empty or parameter.name == "attempt"


class _Code(_Named):
    _first = 0  # the position of the input among the parameters

    def __init__(self, name: str, function: Callable[..., Any] | None) -> None:
        super().__init__(name)
        self.function = function
        self._parameters = list(inspect.signature(function).parameters.values())[self._first :] if function else []

    @cached_property
    def _types(self) -> tuple[Any, ...]:
        if not self.function:
            return super()._types
        hints = get_type_hints(self.function) if hasattr(self.function, "__annotations__") else {}
        input: Any = hints.get(self._parameters[0].name, Any) if self._parameters else Any
        may_be_none = self._parameters and input is not Any and not _is_needed(self._parameters[0])
        return input | None if may_be_none else input, hints.get("return", Any)

    def _arguments(self, *offered: object) -> tuple[object, ...]:
        """A parameter with a default keeps it, unless it gets an input other than None, or is called `attempt`."""
        wanted = zip(self._parameters, (offered[0] is not None, False), strict=False)
        count = max((nth for nth, (one, is_given) in enumerate(wanted, 1) if is_given or _is_needed(one)), default=0)
        return offered[:count]

    def _check_parameters(self, most: int, expected: str) -> None:
        if any(one.default is one.empty and one.kind < one.VAR_KEYWORD for one in self._parameters[most:]):
            raise TypeError(f"{self.name} has too many parameters; it gets {expected}, so put the rest in a dataclass")
        self._parameters = [one for one in self._parameters[:most] if one.kind < one.KEYWORD_ONLY]


class Step(_Code, Generic[In, Out]):
    """A step. `@step` makes one with its code. `Step[In, Out]("name")` stands for one that another worker has."""

    def __init__(self, name: str, function: Callable[..., Any] | None = None, **options: Unpack[StepOptions]) -> None:
        super().__init__(name, function)
        if unknown := options.keys() - StepOptions.__annotations__.keys():
            raise TypeError(f"a step has no option {min(unknown)}")
        self._check_parameters(2, "one input and the attempt")
        self._options = options

    def _request(self) -> str:
        return self.name

    def __call__(self, *_: object) -> None:
        raise TypeError(f"in a workflow, write `await cx.step({self.name}, …)`; elsewhere, call `{self.name}.function`")


class Workflow(_Code, Generic[In, Out]):
    """A workflow. `@workflow` makes one with its code. `Workflow[In, Out]("name")` is enough to start it."""

    _first = 1

    def __init__(self, name: str, function: Callable[..., Any] | None = None, version: int = 1) -> None:
        super().__init__(name, function)
        if function and not inspect.iscoroutinefunction(function):
            raise TypeError(f"workflow {name} has to be an `async def`")
        self._check_parameters(1, "cx and one input")
        self.version = version


class _StepDecorator:
    """Makes a function a step. It gets an input and, if it has a second parameter, the `Attempt`."""

    def __init__(self, name: str | None = None, **options: Unpack[StepOptions]) -> None:
        self._name, self._options = name, options

    @overload
    def __call__(
        self, function: Callable[[In], Awaitable[Out]] | Callable[[In, Attempt], Awaitable[Out]], /
    ) -> Step[In, Out]: ...
    @overload
    def __call__(self, function: Callable[[In], Out] | Callable[[In, Attempt], Out], /) -> Step[In, Out]: ...
    @overload
    def __call__(self, function: Callable[[], Awaitable[Out]], /) -> Step[None, Out]: ...
    @overload
    def __call__(self, function: Callable[[], Out], /) -> Step[None, Out]: ...
    @overload
    def __call__(self, *, name: str | None = None, **options: Unpack[StepOptions]) -> _StepDecorator: ...
    def __call__(self, *functions: Any, name: str | None = None, **options: Unpack[StepOptions]) -> Any:
        if not functions:
            return _StepDecorator(name, **options)
        return Step(self._name or functions[0].__name__, functions[0], **self._options)


class _WorkflowDecorator:
    """Makes an async function a workflow. It gets a `Cx` and an input."""

    def __init__(self, name: str | None = None, version: int = 1) -> None:
        self._name, self._version = name, version

    @overload
    def __call__(self, function: Callable[[Cx, In], Coroutine[Any, Any, Out]], /) -> Workflow[In, Out]: ...
    @overload
    def __call__(self, function: Callable[[Cx], Coroutine[Any, Any, Out]], /) -> Workflow[None, Out]: ...
    @overload
    def __call__(self, *, name: str | None = None, version: int = 1) -> _WorkflowDecorator: ...
    def __call__(self, *functions: Any, name: str | None = None, version: int = 1) -> Any:
        if not functions:
            return _WorkflowDecorator(name, version)
        return Workflow(self._name or functions[0].__name__, functions[0], self._version)


step = _StepDecorator()
workflow = _WorkflowDecorator()
