"""Turns a `Fail` into the fields that the host gets, and reads the details of one that arrives."""

from typing import Any

from ._context import warn_once
from ._errors import Fail
from ._host import wire
from ._source_lines import describe, text_of
from ._values import BadValue, converter_for, decode, send

_SENT = frozenset({"code", "message"})


def fields_of(fail: Fail) -> wire.ActionFail:
    """Details that cannot be recorded are left out, since the failure counts all the same."""
    fields: wire.ActionFail = {"code": text_of(fail.code), "message": text_of(fail.message)}
    if not fail._sends_details:
        _warn_of_own_attributes(fail)
        return fields
    try:
        fields["details"] = send("`Fail.details`", fail.details, converter_for(Any), has_codec=False)
    except Exception as error:
        cause = str(error) if isinstance(error, BadValue) else describe(error)
        warn_once("the details of failure %s are left out: %s", fields["code"], cause)
        fields["message"] += f" (its details are left out: {cause})"
    return fields


def details_in(fields: wire.Failure | wire.CallError) -> Any:
    return decode(fields["details"], converter_for(Any)) if "details" in fields else None


def _warn_of_own_attributes(fail: Fail) -> None:
    """They are not sent unasked, because they may have anything, such as a whole response with its headers."""
    if type(fail) is not Fail and type(fail).__module__ == Fail.__module__:
        return  # its message names the step or the run
    if own := [name for name in vars(fail) if name not in _SENT and not name.startswith("_")]:
        advice = "pass what is needed to Fail as `details`"
        warn_once("%s arrives without %s; %s", type(fail).__name__, ", ".join(own), advice)
