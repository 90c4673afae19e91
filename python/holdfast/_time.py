"""Durations and times as the host reads them."""

import math
from datetime import UTC, date, datetime, timedelta
from typing import overload

Duration = timedelta | float
"""A time span: a `timedelta`, or a number of seconds."""


class _Default(int):
    """A default value that differs from the same number in a call."""


REPLY_TIMEOUT: Duration = _Default(30)
"""These seconds begin when the earlier calls of a client leave room for the request."""

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_SECONDS_MAX = 1e15


@overload
def ms(time: Duration | datetime) -> int: ...
@overload
def ms(time: None) -> None: ...
def ms(time: Duration | datetime | None) -> int | None:
    """Returns a duration, or a time since 1970, in milliseconds. A part of a millisecond counts as a whole one."""
    if time is None:
        return None
    if isinstance(time, str):
        raise TypeError(f"{time!r} is a string; write a timedelta, or a number of seconds")
    if isinstance(time, datetime):
        if time.utcoffset() is None:
            raise ValueError(f"the time {time} has no zone; give it one, such as tzinfo=UTC")
        time -= EPOCH
    in_seconds = time.total_seconds() if isinstance(time, timedelta) else time
    in_ms = min(max(in_seconds, 0), _SECONDS_MAX) * 1000
    return math.ceil(round(in_ms, 3))  # 1.1 s are 1100.0000000000002 ms


def seconds(duration: Duration) -> float:
    return (ms(duration) or 0) / 1000


def first_time(starting: date | str | None) -> str | None:
    """Returns the first time of a schedule as text. Nodes take only whole seconds."""
    if isinstance(starting, datetime):
        return starting.isoformat(timespec="seconds")
    return f"{starting.isoformat()}T00:00:00" if isinstance(starting, date) else starting


def zone_of(time: object) -> str:
    """The name of the `ZoneInfo` of a time. It is empty if there is none."""
    return getattr(getattr(time, "tzinfo", None), "key", None) or ""
