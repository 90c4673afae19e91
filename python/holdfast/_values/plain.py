"""Writes a value by its class alone, without marks. This is the whole encoding of release 0.2.0.

Invariant: without a `Writing`, the result is that of 0.2.0 byte for byte. Open runs of that release depend on it.
"""

import base64
import dataclasses
import importlib
import json
import math
from collections import abc, deque
from collections.abc import Callable, Iterable
from datetime import date, time, timedelta
from decimal import Decimal
from enum import Enum
from functools import partial
from itertools import chain
from pathlib import PurePath
from typing import Any
from uuid import UUID

from . import marks
from .errors import BadValue
from .halves import has_halves

DEPTH_MAX = 100
TOO_DEEP = f"contains itself, or is nested more than {DEPTH_MAX} levels deep"
AS_TEXT = (date, time, UUID, Decimal, PurePath)
VERBATIM = frozenset({type(None), bool, int, str})
SIMPLE = VERBATIM | {float, Decimal, UUID, date}
"""The classes whose values have no parts, and need no marks."""
SEVERAL = 4
"""From this size on, it pays to convert the items of a list together."""
_NESTED = (dict, list)
_STEADY = frozenset({bool, int, float, str})

_encoder = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), allow_nan=False)
_scan = vars(json.JSONDecoder())["scan_once"]


def _create_encoding() -> Callable[[object, int], Iterable[str]]:
    """`JSONEncoder.encode` creates this for each value. Threads can share one that does not look for cycles."""
    create = getattr(json.encoder, "c_make_encoder", None)
    if create is None:  # this is not CPython
        return lambda plain, _: _encoder.iterencode(plain)
    encoding: Callable[[object, int], Iterable[str]] = create(
        markers=None,
        default=_encoder.default,
        encoder=json.encoder.encode_basestring,
        indent=None,
        key_separator=_encoder.key_separator,
        item_separator=_encoder.item_separator,
        sort_keys=False,
        skipkeys=False,
        allow_nan=False,
    )
    return encoding


_encode_in_parts = _create_encoding()


def dumps(plain: object) -> str:
    try:
        return "".join(_encode_in_parts(plain, 0))
    except RecursionError:
        return _encoder.encode(plain)  # raises ValueError for a cycle


def loads(text: str) -> Any:
    """Like `json.loads`, which takes twice as long for a short text because it looks for spaces around it."""
    try:
        plain, end = _scan(text, 0)
    except StopIteration:
        return json.loads(text)
    return plain if end == len(text) else json.loads(text)


@dataclasses.dataclass(slots=True)
class Writing:
    """The state of one call of `encode`."""

    has_codec: bool
    needs_check: bool = False
    """It is not certain that the value arrives as it is sent."""
    is_new_form: bool = False
    """The text differs from the one that release 0.2.0 writes."""
    zones: int = 0
    """The number of times so far that have their zones with them."""
    flaws: list[BadValue] = dataclasses.field(default_factory=list)
    """See `Encoded.flaws`."""
    lost_attributes: list[BadValue] = dataclasses.field(default_factory=list)

    def reveal(self, secret: Any) -> Any:
        """Returns the content of a `SecretStr` of pydantic, or of one of its relatives."""
        if not self.has_codec:
            raise BadValue("is a secret, which the cluster would store readable; give clients and workers a codec")
        self.is_new_form = True
        content = secret.get_secret_value()
        # Pydantic reads bytes as UTF-8.
        return content.decode(errors="replace") if isinstance(content, bytes) else to_plain(content, self)


def encode_as_released(value: object) -> str:
    text = dumps(to_plain(value, None))
    if has_halves(text):
        raise BadValue("has a string that is not Unicode, such as a file name in another encoding")
    return text


def to_plain(value: Any, writing: Writing | None, depth: int = 0) -> Any:
    """Sets `writing.needs_check` unless the value is plain JSON already."""
    kind = type(value)
    if kind in VERBATIM:
        return value
    if kind is float:
        return finite(value)
    if depth >= DEPTH_MAX:
        raise BadValue(TOO_DEEP)
    if kind is list:
        if len(value) >= SEVERAL and depth + 1 < DEPTH_MAX and _is_plain_table(value):
            return list(map(dict, value))
        return _items(value, writing, depth)
    if kind is dict:
        return _mapping(value, writing, depth)
    if writing:
        writing.needs_check = True
    return _by_class(value, writing, depth)


def _is_plain_table(rows: list[Any]) -> bool:
    """Whether these are dictionaries of strings, numbers and the like. It needs no call for each of them."""
    if set(map(type, rows)) != {dict}:
        return False
    cells = list(chain.from_iterable(map(dict.values, rows)))
    others = [cell for cell in cells if type(cell) not in VERBATIM]
    if not set(map(type, others)) <= {float} or not all(map(math.isfinite, others)):
        return False
    keys = list(chain.from_iterable(rows))
    return set(map(type, keys)) == {str} and marks.DETAILS.isdisjoint(keys)


def finite(number: float) -> float:
    if not math.isfinite(number):
        raise BadValue(f"is {number}, which JSON cannot represent")
    return number


