"""The converters of values without parts."""

import base64
from collections.abc import Iterable, Sequence
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from pathlib import Path, PurePath
from typing import Any
from uuid import UUID

from . import marks
from .converter import Converter, Digits, Reading, Shape, kind_of
from .declared import ANY_MOMENT, formatted, matching, of_enum, one_of
from .errors import REFUSALS, BadValue, of_other_kind, refused_by
from .plain import VERBATIM, Writing, dumps, finite, to_plain

PRIMITIVES = {type(None): "null", bool: "boolean", int: "integer", float: "number", str: "string"}
_NUMBERS = frozenset({int, float})
# Up to here, a float of seconds has room for the microseconds.
_EXACT_DAYS_MAX = 20_000


class Untyped(Converter):
    """`Any`, or no hint at all. The receiver gets plain dictionaries and lists."""

    is_verbatim = True
    unchanged = VERBATIM

    def write(self, value: Any, writing: Writing) -> Any:
        return to_plain(value, writing)

    def read(self, plain: Any, reading: Reading) -> Any:
        return reading.ordinary(plain)

    def reads_unchanged(self, plains: Iterable[Any], reading: Reading) -> bool:
        return not (reading.has_marks or reading.has_digits)


class Primitive(Converter):
    """None, bool, int, float or str."""

    is_verbatim = True

    def __init__(self, cls: type) -> None:
        self.cls = cls
        self.kinds = _NUMBERS if cls in _NUMBERS else frozenset({cls})
        self.unchanged = VERBATIM & {cls}

    def write(self, value: Any, writing: Writing) -> Any:
        if type(value) is not self.cls:
            return super().write(value, writing)
        return finite(value) if type(value) is float else value

    def read(self, plain: Any, reading: Reading) -> Any:
        if type(plain) is self.cls:
            return plain
        is_fraction = self.cls is int and isinstance(plain, float) and not plain.is_integer()
        if is_fraction or not self.may_read(plain):
            raise of_other_kind(plain, f"of type {self.name}")
        try:
            return self.cls(plain)
        except OverflowError as cause:
            raise refused_by(self.cls, cause) from cause

    def reads_unchanged(self, plains: Iterable[Any], reading: Reading) -> bool:
        return set(map(type, plains)) <= {self.cls}

    def shape(self, depth: int = 0) -> Shape:
        return {"type": [PRIMITIVES[self.cls]]}


class Parsed(Converter):
    """A value that is one text or number in JSON, and that its class reads."""

    kinds = frozenset({str})
    _safe_classes: tuple[type, ...] = ()

    def __init__(self, cls: type) -> None:
        self.cls = cls
        self._is_safe = cls in self._safe_classes

    def write(self, value: Any, writing: Writing) -> Any:
        if self._is_safe and type(value) is self.cls:
            return self._write(value, writing)
        return super().write(value, writing)

    def read(self, plain: Any, reading: Reading) -> Any:
        if not self.may_read(plain):
            raise of_other_kind(plain, f"of type {self.name}")
        try:
            return self._read(plain, reading)
        except REFUSALS as cause:
            raise refused_by(self.cls, cause) from cause

    def _write(self, value: Any, writing: Writing) -> Any:
        return str(value)

    def _read(self, plain: Any, reading: Reading) -> Any:
        return self.cls(plain)

    def _declare(self, depth: int) -> Shape:
        return {"type": sorted(PRIMITIVES[kind] for kind in self.kinds)}


class Subclass(Parsed):
    """A class that is derived from int, float or str."""

    def __init__(self, cls: type, base: type) -> None:
        super().__init__(cls)
        self.kinds = frozenset({base})


class Uuid(Parsed):
    _safe_classes = (UUID,)

    def _declare(self, depth: int) -> Shape:
        return formatted("uuid")


class FilePath(Parsed):
    def __init__(self, cls: type) -> None:
        # `Path()` is a `PosixPath`.
        super().__init__(type(cls()) if cls in (Path, PurePath) else cls)
        self._is_safe = self.cls.__module__.startswith("pathlib")


class Bytes(Parsed):
    _safe_classes = (bytes,)

    def _write(self, value: Any, writing: Writing) -> Any:
        return base64.b64encode(value).decode()

    def _read(self, plain: Any, reading: Reading) -> Any:
        return self.cls(base64.b64decode(plain, validate=True))

    def _declare(self, depth: int) -> Shape:
        return matching("^([A-Za-z0-9+/]{2}[A-Za-z0-9+/=]{2})*$")


class Number(Parsed):
    """A `Decimal`. It is written as a text, and also read from a number."""

    kinds = _NUMBERS | {str}
    needs_digits = True
    _safe_classes = (Decimal,)

    def _read(self, plain: Any, reading: Reading) -> Any:
        if type(plain) is not Digits:
            return self.cls(str(plain))
        reading.has_used_digits = True
        return self.cls(plain.text)

    def _declare(self, depth: int) -> Shape:
        return formatted("decimal", kinds=("string", "number"))


