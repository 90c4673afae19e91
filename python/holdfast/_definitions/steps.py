"""`Step`, and the decorator that makes one."""

# The first overload that fits a function decides its type.
# mypy: disable-error-code="overload-overlap"

from __future__ import annotations

import copy
from collections.abc import Awaitable, Callable, Sequence
from functools import cached_property
from typing import Any, Generic, NoReturn, Protocol, Self, TypeVar, Unpack, get_origin, overload

from .._inputs import In, Inputs, Out, Ts
from .._names import Named
from .._options import StepOptions, refuse_lost_option
from .._step.attempt import Attempt
from .._values import BadHint, Converter, converter_for, sender_for
from .._values.converter import Shape
from .._values.hints import signature_of
from .signature import Signature, is_async, name_of

Second = TypeVar("Second")
Third = TypeVar("Third")
Fourth = TypeVar("Fourth")
Optional = TypeVar("Optional", contravariant=True)


class Step(Named, Generic[In, Out]):
    """A function whose output is recorded, so that it is not executed again after a crash.

    The decorator `@step` makes one with its code. Without code, as in `Step[Order, Receipt]("charge")`, it stands for a
    step that another worker has registered, in any language.

    Args:
        name: The name in the journal, with letters, digits and `. _ - : @ /`.
        function: The code.
        **options: The defaults for each call; see `StepOptions`.

    Attributes:
        name: The name in the journal.
        function: The undecorated function. A unit test can call it directly, as in `charge.function(order)`.

    Raises:
        ValueError: The name has other characters.
        TypeError: An option does not exist.
    """

    def __init__(self, name: str, function: Callable[..., Any] | None = None, **options: Unpack[StepOptions]) -> None:
        super().__init__(name)
        if unknown := options.keys() - StepOptions.__annotations__.keys():
            raise TypeError(f"a step has no option {min(unknown)}")
        self.function = function
        self._options = options
        self._needs_instance = False
        self._signature = self._signature_without(0)

    def _signature_without(self, skipped: int) -> Signature | None:
        if self.function is None:
            return None
        return Signature(f"step {self.name}", self.function, skipped=skipped, gets_attempt=True)

    def __set_name__(self, owner: type, attribute: str) -> None:
        """A class may also be a mere folder for functions without `self`."""
        if self.function and list(signature_of(self.function).parameters)[:1] == ["self"]:
            self._needs_instance = True
            self._signature = self._signature_without(1)

    def __get__(self, instance: object, owner: type | None = None) -> Self:
        if instance is None or not self._needs_instance:
            return self
        bound = copy.copy(self)
        bound.function = self.function.__get__(instance, owner)  # type: ignore[union-attr]
        bound._needs_instance = False
        return bound

    def __call__(self, *_: object) -> NoReturn:
        raise TypeError(f"in a workflow, write `await cx.step({self.name}, …)`; elsewhere, call `{self.name}.function`")

    @cached_property
    def _output(self) -> Converter:
        hint = self._signature.output_hint() if self._signature else self._type_argument(1)
        try:
            return converter_for(hint)
        except BadHint as cause:
            raise cause.within(f"the output of step {self.name}") from None

    @cached_property
    def _input_elsewhere(self) -> Converter:
        return sender_for(f"the input of step {self.name}", self._type_argument(0))

    @cached_property
    def _input_outline(self) -> tuple[Shape, frozenset[str]]:
        """What its code accepts as an input, and the fields that it needs."""
        assert self._signature, "only a step with code has parameters"
        input = self._signature.input
        return input.shape(), frozenset(input.declared().get("required", ()))

    @property
    def _needs_several(self) -> bool:
        return self._signature.needs_several if self._signature else get_origin(self._type_argument(0)) is Inputs

    @cached_property
    def _is_async(self) -> bool:
        return is_async(self.function)

    def _pack(self, inputs: Sequence[Any]) -> tuple[Any, Converter]:
        """Returns the one value that stands for the inputs of a call, and its converter."""
        if self._signature:
            return self._signature.pack(inputs)
        if self._needs_several or len(inputs) > 1:
            return Inputs(inputs), self._input_elsewhere
        return (inputs[0] if inputs else None), self._input_elsewhere


class _Method(Protocol[Out, *Ts]):
    """A function whose first parameter is called `self`."""

    def __call__(_, self: Any, *inputs: *Ts) -> Out: ...


class _WithDefault(Protocol[Optional, Out]):
    def __call__(self, input: Optional = ..., /) -> Out: ...


