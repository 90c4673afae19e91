"""Lets pydantic write and read its own types, and carries what it would leave out."""

import dataclasses
import importlib
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from datetime import datetime
from decimal import Decimal
from functools import partial
from typing import Any, NamedTuple, get_args, get_origin

from . import marks
from .compare import simple_fields_of
from .converter import Converter, Digits, Reading, Shape
from .declared import CoreSchemas
from .errors import REFUSALS, BadValue, refused_by
from .halves import well_formed
from .hints import BadHint, class_has, classes_in, is_alias, unwrap
from .plain import SEVERAL, Writing, dump_with, dumps, is_secret
from .scalars import PRIMITIVES, with_zone

_MASK = "**********"


def is_model(cls: object) -> bool:
    return isinstance(cls, type) and class_has(cls, "model_fields")


def _is_root_model(cls: object) -> bool:
    return bool(getattr(cls, "__pydantic_root_model__", False))


class Field(NamedTuple):
    name: str
    written_as: str
    read_as: list[str]
    hint: Any
    classes: list[type]


def fields_of(cls: Any) -> list[Field]:
    """Also for a dataclass in a model."""
    if cls not in _fields:
        _fields[cls] = _list_fields(cls)
    return _fields[cls]


_fields: dict[type, list[Field]] = {}


def _list_fields(cls: Any) -> list[Field]:
    if is_model(cls):
        return [_field_of(cls, name, info) for name, info in cls.model_fields.items()]
    return [Field(field.name, field.name, [field.name], field.type, []) for field in dataclasses.fields(cls)]


def _field_of(cls: Any, name: str, info: Any) -> Field:
    aliases = getattr(info.validation_alias, "choices", [info.validation_alias])
    read_as = [alias for alias in aliases if isinstance(alias, str)]
    config = cls.model_config
    if info.validation_alias is None or config.get("populate_by_name") or config.get("validate_by_name"):
        read_as.append(name)
    written_as = info.serialization_alias or info.alias or name
    return Field(name, written_as, read_as, info.annotation, classes_in(info.annotation))


class Pydantic(Converter):
    """A model, or another type such as `HttpUrl`. Validators may do anything, so its values are always checked."""

    cls: Any
    needs_digits = True

    def __init__(self, cls: Any) -> None:
        self.cls = cls
        self.is_record = is_model(cls) and not _is_root_model(cls)
        if self.is_record:
            self.kinds = frozenset({dict})
        try:
            if is_model(cls) and not cls.__pydantic_complete__:
                cls.model_rebuild()
            self._adapter = importlib.import_module("pydantic").TypeAdapter(cls)
        except (NameError, RuntimeError, TypeError) as cause:
            raise BadHint(f"pydantic cannot read the type {cls.__name__}: {str(cause).splitlines()[0]}") from None

    def owns(self, value: object) -> bool:
        if is_model(self.cls):
            return type(value) in (self.cls, self.cls.__pydantic_generic_metadata__["origin"])
        with suppress(*REFUSALS):  # the values of `AwareDatetime` are of another class
            return type(self._adapter.validate_python(value)) is type(value)
        return False

    def write(self, value: Any, writing: Writing) -> Any:
        if not (isinstance(value, self.cls) or self.owns(value)):
            return super().write(value, writing)
        writing.needs_check = True
        dump = value.model_dump if is_model(self.cls) else partial(self._adapter.dump_python, value)
        earlier_zones = writing.zones
        plain = _Marking(writing).amend(value, dump_with(dump), [])
        if writing.zones > earlier_zones and not isinstance(plain, str):
            writing.zones = earlier_zones
            return marks.move_zones_aside({"root": plain})["root"]  # it has no room for them, and the check says so
        return plain

    def read(self, plain: Any, reading: Reading) -> Any:
        readable = _with_digits(plain, self.cls, reading) if reading.has_digits else plain
        is_time = isinstance(plain, str) and self.cls.__name__.endswith("Datetime")
        readable = marks.split_zone(plain)[0] if is_time else reading.ordinary(readable, marks.ALL)
        try:
            value = self._adapter.validate_json(well_formed(dumps(readable)))
            return _restore(value, plain, []) if reading.has_marks or is_time else value
        except REFUSALS as cause:
            raise refused_by(self.cls, cause) from cause

    def count_unknown_fields(self, plain: dict[str, Any]) -> int:
        known = {key for field in fields_of(self.cls) for key in (field.written_as, *field.read_as)}
        return len(plain.keys() - known - marks.ALL)

    def default_factories(self) -> Iterable[tuple[str, Callable[[], object]]]:
        for model in _models_in(self.cls, set()):
            for name, info in model.model_fields.items():
                if info.default_factory and not getattr(info, "default_factory_takes_validated_data", False):
                    yield f"{model.__name__}.{name}", info.default_factory

    def secret_field(self) -> str | None:
        return _secret_field(self.cls, set())

    def _shape(self, depth: int) -> Shape:
        if not self.is_record:
            return {}
        validators = self.cls.__pydantic_decorators__.model_validators.values()
        if all(validator.info.mode == "after" for validator in validators):
            return {"type": ["object"]}
        # A validator may make an object of anything. With "boolean", a plain yes would not arrive as an object.
        return {"type": ["array", "null", "number", "object", "string"]}

    def _declare(self, depth: int) -> Shape:
        return CoreSchemas().describe(self._adapter.core_schema, depth)


