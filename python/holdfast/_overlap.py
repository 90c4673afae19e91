"""The rules for starts that overlap."""

from dataclasses import dataclass

from ._host import wire
from ._options import required
from ._time import Duration, ms

_ITEMS_MAX = 10_000


@dataclass(frozen=True, kw_only=True)
class Debounce:
    """A rule for `Client.start`: each start replaces the input of the run that waits, which begins after a quiet time.

    Attributes:
        quiet: The run begins once no start has come for this time.
        max_wait: It waits for a quiet time at most this long after its first start.

    Example:
        ```python
        rule = hf.Debounce(quiet=2, max_wait=30)
        client.start(checkout, "ada~click-17", "9", serial_key="ada", overlap=rule)
        ```
    """

    quiet: Duration
    max_wait: Duration


def overlap_for_host(overlap: object) -> wire.StartOverlap | None:
    """Returns the fields that a rule adds to a start."""
    match overlap:
        case "wait" | None:
            return None
        case "skip" | "latest" | "cancel":
            return overlap
        case Debounce(quiet=quiet, max_wait=max_wait):
            times: wire.StartOverlapFieldsDebounce = {
                "quiet_ms": ms(required("quiet", quiet)),
                "max_wait_ms": ms(required("max_wait", max_wait)),
            }
            return {"debounce": times}
        case "queue":
            advice = 'it is for schedules, so write "wait" to run every start, or "latest" to run only the newest'
        case "allow":
            advice = "it is for schedules, and runs without a serial key may overlap anyway"
        case "collect":
            advice = "call client.collect(…) for each item"
        case _:
            advice = 'write "wait", "skip", "latest", "cancel" or hf.Debounce(quiet=…, max_wait=…)'
    raise ValueError(f"a start cannot have overlap={overlap!r}; {advice}")


def collect_for_host(max_items: int, max_wait: Duration) -> wire.StartOverlap:
    if not isinstance(max_items, int) or not 1 <= max_items <= _ITEMS_MAX:
        raise ValueError(f"max_items is {max_items!r}, but has to be an integer from 1 to {_ITEMS_MAX:,}")
    return {"collect": {"max_items": max_items, "max_wait_ms": ms(required("max_wait", max_wait))}}
