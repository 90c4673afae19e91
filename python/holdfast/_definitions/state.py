"""`StateFormat`: how the state of an entity is loaded and stored.

Invariant: `store` returns only a text from which `load` gets the same state again.
"""

import dataclasses
from collections.abc import Callable, Iterable, Sequence
from functools import cached_property
from typing import Any

from .._source_lines import source_line_of_code
from .._values import BadHint, BadValue, Converter, converter_for, dumps, encode, layout, marks, warn_of_losses
from .._values.check import parse
from .._values.models import fields_of, is_model
from .._values.plain import Writing
from .._values.unread import has_defaults, unread_fields

Migration = Callable[[dict[str, Any]], dict[str, Any]]
"""Gets the stored state of an entity as plain JSON, and returns it in the format of the present class."""


class StateFormat:
    def __init__(self, cls: type[Any], entity: str, migrate: Migration | None, dropped: Sequence[str]) -> None:
        if not (is_model(cls) or "__dataclass_fields__" in vars(cls)):
            raise TypeError(f"{cls.__name__} has to be a dataclass or a pydantic model; write @entity above @dataclass")
        self.cls = cls
        self._what = f"the state of entity {entity}"
        self._is_model = is_model(cls)
        self._migrate = migrate
        self._dropped = [name.split(".") for name in ([dropped] if isinstance(dropped, str) else dropped)]

    @cached_property
    def converter(self) -> Converter:
        try:
            return converter_for(self.cls)
        except BadHint as cause:
            raise cause.within(self._what) from None

    @cached_property
    def layout(self) -> str:
        cls: type = self.cls
        return layout.text_of(cls)

    @cached_property
    def _field_names(self) -> frozenset[str]:
        return frozenset(field.name for field in fields_of(self.cls))

    def check(self) -> None:
        """Raises `TypeError` if the class cannot be a state. Its types may be defined after it, so this comes late."""
        self.converter.shape()
        if required := self._required_fields():
            raise TypeError(f"{self._what} begins as {self.cls.__name__}(), so give the field {required[0]} a default")
        for field in fields_of(self.cls):
            if [field.written_as] in self._dropped:
                raise TypeError(f"{self._what} still has the field {field.written_as}; remove it from `dropped`")

    def _required_fields(self) -> list[str]:
        if self._is_model:
            return [name for name, info in self.cls.model_fields.items() if info.is_required()]
        fields = dataclasses.fields(self.cls)
        return [one.name for one in fields if one.init and one.default is one.default_factory is dataclasses.MISSING]

    def load(self, text: str | None, stored_layout: str = "") -> Any:
        """Returns the state for a handler, which would lose a field that it does not read. Raises `BadValue`."""
        if text is None:
            return self.cls()
        plain, state = self._read(text)
        if unread := unread_fields(plain, state, self.converter):
            raise self._unread_error(unread)
        if stored_layout not in ("", self.layout):
            layout.check(plain, state, stored_layout)
        return state

    def load_for_client(self, text: str | None) -> Any:
        """Ignores fields that a newer version has added, unless one may be the new name of a missing field."""
        if text is None:
            return self.cls()
        plain, state = self._read(text)
        unread = unread_fields(plain, state, self.converter)
        if _of_other_class(unread) or (unread and has_defaults(plain, state, self.converter)):
            raise self._unread_error(unread)
        return state

    def _unread_error(self, names: list[str]) -> BadValue:
        if field := _of_other_class(names):
            return BadValue("was stored with a class that its type lacks; add that class to it as a union", field)
        advice = "give the entity a function `migrate`, or list them in `dropped`"
        return BadValue(f"has fields that {self.cls.__name__} does not read: {', '.join(names)}; {advice}")

    def _read(self, text: str) -> tuple[Any, Any]:
        plain, reading = parse(text, self.converter)
        if self._migrate:
            plain = self._migrate(plain)
            if plain is None:
                raise BadValue(
                    f"is None after `migrate` at {source_line_of_code(self._migrate)}; let it return the state"
                )
        for path in self._dropped:
            _drop(plain, path)
        return plain, self.converter.read(plain, reading)

    def store(self, state: Any, *, has_codec: bool) -> str:
        """Raises `BadValue` if the next request could not load the state, or would get another one."""
        if self._is_model:
            # Pydantic does not notice `self.items.append(…)`, so it does not know which fields are set.
            state.__pydantic_fields_set__.update(self.cls.model_fields)
        is_rewritten = bool(self._migrate or self._dropped)
        try:
            encoded = encode(state, self.converter, has_codec=has_codec, read=self.load, always_checks=is_rewritten)
        except BadValue as cause:
            if not is_rewritten:
                raise
            encode(state, self.converter, has_codec=has_codec)  # raises if the state itself is the cause
            why = "would be changed by `migrate` or `dropped`, which have to leave a state of this version as it is"
            raise BadValue(why, cause.path) from cause
        if encoded.losses:
            raise encoded.losses[0]
        warn_of_losses(self._what, encoded)
        return encoded.text

    def snapshot(self, state: Any) -> object:
        """Returns a copy to compare. In the middle of a handler, the state may have a value that cannot be written."""
        try:
            return dumps(self.converter.write(state, Writing(has_codec=True)))
        except Exception:
            return None

    def refuse_attributes(self, names: Iterable[str]) -> None:
        """Gets the attributes of a state. `cents = 0` without a type is no field, and is not stored."""
        for name in sorted(set(names) - self._field_names):
            if not isinstance(getattr(self.cls, name, None), cached_property):
                raise BadValue(f"is no field of {self.cls.__name__}; declare it there with a type", name)


def _of_other_class(unread: list[str]) -> str | None:
    suffix = f".{marks.CLASS}"
    return next((name.removesuffix(suffix) for name in unread if name.endswith(suffix)), None)


def _drop(plain: Any, path: list[str]) -> None:
    if isinstance(plain, list):
        for item in plain:
            _drop(item, path)
    elif isinstance(plain, dict):
        name, *rest = path
        for key in list(plain) if name == "*" else plain.keys() & {name}:
            if rest:
                _drop(plain[key], rest)
            else:
                del plain[key]
