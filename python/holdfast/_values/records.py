"""The converters of objects with fixed fields: dataclasses, typed dictionaries, and the inputs of a step."""

import dataclasses
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from functools import cached_property
from math import isfinite
from operator import attrgetter, itemgetter
from typing import Any

from .._inputs import Found, Inputs
from . import marks
from .compare import is_same, other_attributes
from .containers import read_items, write_items
from .converter import Converter, Reading, Shape
from .errors import REFUSALS, BadValue, of_other_kind, refused_by
from .hints import has_own_method
from .plain import Writing, to_plain
from .scalars import Custom, Primitive


class Record(Converter):
    """`fields` and `required` are filled later, because a field may lead back here."""

    kinds = frozenset({dict})
    is_record = True

    def __init__(self, name: str) -> None:
        self._name = name
        self.fields: dict[str, Converter] = {}
        self.required: Sequence[str] = ()

    @property
    def name(self) -> str:
        return self._name

    def write_fields(self, plain: dict[str, Any], writing: Writing) -> dict[str, Any]:
        """Converts a dictionary in place, also the fields that the type does not name, for `Encoded.whole_text`."""
        fields, earlier_zones = self.fields, writing.zones
        for name, value in plain.items():
            converter = fields.get(name)
            if converter is None:
                writing.needs_check = True
            elif type(value) in converter.unchanged:
                continue
            try:
                plain[name] = converter.write(value, writing) if converter else to_plain(value, writing)
            except BadValue as error:
                raise error._within(name) from error.__cause__
        if writing.zones == earlier_zones:
            return plain
        writing.zones = earlier_zones
        return marks.move_zones_aside(plain)

    def read_fields(self, plain: Any, reading: Reading) -> dict[str, Any]:
        if type(plain) is not dict:
            raise of_other_kind(plain, f"an object of type {self.name}")
        for name in self.required:
            if name not in plain:
                raise BadValue(f"lacks the field {name}")
        if marks.ZONES in plain:
            plain = marks.move_zones_back(plain)
        values = {}
        for name, converter in self.fields.items():
            if name in plain:
                part = plain[name]
                try:
                    values[name] = part if type(part) in converter.unchanged else converter.read(part, reading)
                except BadValue as error:
                    raise error._within(name) from error.__cause__
        return values

    def may_read(self, plain: Any) -> bool:
        return type(plain) is dict and all(name in plain for name in self.required)

    def count_unknown_fields(self, plain: dict[str, Any]) -> int:
        return len(plain.keys() - self.fields.keys() - marks.ALL)

    def parts(self) -> Iterable[Converter]:
        return self.fields.values()

    def secret_field(self) -> str | None:
        for name in self.required:
            path = self.fields[name].secret_field()
            if path is not None:
                return f".{name}{path}"
        return None

    def _shape(self, depth: int) -> Shape:
        properties = {name: converter.shape(depth + 1) for name, converter in self.fields.items()}
        return {"type": ["object"], "required": list(self.required), "properties": properties}

    def _declare(self, depth: int) -> Shape:
        properties = {name: converter.declared(depth + 1) for name, converter in self.fields.items()}
        return {"type": ["object"], "required": list(self.required), "properties": properties}


class TypedDictionary(Record):
    cls = dict

    def write(self, value: Any, writing: Writing) -> Any:
        if type(value) is not dict or not all(type(key) is str for key in value):
            return super().write(value, writing)
        if not self.may_read(value):
            writing.needs_check = True
        return self.write_fields(dict(value), writing)

    def read(self, plain: Any, reading: Reading) -> Any:
        return self.read_fields(plain, reading)