def _models_in(cls: Any, seen: set[type]) -> Iterator[Any]:
    if is_model(cls) and cls not in seen:
        seen.add(cls)
        yield cls
        for field in fields_of(cls):
            for named in field.classes:
                yield from _models_in(named, seen)


def _secret_field(hint: Any, seen: set[type]) -> str | None:
    if is_secret(get_origin(hint) or hint):
        return ""
    if not is_model(hint) or hint in seen:
        return None
    for name, info in hint.model_fields.items():
        path = _secret_field(info.annotation, seen | {hint}) if info.is_required() and not info.exclude else None
        if path is not None and not _has_serializer(hint, name):
            return f".{name}{path}"
    return None


def _has_serializer(model: Any, name: str) -> bool:
    """Whether code of the program may decide how this field is written."""
    decorators = model.__pydantic_decorators__
    if decorators.model_serializers or model.model_config.get("json_encoders"):
        return True
    if any({name, "*"} & set(one.info.fields) for one in decorators.field_serializers.values()):
        return True
    pydantic = importlib.import_module("pydantic")
    serializers = pydantic.PlainSerializer, pydantic.WrapSerializer
    return any(isinstance(one, serializers) for one in model.model_fields[name].metadata)


def reveal_secrets(model: Any, plain: Any, writing: Writing) -> Any:
    """For a model whose receiver does not know its class."""
    return _Revealing(writing).amend(model, plain, [])


