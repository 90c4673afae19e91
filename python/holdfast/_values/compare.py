"""Compares a value with what its receiver would get."""

import dataclasses
from collections import abc, deque
from collections.abc import Iterator
from datetime import datetime, time
from decimal import Decimal
from functools import lru_cache
from inspect import getattr_static
from itertools import chain
from pathlib import PurePath
from typing import Any, NamedTuple

from .errors import BadValue, step_to
from .halves import well_formed
from .hints import class_has, classes_in, has_own_format, has_own_method
from .plain import SEVERAL, SIMPLE, dumps, is_secret, to_plain

_CHANGED = "would arrive with another value"
_CHANGED_IN_CLASS = f"{_CHANGED}, because its class changes it or leaves it out when it is written or read"
_MISSING = object()
_PRIMITIVES = frozenset({type(None), bool, int, float, str})
_MODELS_REMEMBERED_MAX = 4096


class Difference(NamedTuple):
    path: str
    why: str
    is_loss: bool
    """The value only loses what its type does not name. That may be meant."""
    is_excluded: bool = False
    """The class has asked for it with `exclude=True`."""
    is_attribute: bool = False
    """The value loses an attribute that is no field."""

    def as_error(self) -> BadValue:
        return BadValue(self.why, self.path)


def is_same(sent: Any, got: Any) -> bool:
    return all(difference.is_attribute for difference in differences(sent, got))


def differences(sent: Any, got: Any, path: str = "", named: abc.Container[type] = ()) -> Iterator[Difference]:
    """`named` has the classes that the type of a pydantic field names."""
    if sent is got:
        return
    if type(sent) is not type(got) and _class_of(sent) is not _class_of(got):
        yield from _of_other_class(sent, got, path, named)
    elif has_own_format(sent):
        yield from _of_custom(sent, got, path)
    elif _has_fields(sent):
        yield from _of_fields(sent, got, path)
    elif isinstance(sent, abc.Mapping):
        yield from _of_mappings(sent, got, path, named)
    elif isinstance(sent, list | tuple | deque | abc.Set):
        yield from _of_items(sent, got, path, named)
    elif isinstance(sent, datetime | time):
        yield from _of_times(sent, got, path)
    elif not _is_equal(sent, got):
        yield Difference(path, _CHANGED, is_loss=False)


def _class_of(value: object) -> type:
    """Pydantic makes a class for each `Page[T]`."""
    generic = getattr(type(value), "__pydantic_generic_metadata__", {})
    return generic.get("origin") or type(value)


def _is_model(value: object) -> bool:
    return class_has(type(value), "model_fields")


def _has_fields(value: object) -> bool:
    return _is_model(value) or (dataclasses.is_dataclass(value) and not isinstance(value, type))


class _ModelField(NamedTuple):
    classes: list[type]
    is_excluded: bool


def _list_model_fields(cls: Any) -> dict[str, _ModelField]:
    fields = cls.model_fields.items()
    return {name: _ModelField(classes_in(info.annotation), bool(info.exclude)) for name, info in fields}


_remembered_model_fields = lru_cache(_MODELS_REMEMBERED_MAX)(_list_model_fields)


def _model_fields(cls: Any) -> dict[str, _ModelField]:
    """The types of the fields may change until a model is complete."""
    is_complete = getattr(cls, "__pydantic_complete__", False)
    return _remembered_model_fields(cls) if is_complete else _list_model_fields(cls)


def _field_names(value: Any) -> list[str]:
    if _is_model(value):
        return [*_model_fields(type(value)), *(value.model_extra or ())]
    return [field.name for field in dataclasses.fields(value)]


def _is_same_primitive(sent: object, got: object) -> bool:
    return type(sent) is type(got) and type(sent) in _PRIMITIVES and sent == got


def simple_fields_of(models: abc.Collection[Any]) -> list[Any] | None:
    """Returns the values of all fields, if these are ordinary models of one class, and all values are `SIMPLE`."""
    classes: set[Any] = set(map(type, models))
    if len(classes) != 1 or not class_has(cls := classes.pop(), "__pydantic_validator__"):
        return None
    if not class_has(cls, "model_fields") or class_has(cls, "to_json") or is_secret(cls) or cls.__pydantic_root_model__:
        return None
    if any(model.__pydantic_extra__ or model.__pydantic_private__ for model in models):
        return None
    attributes: list[Any] = list(map(vars, models))
    if set(map(tuple, attributes)) != {tuple(_model_fields(cls))}:
        return None
    values: list[Any] = list(chain.from_iterable(map(dict.values, attributes)))
    return values if SIMPLE.issuperset(map(type, values)) else None


