"""Lets the cluster recognize the repeat of a call that release 0.2.0 has sent, whose values had no marks."""

import re
from typing import Any

from ._context import warn_once
from ._errors import ClientError
from ._values import dumps, loads, marks

# A run ID, a token or an idempotency key was used with another value.
_CONFLICTS = ("HF2001", "HF2006", "HF2007")
# Without one of the other marks, a value would be another one.
_DISPENSABLE = (marks.UNSET, marks.ZONES)
_ZONED_TIME = re.compile(r"\A(\d{4}-\d\d-\d\dT[\d:.+Z-]+)\[[^\]]+\]\Z")


class Marked(str):
    """The JSON of a value that release 0.2.0 writes in another way."""


def as_released(call: Any, refusal: ClientError) -> Any:
    """Returns the call without marks if they may be the reason for its refusal, and otherwise None."""
    if refusal.code not in _CONFLICTS or "request" in call:  # release 0.2.0 has no requests to runs
        return None
    released = _with_unmarked_values(call)
    return None if released == call else released


def warn_of_repeat() -> None:
    warn_once(
        "a call counts as a repeat, although the first one had its value without time zones and unset fields, "
        "as release 0.2.0 sends it; the run has the first value"
    )


def _with_unmarked_values(part: object) -> object:
    if isinstance(part, dict):
        return {name: _with_unmarked_values(field) for name, field in part.items()}
    return dumps(_unmarked(loads(part))) if isinstance(part, Marked) else part


def _unmarked(plain: object) -> object:
    if isinstance(plain, dict):
        return {key: _unmarked(item) for key, item in plain.items() if key not in _DISPENSABLE}
    if isinstance(plain, list):
        return [_unmarked(item) for item in plain]
    return _ZONED_TIME.sub(r"\1", plain) if isinstance(plain, str) else plain
