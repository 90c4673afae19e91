"""Gives a host with the counters of PGO the loads of Python and TypeScript.

    python3 -m compare.train_host PROGRAMS COUNTS SECS

Each host writes a file to the folder COUNTS. scripts/pack/pgo.sh calls this program.
"""

import fcntl
import shlex
import sys
import tempfile
from functools import partial
from pathlib import Path

from . import install
from .holdfast_side import Holdfast
from .loads import Load
from .processes import Conditions, Failure, run_main

LOADS = ["steps10x1", "steps10x64", "steps1x64", "orders10x64", "counter1000x64"]


def train(programs: Path, counts: Path, conditions: Conditions) -> None:
    folder = conditions.folder
    lock = folder / "hosts.lock"
    shield = [sys.executable, Path(__file__).with_name("shield_host.py"), programs / "holdfast-host", counts, lock]
    (folder / "holdfast").symlink_to(programs / "holdfast")
    (folder / "holdfast-host").write_text(f"#!/bin/sh\nexec {shlex.join(map(str, shield))}\n")
    (folder / "holdfast-host").chmod(0o755)

    holdfast = Holdfast(conditions, folder)
    project = install.holdfast_project(install.ROOT, folder)
    guests = {
        "Python": partial(holdfast.measure_python, python=Path(sys.executable)),
        "TypeScript": partial(holdfast.measure_typescript, project=project),
    }
    for load in map(Load.parse, LOADS):
        for language, measure in guests.items():
            print(f"train_host: {load} in {language}", file=sys.stderr)
            measure(load, 1)
            wait_for_hosts(lock)
            verify_counts(counts)


def wait_for_hosts(lock: Path) -> None:
    with lock.open() as file:
        fcntl.flock(file, fcntl.LOCK_EX)


def verify_counts(counts: Path) -> None:
    """A host creates its file when it starts, and fills it when it exits."""
    sizes = [file.stat().st_size for file in counts.glob("host-*.profraw")]
    if not sizes or 0 in sizes:
        raise Failure(f"a host has written no counts to {counts}; it was killed, or built without counters")


def main() -> None:
    programs, counts, secs = sys.argv[1:]
    with tempfile.TemporaryDirectory(dir=programs) as folder:
        conditions = Conditions(Path(folder).resolve(), int(secs), warm_up_secs=1)
        train(Path(programs).resolve(), Path(counts).resolve(), conditions)


if __name__ == "__main__":
    run_main("train_host", main)
