"""`encode` and `decode`, and the check that a value arrives as it is sent."""

import json
import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from .compare import differences
from .converter import Converter, Reading
from .errors import BadValue
from .halves import flaws_of_halves, has_halves, well_formed
from .kept import kept_text
from .plain import TOO_DEEP, Writing, dumps, loads

STORE_ALL_FIELDS = "HOLDFAST_STORE_ALL_FIELDS"
_LOSSES_MAX = 5


@dataclass(slots=True)
class Encoded:
    text: str
    is_new_form: bool
    """Release 0.2.0 writes another text."""
    losses: Sequence[BadValue]
    flaws: Sequence[BadValue]
    """What may be meant, and so gets only a warning. Unlike a loss, release 0.3.0 refuses it."""
    lost_attributes: Sequence[BadValue]
    """They may be caches, so they never are a reason for a refusal."""
    whole_text: str
    """It also has the fields that the type does not keep. Release 0.3.0 always sends this text."""
    kept_text: str
    """It lacks these fields. `text` is one of the two."""


def encode(
    value: object,
    converter: Converter,
    *,
    has_codec: bool = False,
    must_fit: bool = True,
    read: Callable[[str], Any] | None = None,
    always_checks: bool = False,
) -> Encoded:
    """Raises `BadValue` if the value would change on its way to a receiver with this converter.

    Without `must_fit`, receivers may use another type, so a value that the converter cannot read has only a flaw.
    `read` is what the receiver calls in place of `decode`. If it may change any value, it needs `always_checks`.
    """
    writing = Writing(has_codec, always_checks)
    losses: Sequence[BadValue] = ()
    try:
        text = kept = whole_text = _to_text(converter.write(value, writing), writing)
        if writing.needs_check:
            read_back = partial(_read_back, read=read or partial(decode, converter=converter))
            losses = _check(value, text, read_back, writing, must_fit=must_fit)
            if losses and not converter.is_verbatim:
                kept = kept_text(text, converter, read_back)
                text = whole_text if os.environ.get(STORE_ALL_FIELDS) == "1" else kept
    except RecursionError:
        raise BadValue(TOO_DEEP) from None
    flaws, lost_attributes = writing.flaws[:_LOSSES_MAX], writing.lost_attributes[:_LOSSES_MAX]
    return Encoded(text, writing.is_new_form, losses, flaws, lost_attributes, whole_text, kept)


def _to_text(plain: object, writing: Writing) -> str:
    text = dumps(plain)
    if text.isascii() or not has_halves(text):
        return text
    writing.flaws += flaws_of_halves(plain)
    writing.is_new_form = True
    return well_formed(text)


def _read_back(text: str, read: Callable[[str], Any]) -> Any:
    try:
        return read(text)
    except (BadValue, RecursionError):
        raise
    except Exception as cause:
        raise BadValue(f"cannot be read again, because its class raises {type(cause).__name__}") from cause


def _check(value: object, text: str, read: Callable[[str], Any], writing: Writing, *, must_fit: bool) -> list[BadValue]:
    """Returns the losses of a value, and adds its flaws and its lost attributes to `writing`."""
    try:
        arrived = read(text)
    except BadValue as misfit:
        if must_fit:
            raise
        writing.flaws.append(misfit)
        return []
    losses: dict[str, BadValue] = {}
    for difference in differences(value, arrived):
        if difference.is_attribute:
            writing.lost_attributes.append(difference.as_error())
        elif difference.is_excluded:
            writing.flaws.append(difference.as_error())
        elif not difference.is_loss:
            raise difference.as_error()
        elif len(losses) < _LOSSES_MAX:
            losses.setdefault(difference.why, difference.as_error())
    return list(losses.values())


def decode(text: str, converter: Converter, *, keeps_digits: bool = True) -> Any:
    """Raises `BadValue` if the text is of another type. Without `keeps_digits`, 19.90 is 19.9 as in release 0.2.0."""
    if keeps_digits:
        return read_exactly(text, converter)[0]
    return converter.read(json.loads(text), Reading(has_marks='"$' in text))


def read_exactly(text: str, converter: Converter) -> tuple[Any, bool]:
    """Also returns whether a `Decimal` has got digits that a float does not keep."""
    plain, reading = parse(text, converter)
    return converter.read(plain, reading), reading.has_used_digits


def parse(text: str, converter: Converter) -> tuple[Any, Reading]:
    """Returns the arguments for `converter.read`."""
    has_marks = '"$' in text
    reading = Reading(has_marks)
    has_fractions = converter.reads_digits and ("." in text or "e" in text or "E" in text)
    plain = json.loads(text, parse_float=reading.parse_float) if has_fractions else loads(text)
    return plain, reading
