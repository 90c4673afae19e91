"""The callers of both sides: each starts a run or sends a request, waits for its result, and repeats that."""

import asyncio
import dataclasses
import itertools
import json
import math
import sys
import time
from collections.abc import Awaitable, Callable, Sequence

from ..loads import Load
from ..processes import Command, Conditions, Failure
from ..turns import Measurement


@dataclasses.dataclass
class Runs:
    load: Load
    execute: Callable[[str, int], Awaitable[int]]
    """Executes a run with this ID and this number of steps."""

    async def measure(self, secs: int) -> Measurement:
        return await measure(self._call, self.load.callers, secs)

    async def _call(self, caller: int) -> None:
        output = await self.execute(f"{time.monotonic_ns()}-{caller}", self.load.size)
        if output != self.load.output:
            raise Failure(f"a run has returned {output} instead of {self.load.output}")


class Counters:
    def __init__(self, load: Load, add: Callable[[str], Awaitable[int]]) -> None:
        """`add` adds 1 to the counter with this ID, and returns its sum."""
        self._callers = load.callers
        self._add = add
        self._replies: dict[str, list[int]] = {f"counter-{number}": [] for number in range(load.size)}
        self._ids = itertools.cycle(self._replies)

    async def measure(self, secs: int) -> Measurement:
        measurement = await measure(self._call, self._callers, secs)
        for id, sums in self._replies.items():
            if sorted(sums) != list(range(1, len(sums) + 1)):
                raise Failure(f"{id} has lost or repeated a request")
        return measurement

    async def _call(self, _caller: int) -> None:
        id = next(self._ids)
        self._replies[id].append(await self._add(id))


def command_of(program: str, load: Load, conditions: Conditions) -> Command:
    """The arguments for Python that `given_load` and `print_measurement` read."""
    return ["-m", f"{__package__}.{program}", load, conditions.warm_up_secs, conditions.secs]


def given_load() -> Load:
    return Load.parse(sys.argv[1])


async def print_measurement(callers: Runs | Counters) -> None:
    warm_up_secs, secs = map(int, sys.argv[2:])
    await callers.measure(warm_up_secs)
    print(json.dumps(dataclasses.asdict(await callers.measure(secs))))


async def measure(call: Callable[[int], Awaitable[None]], callers: int, secs: int) -> Measurement:
    latencies_ms: list[float] = []
    begin = time.monotonic()

    async def call_repeatedly(caller: int) -> None:
        while (started := time.monotonic()) < begin + secs:
            await call(caller)
            latencies_ms.append((time.monotonic() - started) * 1000)

    await asyncio.gather(*map(call_repeatedly, range(callers)))
    return summarize(latencies_ms, time.monotonic() - begin)


def summarize(latencies_ms: Sequence[float], secs: float) -> Measurement:
    ordered = sorted(latencies_ms)
    p50, p99 = (ordered[math.ceil(len(ordered) * percent / 100) - 1] for percent in (50, 99))
    return Measurement(len(ordered) / secs, p50, p99)
