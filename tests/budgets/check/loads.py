"""Plays a load of tests/budgets/src/loads.rs with the Python SDK: `loads cluster|scripted LOAD SIZE`."""

import json
import os
import sys
import threading
from dataclasses import dataclass

import holdfast as hf
from holdfast._worker import turn_queue, watchdog
from holdfast.testing import Cluster

from .scripted_host import WARM_UP

DEBOUNCE = hf.Debounce(quiet=3600, max_wait=7200)
gate = threading.Barrier(2)
"""The step `block` meets the main thread here twice: when it has begun, and before it ends."""


@hf.step
def echo(number: int) -> int:
    return number


@hf.step
def block() -> None:
    gate.wait()
    gate.wait()


@hf.workflow
async def steps(cx: hf.Cx, count: int) -> int:
    total = 0
    for _ in range(count):
        total += await cx.step(echo, 1)
    return total


@hf.workflow
async def blocker(cx: hf.Cx) -> None:
    await cx.step(block)


@hf.entity(name="counter")
@dataclass
class Counter:
    count: int = 0

    @hf.handler
    async def add(self, cx: hf.Cx, amount: int) -> int:
        self.count += amount
        return self.count


def send_event(client: hf.Client, number: int) -> None:
    assert client.start(steps, f"key~{number:04}", 1, serial_key="key", overlap=DEBOUNCE).id == "key~0000"


def play(client: hf.Client, load: str, size: int) -> hf.Run[int] | None:
    """Returns the last run that has to complete."""
    numbers = range(1, size + 1)
    match load:
        case "step":
            return client.start(steps, "run", size)
        case "request":
            for number in numbers:
                assert client.entity(Counter, "counter").request(Counter.add, 1) == number
        case "event":
            for number in numbers:
                send_event(client, number)
        case "backlog":
            client.start(blocker, "blocker")
            gate.wait()
            runs = [client.start(steps, f"run-{number:04}", 1) for number in numbers]
            gate.wait()
            return runs[-1]
        case _:
            sys.exit(f"there is no load {load}")
    return None


def in_test_cluster(load: str, size: int) -> None:
    with Cluster() as cluster:
        cluster.serve(steps, blocker, Counter, echo, block, name="worker", capacity=1)
        cluster.entity(Counter, "counter").request(Counter.add, 0)
        send_event(cluster, 0)
        cluster.advance()
        cluster._test({"take_traffic": {}})
        last_run = play(cluster, load, size)
        cluster.advance()
        print(json.dumps(cluster._test({"take_traffic": {}})))
        if last_run:
            last_run.result()
        # After another run, the host has sent all frames of the load.
        cluster.start(steps, "last", 1).result()


def with_scripted_host(load: str, size: int) -> None:
    """The client sends the events, and the host makes up all other loads."""
    # Otherwise the counts would depend on how slow Cachegrind is on this machine.
    turn_queue.SLOW_TURN_S = watchdog.CHECK_EVERY_S = 3600
    with hf.Client() as client:
        play(client, "event", WARM_UP + (size if load == "event" else 0))
        hf.serve(steps, Counter, echo, queue="test", client=client)
    os._exit(0)  # the cost of an orderly end depends on which threads are still alive


if __name__ == "__main__":
    host, load, size = sys.argv[1:]
    {"cluster": in_test_cluster, "scripted": with_scripted_host}[host](load, int(size))