def _by_class(value: Any, writing: Writing | None, depth: int) -> Any:
    if hasattr(value, "to_json") and hasattr(value, "from_json"):
        return to_plain(value.to_json(), writing, depth + 1)
    if isinstance(value, list | tuple | deque):
        return _items(value, writing, depth)
    if isinstance(value, abc.Set):
        return sorted(_items(value, writing, depth), key=dumps)
    if isinstance(value, abc.Mapping):
        return _mapping(value, writing, depth)
    if dataclasses.is_dataclass(value) and not isinstance(value, type) and not is_of_pydantic(type(value)):
        names = (field.name for field in dataclasses.fields(value) if field.init)
        return _mapping({name: getattr(value, name) for name in names}, writing, depth)
    if hasattr(value, "model_dump") or is_of_pydantic(type(value)):
        return _of_pydantic(value, writing, depth)
    if isinstance(value, Enum):
        return to_plain(value.value, writing, depth)
    return _scalar(value, writing)


def _scalar(value: Any, writing: Writing | None) -> Any:
    if writing and isinstance(value, date | timedelta) and value != value:
        raise BadValue(f"is {value}, which JSON cannot represent")  # NaT of pandas
    if isinstance(value, timedelta):
        return finite(value.total_seconds())
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    if isinstance(value, AS_TEXT):
        return value.isoformat() if isinstance(value, date | time) else str(value)
    for base in (int, float, str):
        if isinstance(value, base):
            return to_plain(base(value), writing)
    advice = " without a type hint such as `str | Exception`" if isinstance(value, BaseException) else ""
    raise BadValue(f"is of type {type(value).__name__}, which JSON cannot represent{advice}")


def _items(items: Iterable[Any], writing: Writing | None, depth: int) -> list[Any]:
    plain: list[Any] = []
    try:
        for item in items:
            plain.append(item if type(item) in VERBATIM else to_plain(item, writing, depth + 1))
    except BadValue as error:
        raise error._within(len(plain)) from error.__cause__
    return plain


def _mapping(mapping: abc.Mapping[Any, Any], writing: Writing | None, depth: int) -> dict[str, Any]:
    plain = {}
    for key, item in mapping.items():
        text = key
        if type(key) is not str or key in marks.DETAILS:
            text = key_text(key, to_plain(key, writing))
            if writing:
                writing.needs_check = True
        try:
            plain[text] = item if type(item) in VERBATIM else to_plain(item, writing, depth + 1)
        except BadValue as error:
            raise error._within(text) from error.__cause__
    return with_all_keys(plain, mapping)


def key_text(key: object, plain: object) -> str:
    if not isinstance(plain, str) and type(plain) is not int:
        raise BadValue(f"has a key of type {type(key).__name__}, which JSON cannot represent")
    return f"{plain}"


def with_all_keys(plain: dict[str, Any], mapping: abc.Mapping[Any, Any]) -> dict[str, Any]:
    if len(plain) < len(mapping):
        raise BadValue("has two keys with the same text")
    return plain


def is_of_pydantic(cls: object) -> bool:
    """Whether this is one of the types that come with pydantic, such as `HttpUrl`."""
    return getattr(cls, "__module__", "").partition(".")[0] in ("pydantic", "pydantic_core", "pydantic_extra_types")


def is_secret(value: object) -> bool:
    return hasattr(value, "get_secret_value")


def _of_pydantic(value: Any, writing: Writing | None, depth: int) -> Any:
    if writing and is_secret(value):
        return writing.reveal(value)
    if not hasattr(value, "model_dump"):
        adapter = importlib.import_module("pydantic").TypeAdapter(type(value))
        return dump_with(partial(adapter.dump_python, value), depth)
    plain = dump_with(value.model_dump, depth)
    if writing:
        from .models import reveal_secrets  # it is built on this module

        return reveal_secrets(value, plain, writing)
    return plain


def dump_with(dump: Callable[..., Any], depth: int = 0) -> Any:
    """Calls a function with the options of `model_dump`."""
    as_json = dump(mode="json", by_alias=True, round_trip=True)
    as_python = dump(by_alias=True, round_trip=True)
    return to_plain(_steadied(as_json, as_python), None, depth)


def _steadied(dumped: Any, original: Any) -> Any:
    """Pydantic writes a set in any order, and may write NaN as null. This finds both in the original."""
    if not isinstance(dumped, _NESTED):
        return original if dumped is None and isinstance(original, float) else dumped
    if type(dumped) is dict and _STEADY.issuperset(map(type, dumped.values())):
        return dumped
    if isinstance(dumped, list) and isinstance(original, abc.Set):
        return sorted(dumped, key=dumps)
    if isinstance(original, dict) and isinstance(dumped, dict) and len(original) == len(dumped):
        pairs = zip(dumped.items(), original.values(), strict=True)
        return {key: part if part is other else _steadied(part, other) for (key, part), other in pairs}
    if isinstance(original, list | tuple) and isinstance(dumped, list) and len(original) == len(dumped):
        return list(map(_steadied, dumped, original))
    return dumped
