"""Prints how long a replay and a large output take in the test kit of the Python package. `scripts/bench` calls it."""

import statistics
import time
from collections.abc import Callable

import holdfast as hf
from holdfast.testing import Cluster

REPEATS = 3
STEPS = 5_000
ROWS = 170_000
"""As JSON, they have 5 MB."""

times_of_attempts: list[float] = []


@hf.step
def echo(number: int) -> int:
    return number


@hf.step
def note_time() -> None:
    times_of_attempts.append(time.monotonic())


@hf.step
def export() -> list[dict[str, object]]:
    return [{"id": number, "name": f"n{number}"} for number in range(ROWS)]


@hf.workflow
async def long_run(cx: hf.Cx) -> None:
    for number in range(STEPS):
        await cx.step(echo, number)
    await cx.step(note_time)


@hf.workflow
async def count_rows(cx: hf.Cx) -> int:
    return len(await cx.step(export))


def time_replay() -> float:
    """From the crash of a worker in the last step until the next worker repeats that step."""
    with Cluster() as cluster:
        cluster.serve(long_run, echo, note_time)
        cluster.crash_worker_after(note_time)
        cluster.start(long_run, "run").result()
    *_, before_crash, after_replay = times_of_attempts
    return after_replay - before_crash


def time_large_output() -> float:
    """From the start of the run to its result, which includes the replays with which the test kit checks it."""
    with Cluster() as cluster:
        cluster.serve(count_rows, export)
        began = time.monotonic()
        cluster.start(count_rows, "run").result()
        return time.monotonic() - began


def report(what: str, measure: Callable[[], float]) -> None:
    times = [measure() for _ in range(REPEATS)]
    print(f"{what}: {statistics.median(times):.2f} s ({min(times):.2f} to {max(times):.2f})")


if __name__ == "__main__":
    report(f"replay of {STEPS} steps", time_replay)
    report("a run whose step returns 5 MB", time_large_output)
