"""Warnings about values of an agent that the journal does not have, and that a replay therefore cannot restore."""

import dataclasses
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from decimal import Decimal
from functools import lru_cache
from itertools import islice
from typing import Any

from pydantic import BaseModel

from .._context import warn_once
from .._workflow import guard

# These bound the work for large values, and for those that contain themselves.
_PARTS_MAX = 1000
_PARTS_OF_ONE_MAX = 100

_FIELDS_REMEMBERED_MAX = 10_000


def warn_of_varying_defaults(validated: object) -> None:
    """Gets an output or the arguments of a tool. Each replay validates them again, and so creates new defaults."""
    with guard.unwatched():
        for _, part in _walk(validated):
            given = part.model_fields_set if _is(part, BaseModel) else set()
            cls: type = type(part)
            for name in _fields_of(cls):
                if name not in given and _has_varying_default(cls, name):
                    warn_once(
                        f"the default of {cls.__name__}.{name} differs in each replay of an agent; "
                        "set the field in a tool, or with cx.uuid() or cx.now() after the agent has run"
                    )


def _fields_of(cls: type) -> dict[str, Any]:
    fields: dict[str, Any] = getattr(cls, "__pydantic_fields__", None) or getattr(cls, "__dataclass_fields__", {})
    return fields


@lru_cache(_FIELDS_REMEMBERED_MAX)
def _has_varying_default(cls: type, name: str) -> bool:
    factory = _fields_of(cls)[name].default_factory
    try:
        return callable(factory) and guard.may_vary(factory)
    except Exception:  # a factory may need the other fields
        return False


@contextmanager
def watching_deps(deps: object, step: str) -> Iterator[None]:
    """Surrounds a tool. It looks only at plain data, because clients and pools change all the time."""
    before = _snapshot(deps)
    yield
    for path, value in _snapshot(deps).items():
        if before.get(path, value) != value:
            field = path.partition("[")[0]  # a key may be secret
            warn_once(
                f"ctx.deps{field} has changed during step {step}, and a replay does not repeat that; "
                "return the value from the tool instead"
            )
            break


def _snapshot(deps: object) -> dict[str, object]:
    return {path: _summary(part) for path, part in _walk(deps)}


def _summary(part: Any) -> object:
    if _is(part, float | Decimal):
        return str(part)  # NaN does not equal itself
    if _is(part, list | tuple | dict | set):
        return len(part)
    return part if _is(part, str | bytes | int) else type(part)


def _walk(value: object) -> Iterator[tuple[str, Any]]:
    """Yields the value and its parts with their paths, the outer ones first."""
    queue = deque([("", value)])
    for _ in range(_PARTS_MAX):
        if not queue:
            return
        path, part = queue.popleft()
        yield path, part
        if len(queue) < _PARTS_MAX:
            queue.extend((path + step, inner) for step, inner in islice(_parts_of(part), _PARTS_OF_ONE_MAX))


def _parts_of(value: Any) -> Iterator[tuple[str, object]]:
    """Works on copies, because another tool may change the value. It calls no property, which might do I/O."""
    if _is(value, list | tuple):
        yield from ((f"[{nth}]", item) for nth, item in enumerate(value[:_PARTS_OF_ONE_MAX]))
    elif type(value) is dict:
        yield from ((f"[{hash(key)}]", item) for key, item in list(islice(value.items(), _PARTS_OF_ONE_MAX)))
    elif _is(value, BaseModel) or dataclasses.is_dataclass(type(value)):
        slots = {name: getattr(value, name, None) for name in getattr(value, "__slots__", ())}
        fields = slots | getattr(value, "__dict__", {})
        yield from ((f".{name}", item) for name, item in fields.items() if not name.startswith("_"))


def _is(value: object, classes: Any) -> bool:
    """`isinstance` would make a lazy proxy load its object."""
    return issubclass(type(value), classes)
