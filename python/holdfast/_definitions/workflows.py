"""`Workflow`, and the decorator that makes one."""

# The first overload that fits a function decides its type.
# mypy: disable-error-code="overload-overlap"

from __future__ import annotations

from collections.abc import Callable, Coroutine
from functools import cached_property
from inspect import Parameter
from typing import TYPE_CHECKING, Any, Generic, Protocol, TypeVar, overload

from .._inputs import In, Out
from .._names import Named
from .._options import refuse_lost_option
from .._refusal import refuse_unless_replayed
from .._values import Converter, item_of, sender_for
from .signature import Signature, is_async, name_of

if TYPE_CHECKING:
    from .._workflow.cx import Cx

Optional = TypeVar("Optional", contravariant=True)


class Workflow(Named, Generic[In, Out]):
    """An async function that survives crashes.

    The decorator `@workflow` makes one with its code. Without code, as in `Workflow[Order, Receipt]("purchase")`, it is
    enough to start runs of a workflow that another program has registered, in any language.

    Args:
        name: The name in the cluster, with letters, digits and `. _ - : @ /`.
        function: The code.
        version: The version of the code. A run keeps the version with which it has started.

    Attributes:
        name: The name in the cluster.
        function: The code.
        version: The version of the code.

    Raises:
        ValueError: The name has other characters.
        TypeError: The function is not an `async def`, or needs more than `cx` and one input. Or there is a version
            without a function.
    """

    def __init__(self, name: str, function: Callable[..., Any] | None = None, version: int = 1) -> None:
        super().__init__(name)
        self.function = function
        self.version = version
        self._signature: Signature | None = None
        if function is None:
            if version != 1:
                advice = "remove the version, which the cluster chooses"
                refuse_unless_replayed(f"workflow {name} has a version, but no code; {advice}")
            return
        if not is_async(function):
            raise TypeError(f"workflow {name} has to be an `async def`")
        self._signature = Signature(f"workflow {name}", function, skipped=1, gets_attempt=False)
        if any(parameter.default is Parameter.empty for parameter in self._signature.parameters[1:]):
            raise TypeError(f"{name} has too many parameters; it gets cx and one input, so put the rest in a dataclass")

    @cached_property
    def _input(self) -> Converter:
        if self._signature:
            return self._signature.input
        return sender_for(f"the input of workflow {self.name}", self._type_argument(0))

    @cached_property
    def _item(self) -> Converter:
        if self._signature and not self._signature.parameters:
            raise TypeError(f"workflow {self.name} has no input; to collect items, give it a parameter for their list")
        item = item_of(self._input)
        if item is None:
            advice = "to collect items, it has to be one type of list, such as list[Row]"
            raise TypeError(f"the input of workflow {self.name} is of type {self._input.name}; {advice}")
        return item

    @cached_property
    def _output(self) -> Converter:
        hint = self._signature.output_hint() if self._signature else self._type_argument(1)
        return sender_for(f"the output of workflow {self.name}", hint)


class _WithDefault(Protocol[Optional, Out]):
    def __call__(self, cx: Cx, input: Optional = ..., /) -> Coroutine[Any, Any, Out]: ...


class _WorkflowDecorator:
    """Makes an async function a workflow. It gets a `Cx`, and one input if it has a second parameter.

    The function is replayed after a crash, so it must make the same decisions each time. I/O belongs in steps.

    Args:
        name: The name in the cluster. By default it is that of the function.
        version: The version of the code, 1 by default. A worker can have several versions of a workflow.

    Example:
        ```python
        @hf.workflow
        async def trial(cx: hf.Cx) -> None:
            await cx.sleep(timedelta(days=14))
            await cx.step(notify, "ada@example.com")
        ```
    """

    def __init__(self, name: str | None = None, version: int = 1) -> None:
        self._name = name
        self._version = version

    @overload
    def __call__(self, function: _WithDefault[In, Out], /) -> Workflow[In | None, Out]: ...
    @overload
    def __call__(self, function: Callable[[Cx, In], Coroutine[Any, Any, Out]], /) -> Workflow[In, Out]: ...
    @overload
    def __call__(self, function: Callable[[Cx], Coroutine[Any, Any, Out]], /) -> Workflow[None, Out]: ...
    @overload
    def __call__(self, *, name: str | None = None, version: int = 1) -> _WorkflowDecorator: ...
    def __call__(self, *functions: Any, name: str | None = None, version: int = 1) -> Any:
        lost_name, lost_version = (name, version) if functions else (self._name, self._version)
        if lost_name:
            refuse_lost_option("workflow", "name")
        if lost_version != 1:
            refuse_lost_option("workflow", "version")
        if not functions:
            return _WorkflowDecorator(name, version)
        [function] = functions
        return Workflow(self._name or name_of(function), function, self._version)


workflow = _WorkflowDecorator()
"""Makes an async function a workflow: `@workflow`, or `@workflow(name=…, version=…)`."""
