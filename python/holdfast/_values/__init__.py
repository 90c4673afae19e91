"""Converts values to JSON and back.

The rule: what the receiver gets equals what was sent, and is of its class. Otherwise the sender gets an error or a
warning.

`build` makes a `Converter` for each type hint. A converter that cannot be sure of the rule for a value says so, and
`encode` then reads the value back and compares the two. Replays compare the texts, so the same value always gives the
same one.
"""

import re
from typing import Any

from .._context import warn_once
from .build import OWN_CLASS, converter_for
from .check import STORE_ALL_FIELDS, Encoded, decode, encode, read_exactly
from .converter import Converter
from .errors import BadValue
from .hints import BadHint
from .items import item_of
from .plain import dumps, encode_as_released, loads

__all__ = [
    "OWN_CLASS",
    "BadHint",
    "BadValue",
    "Converter",
    "Encoded",
    "converter_for",
    "decode",
    "dumps",
    "encode",
    "encode_as_released",
    "item_of",
    "loads",
    "read_exactly",
    "send",
    "sender_for",
    "warn_of_losses",
]


def sender_for(what: str, hint: Any) -> Converter:
    """For values whose receiver may be another program, with a type of its own."""
    if hint is Any:
        return OWN_CLASS
    try:
        return converter_for(hint)
    except BadHint as cause:
        warn_once("%s is not checked, and is read as plain JSON: %s", what, str(cause))
        return OWN_CLASS


def send(what: str, value: object, converter: Converter, *, has_codec: bool) -> str:
    """Encodes a value, and warns of what it loses. `what` names it, as in "the output of step charge"."""
    encoded = encode(value, converter, has_codec=has_codec)
    warn_of_losses(what, encoded)
    return encoded.text


def warn_of_losses(what: str, encoded: Encoded, *, is_whole: bool = False) -> None:
    """`is_whole` says that the caller sends `whole_text`."""
    if not (encoded.losses or encoded.lost_attributes or encoded.flaws):
        return
    if encoded.kept_text == encoded.whole_text:
        note = ""
    elif is_whole or encoded.text == encoded.whole_text:
        note = "; the cluster still stores the fields that the type does not name"
    else:
        note = f"; the fields that the type does not name are not stored; to store them, set {STORE_ALL_FIELDS}=1"
    warnings = [f"{what} loses something on its way: {loss}{note}" for loss in encoded.losses]
    warnings += [f"{what} loses something on its way: {loss}" for loss in encoded.lost_attributes]
    warnings += [f"{what} is sent, although {flaw}" for flaw in encoded.flaws]
    for warning in warnings:
        warn_once("%s", re.sub(r"\[\d+\]", "[…]", warning))  # once for all items of a list
