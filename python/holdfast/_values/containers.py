"""The converters of lists, sets, tuples and dictionaries."""

from collections import deque
from collections.abc import Iterable, Sequence
from itertools import chain, repeat
from typing import Any

from . import marks
from .converter import Converter, Reading, Shape
from .errors import REFUSALS, BadValue, of_other_kind, refused_by
from .plain import SEVERAL, Writing, dumps, key_text, with_all_keys
from .scalars import Choice, Parsed, Primitive

# From this size on, it pays to check first whether JSON needs any conversion.
_MANY = 32


def write_items(items: Iterable[Any], converters: Iterable[Converter], writing: Writing) -> list[Any]:
    plain: list[Any] = []
    try:
        for item, converter in zip(items, converters, strict=False):
            plain.append(converter.write(item, writing))
    except BadValue as error:
        raise error._within(len(plain)) from error.__cause__
    return plain


def read_items(plain: Iterable[Any], converters: Iterable[Converter], reading: Reading) -> list[Any]:
    items: list[Any] = []
    try:
        for item, converter in zip(plain, converters, strict=False):
            items.append(converter.read(item, reading))
    except BadValue as error:
        raise error._within(len(items)) from error.__cause__
    return items


class Items(Converter):
    """Any number of items of one type."""

    kinds = frozenset({list})

    def __init__(self, cls: type, item: Converter) -> None:
        self.cls, self._item = cls, item

    @property
    def name(self) -> str:
        return f"{self.cls.__name__}[{self._item.name}]"

    def write(self, value: Any, writing: Writing) -> Any:
        if type(value) is not self.cls:
            if not isinstance(value, list | tuple | set | frozenset) or hasattr(value, "from_json"):
                return super().write(value, writing)
            writing.needs_check = True
        elif type(value) is deque and value.maxlen is not None:
            writing.needs_check = True
        elif type(value) is list and len(value) >= SEVERAL and (written := self._item.write_all(value)):
            return written
        plain = write_items(value, repeat(self._item), writing)
        return sorted(plain, key=dumps) if isinstance(value, set | frozenset) else plain

    def read(self, plain: Any, reading: Reading) -> Any:
        if type(plain) is not list:
            raise of_other_kind(plain, f"of type {self.cls.__name__}")
        if len(plain) >= _MANY and self.reads_unchanged([plain], reading):
            return plain
        together = self._item.read_all(plain) if len(plain) >= SEVERAL else None
        items = together or read_items(plain, repeat(self._item), reading)
        try:
            return items if self.cls is list else self.cls(items)
        except TypeError as cause:  # a set of lists
            raise refused_by(self.cls, cause) from cause

    def reads_unchanged(self, plains: Iterable[Any], reading: Reading) -> bool:
        lists = list(plains)
        are_lists = self.cls is list and set(map(type, lists)) <= {list}
        return not lists or (are_lists and self._item.reads_unchanged(chain.from_iterable(lists), reading))

    def parts(self) -> Iterable[Converter]:
        return [self._item]

    def _shape(self, depth: int) -> Shape:
        return {"type": ["array"], "items": {} if self.cls is tuple else self._item.shape(depth + 1)}

    def _declare(self, depth: int) -> Shape:
        return {"type": ["array"], "items": self._item.declared(depth + 1)}


