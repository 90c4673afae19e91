"""The decorators `entity` and `handler`, and what they declare."""

# The first overload that fits a function decides its type.
# mypy: disable-error-code="overload-overlap"

from __future__ import annotations

import re
from collections.abc import Callable, Coroutine, Sequence
from functools import cached_property
from inspect import Parameter, isfunction
from types import MethodType
from typing import TYPE_CHECKING, Any, Generic, Protocol, Self, TypedDict, TypeVar, Unpack, overload

from .._host import wire
from .._inputs import In, Out, T
from .._names import Named, Request
from .._time import Duration, ms
from .._values import Converter, sender_for
from .signature import Signature, is_async
from .state import Migration, StateFormat
from .steps import Step

if TYPE_CHECKING:
    from .._workflow.cx import Cx

State = TypeVar("State")
Owner = TypeVar("Owner", contravariant=True)
Optional = TypeVar("Optional", contravariant=True)

_ENTITY = "__holdfast_entity__"
_HANDLER_NAME = "__holdfast_handler__"
_START_OF_WORD = re.compile(r"(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])")


class EntityOptions(TypedDict, total=False):
    """The options of `@entity`.

    Attributes:
        name: The name in the cluster. By default, that of the class `BankAccount` is `bank_account`.
        version: The version of the code, 1 by default. Each request is handled by the current version.
        migrate: A function that gets the stored state as plain JSON, and returns it in the format of this class. It is
            called at every load, so it has to leave a state of this version as it is.
        dropped: Stored fields that the class does not have any more, and that may be deleted. `lines.note` is a field
            of the object `lines`, or of each item in that list. `*` stands for all keys of a dictionary.
        idle_timeout: After this time without a request, the entity ends and its state is deleted. By default it stays.
        remember_ids: A repeated request gets its first outcome for at least this long, 30 days by default.
    """

    name: str
    version: int
    migrate: Migration
    dropped: Sequence[str]
    idle_timeout: Duration
    remember_ids: Duration


class _BoundHandler(Protocol[Optional, Out]):
    def __call__(self, cx: Cx, input: Optional = ..., /) -> Coroutine[Any, Any, Out]: ...


class Handler(Named, Generic[Owner, In, Out]):
    """A method with the decorator `@handler`, such as `Account.deposit`. It names a request and its types.

    On an instance it is an ordinary method, so one handler can call another as a part of the same request.

    Attributes:
        name: The name of the request.
        function: The undecorated method.
    """

    def __init__(self, entity: EntityType, function: Callable[..., Any]) -> None:
        super().__init__(getattr(function, _HANDLER_NAME))
        self.function = function
        self._entity = entity
        self._what = f"handler {self.name} of entity {entity.name}"
        if not is_async(function):
            raise TypeError(f"{self._what} has to be an `async def`")
        if not Signature(self._what, function, skipped=1, gets_attempt=False).parameters:
            raise TypeError(f"{self._what} needs the parameters self and cx")
        self._signature = Signature(self._what, function, skipped=2, gets_attempt=False)
        if any(parameter.default is Parameter.empty for parameter in self._signature.parameters[1:]):
            advice = "it gets self, cx and one input, so put the rest in a dataclass"
            raise TypeError(f"{self._what} has too many parameters; {advice}")

    @overload
    def __get__(self, instance: None, owner: type) -> Self: ...
    @overload
    def __get__(self, instance: object, owner: type | None = None) -> _BoundHandler[In, Out]: ...
    def __get__(self, instance: object, owner: type | None = None) -> Any:
        return self if instance is None else MethodType(self.function, instance)

    @property
    def _input_sender(self) -> Converter:
        return self._signature.input

    @cached_property
    def _reply_reader(self) -> Converter:
        return sender_for(f"the reply of {self._what}", self._signature.output_hint())


class EntityType(Named):
    """One version of an entity: the class of its state, its handlers and its options."""

    def __init__(self, cls: type, options: EntityOptions) -> None:
        super().__init__(options.get("name") or _START_OF_WORD.sub("_", cls.__name__).lower())
        self.version = options.get("version", 1)
        self.state = StateFormat(cls, self.name, options.get("migrate"), options.get("dropped", ()))
        self.handlers: dict[str, Handler[Any, Any, Any]] = {}
        self._options = options

    def attach(self) -> None:
        """Replaces the marked methods of the class. Inherited handlers get a copy, which starts this entity."""
        cls = self.state.cls
        members = {name: member for base in reversed(cls.__mro__) for name, member in vars(base).items()}
        for attribute, member in members.items():
            if isinstance(member, Step):
                raise TypeError(f"step {member.name} cannot use the state of {cls.__name__}; move it out of the class")
            function = member.function if isinstance(member, Handler) else member
            if isfunction(function) and hasattr(function, _HANDLER_NAME):
                made = Handler[Any, Any, Any](self, function)
                if self.handlers.setdefault(made.name, made) is not made:
                    raise ValueError(f"two handlers of entity {self.name} have the name {made.name}; rename one")
                setattr(cls, attribute, made)
        setattr(cls, _ENTITY, self)

    def describe(self) -> wire.WorkflowSpec:
        """Returns an item of `workflows` in the call `serve`."""
        entity: wire.EntitySpec = {
            "handlers": list(self.handlers),
            "idle_timeout_ms": ms(self._options.get("idle_timeout")),
            "remember_ids_ms": ms(self._options.get("remember_ids")),
        }
        return {"name": self.name, "version": self.version, "input": {}, "entity": entity}