def _are_same_models(sent: list[Any], got: list[Any]) -> bool:
    """True only if the items have no differences. It needs no call for each of them."""
    fields = simple_fields_of(sent + got)
    if fields is None:
        return False
    # `==` alone would take 1 for True, and the decimal 1.5 for 1.50.
    classes = list(map(type, fields))
    values = [str(field) if type(field) is Decimal else field for field in fields]
    given = [model.__pydantic_fields_set__ for model in sent + got]
    return all(both[: len(both) // 2] == both[len(both) // 2 :] for both in (classes, values, given))


def _text_of(value: object) -> str:
    return well_formed(dumps(to_plain(value, None)))


def _is_equal(sent: Any, got: Any) -> bool:
    if type(sent) is str or isinstance(sent, PurePath):
        return sent == got or well_formed(str(sent)) == str(got)  # `encode` warns of that
    if type(sent) is Exception:
        return _is_equal(str(sent), str(got))
    if isinstance(sent, Decimal):
        return str(sent) == str(got)
    if is_secret(sent):
        return is_same(sent.get_secret_value(), got.get_secret_value())
    try:
        return bool(sent == got)
    except (ValueError, TypeError):  # arrays have no single answer
        return False


def _of_other_class(sent: Any, got: Any, path: str, named: abc.Container[type]) -> Iterator[Difference]:
    if type(sent) is int and type(got) is float:  # type hints let an int stand for a float
        if sent != got:
            yield Difference(path, "has more digits than a float keeps", is_loss=False)
        return
    why = f"is of type {type(sent).__name__}, and would arrive as {type(got).__name__}"
    if type(sent) in named:
        yield Difference(path, f"{why}; give the union a discriminator", is_loss=False)
    elif _has_fields(sent) and _has_fields(got):
        left_out = [name for name in _field_names(sent) if name not in _field_names(got)]
        yield Difference(path, f"{why} without {', '.join(left_out)}" if left_out else why, is_loss=True)
        if isinstance(sent, _class_of(got)):
            yield from _of_fields(sent, got, path)
    else:
        is_garbled = {type(sent), type(got)} == {bytes, str}
        yield Difference(path, why, is_loss=not is_garbled)
        if isinstance(sent, list | tuple) and isinstance(got, list | tuple):
            yield from _of_items(sent, got, path, named)
        elif isinstance(sent, dict) and isinstance(got, dict):
            yield from _of_mappings(sent, got, path, named)


def _of_custom(sent: Any, got: Any, path: str) -> Iterator[Difference]:
    if _text_of(sent) != _text_of(got):
        yield Difference(path, f"{_CHANGED}, because from_json does not reverse to_json", is_loss=False)
    elif not has_own_method(type(sent), "__eq__"):
        yield from _of_attributes(sent, got, path, ())
    elif not _is_equal(sent, got):
        yield Difference(path, "has more than its to_json writes", is_loss=True)


def _of_fields(sent: Any, got: Any, path: str) -> Iterator[Difference]:
    is_model = _is_model(got)
    model_fields = _model_fields(type(got)) if is_model else {}
    assigned = () if is_model else [field.name for field in dataclasses.fields(got) if not field.init]
    names = _field_names(got)
    for name in names:
        part, arrived = getattr(sent, name, _MISSING), getattr(got, name, _MISSING)
        if part is arrived or _is_same_primitive(part, arrived):
            continue
        named = model_fields[name].classes if name in model_fields else ()
        for difference in differences(part, arrived, path + step_to(name), named):
            if name in assigned and not difference.is_attribute:
                yield Difference(path + step_to(name), "is left out, because JSON cannot hold it", is_loss=True)
                break
            if name in model_fields and model_fields[name].is_excluded and not difference.is_loss:
                why = "has exclude=True, and arrives with its default"
                yield Difference(path + step_to(name), why, is_loss=False, is_excluded=True)
                break
            yield difference._replace(why=_CHANGED_IN_CLASS) if difference.why == _CHANGED else difference
    if is_model:
        yield from _of_model_state(sent, got, path)
    if len(getattr(sent, "__dict__", ())) > len(model_fields or names):
        yield from _of_attributes(sent, got, path, _field_names(sent))


def other_attributes(value: object, fields: abc.Container[str]) -> list[str]:
    """The attributes that are no fields, except those of Python and those that a `cached_property` computes again."""
    others = (name for name in getattr(value, "__dict__", ()) if name not in fields and not name.endswith("__"))
    return [name for name in others if not hasattr(getattr_static(type(value), name, None), "__get__")]


def _of_attributes(sent: Any, got: Any, path: str, fields: abc.Container[str]) -> Iterator[Difference]:
    for name in other_attributes(sent, fields):
        if not _is_created_again(vars(sent)[name], getattr_static(got, name, _MISSING)):
            yield _lost_attribute(path, name)


def _is_created_again(sent: object, got: object) -> bool:
    try:
        return type(sent) is type(got) and _text_of(sent) == _text_of(got)
    except Exception:  # it is no data, but a lock or a connection, for example
        return True


def _lost_attribute(path: str, name: str) -> Difference:
    why = "is an attribute that its JSON lacks; keep it in a field"
    return Difference(path + step_to(name), why, is_loss=True, is_attribute=True)


def _of_model_state(sent: Any, got: Any, path: str) -> Iterator[Difference]:
    if newly_set := got.model_fields_set - sent.model_fields_set:
        yield Difference(path, f"would arrive with {', '.join(sorted(newly_set))} set", is_loss=True)
    private = got.__pydantic_private__ or {}
    for name, value in (sent.__pydantic_private__ or {}).items():
        if not is_same(value, private.get(name, _MISSING)):
            yield Difference(path + step_to(name), "is private, and is left out", is_loss=True)


def _of_mappings(sent: Any, got: Any, path: str, named: abc.Container[type]) -> Iterator[Difference]:
    # Keys that have changed are in their old order. Those of a `TypedDict` are not, but do not change.
    new_keys = iter([key for key in got if key not in sent])
    keys = {key: key for key in got}
    for key, item in sent.items():
        arrived = keys[key] if key in keys else next(new_keys, _MISSING)
        if arrived is _MISSING:
            yield Difference(path + step_to(str(key)), "is left out, because its type does not name it", is_loss=True)
            continue
        for difference in differences(key, arrived):
            yield difference._replace(path=path, why=f"has a key that {difference.why}")
        yield from differences(item, got[arrived], path + step_to(str(key)), named)


def _of_items(sent: Any, got: Any, path: str, named: abc.Container[type]) -> Iterator[Difference]:
    if len(sent) != len(got):
        yield Difference(path, _CHANGED, is_loss=False)
        return
    if type(sent) is type(got) is list and len(sent) >= SEVERAL and _are_same_models(sent, got):
        return
    if isinstance(sent, deque) and sent.maxlen != got.maxlen:
        yield _lost_attribute(path, "maxlen")
    if isinstance(sent, abc.Set):
        equal_ones = {item: item for item in got}
        others = iter(sorted(got - sent, key=_text_of))
        sent = sorted(sent, key=_text_of)
        got = [equal_ones[item] if item in equal_ones else next(others) for item in sent]
    for position, (item, arrived) in enumerate(zip(sent, got, strict=True)):
        if not _is_same_primitive(item, arrived):
            yield from differences(item, arrived, path + step_to(position), named)


def _of_times(sent: Any, got: Any, path: str) -> Iterator[Difference]:
    """`==` says that a time at a change of the clocks equals none in another zone."""
    if sent.replace(tzinfo=None) != got.replace(tzinfo=None) or sent.utcoffset() != got.utcoffset():
        is_same_moment = _is_equal(sent, got)
        yield Difference(path, "would arrive with another offset" if is_same_moment else _CHANGED, is_same_moment)
    elif sent.tzinfo is not None and sent.tzinfo.utcoffset(None) is None and str(sent.tzinfo) != str(got.tzinfo):
        yield Difference(path, "would arrive without its time zone; use a datetime with a ZoneInfo", is_loss=True)
