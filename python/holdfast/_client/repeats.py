"""Lets the cluster recognize the repeat of a call that an earlier release has sent, with other texts of its values."""

import re
from collections.abc import Callable
from typing import Any

from .._context import warn_once
from .._errors import ClientError
from .._values import Encoded, dumps, loads, marks

# A run ID, a token or an idempotency key was used with another value.
_CONFLICTS = ("HF2001", "HF2006", "HF2007")
# Without one of the other marks, a value would be another one.
_DISPENSABLE = (marks.UNSET, marks.ZONES)
_ZONED_TIME = re.compile(r"\A(\d{4}-\d\d-\d\dT[\d:.+Z-]+)\[[^\]]+\]\Z")


class Marked(str):
    """The JSON of a value that release 0.2.0 writes in another way."""


class WithAlternative(str):
    """The JSON of a value with fields that its type does not keep. Whether it has them depends on the sender."""

    alternative: str


def _or_else(text: str, alternative: str) -> str:
    first = WithAlternative(text)
    first.alternative = alternative
    return first


def repeatable(encoded: Encoded) -> str:
    whole = Marked(encoded.whole_text) if encoded.is_new_form else encoded.whole_text
    if encoded.kept_text == whole:
        return whole
    # The whole text always comes last, because that of release 0.2.0 follows from it.
    kept = _or_else(encoded.kept_text, whole)
    return kept if encoded.text == kept else _or_else(whole, kept)


def as_released(call: Any, refusal: ClientError) -> Any:
    """Returns the call as the release before has sent it, if that may avoid its refusal, and otherwise None."""
    if refusal.code not in _CONFLICTS:
        return None
    released = _replaced(call, WithAlternative, lambda text: text.alternative)
    if released == call and "request" not in call:  # release 0.2.0 has no requests to runs
        released = _replaced(call, Marked, lambda text: dumps(_unmarked(loads(text))))
    return None if released == call else released


def warn_of_repeat() -> None:
    warn_once(
        "a call counts as a repeat, although the first one had its value as an earlier release sends it: without time "
        "zones and unset fields, or with or without fields that its type does not name; the run has the first value"
    )


def _replaced(part: object, cls: type, replace: Callable[[Any], str]) -> object:
    if isinstance(part, dict):
        return {name: _replaced(field, cls, replace) for name, field in part.items()}
    return replace(part) if isinstance(part, cls) else part


def _unmarked(plain: object) -> object:
    if isinstance(plain, dict):
        return {key: _unmarked(item) for key, item in plain.items() if key not in _DISPENSABLE}
    if isinstance(plain, list):
        return [_unmarked(item) for item in plain]
    return _ZONED_TIME.sub(r"\1", plain) if isinstance(plain, str) else plain