def entity_type_of(value: object) -> EntityType | None:
    """A subclass of an entity is none, unless it has the decorator too."""
    return vars(value).get(_ENTITY) if issubclass(type(value), type) else None


def check_kind(kind: object, entity: str | None = None) -> None:
    """Raises `TypeError` unless this names a request, which an entity with this name may get."""
    if isinstance(kind, Handler):
        if entity not in (None, kind._entity.name):
            raise TypeError(f"{kind._what} cannot be sent to an entity {entity}")
    elif hasattr(kind, _HANDLER_NAME):
        raise TypeError("take the handler from a class with the decorator @entity, as in Account.deposit")
    elif not isinstance(kind, Request):
        example = 'hf.Request[Item, int]("add")'
        raise TypeError(f"a request needs an object of the class Request, such as {example}, or a method with @handler")


class _EntityDecorator:
    """Makes a dataclass or a pydantic model an entity: a stored state with handlers, which run one request at a time.

    Each field needs a default, because the first request gets a new object of the class. Give the class to a worker
    like a workflow, and call it with `Client.entity` or `Cx.request`.

    Args:
        **options: See `EntityOptions`.

    Example:
        ```python
        @hf.entity(idle_timeout=timedelta(days=90))
        @dataclass
        class Visits:
            count: int = 0

            @hf.handler
            async def add(self, cx: hf.Cx) -> int:
                self.count += 1
                return self.count

        @hf.workflow
        async def visit(cx: hf.Cx) -> int:
            return await cx.request("visits-home", Visits.add)
        ```
    """

    def __init__(self, options: EntityOptions) -> None:
        if unknown := options.keys() - EntityOptions.__annotations__.keys():
            raise TypeError(f"an entity has no option {min(unknown)}")
        self._options = options

    @overload
    def __call__(self, cls: type[State], /) -> type[State]: ...
    @overload
    def __call__(self, **options: Unpack[EntityOptions]) -> _EntityDecorator: ...
    def __call__(self, *classes: Any, **options: Unpack[EntityOptions]) -> Any:
        decorator = _EntityDecorator({**self._options, **options})
        if not classes:
            return decorator
        [cls] = classes
        if not isinstance(cls, type):
            raise TypeError('@entity is for a class, and its options are keywords, as in @entity(name="account")')
        EntityType(cls, decorator._options).attach()
        return cls


entity = _EntityDecorator({})
"""Makes a dataclass or a pydantic model an entity: `@entity`, or `@entity(name=…, version=…)`."""


class _WithDefault(Protocol[Owner, Optional, Out]):
    def __call__(self, state: Owner, cx: Cx, input: Optional = ..., /) -> Coroutine[Any, Any, Out]: ...


class _HandlerDecorator:
    """Makes an async method of an entity the handler of a request. It gets a `Cx`, and at most one input.

    What it returns is the reply, which is stored together with its changes of `self`. If it raises `Fail`, its steps
    are undone, the request is refused, and the state stays as it was. It is replayed after a crash like a workflow
    function, so I/O belongs in steps.

    Args:
        name: The name of the request. By default it is that of the method.
    """

    def __init__(self, name: str | None = None) -> None:
        self._name = name

    @overload
    def __call__(self, function: _WithDefault[State, In, T], /) -> Handler[State, In | None, T]: ...
    @overload
    def __call__(self, function: Callable[[State, Cx, In], Coroutine[Any, Any, T]], /) -> Handler[State, In, T]: ...
    @overload
    def __call__(self, function: Callable[[State, Cx], Coroutine[Any, Any, T]], /) -> Handler[State, None, T]: ...
    @overload
    def __call__(self, *, name: str | None = None) -> _HandlerDecorator: ...
    def __call__(self, *functions: Any, name: str | None = None) -> Any:
        if not functions:
            return _HandlerDecorator(name)
        [function] = functions
        if not isfunction(function):
            raise TypeError('@handler is for a method, and its name is a keyword, as in @handler(name="pay")')
        # Pydantic would take any other object for a field, so the method stays a function until `entity` sees it.
        setattr(function, _HANDLER_NAME, name or self._name or function.__name__)
        return function


handler = _HandlerDecorator()
"""Makes an async method of an entity the handler of a request: `@handler`, or `@handler(name=…)`."""