class Dataclass(Record):
    cls: Any

    def __init__(self, cls: type[Any], name: str) -> None:
        super().__init__(name)
        self.cls = cls
        self.assigned = Record(name)
        """The fields with `init=False`, as far as JSON can hold their types."""
        self._is_safe = _only_stores_its_fields(cls)

    def write(self, value: Any, writing: Writing) -> Any:
        if type(value) is self.cls:
            names: Iterable[str] = self.fields
        elif isinstance(value, self.cls) and not hasattr(value, "from_json"):
            names = [field.name for field in dataclasses.fields(value) if field.init]
        else:
            return super().write(value, writing)
        has_more = len(getattr(value, "__dict__", ())) > len(self.fields) and other_attributes(value, self.fields)
        if has_more or not self._is_safe or type(value) is not self.cls:
            writing.needs_check = True
        plain = self.write_fields({name: getattr(value, name) for name in names}, writing)
        if self.assigned.fields and (assigned := self._write_assigned(value, plain, writing)):
            writing.is_new_form = True
            plain[marks.FIELDS] = assigned
        return plain

    def _write_assigned(self, value: Any, plain: dict[str, Any], writing: Writing) -> dict[str, Any]:
        """Writes the fields that the constructor would give another value."""
        constructed, changed = self.read(plain, Reading(has_marks=True)), {}
        for name, converter in self.assigned.fields.items():
            field = getattr(value, name, dataclasses.MISSING)
            if field is not dataclasses.MISSING and not is_same(field, getattr(constructed, name, dataclasses.MISSING)):
                with suppress(BadValue):  # the check warns that it is left out
                    converter.read(converter.write(field, Writing(writing.has_codec)), Reading(has_marks=True))
                    changed[name] = field
        return self.assigned.write_fields(changed, writing)

    def read(self, plain: Any, reading: Reading) -> Any:
        fields = self.read_fields(plain, reading)
        try:
            value = self.cls(**fields)
        except REFUSALS as cause:
            raise refused_by(self.cls, cause) from cause
        if marks.FIELDS in plain:
            for name, field in self.assigned.read_fields(plain[marks.FIELDS], reading).items():
                object.__setattr__(value, name, field)  # the class may be frozen
        return value

    @cached_property
    def _is_flat(self) -> bool:
        """Whether its values may consist only of strings, numbers and the like, as the rows of a table do."""
        has_simple_fields = all(field.unchanged or isinstance(field, Primitive) for field in self.fields.values())
        return self._is_safe and has_simple_fields and not self.assigned.fields

    def write_all(self, values: list[Any]) -> list[Any] | None:
        if not self._is_flat or set(map(type, values)) != {self.cls}:
            return None
        if hasattr(values[0], "__dict__") and max(map(len, map(vars, values))) > len(self.fields):
            return None
        rows: list[dict[str, Any]] = [{} for _ in values]
        for name, converter in self.fields.items():
            column = list(map(attrgetter(name), values))
            if not _are_plain(column, converter):
                return None
            for row, field in zip(rows, column, strict=True):
                row[name] = field
        return rows

    def read_all(self, plains: list[Any]) -> list[Any] | None:
        if not self._is_flat or set(map(type, plains)) != {dict} or set(map(len, plains)) != {len(self.fields)}:
            return None
        try:
            for name, converter in self.fields.items():
                if not _are_plain(list(map(itemgetter(name), plains)), converter):
                    return None
            return [self.cls(**plain) for plain in plains]
        except REFUSALS:
            return None  # `read` uses a default, or says what is wrong

    def parts(self) -> Iterable[Converter]:
        return [*self.fields.values(), *self.assigned.fields.values()]

    def default_factories(self) -> Iterable[tuple[str, Callable[[], object]]]:
        for field in dataclasses.fields(self.cls):
            if field.init and field.default_factory is not dataclasses.MISSING:
                yield f"{self.cls.__name__}.{field.name}", field.default_factory


def _are_plain(values: list[Any], converter: Converter) -> bool:
    """True only if the converter writes and reads each of these as it is."""
    classes = set(map(type, values))
    if classes == {float} and converter.cls is float:
        return all(map(isfinite, values))
    return classes <= converter.unchanged


def _only_stores_its_fields(cls: type[Any]) -> bool:
    """Whether no code of the program runs when a dataclass is constructed, and its constructor takes all fields."""
    fields = dataclasses.fields(cls)
    code = getattr(cls.__init__, "__code__", None)
    if code is None or not code.co_filename.startswith("<") or hasattr(cls, "__post_init__"):
        return False
    parameters = code.co_varnames[1 : code.co_argcount + code.co_kwonlyargcount]
    attributes = [vars(base).get(field.name) for base in cls.__mro__ for field in fields]
    has_descriptors = any(hasattr(one, "__set__") and not hasattr(one, "__objclass__") for one in attributes)
    has_own_setter = not cls.__dataclass_params__.frozen and has_own_method(cls, "__setattr__")
    return set(parameters) == {field.name for field in fields} and not has_descriptors and not has_own_setter


class NamedInputs(Record):
    """The arguments of a step with several inputs. It reads them as a dictionary."""

    cls = dict

    def __init__(self, name: str, *, is_marked: bool) -> None:
        super().__init__(name)
        self._is_marked = is_marked

    def write(self, value: Any, writing: Writing) -> Any:
        plain = self.write_fields(dict(value), writing)
        return {marks.INPUTS: True, **plain} if self._is_marked else plain

    def read(self, plain: Any, reading: Reading) -> Any:
        if type(plain) is list and len(plain) <= len(self.fields):  # the caller does not know the names
            plain = dict(zip(self.fields, plain, strict=False))
        return self.read_fields(plain, reading)


class OrderedInputs(Converter):
    """`Inputs[…]`, which has no names. It writes a list, and also reads the fields of an object in their order."""

    cls = Inputs
    kinds = frozenset({dict, list})

    def __init__(self, items: Sequence[Converter]) -> None:
        self._items = items

    def write(self, value: Any, writing: Writing) -> Any:
        if len(value) != len(self._items):
            raise BadValue(f"has {len(value)} inputs instead of {len(self._items)}")
        return write_items(value, self._items, writing)

    def read(self, plain: Any, reading: Reading) -> Any:
        if not self.may_read(plain):
            raise of_other_kind(plain, "the inputs of a step")
        if type(plain) is dict:
            plain = [item for name, item in marks.move_zones_back(plain).items() if name not in marks.ALL]
        if len(plain) > len(self._items):
            raise BadValue(f"has {len(plain)} inputs instead of {len(self._items)}")
        return Inputs(read_items(plain, self._items, reading))

    def parts(self) -> Iterable[Converter]:
        return self._items


class Finding(Custom):
    """The answer of a probe. Its output is written as the step would write it."""

    def __init__(self, output: Converter) -> None:
        super().__init__(Found)
        self._output = output

    def write(self, value: Any, writing: Writing) -> Any:
        if type(value) is not Found:
            return super().write(value, writing)
        return {"Done": self._output.write(value.output, writing)} if value.finding == "done" else value.to_json()

    def read(self, plain: Any, reading: Reading) -> Any:
        if type(plain) is dict and "Done" in plain:
            return Found("done", self._output.read(plain["Done"], reading))
        if not isinstance(plain, str):
            raise of_other_kind(plain, "of type Found")
        return super().read(plain, reading)

    def parts(self) -> Iterable[Converter]:
        return [self._output]
