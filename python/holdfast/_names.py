"""Signals, views, requests and streams: names with types."""

import re
from functools import cached_property
from typing import Any, Generic, TypeVar, get_args, overload

from ._inputs import In, Out, T
from ._values import Converter, converter_for, sender_for

_Named = TypeVar("_Named", bound="Named")


class Named:
    """Something that the cluster knows by its name."""

    def __init__(self, name: str) -> None:
        if not re.fullmatch(r"[A-Za-z0-9._:@/-]{1,120}", name):
            raise ValueError(f"{name!r}: a name has 1 to 120 letters without accents, digits and . _ - : @ /")
        self.name = name

    def __class_getitem__(cls, arguments: Any) -> Any:
        """`Generic` would return an earlier `Signal[A | B]` for `Signal[B | A]`."""
        remembering = vars(Generic)["__class_getitem__"].__get__(None, cls)
        alias = remembering(arguments)
        arguments = arguments if isinstance(arguments, tuple) else (arguments,)
        return alias.copy_with(tuple(type(None) if argument is None else argument for argument in arguments))

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.name!r})"

    def _type_argument(self, position: int) -> Any:
        """The type in `Signal[bool]("approval")`."""
        arguments = get_args(getattr(self, "__orig_class__", None))
        return arguments[position] if arguments else Any


def named(cls: type[_Named], given: _Named | str) -> _Named:
    """A name stands for a definition without types, whose values are plain JSON."""
    return cls(given) if isinstance(given, str) else given


@overload
def name_in(given: Named | str) -> str: ...
@overload
def name_in(given: None) -> None: ...
def name_in(given: Named | str | None) -> str | None:
    return given.name if isinstance(given, Named) else given


class Readable(Named, Generic[Out]):
    """Lets type checkers accept a signal, a view or a stream wherever a wider type is read."""

    @cached_property
    def _reader(self) -> Converter:
        return converter_for(self._type_argument(0))

    @cached_property
    def _sender(self) -> Converter:
        return sender_for(f"the value of {self!r}", self._type_argument(0))


class Signal(Readable[T]):
    """The name of a signal, and the type of its value. A workflow waits for it, and a client or another run sends it.

    Attributes:
        name: The name, with letters, digits and `. _ - : @ /`.

    Example:
        ```python
        PAID = hf.Signal[int]("paid")

        @hf.workflow
        async def invoice(cx: hf.Cx) -> int:
            try:
                return await cx.wait(PAID, timeout=timedelta(days=30))
            except TimeoutError:
                return 0
        ```
    """


class View(Readable[T]):
    """The name and the type of a value that a run publishes with `Cx.publish`, and that `Run.view` reads.

    Attributes:
        name: The name, with letters, digits and `. _ - : @ /`.

    Example:
        ```python
        PERCENT_DONE = hf.View[int]("percent-done")

        @hf.workflow
        async def convert(cx: hf.Cx) -> None:
            cx.publish(PERCENT_DONE, 50)
            await cx.sleep(60)
        ```
    """


class Request(Named, Generic[In, Out]):
    """The name of a request, and the types of its input and of its reply.

    A client sends it with `Run.request`, and the workflow gets it from `Cx.receive`. A request without an input has the
    input type None.

    Attributes:
        name: The name, with letters, digits and `. _ - : @ /`.

    Example:
        ```python
        ADD = hf.Request[int, int]("add")

        @hf.workflow
        async def counter(cx: hf.Cx) -> int:
            total = 0
            try:
                while total < 100:
                    request = await cx.receive(ADD, timeout=timedelta(days=1))
                    total = request.reply(total + request.input)
            except TimeoutError:
                pass
            return total
        ```
    """

    @cached_property
    def _input_reader(self) -> Converter:
        return converter_for(self._type_argument(0))

    @cached_property
    def _input_sender(self) -> Converter:
        return sender_for(f"the input of {self!r}", self._type_argument(0))

    @cached_property
    def _reply_reader(self) -> Converter:
        return converter_for(self._type_argument(1))

    @cached_property
    def _reply_sender(self) -> Converter:
        return sender_for(f"the reply to {self!r}", self._type_argument(1))


class Stream(Readable[T]):
    """The name of a stream, and the type of its pieces.

    Steps add pieces with `Attempt.emit`, and the workflow function with `Cx.emit`. `Run.read` reads them.

    Attributes:
        name: The name, with letters, digits and `. _ - : @ /`.

    Example:
        ```python
        TOKENS = hf.Stream[str]("tokens")

        @hf.step
        def recite(text: str, attempt: hf.Attempt) -> str:
            for word in text.split():
                attempt.emit(TOKENS, word)
            return text

        @hf.workflow
        async def poem(cx: hf.Cx) -> str:
            return await cx.step(recite, "so it goes")
        ```
    """
