"""Runs the branches of a workflow function a few at a time, until enough have succeeded or too many have failed."""

import asyncio
from collections.abc import Awaitable, Coroutine, Sequence
from typing import Any, TypedDict

from ._errors import Fail
from ._function import Function
from ._values import T


class Rules(TypedDict, total=False):
    max_in_flight: int
    enough: int
    tolerate: int


def _failures_max(branches: int, rules: Rules) -> int:
    spare = max(branches - rules.get("enough", 0), 0)
    return min(spare, rules.get("tolerate", spare if "enough" in rules else 0))


def check_in_flight(function: Function, rules: Rules, count: int) -> None:
    """Refuses a `max_in_flight` with which none of `count` items or branches could begin.

    Release 0.2.0 has read 0 as 1, and so does a run that has passed this place already.
    """
    in_flight_max = rules.get("max_in_flight")
    has_passed = function.recorded > 0
    if in_flight_max is not None and in_flight_max < 1 and count > 0 and not has_passed:
        raise ValueError(f"max_in_flight is {in_flight_max}, so nothing could begin; use at least 1")


async def run_branches(loop: Function, branches: Sequence[Awaitable[T]], rules: Rules) -> dict[int, asyncio.Future[T]]:
    """Returns the branches that have ended by their positions, in the order of their ends. The others are cancelled."""
    if unknown := rules.keys() - Rules.__annotations__.keys():
        raise TypeError(f"branches have no rule {min(unknown)}")
    begun: dict[asyncio.Future[T], int] = {}
    ended: dict[int, asyncio.Future[T]] = {}
    ends = asyncio.Queue[asyncio.Future[T]]()
    enough, failures_max = rules.get("enough", len(branches)), _failures_max(len(branches), rules)
    failed, in_flight_max = 0, max(rules.get("max_in_flight", len(branches)), 1)
    try:
        check_in_flight(loop, rules, len(branches))
        while len(ended) < len(branches) and len(ended) - failed < enough and failed <= failures_max:
            if ends.empty() and len(begun) < len(branches) and len(begun) - len(ended) < in_flight_max:
                task: asyncio.Future[T] = asyncio.ensure_future(branches[len(begun)])
                begun[task] = len(begun)
                task.add_done_callback(ends.put_nowait)
                await loop.idle()  # it may decide the end before the next one begins
                continue
            task = await ends.get()
            ended[begun[task]] = task
            if error := task.exception():
                failed += 1
                if not isinstance(error, Fail):
                    raise error
    finally:
        losers = [task for task in begun if task.cancel()]
        for branch in branches[len(begun) :]:
            _abandon(branch)
    if losers:
        await asyncio.wait(losers)
    return ended


def _abandon(branch: Any) -> None:
    if isinstance(branch, Coroutine):
        branch.close()
    elif isinstance(branch, asyncio.Future):
        branch.cancel()


def outputs_of(ended: dict[int, asyncio.Future[T]], branches: int, rules: Rules) -> list[T]:
    """Raises the last failure if there were too many."""
    failures = [error for task in ended.values() if (error := task.exception())]
    if len(failures) > _failures_max(branches, rules):
        raise failures[-1]
    return [ended[position].result() for position in sorted(ended) if not ended[position].exception()]
