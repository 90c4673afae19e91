"""Prints how long a replay and a large output take in Python. `scripts/bench` calls it."""

import os
import statistics
import tempfile
import time
import uuid
from collections.abc import Callable

import holdfast as hf
from holdfast.testing import Cluster

REPEATS = 3
STEPS = 5_000
ROWS = 170_000
"""As JSON, they have 5 MB."""

GO = hf.Signal[int]("go")
IS_WAITING = hf.View[bool]("is-waiting")


@hf.step
def echo(number: int) -> int:
    return number


@hf.step
def export() -> list[dict[str, object]]:
    return [{"id": number, "name": f"n{number}"} for number in range(ROWS)]


@hf.workflow
async def long_run(cx: hf.Cx) -> None:
    for number in range(STEPS):
        await cx.step(echo, number)
    cx.publish(IS_WAITING, True)
    await cx.wait(GO)


@hf.workflow
async def count_rows(cx: hf.Cx) -> int:
    return len(await cx.step(export))


def time_replay(client: hf.Client) -> float:
    """From a signal to the result of a run, with a worker that has not seen this run before."""
    with hf.Worker(long_run, echo, queue="costs", client=client):
        run = client.start(long_run, uuid.uuid4().hex)
        while not run.view(IS_WAITING):
            time.sleep(0.1)
    with hf.Worker(long_run, echo, queue="costs", client=client):
        began = time.monotonic()
        run.signal(GO, 1)
        run.result()
        return time.monotonic() - began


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
    os.environ["HOLDFAST_FOLDER_IDLE"] = "1s"
    with tempfile.TemporaryDirectory() as folder:
        with hf.Client(f"file:{folder}/data") as client:
            report(f"replay of {STEPS} steps in a worker", lambda: time_replay(client))
        time.sleep(3)  # until the node has ended
    report("a run whose step returns 5 MB, in the test kit", time_large_output)
