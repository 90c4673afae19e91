"""The Rust programs of every release work with today's nodes, both with today's client and with their own.

These tests are in Python, so that they need no build of the server when they test a packed one.
"""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from released import ALL_RELEASES, ROOT, built, execute, folder_of, to_build, wait_until_served

from support import Node, Process

pytestmark = pytest.mark.released

# Programs that end by themselves, and what they print. `encryption` is only compiled, because that of 0.1.1 fails if it
# starts its run before its own worker is registered.
COMPLETE = {"everyday": "", "outside": "the original file", "recipes": "all recipes worked", "trip": "the first price"}
ENTRY = '{"id":1,"at":"2027-01-08T09:00:00Z","amount":"19.90","rate":0.5,"note":null,"seen":[]}'
# A program, one of its workflows, an input, and a part of the output. Releases have different workflows.
WORKERS = [
    ("template", "hello", "world", "hello, world"),
    ("template", "greeter-hello", "world", "hello, world"),
    ("hello", "hello", "world", "hello, world, ten seconds later"),
    ("fenced_receiver", "payout", "100", "300"),
    ("fenced_receiver", "fenced-payout", "100", "300"),
    ("gallery", "gallery", "30", "85000"),
    ("transcript", "transcript", "60", "540000"),
    ("payments", "pay", "order-7", "order-7 is paid"),
    ("types", "purchase", '{"item":"chair","currency":"USD"}', "chair paid in USD"),
    ("languages", "booking-in-rust", ENTRY, "Rust"),
]


def code_of(release: str, name: str) -> str:
    """Empty if the release lacks the program, or has it unchanged from an earlier one."""
    file = folder_of(release) / f"client/{name}.rs"
    return file.read_text() if file.exists() else ""


def has_programs_to_run(release: str) -> bool:
    return any(code_of(release, name) for name in [*COMPLETE, "order", *(name for name, *_ in WORKERS)])


def with_todays_client(release: str, name: str) -> list[str]:
    return ["env", f"RELEASED_PROGRAM={release}/{name}", os.environ["RELEASED_PROGRAMS"]]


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
    files = [file for file in ROOT.glob("tests/released/*/client/*.rs") if "fn main(" in file.read_text()]
    assert set(usage.stderr.splitlines()[1:]) == {f"{file.parents[1].name}/{file.stem}" for file in files}


@pytest.mark.parametrize("release", [release for release in ALL_RELEASES if has_programs_to_run(release)])
def test_programs_written_for_a_release_run_unchanged(release: str, node: Node) -> None:
    for name, printed in COMPLETE.items():
        if code_of(release, name):
            assert printed in execute([*with_todays_client(release, name)], HOLDFAST_ENDPOINTS=node.address)
    if code_of(release, "order"):
        complete_order(node, with_todays_client(release, "order"))
    for name, workflow, input, output in WORKERS:
        if f'Workflow::new("{workflow}")' in code_of(release, name):
            with serving(node, with_todays_client(release, name), workflow):
                run = node.command("run", "start", workflow, input, "--wait")
                assert run.returncode == 0 and output in run.stdout, run


@pytest.mark.parametrize("release", to_build(ALL_RELEASES))
def test_workers_and_clients_of_a_release_work_with_todays_nodes(release: str, node: Node) -> None:
    complete_order(node, [built(release, "order")])
