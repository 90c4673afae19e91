"""`Converter`: writes and reads the values of one type."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from . import marks
from .plain import VERBATIM, Writing, to_plain

Shape = dict[str, Any]
"""A JSON Schema that accepts at least what a type reads. Nodes refuse other values."""

SHAPE_DEPTH_MAX = 4
JSON_KINDS = frozenset({type(None), bool, int, float, str, list, dict})


class Digits(float):
    """A number of JSON whose digits a float does not keep, such as 19.90."""

    text: str


@dataclass(slots=True)
class Reading:
    """The state of one call of `decode`."""

    has_marks: bool = False
    has_digits: bool = False
    has_used_digits: bool = False
    """A `Decimal` has got digits that release 0.2.0 did not give it."""
    is_trial: bool = False
    """A sender finds out whether the value needs a mark."""

    def parse_float(self, text: str) -> float:
        number = float(text)
        if repr(number) == text:
            return number
        self.has_digits = True
        digits = Digits(number)
        digits.text = text
        return digits

    def ordinary(self, plain: Any, without: frozenset[str] = marks.DETAILS) -> Any:
        """Returns JSON as a reader expects it that knows neither marks nor `Digits`."""
        if not (self.has_marks or self.has_digits):
            return plain
        if isinstance(plain, list):
            return [self.ordinary(item, without) for item in plain]
        if isinstance(plain, dict):
            return {
                key: item if type(item) in VERBATIM else self.ordinary(item, without)
                for key, item in plain.items()
                if key not in without
            }
        return float(plain) if type(plain) is Digits else plain


def kind_of(plain: object) -> type:
    kind = type(plain)
    return {Digits: float, marks.Zoned: str}.get(kind, kind)


class Converter:
    """Writes values as plain JSON, which is what `json.dumps` takes, and reads them from it."""

    cls: type = object
    """The class of the values that `read` returns."""
    kinds: frozenset[type] = JSON_KINDS
    """The kinds of JSON that `read` may accept."""
    is_verbatim = False
    """Whether `read` returns what it gets."""
    unchanged: frozenset[type] = frozenset()
    """The classes whose values both `write` and `read` return as they are, so that a caller can skip these calls."""
    is_record = False
    """Whether the JSON is an object with fixed fields, which has room for marks."""
    needs_digits = False

    def write(self, value: Any, writing: Writing) -> Any:
        """Sets `writing.needs_check` unless it is certain that `read` returns an equal value of the same class."""
        writing.needs_check = True
        return to_plain(value, writing)

    def read(self, plain: Any, reading: Reading) -> Any:
        raise NotImplementedError

    def reads_unchanged(self, plains: Iterable[Any], reading: Reading) -> bool:
        """True only if `read` would return each of these as it is. It checks many at once, without a call for each."""
        return False

    def write_all(self, values: list[Any]) -> list[Any] | None:
        """Writes many values at once, without a call for each. Returns None if one of them needs `write`."""
        return None

    def read_all(self, plains: list[Any]) -> list[Any] | None:
        """Reads many values at once, without a call for each. Returns None if one of them needs `read`."""
        return None

    @property
    def name(self) -> str:
        """The type as a program writes it."""
        return self.cls.__name__

    def owns(self, value: object) -> bool:
        """Whether a union should let this member write the value."""
        return type(value) is self.cls

    def may_read(self, plain: Any) -> bool:
        """False only if `read` certainly refuses this."""
        return kind_of(plain) in self.kinds

    def count_unknown_fields(self, plain: dict[str, Any]) -> int:
        return 0

    def parts(self) -> Iterable[Converter]:
        return ()

    def default_factories(self) -> Iterable[tuple[str, Callable[[], object]]]:
        """The functions that create missing fields of this class, with the names of class and field."""
        return ()

    def secret_field(self) -> str | None:
        """The path of a secret that every value of this type has."""
        return None

    def shape(self, depth: int = 0) -> Shape:
        return {} if depth > SHAPE_DEPTH_MAX else self._shape(depth)

    def _shape(self, depth: int) -> Shape:
        return {}

    def input_shape(self) -> Shape:
        """The shape for the input of a workflow."""
        return {**self.shape(), "x-declared": self.declared()}

    def declared(self, depth: int = 0) -> Shape:
        """Describes the usual JSON of this type more precisely than `shape`. Nodes refuse nothing because of it."""
        return self.shape(depth) if depth > SHAPE_DEPTH_MAX else self._declare(depth)

    def _declare(self, depth: int) -> Shape:
        return self.shape(depth)

    def walk(self) -> Iterator[Converter]:
        """Returns this converter and all that it uses, each once."""
        seen, waiting = {self}, [self]
        while waiting:
            converter = waiting.pop()
            yield converter
            waiting.extend(part for part in converter.parts() if part not in seen)
            seen.update(waiting)

    @cached_property
    def reads_digits(self) -> bool:
        return any(converter.needs_digits for converter in self.walk())
