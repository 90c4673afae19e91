"""Runs the branches of a workflow function a few at a time, until enough have succeeded or too many have failed."""

import asyncio
from collections.abc import Awaitable, Coroutine, Sequence
from typing import Any

from .._errors import Fail
from .._inputs import T
from .._options import BranchOptions
from .._refusal import refuse_unless_replayed
from .function import Function


def _failures_max(branches: int, options: BranchOptions) -> int:
    spare = max(branches - options.get("enough", 0), 0)
    return min(spare, options.get("tolerate", spare if "enough" in options else 0))


def at_least_one(in_flight_max: int, count: int) -> int:
    """Returns how many of `count` items or branches may be in progress. In a replay, 0 counts as 1."""
    if in_flight_max < 1 and count > 0:
        refuse_unless_replayed(f"max_in_flight is {in_flight_max}, so nothing could begin; use at least 1")
    return max(in_flight_max, 1)


async def run_branches(
    loop: Function, branches: Sequence[Awaitable[T]], options: BranchOptions
) -> dict[int, asyncio.Future[T]]:
    """Returns the branches that have ended by their positions, in the order of their ends. The others are cancelled."""
    if unknown := options.keys() - BranchOptions.__annotations__.keys():
        raise TypeError(f"branches have no option {min(unknown)}")
    begun: dict[asyncio.Future[T], int] = {}
    ended: dict[int, asyncio.Future[T]] = {}
    ends = asyncio.Queue[asyncio.Future[T]]()
    enough = options.get("enough", len(branches))
    failures_max = _failures_max(len(branches), options)
    failed = 0
    try:
        in_flight_max = at_least_one(options.get("max_in_flight", len(branches)), len(branches))
        while len(ended) < len(branches) and len(ended) - failed < enough and failed <= failures_max:
            has_room = len(begun) - len(ended) < in_flight_max
            if ends.empty() and len(begun) < len(branches) and has_room:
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


def outputs_of(ended: dict[int, asyncio.Future[T]], branches: int, options: BranchOptions) -> list[T]:
    """Raises the last failure if there were too many."""
    failures = [error for task in ended.values() if (error := task.exception())]
    if len(failures) > _failures_max(branches, options):
        raise failures[-1]
    return [ended[position].result() for position in sorted(ended) if not ended[position].exception()]