class _Revealing:
    """Goes through a value and the JSON that pydantic has written for it, and replaces the stars of secrets."""

    def __init__(self, writing: Writing) -> None:
        self._writing = writing

    def amend(self, value: Any, plain: Any, named: list[type]) -> Any:
        """`named` has the classes that the type of the field names."""
        cls = type(value)
        if cls in PRIMITIVES:
            return plain
        if class_has(cls, "get_secret_value"):
            return self._amend_secret(value, plain)
        if _is_root_model(cls):
            return self.amend(value.root, plain, fields_of(cls)[0].classes)
        if isinstance(plain, dict) and (is_model(cls) or dataclasses.is_dataclass(cls)):
            return self._amend_record(value, plain, named)
        if isinstance(value, list | tuple) and isinstance(plain, list) and len(value) == len(plain):
            return [self._amend_part(nth, *pair, named) for nth, pair in enumerate(zip(value, plain, strict=True))]
        if isinstance(value, dict) and isinstance(plain, dict) and len(value) == len(plain):
            pairs = zip(plain, value.values(), strict=True)
            return {key: self._amend_part(key, item, plain[key], named) for key, item in pairs}
        return plain

    def _amend_secret(self, secret: Any, plain: Any) -> Any:
        """A serializer of the model may have written the secret on purpose, or have encrypted it."""
        is_masked = plain != "" and plain in (_MASK, str(secret))
        if self._writing.has_codec or is_masked:
            return self._writing.reveal(secret)
        why = "is a secret, which the cluster stores as its model writes it; give clients and workers a codec"
        self._writing.flaws.append(BadValue(why))
        return plain

    def _amend_part(self, key: str | int, value: Any, plain: Any, named: list[type]) -> Any:
        flaws = self._writing.flaws
        earlier_flaws = len(flaws)
        try:
            amended = self.amend(value, plain, named)
        except BadValue as error:
            raise error._within(key) from None
        for flaw in flaws[earlier_flaws:]:
            flaw._within(key)
        return amended

    def _amend_record(self, value: Any, plain: dict[str, Any], named: list[type]) -> dict[str, Any]:
        for field in fields_of(type(value)):
            if field.written_as in plain and type(part := getattr(value, field.name, None)) not in PRIMITIVES:
                plain[field.written_as] = self._amend_part(field.name, part, plain[field.written_as], field.classes)
        return plain


class _Marking(_Revealing):
    """Also adds what pydantic needs to read the value, and the marks for `_restore`."""

    def amend(self, value: Any, plain: Any, named: list[type]) -> Any:
        if type(value) is datetime and isinstance(plain, str) and Any not in named:
            return with_zone(plain, value, self._writing) if marks.zone_of(value) else plain
        if _is_table(value, plain, named):
            return list(map(self._amend_model, value, plain))
        return super().amend(value, plain, named)

    def _amend_record(self, value: Any, plain: dict[str, Any], named: list[type]) -> dict[str, Any]:
        earlier_zones = self._writing.zones
        needs_class = len(named) > 1 and _has_earlier_reader(type(value), plain, named)
        plain = super()._amend_record(value, plain, named)
        if self._writing.zones > earlier_zones:
            self._writing.zones = earlier_zones
            plain = marks.move_zones_aside(plain)
        if not is_model(type(value)):
            return plain
        plain = self._amend_model(value, plain)
        self._writing.is_new_form |= needs_class
        return {marks.CLASS: type(value).__name__, **plain} if needs_class else plain

    def _amend_model(self, model: Any, plain: dict[str, Any]) -> dict[str, Any]:
        amended = _with_readable_names(model, plain)
        given = model.__pydantic_fields_set__
        if unset := [field.name for field in fields_of(type(model)) if field.name not in given]:
            amended = {**amended, marks.UNSET: unset}
        self._writing.is_new_form |= amended is not plain and amended.keys() != plain.keys()
        return amended


def _is_table(value: Any, plain: Any, named: list[type]) -> bool:
    """Whether this is a list of models whose classes and fields need no marks."""
    if not (type(value) is type(plain) is list and len(value) == len(plain) >= SEVERAL):
        return False
    is_only_class = set(filter(is_model, named)) <= {type(value[0])}
    return is_only_class and set(map(type, plain)) == {dict} and simple_fields_of(value) is not None


def _has_earlier_reader(cls: type, plain: dict[str, Any], named: list[Any]) -> bool:
    """Whether pydantic would take a model that comes before `cls` in a union."""
    earlier = named[: named.index(cls)] if cls in named else []
    for rival in filter(is_model, earlier):
        knows_all_fields = plain.keys() <= {key for field in fields_of(rival) for key in field.read_as}
        with suppress(*REFUSALS):
            if knows_all_fields and rival.model_validate_json(well_formed(dumps(plain))) is not None:
                return True
    return False


