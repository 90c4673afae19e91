"""The converters of unions, and of aliases, which may lead back to themselves."""

import dataclasses
from collections import Counter
from collections.abc import Iterable, Sequence
from functools import cached_property
from itertools import combinations
from typing import Any

from .._context import warn_once
from . import marks
from .compare import is_same
from .converter import Converter, Reading, Shape, kind_of
from .declared import or_null
from .errors import BadValue
from .models import is_model
from .plain import Writing
from .scalars import Primitive, Untyped


class Alias(Converter):
    """`type Tree = …`, while its value is being built."""

    target: Converter

    def __init__(self, name: str) -> None:
        self._name = name

    @property
    def name(self) -> str:
        return self._name

    def write(self, value: Any, writing: Writing) -> Any:
        return self.target.write(value, writing)

    def read(self, plain: Any, reading: Reading) -> Any:
        return self.target.read(plain, reading)

    def parts(self) -> Iterable[Converter]:
        return [self.target]

    def _shape(self, depth: int) -> Shape:
        return self.target.shape(depth + 1)

    def _declare(self, depth: int) -> Shape:
        return self.target.declared(depth + 1)


class Union(Converter):
    """Without a mark, the first member that can read a value gets it, with two exceptions.

    A member that is the very class of the JSON comes first, such as `str` for a text. And of the classes with fields,
    those come first that know most fields of the object.
    """

    def __init__(self, members: Sequence[Converter]) -> None:
        self._declared = members
        self.unchanged = frozenset().union(*(one.unchanged for one in members if isinstance(one, Primitive)))

    @cached_property
    def _members(self) -> list[Converter]:
        members: list[Converter] = []
        for declared in self._declared:
            member = declared.target if isinstance(declared, Alias) else declared
            members.extend(member._members if isinstance(member, Union) else [member])
        return list(dict.fromkeys(members))

    @cached_property
    def _primitives(self) -> dict[type, Converter]:
        return {member.cls: member for member in self._members if isinstance(member, Primitive)}

    @cached_property
    def _overlaps(self) -> list[tuple[Converter, Converter]]:
        """The pairs of members that may read the same JSON as different values."""
        pairs = combinations(self._members, 2)
        pairs_of_kind = [(one, other) for one, other in pairs if one.kinds & other.kinds]
        return [(one, other) for one, other in pairs_of_kind if not (one.is_verbatim and other.is_verbatim)]

    @cached_property
    def _twins(self) -> dict[Converter, Converter]:
        """For a class, a later one that only a mark can tell from it."""
        records = [(one, other) for one, other in self._overlaps if one.is_record and one.cls is not other.cls]
        return {one: other for one, other in records if _have_same_fields(one.cls, other.cls)}

    @cached_property
    def _by_name(self) -> dict[str, Converter]:
        counts = Counter(member.name for member in self._members)
        seen = Counter[str]()
        named = {}
        for member in self._members:
            seen[member.name] += 1
            named[member.name if counts[member.name] == 1 else f"{member.name}#{seen[member.name]}"] = member
        return named

    @property
    def name(self) -> str:
        return " | ".join(member.name for member in self._declared)

    def write(self, value: Any, writing: Writing) -> Any:
        if primitive := self._primitives.get(type(value)):
            return primitive.write(value, writing)
        member = self._owner_of(value, writing)
        if member is None:
            return super().write(value, writing)
        plain = member.write(value, writing)
        if not self._overlaps or self._needs_no_mark(plain, member):
            return plain
        writing.is_new_form = True
        name = next(name for name, named in self._by_name.items() if named is member)
        return {marks.CLASS: name, **plain} if member.is_record else {marks.CLASS: name, marks.VALUE: plain}

    def _owner_of(self, value: Any, writing: Writing) -> Converter | None:
        owners = [member for member in self._members if member.owns(value)]
        if not owners:
            owners = [one for one in self._members if one.cls is not object and isinstance(value, one.cls)]
        if not owners:
            owners = [member for member in self._members if isinstance(member, Untyped)]
        if len(owners) > 1:
            return next((owner for owner in owners if _carries(owner, value, writing)), None)
        return owners[0] if owners else None

    def _needs_no_mark(self, plain: Any, member: Converter) -> bool:
        looks_marked = type(plain) is dict and marks.CLASS in plain
        first = next((one for one in self._order_for(plain) if one.may_read(plain)), member)
        if first is member and not looks_marked:
            return True
        try:
            arrived = self.read(plain, Reading(has_marks=True, is_trial=True))
            return is_same(arrived, member.read(plain, Reading(has_marks=True, is_trial=True)))
        except Exception:  # a constructor may raise anything
            return False

    def _order_for(self, plain: Any) -> list[Converter]:
        if primitive := self._primitives.get(kind_of(plain)):
            return [primitive]
        if type(plain) is not dict:
            return self._members
        records = [member for member in self._members if member.is_record]
        best_first = iter(sorted(records, key=lambda record: record.count_unknown_fields(plain)))
        return [next(best_first) if member.is_record else member for member in self._members]

    def read(self, plain: Any, reading: Reading) -> Any:
        if self._overlaps and type(plain) is dict and marks.CLASS in plain:
            return self._read_marked(plain, reading)
        errors = []
        for member in self._order_for(plain) if self._overlaps or kind_of(plain) in self._primitives else self._members:
            try:
                value = member.read(plain, reading)
            except BadValue as error:
                errors.append(error)
                continue
            if member in self._twins and not reading.is_trial:
                self._warn_of_twin(member)
            return value
        raise max(errors, key=lambda error: len(error.path))

    def _warn_of_twin(self, member: Converter) -> None:
        twin = self._twins[member]
        warn_once(
            f"the union {self.name} reads a value without a mark as {member.name}, although it may be meant as "
            f"{twin.name}, which has the same fields; that is wrong if its sender does not know the union, or has "
            f"another order of members; give each class in module {member.cls.__module__} a field with its own Literal"
        )

    def _read_marked(self, plain: dict[str, Any], reading: Reading) -> Any:
        name = plain[marks.CLASS]
        member = self._by_name.get(name) if isinstance(name, str) else None
        if member is None:
            raise BadValue(f"has a {marks.CLASS} that is none of {', '.join(self._by_name)}")
        if not member.is_record and marks.VALUE not in plain:
            raise BadValue(f"lacks the field {marks.VALUE}")
        return member.read(plain if member.is_record else plain[marks.VALUE], reading)

    def parts(self) -> Iterable[Converter]:
        return self._members

    def _shape(self, depth: int) -> Shape:
        shapes = [member.shape(depth) for member in self._members]
        if not all(shapes):
            return {}
        kinds = {kind for shape in shapes for kind in shape["type"]} | ({"object"} if self._overlaps else set())
        is_optional = shapes[1:] == [{"type": ["null"]}]
        return {**(shapes[0] if is_optional else {}), "type": sorted(kinds)}

    def _declare(self, depth: int) -> Shape:
        others = [member for member in self._members if member.cls is not type(None)]
        is_optional = len(others) == 1 < len(self._members)
        return or_null(others[0].declared(depth)) if is_optional else self.shape(depth)


def _have_same_fields(one: type, other: type) -> bool:
    fields = _fields_of(one)
    return fields is not None and fields == _fields_of(other)


def _fields_of(cls: Any) -> dict[str, object] | None:
    if dataclasses.is_dataclass(cls):
        return {field.name: field.type for field in dataclasses.fields(cls)}
    if is_model(cls):
        return {name: (info.annotation, info.alias, info.metadata) for name, info in cls.model_fields.items()}
    return None


def _carries(member: Converter, value: Any, writing: Writing) -> bool:
    try:
        return is_same(value, member.read(member.write(value, Writing(writing.has_codec)), Reading(has_marks=True)))
    except Exception:  # a constructor may raise anything
        return False
