"""Reads type hints in the same way on every version of Python."""

import inspect
import sys
from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Annotated, Any, get_args, get_origin, get_type_hints

_LOOKUPS_REMEMBERED_MAX = 4096
_QUALIFIERS = {"Final", "Required", "NotRequired", "ReadOnly"}


class BadHint(TypeError):
    """JSON cannot hold the values of a type, or its name is not defined."""

    def within(self, place: str) -> "BadHint":
        return BadHint(f"{place}: {self}")


def annotations_of(owner: Any) -> dict[str, Any]:
    """Returns the annotations of a class, without those of its bases. A name in them may not be defined yet."""
    if sys.version_info >= (3, 14):
        import annotationlib

        return annotationlib.get_annotations(owner, format=annotationlib.Format.FORWARDREF)
    return inspect.get_annotations(owner)


def signature_of(function: Any) -> inspect.Signature:
    """A name in its annotations may not be defined yet."""
    if sys.version_info >= (3, 14):
        import annotationlib

        return inspect.signature(function, annotation_format=annotationlib.Format.FORWARDREF)
    return inspect.signature(function)


def resolve(annotation: Any, global_names: dict[str, Any], local_names: Mapping[str, Any]) -> Any:
    """Evaluates the strings in one annotation. The others of its owner may have names that only type checkers know."""
    holder = type("Holder", (), {"__annotations__": {"hint": annotation}})
    try:
        return get_type_hints(holder, global_names, dict(local_names), include_extras=True)["hint"]
    except NameError as cause:
        advice = "define it in the module, and import it outside of `if TYPE_CHECKING:`"
        raise BadHint(f"its type {cause.name} is not defined when the program runs; {advice}") from None


def resolve_in_class(annotation: Any, cls: type) -> Any:
    global_names = vars(sys.modules[cls.__module__]) if cls.__module__ in sys.modules else {}
    # A field may have the name of its type, as in `date: date | None = None`.
    nested = {name: value for name, value in {**vars(cls), cls.__name__: cls}.items() if name not in global_names}
    return resolve(annotation, global_names, {**nested, **type_parameters(cls)})


def type_parameters(owner: object) -> dict[str, Any]:
    """The names that `class Page[T]` declares."""
    return {parameter.__name__: parameter for parameter in getattr(owner, "__type_params__", ())}


def unwrap(hint: Any) -> tuple[Any, set[str]]:
    """Returns the type in `Annotated`, `Final`, `NewType` and the like, and the names of the qualifiers around it."""
    qualifiers = set()
    while True:
        origin = get_origin(hint)
        qualifier = getattr(origin or hint, "_name", None)
        if origin is Annotated:
            hint = get_args(hint)[0]
        elif isinstance(qualifier, str) and qualifier in _QUALIFIERS:
            qualifiers.add(qualifier)
            hint = get_args(hint)[0] if origin else Any
        elif hasattr(hint, "__supertype__"):
            hint = hint.__supertype__
        else:
            return hint, qualifiers


def is_alias(hint: object) -> bool:
    """Whether this was declared with `type Name = …`."""
    return type(hint).__name__ == "TypeAliasType"


def classes_in(hint: Any, depth: int = 0) -> list[type]:
    """Returns the classes that a hint names, in their order. It does not look into their fields."""
    hint, _ = unwrap(hint)
    origin = get_origin(hint) or hint
    if is_alias(origin):
        return classes_in(origin.__value__, depth + 1) if depth == 0 else []
    own = [origin] if isinstance(origin, type) else []
    return own + [cls for argument in get_args(hint) for cls in classes_in(argument, depth)]


class_has: Callable[[type, str], bool] = lru_cache(_LOOKUPS_REMEMBERED_MAX)(hasattr)
"""Like `hasattr`, which is slow for the classes of pydantic."""


def has_own_format(value: object) -> bool:
    return class_has(type(value), "from_json") and hasattr(value, "to_json")


def has_own_method(cls: type, name: str) -> bool:
    """Whether a class or one of its bases replaces this method of `object`."""
    return getattr(cls, name) is not getattr(object, name)
