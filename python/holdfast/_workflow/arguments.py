"""Names the mistakes in a call of `cx` that would otherwise show in the words of the host, or when an undo is due."""

import json
from collections.abc import Mapping
from dataclasses import fields
from difflib import get_close_matches
from typing import Any

from .._definitions.step_options import Registered
from .._definitions.steps import Step
from .._options import Limit, Retry
from .._source_lines import source_line_of, source_line_of_code
from .._values.converter import Shape
from . import guard
from .function import Function

# The host accepts these names for some operations, so an open run may have passed one.
_FIELDS_OF_HOST = frozenset(
    {"detached", "fingerprint", "heartbeat_ms", "inline", "input", "items", "limits", "name", "output", "payload"}
    | {"retry", "settle", "signal", "timeout_ms", "token", "workflow"}
)
_BY_POSITION = "pass inputs by position, because keywords are options"
_PARAMETERS = {"undo": "hf.Undo[Input, Output]", "reconcile": "hf.Probe[Input]"}
_TYPES = {dict: "object", list: "array", str: "string", bool: "boolean", type(None): "null"}


def check_options(function: Function, what: str, options: Mapping[str, Any], known: type, *more: str) -> None:
    """Breaks the function, because an `except` would take the mistake for the failure of a step."""
    for name, value in options.items():
        if name not in known.__annotations__ and name not in more:
            may_be_recorded = function.recorded > 0 and (value is None or name in _FIELDS_OF_HOST)
            if not may_be_recorded:
                advice = _advice_for(name, [*known.__annotations__, *more])
                function.refuse(f"the keyword {name}, but {what} has no option {name}", advice)
        if value is None:
            continue
        if name == "retry" and not isinstance(value, Retry | Mapping):
            policy = "hf.Retry.never()" if value in (0, "never") else f"hf.Retry(max_attempts={_attempts(value)})"
            function.refuse(f"retry={value!r}, which is no retry policy", f"write retry={policy}")
        if name == "limit" and isinstance(value, Limit):
            function.refuse("a Limit as the option limit", "declare it in `limits` of the worker, and pass its name")
        if name in _PARAMETERS and callable(value) and not isinstance(value, Step):
            function.refuse(f"a plain function as the option {name}", "add @hf.step, and give it to the worker")


def _attempts(value: object) -> int:
    return value if type(value) is int else 3


def _advice_for(name: str, options: list[str]) -> str:
    if "retry" in options and name in (field.name for field in fields(Retry)):
        return f"write retry=hf.Retry({name}=…)"
    if similar := get_close_matches(name, options, n=1):
        return f"write {similar[0]}, or {_BY_POSITION}"
    return f"{_BY_POSITION}: {', '.join(options)}"


def check_missing_input(function: Function, step: Step[Any, Any]) -> None:
    """Release 0.2.0 has sent None all the same, so its runs have to replay."""
    if function.recorded <= 0 and step._signature and (name := step._signature.needed_input):
        function.refuse(f"step {step.name} without its input {name}", _BY_POSITION)


def check_helpers(function: Function, options: Mapping[str, Any], registered: Registered, input: str) -> None:
    """Reports an undo or a probe that cannot read its input. The run goes on, because it may never need it."""
    for option, parameter in _PARAMETERS.items():
        if not isinstance(helper := options.get(option), Step):
            continue
        code = helper if options.get("queue") else registered.get(helper.name, helper)
        with guard.unwatched():
            why = _misfit(code, input) if code.function else None
        if why:
            advice = f"give it one input of type {parameter} ({source_line_of_code(code.function)})"
            function.oversights.note_mistake(f"{option}={code.name} at {source_line_of()}", f"{why}; {advice}")


def _misfit(helper: Step[Any, Any], input: str) -> str | None:
    """Compares only types, because the validators of a step's input may do what a workflow must not."""
    shape, required = helper._input_outline
    if not _allows(shape, "object") or not required <= {"input", "key", "output"}:
        return "its parameters cannot take what it gets when it is due"
    # The first character is enough to tell the type.
    sample = json.loads({"{": "{}", "[": "[]", '"': '""'}.get(input[0], input))
    if not _allows(shape.get("properties", {}).get("input", {}), _TYPES.get(type(sample), "number")):
        return "it expects another type of input than its step has"
    return None


def _allows(shape: Shape, kind: str) -> bool:
    kinds = shape.get("type", [kind])
    return kind in kinds or (kind == "number" and "integer" in kinds)
