"""Describes the public names of the package `holdfast` as facts, one on each line.

A fact says what a program may rely on, such as that a method takes a keyword. It does not say how this is declared,
so an option may move from a `TypedDict` into the signature. `scripts/add-release` runs this file with the package of a
release.
"""

import ast
import builtins
import inspect
import sys
import textwrap
from collections.abc import Iterator
from enum import Enum
from typing import Any, Unpack, get_args, get_origin

import holdfast
import holdfast.pydantic_ai
import holdfast.testing

# Programs get objects of these classes from the package, and do not create them.
NOT_CREATED = {"Attempt", "Batch", "Codec", "Cx", "OpenWait", "Run", "Schedule"}
NOT_CREATED |= {"AsyncBatch", "AsyncRun", "AsyncSchedule", "AsyncSentRequest", "Received", "SentRequest"}
NOT_CREATED |= {"AsyncEntity", "Entity", "Handler"}
# They take one function, however they declare it.
DECORATORS = {"entity", "handler", "step", "workflow"}
SPECIAL_METHODS = {"__aenter__", "__aexit__", "__await__", "__enter__", "__exit__"}
NEEDS = " needs the argument "


def facts_of_package() -> set[str]:
    public = {name: getattr(holdfast, name) for name in holdfast.__all__}
    for prefix, module in {"testing": holdfast.testing, "pydantic_ai": holdfast.pydantic_ai}.items():
        public |= {f"{prefix}.{name}": getattr(module, name) for name in module.__all__}
    return {fact for name, value in public.items() for fact in facts_of(name, value)}


def broken_facts(released: set[str], today: set[str]) -> list[str]:
    """What programs of a release may rely on and is gone, and arguments that they do not pass and are needed now."""
    lost = [f"no longer true: {fact}" for fact in released - today if NEEDS not in fact]
    needed = [fact for fact in today - released if NEEDS in fact]
    return sorted(lost + [f"new: {fact}" for fact in needed if f"{fact.partition(NEEDS)[0]} exists" in released])


def facts_of(name: str, value: Any) -> Iterator[str]:
    yield f"{name} exists"
    if inspect.isclass(value):
        yield from _facts_of_class(name, value)
    elif callable(value) and not hasattr(value, "__supertype__") and get_origin(value) is None:
        yield from _facts_of_call(name, value)


def _facts_of_class(name: str, cls: type[Any]) -> Iterator[str]:
    own = [base for base in cls.__mro__ if base.__module__.partition(".")[0] == cls.__module__.partition(".")[0]]
    for base in cls.__mro__[1:]:
        is_known = base.__name__ in holdfast.__all__ or base is getattr(builtins, base.__name__, None)
        if (is_known and base is not object) or issubclass(base, BaseException):
            yield f"{name} is a {base.__name__}"
    if name not in NOT_CREATED and not issubclass(cls, Enum) and inspect.isfunction(cls.__init__):
        yield from _facts_of_call(name, cls.__init__, skipped=1)
    for member in {member for base in own for member in _members(base)}:
        if member.startswith("_") and member not in SPECIAL_METHODS:
            continue
        yield f"{name}.{member} exists"
        method = inspect.getattr_static(cls, member, None)
        if member not in SPECIAL_METHODS and isinstance(method, staticmethod | classmethod):
            yield from _facts_of_call(f"{name}.{member}", getattr(cls, member))
        elif member not in SPECIAL_METHODS and inspect.isfunction(method):
            yield from _facts_of_call(f"{name}.{member}", method, skipped=1)


def _members(cls: type[Any]) -> set[str]:
    """Includes the attributes that the methods of the class set on `self`."""
    nodes = ast.walk(ast.parse(textwrap.dedent(inspect.getsource(cls))))
    stored = [node for node in nodes if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store)]
    attributes = {node.attr for node in stored if isinstance(node.value, ast.Name) and node.value.id == "self"}
    return {*attributes, *vars(cls), *inspect.get_annotations(cls)}


def _facts_of_call(name: str, function: Any, skipped: int = 0) -> Iterator[str]:
    yield f"{name} is async" if inspect.iscoroutinefunction(function) else f"{name} is not async"
    parameters = list(inspect.signature(function).parameters.values())[skipped:]
    for position, parameter in enumerate(parameters, 1):
        if parameter.kind is parameter.VAR_KEYWORD:
            yield from (f"{name} takes the keyword {option}" for option in _options(function, parameter))
            continue
        if parameter.kind is parameter.VAR_POSITIONAL:
            if name not in DECORATORS:
                yield f"{name} takes any number of arguments from position {position} on"
            continue
        if parameter.kind is not parameter.KEYWORD_ONLY:
            yield f"{name} takes {parameter.name} at position {position}"
        if parameter.kind is not parameter.POSITIONAL_ONLY:
            yield f"{name} takes the keyword {parameter.name}"
        if parameter.default is parameter.empty:
            yield f"{name}{NEEDS}{parameter.name}"
        elif isinstance(parameter.default, int | float | str):  # None only stands for an argument that is left out
            yield f"{name} has the default {parameter.name}={parameter.default!r}"


def _options(function: Any, parameter: inspect.Parameter) -> list[str]:
    """The keys of the `TypedDict` in `**options: Unpack[…]`."""
    hint = parameter.annotation
    if isinstance(hint, str):
        hint = eval(hint, vars(sys.modules[function.__module__]))
    return list(get_args(hint)[0].__annotations__) if get_origin(hint) is Unpack else []


if __name__ == "__main__":
    print(*sorted(facts_of_package()), sep="\n")
