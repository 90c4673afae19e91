"""Converts values to JSON and back. Replays compare the texts, so the same value always gives the same one."""

import base64
import dataclasses
import json
import math
import types
from collections import abc
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from functools import cache
from pathlib import PurePath
from typing import Annotated, Any, Literal, TypeVar, Union, get_args, get_origin, get_type_hints, is_typeddict
from uuid import UUID

T = TypeVar("T")
Duration = timedelta | float
"""A time span. A number counts seconds."""

DEPTH_MAX = 100
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_KINDS = {type(None): "null", bool: "boolean", int: "integer", float: "number", str: "string"}
_AS_TEXT = (date, time, UUID, Decimal, PurePath, bytes)
_LISTS: dict[Any, Any] = {list: list, set: set, frozenset: frozenset, tuple: tuple, abc.Sequence: list, abc.Set: set}

dumps = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), allow_nan=False).encode


class BadValue(ValueError):
    """Names the field, and never quotes its value, which a codec may have to hide."""

    path = ""

    def __str__(self) -> str:
        return f"{self.path.lstrip('.')[:200] or 'the value'} {self.args[0]}"


def ms(time: Duration | datetime | None) -> int | None:
    """A duration, or a time since 1970, in milliseconds."""
    if isinstance(time, datetime):
        if time.utcoffset() is None:
            raise ValueError(f"the time {time} has no zone; give it one, such as tzinfo=UTC")
        time -= EPOCH
    if time is None:
        return None
    if isinstance(time, str):
        raise TypeError(f"{time!r} is a text; write a timedelta, or a number of seconds")
    seconds = time.total_seconds() if isinstance(time, timedelta) else time
    return math.ceil(round(min(max(seconds, 0), 1e15) * 1000, 3))


def encode(value: object) -> str:
    text = dumps(_plain(value, 0))
    if not text.isascii() and text.encode(errors="replace").decode() != text:
        raise BadValue("has a text that is not Unicode, such as a file name in another encoding")
    return text


def decode(text: str, hint: Any) -> Any:
    return _read(json.loads(text), hint)


def _each(convert: abc.Callable[[Any, Any], Any], items: abc.Iterable[tuple[Any, Any, Any]]) -> dict[Any, Any]:
    """Converts the parts of a value, and adds the key of a bad one to its error."""
    converted = {}
    for key, value, argument in items:
        try:
            converted[key] = convert(value, argument)
        except BadValue as error:
            error.path = (f"[{key}]" if isinstance(key, int) else f".{key}") + error.path
            raise
    return converted


def _plain(value: Any, depth: int) -> Any:
    if type(value) in _KINDS:
        if type(value) is float and not math.isfinite(value):
            raise BadValue(f"is {value}, which JSON cannot represent")
        return value
    if depth >= DEPTH_MAX:
        raise BadValue(f"contains itself, or is nested more than {DEPTH_MAX} levels deep")
    if hasattr(value, "to_json") and hasattr(value, "from_json"):
        return _plain(value.to_json(), depth + 1)
    if isinstance(value, list | tuple | abc.Set):
        items = list(_each(_plain, ((nth, item, depth + 1) for nth, item in enumerate(value))).values())
        return sorted(items, key=dumps) if isinstance(value, abc.Set) else items
    if isinstance(value, abc.Mapping):
        fields = _each(_plain, ((_key(key), item, depth + 1) for key, item in value.items()))
        if len(fields) < len(value):
            raise BadValue("has two keys with the same text")
        return fields
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return _each(_plain, ((f.name, getattr(value, f.name), depth + 1) for f in dataclasses.fields(value) if f.init))
    if hasattr(value, "model_dump"):
        dumped = value.model_dump(mode="json", by_alias=True, round_trip=True)
        return _plain(_restore(dumped, value.model_dump(by_alias=True, round_trip=True)), depth)
    if isinstance(value, Enum):
        return _plain(value.value, depth)
    if isinstance(value, timedelta):
        return value.total_seconds()
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    if isinstance(value, _AS_TEXT):
        return value.isoformat() if isinstance(value, date | time) else str(value)
    if base := next((base for base in (int, float, str) if isinstance(value, base)), None):
        return _plain(base(value), depth)
    raise BadValue(f"is of type {type(value).__name__}, which JSON cannot represent")