class _StepDecorator:
    """Makes a function a step. It may be an `async def`, a method, a `partial`, or an object that can be called.

    The parameters of the function are the inputs of the step, except for one that gets the `Attempt`. That is the
    parameter with this type, or the second one if it has neither a type nor a default.

    If the function raises `Fail`, the step fails at once. After any other exception, it is retried.

    Args:
        name: The name in the journal. By default it is that of the function.
        **options: The defaults for each call; see `StepOptions`.

    Example:
        ```python
        @hf.step(timeout=30)
        def greet(greeting: str, name: str, attempt: hf.Attempt) -> str:
            return f"{greeting}, {name} (attempt {attempt.number})"

        @hf.workflow
        async def welcome(cx: hf.Cx) -> str:
            return await cx.step(greet, "hello", "Ada")
        ```
    """

    def __init__(self, name: str | None = None, **options: Unpack[StepOptions]) -> None:
        self._name = name
        self._options = options

    # Each pair of overloads is for an `async def` and a `def`. Methods come first, because they are functions too.
    @overload
    def __call__(
        self, function: _Method[Awaitable[Out], In] | _Method[Awaitable[Out], In, Attempt], /
    ) -> Step[In, Out]: ...
    @overload
    def __call__(self, function: _Method[Out, In] | _Method[Out, In, Attempt], /) -> Step[In, Out]: ...
    @overload
    def __call__(self, function: _Method[Awaitable[Out]], /) -> Step[None, Out]: ...
    @overload
    def __call__(self, function: _Method[Out], /) -> Step[None, Out]: ...
    # Type checkers cannot find `Attempt` after any number of inputs in a method.
    @overload
    def __call__(self, function: _Method[Awaitable[Out], In, Second, Attempt], /) -> Step[Inputs[In, Second], Out]: ...
    @overload
    def __call__(self, function: _Method[Out, In, Second, Attempt], /) -> Step[Inputs[In, Second], Out]: ...
    @overload
    def __call__(
        self, function: _Method[Awaitable[Out], In, Second, Third, Attempt], /
    ) -> Step[Inputs[In, Second, Third], Out]: ...
    @overload
    def __call__(
        self, function: _Method[Out, In, Second, Third, Attempt], /
    ) -> Step[Inputs[In, Second, Third], Out]: ...
    @overload
    def __call__(
        self, function: _Method[Awaitable[Out], In, Second, Third, Fourth, Attempt], /
    ) -> Step[Inputs[In, Second, Third, Fourth], Out]: ...
    @overload
    def __call__(
        self, function: _Method[Out, In, Second, Third, Fourth, Attempt], /
    ) -> Step[Inputs[In, Second, Third, Fourth], Out]: ...
    @overload
    def __call__(self, function: _Method[Awaitable[Out], In, Second, *Ts], /) -> Step[Inputs[In, Second, *Ts], Out]: ...
    @overload
    def __call__(self, function: _Method[Out, In, Second, *Ts], /) -> Step[Inputs[In, Second, *Ts], Out]: ...
    @overload
    def __call__(self, function: _WithDefault[In, Awaitable[Out]], /) -> Step[In | None, Out]: ...
    @overload
    def __call__(self, function: _WithDefault[In, Out], /) -> Step[In | None, Out]: ...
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
    def __call__(
        self, function: Callable[[In, Second, *Ts, Attempt], Awaitable[Out]], /
    ) -> Step[Inputs[In, Second, *Ts], Out]: ...
    @overload
    def __call__(
        self, function: Callable[[In, Second, *Ts, Attempt], Out], /
    ) -> Step[Inputs[In, Second, *Ts], Out]: ...
    @overload
    def __call__(
        self, function: Callable[[In, Second, *Ts], Awaitable[Out]], /
    ) -> Step[Inputs[In, Second, *Ts], Out]: ...
    @overload
    def __call__(self, function: Callable[[In, Second, *Ts], Out], /) -> Step[Inputs[In, Second, *Ts], Out]: ...
    @overload
    def __call__(self, *, name: str | None = None, **options: Unpack[StepOptions]) -> _StepDecorator: ...
    def __call__(self, *functions: Any, name: str | None = None, **options: Unpack[StepOptions]) -> Any:
        if not functions:
            if self._name and not name:
                refuse_lost_option("step", "name")
            return _StepDecorator(name, **(self._options | options))
        [function] = functions
        return Step(name or self._name or name_of(function), function, **(self._options | options))


step = _StepDecorator()
"""Makes a function a step: `@step`, or `@step(name=…, retry=…, timeout=…)` with the options of `StepOptions`."""
