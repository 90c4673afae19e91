"""Joins the options of a step's declaration with those of its code, and reports those that cannot apply."""

from collections.abc import Mapping
from typing import Any, Literal

from .._context import warn_once
from .._host import wire
from .._options import limits_of, options_for_host
from .steps import Step

Registered = Mapping[str, Step[Any, Any]]

_ROLES = {"undo": "it is used as an undo", "probe": "it is used as a probe"}
_ADVICE = "give the option to its declaration in the workflow's program"


def options_of_call(step: Step[Any, Any], registered: Registered, options: Mapping[str, Any]) -> dict[str, Any]:
    defaults = _defaults_of(step, registered)
    if options.get("limit") and defaults.get("limit"):
        _warn_of_replaced_limits(step, defaults, options)
    return {**defaults, **options}


def _defaults_of(step: Step[Any, Any], registered: Registered) -> Mapping[str, Any]:
    """Returns the options of the step, and those of the code that this worker has for its name."""
    code = _code_of(step, registered)
    if code._options is step._options:
        return step._options
    options: dict[str, Any] = {**step._options}
    for name, value in _set_options(code).items():
        if name == "limit":
            options[name] = list(dict.fromkeys(limits_of(options.get(name, ())) + limits_of(value)))
        elif options.get(name) is not None:
            if options_for_host({name: options[name]}) != options_for_host({name: value}):
                _warn(step, name, "its declaration has another value")
        elif name == "queue":
            # Programs rely on this worker executing the step, and the other queue may have no worker.
            _warn(step, name, f"the caller chooses the queue; {_ADVICE}")
        else:
            options[name] = value
    return options


def _warn_of_replaced_limits(step: Step[Any, Any], defaults: Mapping[str, Any], options: Mapping[str, Any]) -> None:
    """A call most likely means to add its limit. Only with none, or with another key, it means to replace one."""
    called = {name.partition(":")[:2] for name in limits_of(options["limit"])}
    for name in limits_of(defaults["limit"]):
        if name.partition(":")[:2] not in called:
            warn_once("a call of step %s replaces its limit %s; to keep it, name both in the call", step.name, name)


def warn_of_role(
    step: object, registered: Registered, role: Literal["undo", "probe"], of_call: Mapping[str, Any]
) -> None:
    """An undo or a probe has no options of its own. It has the queue of its step, and an undo also the limits."""
    if not isinstance(step, Step):
        return
    for name, value in (_set_options(_code_of(step, registered)) | _set_options(step)).items():
        if name == "limit" and role == "undo":
            is_inherited = set(limits_of(value)) <= set(limits_of(of_call.get("limit") or ()))
        else:
            is_inherited = (name, value) == ("queue", of_call.get("queue"))
        if not is_inherited:
            _warn(step, name, _ROLES[role])


def warn_of_attempt(step: Step[Any, Any], call: wire.HostCallStep) -> None:
    """A workflow on another worker may have called a step without knowing the options of its code."""
    if "role" not in call and "lacks" not in call:
        return
    for name in _set_options(step):
        if name == "limit" and call.get("role") == "undo" and name not in call.get("lacks", ()):
            continue
        if "role" in call and name != "queue":
            _warn(step, name, _ROLES[call["role"]])
        elif name in call.get("lacks", ()):
            risk = ", so a crash repeats the step" if name == "at_most_once" else ""
            _warn(step, name, f"it was called with the default{risk}; {_ADVICE}")


def _code_of(step: Step[Any, Any], registered: Registered) -> Step[Any, Any]:
    """One function may have several definitions with different options, and each of them stands for itself."""
    found = registered.get(step.name, step)
    return step if found.function == step.function else found


def _set_options(step: Step[Any, Any]) -> dict[str, Any]:
    return {name: value for name, value in step._options.items() if value}


def _warn(step: Step[Any, Any], option: str, why: str) -> None:
    warn_once("the option %s of step %s has no effect, because %s", option, step.name, why)