class Span(Parsed):
    kinds = _NUMBERS
    _safe_classes = (timedelta,)

    def _write(self, value: Any, writing: Writing) -> Any:
        if abs(value.days) > _EXACT_DAYS_MAX:
            writing.needs_check = True
        return value.total_seconds()

    def _read(self, plain: Any, reading: Reading) -> Any:
        return self.cls(seconds=plain)

    def _declare(self, depth: int) -> Shape:
        return formatted("seconds", kinds=("number",))


class Moment(Parsed):
    """A date, a time of day, or both."""

    cls: Any
    _safe_classes = (date, time, datetime)

    def _write(self, value: Any, writing: Writing) -> Any:
        zone = getattr(value, "tzinfo", None)
        if zone is None or zone.utcoffset(None) is not None:
            return value.isoformat()
        if self.cls is datetime and marks.zone_of(value):
            return with_zone(value.isoformat(), value, writing)
        writing.needs_check = True
        return value.isoformat()

    def _read(self, plain: Any, reading: Reading) -> Any:
        text, zone = marks.split_zone(plain) if issubclass(self.cls, datetime) else (plain, None)
        moment = self.cls.fromisoformat(text)
        return moment if zone is None else marks.in_zone(moment, zone)

    def _declare(self, depth: int) -> Shape:
        if issubclass(self.cls, datetime):
            return formatted(*ANY_MOMENT)
        return formatted("date" if issubclass(self.cls, date) else "time")


def with_zone(text: str, moment: datetime, writing: Writing) -> marks.Zoned:
    writing.is_new_form = True
    writing.zones += 1
    return marks.Zoned(f"{text}[{marks.zone_of(moment)}]")


class Choice(Converter):
    """A `Literal`."""

    def __init__(self, choices: Sequence[Any]) -> None:
        self._choices = choices
        self._plains = [to_plain(choice, None) for choice in choices]
        pairs = list(zip(self._plains, choices, strict=True))
        self._by_text = {dumps(plain): choice for plain, choice in reversed(pairs)}
        # Two choices may have the same text. Only the first of them can be read.
        self._by_choice = {
            (type(choice), choice): plain for plain, choice in pairs if self._by_text[dumps(plain)] is choice
        }
        self.kinds = frozenset(map(type, self._plains))
        self.is_of_one_kind = len(self.kinds) == 1
        self.is_verbatim = all(type(choice) in PRIMITIVES for choice in choices)

    @property
    def name(self) -> str:
        return f"Literal[{', '.join(map(dumps, self._plains))}]"

    def owns(self, value: object) -> bool:
        return any(type(value) is type(choice) and value == choice for choice in self._choices)

    def write(self, value: Any, writing: Writing) -> Any:
        try:
            return self._by_choice[type(value), value]
        except (KeyError, TypeError):
            return super().write(value, writing)

    def read(self, plain: Any, reading: Reading) -> Any:
        try:
            return self._by_text[dumps(plain)]
        except (KeyError, ValueError):
            raise BadValue(f"is none of {', '.join(map(repr, self._choices))}") from None

    def _shape(self, depth: int) -> Shape:
        return {"type": ["string"], "x-words": self._plains} if self.kinds == {str} else {}

    def _declare(self, depth: int) -> Shape:
        return one_of(self._plains)


class Enumeration(Choice):
    """An enum. Its class reads what is no member, such as a combination of flags."""

    def __init__(self, cls: type[Enum]) -> None:
        super().__init__(list(cls))
        self.cls = cls
        self._reads_others = "_missing_" in vars(cls)
        if self._reads_others or self.kinds != {str}:
            self.kinds = Converter.kinds

    @property
    def name(self) -> str:
        return self.cls.__name__

    def owns(self, value: object) -> bool:
        return isinstance(value, self.cls)

    def read(self, plain: Any, reading: Reading) -> Any:
        try:
            return self.cls(reading.ordinary(plain))
        except REFUSALS as cause:
            if kind_of(plain) is not float and dumps(plain) in self._by_text:
                return self._by_text[dumps(plain)]  # its value is no JSON, but a tuple or a date
            raise refused_by(self.cls, cause) from cause

    def _declare(self, depth: int) -> Shape:
        return of_enum(self.cls) or self.shape(depth)


class Custom(Converter):
    """A class with `to_json` and `from_json`."""

    cls: Any

    def __init__(self, cls: type) -> None:
        self.cls = cls

    def read(self, plain: Any, reading: Reading) -> Any:
        try:
            return self.cls.from_json(reading.ordinary(plain))
        except REFUSALS as cause:
            raise refused_by(self.cls, cause) from cause


class Error(Converter):
    """The hint `Exception`, as for the results of `asyncio.gather`. Only the text of an exception travels."""

    kinds = frozenset({dict})

    def __init__(self, cls: type) -> None:
        self.cls = cls

    def write(self, value: Any, writing: Writing) -> Any:
        if not isinstance(value, BaseException):
            return super().write(value, writing)
        writing.needs_check = True
        return {marks.ERROR: str(value) if type(value) is Exception else f"{type(value).__name__}: {value}"}

    def may_read(self, plain: Any) -> bool:
        return type(plain) is dict and marks.ERROR in plain

    def read(self, plain: Any, reading: Reading) -> Any:
        if not self.may_read(plain):
            raise of_other_kind(plain, "an exception")
        return Exception(plain[marks.ERROR])
