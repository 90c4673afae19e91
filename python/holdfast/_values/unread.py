"""Finds the fields of stored JSON that a type has not read, and that would be lost when it is written again."""

import dataclasses
from collections import abc, deque
from collections.abc import Iterator
from functools import cache
from typing import Any

from . import marks
from .converter import Converter
from .hints import has_own_format
from .models import fields_of, is_model
from .plain import Writing, to_plain

_NAMES_MAX = 20
_NESTED = frozenset({dict, list})


def unread_fields(plain: Any, value: Any, converter: Converter) -> list[str]:
    """Compares JSON with the value that was read from it. Names such as `lines.note` leave out positions in lists."""
    names = dict.fromkeys(_unread(plain, value, ""))
    if not names:
        return []
    # A serializer may write keys that are no fields of its class.
    written_again = set(_unread(_written(value, converter), value, ""))
    return [name for name in names if name not in written_again][:_NAMES_MAX]


def has_defaults(plain: Any, value: Any, converter: Converter) -> bool:
    """Whether the value has a field that the JSON lacks."""
    return any(_unread(_written(value, converter), plain, ""))


def _written(value: Any, converter: Converter) -> Any:
    return converter.write(value, Writing(has_codec=True))  # it goes nowhere, so it may have secrets


def _unread(plain: Any, value: Any, prefix: str) -> Iterator[str]:
    if type(plain) not in _NESTED:
        return
    value = _unwrapped(value)
    if _is_verbatim(plain, value):
        return
    if type(plain) is dict and marks.CLASS in plain and marks.VALUE in plain:
        yield from _unread(plain[marks.VALUE], value, prefix)
    elif type(plain) is dict:
        yield from _of_object(plain, value, prefix)
    elif isinstance(value, list | tuple | deque) and len(value) == len(plain):
        for part, item in zip(plain, value, strict=True):
            yield from _unread(part, item, prefix)
    elif isinstance(value, list | tuple | deque | abc.Set):
        # Without positions, each stored item is compared with the class that fits it best.
        samples = {type(item): item for item in value}.values()
        for part in plain:
            yield from min((list(_unread(part, sample, prefix)) for sample in samples), key=len, default=[])


def _unwrapped(value: Any) -> Any:
    if has_own_format(value):
        return to_plain(value, None)
    return _unwrapped(value.root) if getattr(value, "__pydantic_root_model__", False) else value


def _is_verbatim(plain: Any, value: Any) -> bool:
    try:
        return type(value) is type(plain) and bool(value == plain)
    except Exception:  # the `__eq__` of an item may expect its own class
        return False


def _of_object(plain: dict[str, Any], value: Any, prefix: str) -> Iterator[str]:
    cls: type = type(value)
    attributes = _attributes_of(cls)
    if attributes and plain.keys() <= attributes.keys() and _NESTED.isdisjoint(map(type, plain.values())):
        return  # most items of a long list end here
    stored = {key: part for key, part in plain.items() if key not in marks.ALL}
    if attributes is not None:
        if _is_marked_as_other(plain, cls):
            yield prefix + marks.CLASS
        read = {key: getattr(value, name, None) for key, name in attributes.items()}
        read |= getattr(value, "__pydantic_extra__", None) or {}
        if marks.FIELDS in plain:
            names = (field.name for field in fields_of(cls) if field.name not in attributes)
            yield from _unread(plain[marks.FIELDS], {name: getattr(value, name, None) for name in names}, prefix)
    elif not isinstance(value, abc.Mapping):
        return
    elif all(type(key) is str for key in value):
        read = dict(value)
    else:
        read = dict(zip(stored, value.values(), strict=False))
    for key, part in stored.items():
        if key not in read:
            yield prefix + key
        elif type(part) in _NESTED:
            yield from _unread(part, read[key], f"{prefix}{key}.")


def _is_marked_as_other(plain: dict[str, Any], cls: type) -> bool:
    """Code without the union reads the value as its only class, and would write it without the mark."""
    return str(plain.get(marks.CLASS, cls.__name__)).partition("#")[0] != cls.__name__


@cache
def _attributes_of(cls: type) -> dict[str, str] | None:
    """The attribute for each key of the JSON, if the class has fields."""
    if is_model(cls):
        return {key: field.name for field in fields_of(cls) for key in field.read_as}
    if dataclasses.is_dataclass(cls):
        return {field.name: field.name for field in dataclasses.fields(cls) if field.init}
    return None
