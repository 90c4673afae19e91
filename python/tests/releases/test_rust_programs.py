"""The Rust programs of the last release work with today's nodes, both with today's client and with their own.

These tests are in Python, so that they need no build of the server when they test a packed one.
"""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from released import LAST_RELEASE, built, execute, folder_of, wait_until_served

from support import Node, Process

pytestmark = pytest.mark.released

# Programs that end by themselves, and what they print.
COMPLETE = {"everyday": "", "outside": "the original file", "recipes": "all recipes worked", "trip": "the first price"}
ENTRY = '{"id":1,"at":"2027-01-08T09:00:00Z","amount":"19.90","rate":0.5,"note":null,"seen":[]}'
# A program, one of its workflows, an input, and a part of the output.
WORKERS = [
    ("template", "greeter-hello", "world", "hello, world"),
    ("hello", "hello", "world", "hello, world, ten seconds later"),
    ("fenced_receiver", "fenced-payout", "100", "300"),
    ("gallery", "gallery", "30", "85000"),
    ("transcript", "transcript", "60", "540000"),
    ("payments", "pay", "order-7", "order-7 is paid"),
    ("types", "purchase", '{"item":"chair","currency":"USD"}', "chair paid in USD"),
    ("languages", "booking-in-rust", ENTRY, "Rust"),
]


def with_todays_client(name: str) -> list[str]:
    return ["env", f"RELEASED_PROGRAM={name}", os.environ["RELEASED_PROGRAMS"]]


@contextmanager
def serving(node: Node, program: list[str], workflow: str) -> Iterator[None]:
    worker = Process(program, node.folder / f"{len(node.processes)}.log", HOLDFAST_ENDPOINTS=node.address)
    node.processes.append(worker)
    wait_until_served(node, workflow)
    yield
    worker.kill()


def complete_order(node: Node, program: list[str]) -> None:
    """Places an order with one process of this program, while another one is the worker."""
    with serving(node, program, "order"):
        assert "Shipped" in execute([*program, "submit", "1001"], HOLDFAST_ENDPOINTS=node.address)


def test_every_released_program_is_compiled() -> None:
    usage = subprocess.run([os.environ["RELEASED_PROGRAMS"]], capture_output=True, text=True, check=False)
    files = [file for file in folder_of(LAST_RELEASE).glob("client/*.rs") if "fn main(" in file.read_text()]
    assert set(usage.stderr.splitlines()[1:]) == {file.stem for file in files}


def test_programs_written_for_the_last_release_run_unchanged(node: Node) -> None:
    for name, printed in COMPLETE.items():
        assert printed in execute([*with_todays_client(name)], HOLDFAST_ENDPOINTS=node.address)
    complete_order(node, with_todays_client("order"))
    for name, workflow, input, output in WORKERS:
        with serving(node, with_todays_client(name), workflow):
            run = node.command("run", "start", workflow, input, "--wait")
            assert run.returncode == 0 and output in run.stdout, run


@pytest.mark.builds_last
def test_workers_and_clients_of_the_last_release_work_with_todays_nodes(node: Node) -> None:
    complete_order(node, [built("order")])
