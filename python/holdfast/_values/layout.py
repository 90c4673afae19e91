"""Notices if the JSON of a state means something else to this code than to the code that has written it.

JSON does not say which of two classes with equal fields an object had, or what the items of a named tuple were. So the
cluster keeps a *layout* beside a state: for each field, the classes that it could have, in their order.
"""

import dataclasses
import json
import zlib
from collections import abc, deque
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import cache
from typing import Any, is_typeddict

from . import marks
from .errors import BadValue
from .hints import annotations_of, classes_in, resolve_in_class
from .models import fields_of, is_model

Layout = dict[str, dict[str, list[str] | int]]
"""By field and class: the names of a named tuple, or else a checksum of the names of the fields."""

_CHARACTERS_MAX = 4096
"""The cluster has the same limit. The most deeply nested fields of a larger type are left out."""


@cache
def text_of(state: type) -> str:
    """It is empty if the state has no nested classes."""
    layout = dict(_layout_of(state))
    while len(text := json.dumps(layout, separators=(",", ":"))) > _CHARACTERS_MAX:
        layout.popitem()
    return text if layout else ""


def check(plain: Any, state: Any, stored_layout: str) -> None:
    """Raises `BadValue` if a part of this state, which was read from `plain`, was written as something else."""
    cls: type = type(state)
    stored: Layout = json.loads(stored_layout or "{}")
    for field, part, value in _nested(plain, state, ""):
        if why := _change_of(part, value, stored.get(field, {}), _layout_of(cls).get(field, {})):
            raise BadValue(why, field)


def _change_of(part: Any, value: Any, stored: abc.Mapping[str, Any], own: abc.Mapping[str, Any]) -> str | None:
    name = type(value).__name__
    if isinstance(value, tuple):
        names = list(_hints_of(type(value)))
        before = stored.get(name) or next((one for one in stored.values() if isinstance(one, list)), names)
        if isinstance(before, list) and any(one in names and names.index(one) != at for at, one in enumerate(before)):
            return f"was stored in the order {', '.join(before)}; keep that order in {name}, or use a new field"
        return None
    checksum = _checksum(part.keys() - marks.ALL)
    written = next((one for one, fields in stored.items() if fields == checksum), name)
    # If neither code knows both names, the class was only renamed.
    if marks.CLASS in part or written == name or not (written in own or name in stored):
        return None
    return f"was stored as {written}, and would be read as {name}; keep {written} as the first of the two in the union"


def _nested(plain: Any, value: Any, field: str) -> Iterator[tuple[str, Any, Any]]:
    """Yields the objects with fields in a value, each with the name of its field and with its JSON."""
    if type(plain) is dict and marks.CLASS in plain and marks.VALUE in plain:
        plain = plain[marks.VALUE]
    if type(plain) is list and isinstance(value, list | tuple | deque | abc.Set):
        if hasattr(value, "_fields"):
            yield field, plain, value
        for at, (part, item) in enumerate(zip(plain, value, strict=False)):
            yield from _nested(part, item, value._fields[at] if hasattr(value, "_fields") else field)
    elif type(plain) is dict and isinstance(value, abc.Mapping):
        parts = (part for key, part in plain.items() if key not in marks.ALL)
        for part, (key, item) in zip(parts, value.items(), strict=False):
            yield from _nested(plain.get(key, part), item, field)
    elif type(plain) is dict and _is_record(type(value)):
        yield field, plain, value
        for one in fields_of(type(value)):
            yield from _nested(plain.get(one.written_as), getattr(value, one.name, None), one.written_as)


@cache
def _layout_of(state: type) -> Layout:
    layout: Layout = {}
    found = [("", state)]
    for outer, cls in found:
        for name, hint in _hints_of(cls).items():
            field = outer if is_typeddict(cls) else name  # its values are plain dictionaries
            for nested in classes_in(hint):
                names = list(_hints_of(nested))
                if names and (field, nested) not in found:
                    found.append((field, nested))
                    layout.setdefault(field, {})[nested.__name__] = (
                        names if issubclass(nested, tuple) else _checksum(names)
                    )
    return layout


def _hints_of(cls: Any) -> dict[str, Any]:
    """The types of the fields of a class, by their names in JSON."""
    if _is_record(cls):
        hints = {field.written_as: field.hint for field in fields_of(cls)}
    elif issubclass(cls, tuple):
        hints = {name: annotations_of(cls).get(name) for name in getattr(cls, "_fields", ())}
    else:
        hints = dict(annotations_of(cls)) if is_typeddict(cls) else {}
    for name, hint in hints.items():
        for base in cls.__mro__:
            with suppress(Exception):  # the hint may be a string that only the module of a base class can resolve
                hints[name] = resolve_in_class(hint, base)
                break
    return hints


def _is_record(cls: type) -> bool:
    return is_model(cls) or dataclasses.is_dataclass(cls)


def _checksum(names: Iterable[str]) -> int:
    return zlib.crc32(",".join(sorted(names)).encode())