def _with_readable_names(model: Any, plain: dict[str, Any]) -> dict[str, Any]:
    """Adds each field that is written under one name and read under another. Other programs expect the first."""
    renamed = [field for field in fields_of(type(model)) if field.read_as and field.written_as not in field.read_as]
    if not renamed:
        return plain
    amended = dict(plain)
    keeps_unknown_fields = type(model).model_config.get("extra") in ("forbid", "allow")
    for field in renamed:
        if field.written_as not in plain:
            continue
        has_factory = type(model).model_fields[field.name].default_factory is not None
        if field.name in model.model_fields_set or has_factory or keeps_unknown_fields:
            amended[field.read_as[0]] = plain[field.written_as]
        if keeps_unknown_fields:
            del amended[field.written_as]
    return amended


def _restore(value: Any, plain: Any, named: list[Any]) -> Any:
    """Applies the marks in the JSON to the value that pydantic has read."""
    cls = type(value)
    if cls is datetime and isinstance(plain, str):
        _, zone = marks.split_zone(plain)
        return value if zone is None else marks.in_zone(value, zone)
    if _is_root_model(cls):
        vars(value)["root"] = _restore(value.root, plain, fields_of(cls)[0].classes)
    elif isinstance(plain, dict) and (is_model(cls) or dataclasses.is_dataclass(cls)):
        return _restore_record(value, plain, named)
    elif _is_table(value, plain, named):
        for model, fields in zip(value, plain, strict=True):
            model.__pydantic_fields_set__.difference_update(fields.get(marks.UNSET, ()))
    elif cls in (list, tuple) and isinstance(plain, list) and len(value) == len(plain):
        return cls(_restore(item, part, named) for item, part in zip(value, plain, strict=True))
    elif cls is dict and isinstance(plain, dict) and len(value) == len(plain):
        return {key: _restore(value[key], part, named) for key, part in zip(value, plain.values(), strict=True)}
    return value


def _restore_record(value: Any, plain: dict[str, Any], named: list[Any]) -> Any:
    marked = next((cls for cls in filter(is_model, named) if cls.__name__ == plain.get(marks.CLASS)), type(value))
    if marked is not type(value):
        value = marked.model_validate_json(dumps(Reading(has_marks=True).ordinary(plain, marks.ALL)))
    plain = marks.move_zones_back(plain)
    for field in fields_of(type(value)):
        part = getattr(value, field.name, None)
        if type(part) in PRIMITIVES:
            continue
        key = next((key for key in (field.written_as, *field.read_as) if key in plain), None)
        if key is not None and (restored := _restore(part, plain[key], field.classes)) is not part:
            object.__setattr__(value, field.name, restored)  # without validators, and also if it is frozen
    if is_model(type(value)):
        value.__pydantic_fields_set__.difference_update(plain.get(marks.UNSET, ()))
    return value


def _with_digits(plain: Any, hint: Any, reading: Reading) -> Any:
    """Pydantic reads a number as a float first. This gives each `Decimal` its digits as a text."""
    options = _options_of(hint)
    if type(plain) is Digits and Decimal in options and float not in options:
        reading.has_used_digits = True
        return plain.text
    if isinstance(plain, list):
        return [_with_digits(item, _hint_of_part(options, nth), reading) for nth, item in enumerate(plain)]
    if isinstance(plain, dict):
        return {key: _with_digits(item, _hint_of_part(options, key), reading) for key, item in plain.items()}
    return plain


def _options_of(hint: Any) -> list[Any]:
    hint, _ = unwrap(hint)
    if is_alias(hint):
        return _options_of(hint.__value__)
    if _is_root_model(hint):
        return _options_of(fields_of(hint)[0].hint)
    is_union = getattr(get_origin(hint), "__name__", "") in ("Union", "UnionType")
    return [option for member in get_args(hint) for option in _options_of(member)] if is_union else [hint]


def _hint_of_part(options: list[Any], key: str | int) -> Any:
    for option in options:
        arguments = [argument for argument in get_args(option) if argument is not ...]
        if is_model(option) or dataclasses.is_dataclass(option):
            for field in fields_of(option):
                if key in field.read_as:
                    return field.hint
        elif arguments and isinstance(key, int):
            return arguments[min(key, len(arguments) - 1)]
        elif arguments:
            return arguments[-1]
    return Any