def _restore(dumped: Any, original: Any) -> Any:
    """Pydantic writes a set in any order, and may write NaN as null. This finds both in the original."""
    if isinstance(original, abc.Set) and isinstance(dumped, list):
        return sorted(dumped, key=dumps)
    if isinstance(original, dict) and isinstance(dumped, dict) and len(original) == len(dumped):
        return dict(zip(dumped, map(_restore, dumped.values(), original.values()), strict=True))
    if isinstance(original, list | tuple) and isinstance(dumped, list) and len(original) == len(dumped):
        return list(map(_restore, dumped, original))
    return original if isinstance(original, float) and dumped is None else dumped


def _key(key: object) -> str:
    plain = _plain(key, 0)
    if type(plain) not in (str, int):
        raise BadValue(f"has a key of type {type(key).__name__}, which JSON cannot represent")
    return str(plain)


@cache
def _parts(hint: Any) -> tuple[Any, tuple[Any, ...]]:
    """The class of a type, and its arguments."""
    origin, args = get_origin(hint) or hint, get_args(hint)
    if origin is Annotated:
        return _parts(args[0])
    if inner := getattr(hint, "__supertype__", None) or getattr(hint, "__value__", None):  # NewType, or `type X = …`
        return _parts(inner)
    if origin is object or isinstance(origin, TypeVar):
        return Any, ()
    return {None: type(None), types.UnionType: Union, abc.Mapping: dict}.get(origin, origin), args


@cache
def _fields(hint: Any) -> tuple[dict[str, Any], list[str]]:
    """The types of the fields of a record, and the names of those without a default."""
    cls, args = _parts(hint)
    bound = dict(zip(getattr(cls, "__parameters__", ()), args, strict=False))
    hints = get_type_hints(cls)
    for name, field in hints.items():
        variables = getattr(field, "__parameters__", ()) if get_origin(field) else ()
        hints[name] = field[tuple(bound.get(v, Any) for v in variables)] if variables else bound.get(field, field)
    if is_typeddict(cls):
        return hints, sorted(cls.__required_keys__)
    fields = [field for field in dataclasses.fields(cls) if field.init]
    required = [field.name for field in fields if field.default is field.default_factory]  # both are MISSING
    return {field.name: hints[field.name] for field in fields}, required


def _read(value: Any, hint: Any) -> Any:
    cls, args = _parts(hint)
    if cls is Any or (type(value) is cls and not args):
        return value
    if cls is Union:
        return _read_union(value, args)
    if cls is Literal:
        for word in args:
            if dumps(_plain(word, 0)) == dumps(value):
                return word
        raise BadValue(f"is none of {', '.join(map(repr, args))}")
    if cls is dict and isinstance(value, dict):
        keys = (_read(int(key) if args[0] is int and key.lstrip("-").isdecimal() else key, args[0]) for key in value)
        return dict(zip(keys, _each(_read, ((k, item, args[1]) for k, item in value.items())).values(), strict=True))
    if isinstance(value, list) and (cls in _LISTS or hasattr(cls, "_fields")):
        is_fixed = cls not in _LISTS or (cls is tuple and args and args[-1] is not ...)
        hints = [*(args or get_type_hints(cls).values())] if is_fixed else [args[0] if args else Any] * len(value)
        if len(hints) != len(value):
            raise BadValue(f"has {len(value)} items instead of {len(hints)}")
        items = _each(_read, zip(range(len(value)), value, hints, strict=True)).values()
        return _LISTS[cls](items) if cls in _LISTS else cls(*items)
    if hasattr(cls, "from_json") or not (dataclasses.is_dataclass(cls) or is_typeddict(cls)):
        return _read_whole(value, cls)
    if not isinstance(value, dict):
        raise BadValue(f"is {_kind(value)}, and not an object of type {cls.__name__}")
    hints_by_name, required = _fields(hint)
    if missing := [name for name in required if name not in value]:
        raise BadValue(f"lacks the field {missing[0]}")
    known = ((name, value[name], field) for name, field in hints_by_name.items() if name in value)
    return _read_whole(_each(_read, known), cls, is_record=True)


