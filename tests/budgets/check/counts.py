"""Measures the counts that CI checks."""

import json
import sys
from collections.abc import Iterator
from itertools import product
from pathlib import Path

from .budget_file import Count
from .programs import BUILT, CROWDED_LOAD, LOADS, NODE_LOADS, ROOT, as_host, count_in_rust, run, temporary_folder
from .tap import count_frames

GUEST_SIZES = (10, 100)

Totals = Iterator[tuple[Count, int]]


def of_rust_and_node() -> Totals:
    for load, sizes in (NODE_LOADS | CROWDED_LOAD).items():
        for size in sizes:
            with temporary_folder() as folder:
                of_sdk = count_in_rust("record", folder, load, size)
                of_node = count_in_rust("rows", folder) | count_in_rust("replica", folder)
                if load == "backlog":
                    of_node |= count_in_rust("memory", folder, size)
            yield from ((Count(load, "rust", name, size), total) for name, total in of_sdk.items())
            yield from ((Count(load, "node", name, size), total) for name, total in of_node.items())


def of_python() -> Totals:
    return _of_guest("python", [sys.executable, "-m", f"{__package__}.loads", "cluster"], ROOT)


def of_typescript() -> Totals:
    return _of_guest("typescript", ["node", "test/budgets/loads.ts"], ROOT / "typescript")


def _of_guest(language: str, command: list[str], cwd: Path) -> Totals:
    for load, size in product(LOADS, GUEST_SIZES):
        with temporary_folder() as folder:
            variables = as_host(folder, "tap", BUILT / "holdfast-host", folder / "frames")
            traffic = json.loads(run(*command, load, size, variables=variables, cwd=cwd))
            totals = traffic | count_frames(folder / "frames")
        yield from ((Count(load, language, name, size), total) for name, total in totals.items())