class FixedItems(Converter):
    """A tuple with a type for each item, or a named tuple. `items` is filled later, because it may lead back here."""

    kinds = frozenset({list})

    def __init__(self, cls: type) -> None:
        self.cls = cls
        self.items: Sequence[Converter] = ()
        self._defaults = len(getattr(cls, "_field_defaults", ()))
        # A subclass of a named tuple may have a constructor of its own.
        self._is_safe = cls is tuple or "_fields" in vars(cls)

    @property
    def name(self) -> str:
        return f"tuple[{', '.join(item.name for item in self.items)}]" if self.cls is tuple else self.cls.__name__

    def write(self, value: Any, writing: Writing) -> Any:
        if not isinstance(value, list | tuple) or len(value) != len(self.items) or hasattr(value, "from_json"):
            return super().write(value, writing)
        if type(value) is not self.cls or not self._is_safe:
            writing.needs_check = True
        return write_items(value, self.items, writing)

    def read(self, plain: Any, reading: Reading) -> Any:
        if type(plain) is not list:
            raise of_other_kind(plain, f"of type {self.cls.__name__}")
        if not len(self.items) - self._defaults <= len(plain) <= len(self.items):
            raise BadValue(f"has {len(plain)} items instead of {len(self.items)}")
        items = read_items(plain, self.items, reading)
        try:
            return tuple(items) if self.cls is tuple else self.cls(*items)
        except REFUSALS as cause:
            raise refused_by(self.cls, cause) from cause

    def parts(self) -> Iterable[Converter]:
        return self.items

    def _shape(self, depth: int) -> Shape:
        return {"type": ["array"], "items": {}} if self.cls is tuple else {}

    def _declare(self, depth: int) -> Shape:
        return {"type": ["array"], "items": {}}


class Dictionary(Converter):
    kinds = frozenset({dict})

    def __init__(self, cls: type, key: Converter, item: Converter) -> None:
        self.cls, self._key, self._item = cls, key, item
        # Other keys could be taken for one another: JSON writes both 1 and "1" as "1".
        self._has_safe_keys = isinstance(key, Primitive | Parsed) or (isinstance(key, Choice) and key.is_of_one_kind)

    @property
    def name(self) -> str:
        return f"{self.cls.__name__}[{self._key.name}, {self._item.name}]"

    def write(self, value: Any, writing: Writing) -> Any:
        if not isinstance(value, dict) or hasattr(value, "from_json"):
            return super().write(value, writing)
        plain = {}
        for key, item in value.items():
            text = key_text(key, self._key.write(key, writing))
            if text in marks.DETAILS or not (self._has_safe_keys or (self._key.is_verbatim and type(key) is str)):
                writing.needs_check = True
            try:
                plain[text] = self._item.write(item, writing)
            except BadValue as error:
                raise error._within(text) from error.__cause__
        if type(value) is not self.cls:
            writing.needs_check = True
        return with_all_keys(plain, value)

    def read(self, plain: Any, reading: Reading) -> Any:
        if type(plain) is not dict:
            raise of_other_kind(plain, f"of type {self.cls.__name__}")
        if len(plain) >= _MANY and self.reads_unchanged([plain], reading):
            return plain
        value = {}
        for text, item in plain.items():
            if text in marks.DETAILS:
                continue
            try:
                value[self._read_key(text, reading)] = self._item.read(item, reading)
            except BadValue as error:
                raise error._within(text) from error.__cause__
        return value if self.cls is dict else self.cls(value)

    def reads_unchanged(self, plains: Iterable[Any], reading: Reading) -> bool:
        dicts = list(plains)
        if not dicts:
            return True
        return (
            self.cls is dict
            and set(map(type, dicts)) == {dict}
            and marks.DETAILS.isdisjoint(chain.from_iterable(dicts))
            and self._key.reads_unchanged(chain.from_iterable(dicts), reading)
            and self._item.reads_unchanged(chain.from_iterable(map(dict.values, dicts)), reading)
        )

    def _read_key(self, text: str, reading: Reading) -> Any:
        is_number = text.isascii() and text.removeprefix("-").isdecimal()
        if is_number and str not in self._key.kinds:
            return self._key.read(int(text), reading)
        try:
            return self._key.read(text, reading)
        except BadValue:
            if not is_number:
                raise
        return self._key.read(int(text), reading)

    def parts(self) -> Iterable[Converter]:
        return [self._key, self._item]

    def _shape(self, depth: int) -> Shape:
        return {"type": ["object"]}