def _read_union(value: Any, options: tuple[Any, ...]) -> Any:
    errors = []
    for option in sorted(options, key=lambda option: option is not type(value)):
        try:
            return _read(value, option)
        except BadValue as error:
            errors.append(error)
    raise max(errors, key=lambda error: len(error.path))


def _read_whole(value: Any, cls: Any, *, is_record: bool = False) -> Any:
    """Lets a class read a value."""
    try:
        if is_record:
            return cls(**value)
        if hasattr(cls, "from_json"):
            return cls.from_json(value)
        if hasattr(cls, "model_validate_json"):
            return cls.model_validate_json(dumps(value))
        if cls in (float, timedelta, Decimal) and type(value) in (int, float):
            return timedelta(seconds=value) if cls is timedelta else cls(str(value))
        if cls is int and type(value) is float and value.is_integer():
            return int(value)
        if cls is bytes:
            return base64.b64decode(value, validate=True)
        if issubclass(cls, Enum) or (issubclass(cls, _AS_TEXT) and isinstance(value, str)):
            return getattr(cls, "fromisoformat", cls)(value)
        if any(issubclass(cls, base) and cls is not bool and type(value) is base for base in (int, float, str)):
            return cls(value)
    except (ValueError, TypeError, LookupError, ArithmeticError) as cause:
        error = BadValue(f"is no valid {getattr(cls, '__name__', cls)} ({type(cause).__name__})")
        if problems := getattr(cause, "errors", None):  # pydantic
            error = BadValue(f"is refused: {problems()[0]['msg']}")
            error.path = "".join(f".{part}" for part in problems()[0]["loc"])
        raise error from cause
    raise BadValue(f"is {_kind(value)}, and not of type {cls.__name__}")


def _kind(value: object) -> str:
    kinds = {dict: "an object", list: "a list", str: "a text", bool: "a flag", type(None): "null"}
    return kinds.get(type(value), "a number")


@cache
def shape(hint: Any, depth: int = 0) -> dict[str, Any]:
    """A JSON Schema that accepts at least what the type reads. Nodes refuse other values."""
    cls, args = _parts(hint)
    if cls in _KINDS:
        return {"type": [_KINDS[cls]]}
    if depth > 4 or cls is Any or hasattr(cls, "from_json") or getattr(cls, "__pydantic_root_model__", False):
        return {}
    if cls is Union:
        shapes = [shape(option, depth) for option in args]
        kinds = sorted({kind for one in shapes for kind in one.get("type", ())})
        details = shapes[0] if args[1:] == (type(None),) else {}
        return {**details, "type": kinds} if all(shapes) else {}
    if cls is Literal or (isinstance(cls, type) and issubclass(cls, Enum)):
        words = [_plain(word, 0) for word in args or list[Any](hint)]
        is_known = all(type(word) is str for word in words) and (args or "_missing_" not in vars(cls))
        return {"type": ["string"], "x-words": words} if is_known else {}
    if dataclasses.is_dataclass(cls) or is_typeddict(cls):
        hints, required = _fields(hint)
        properties = {name: shape(field, depth + 1) for name, field in hints.items()}
        return {"type": ["object"], "required": required, "properties": properties}
    if hasattr(cls, "model_fields"):
        return {"type": ["object"]}
    if cls in _LISTS:
        return {"type": ["array"], "items": shape(args[0], depth + 1) if args and cls is not tuple else {}}
    if cls is dict:
        return {"type": ["object"]}
    if isinstance(cls, type) and issubclass(cls, (*_AS_TEXT, timedelta, tuple, int, float, str)):
        return {}
    raise TypeError(f"JSON cannot hold values of type {hint}; use a dataclass, or give it to_json and from_json")
