"""Counts instructions with Cachegrind: those of a warm-up and a load, minus those of the warm-up alone."""

import os
import platform
import sys
from itertools import product

from .budget_file import Count
from .counts import Totals
from .programs import BUILT, LOADS, NODE_LOADS, as_host, count_in_rust, run, temporary_folder

PLATFORM = "Linux x86_64"
PYTHON_SIZES = (200, 2000)


def of_node() -> Totals:
    for load, sizes in NODE_LOADS.items():
        with temporary_folder() as folder:
            replay = (BUILT / "budgets", "replica", folder)
            count_in_rust("record", folder, load, 0)
            short = _instructions(*replay)
            for size in sizes:
                count_in_rust("record", folder, load, size)
                yield Count(load, "node", "instructions", size), _instructions(*replay) - short


def of_python() -> Totals:
    program = (os.environ["PINNED_PYTHON"], "-s", "-m", f"{__package__}.loads", "scripted")
    with temporary_folder() as folder:

        def variables(load: str, size: int) -> dict[str, str]:
            python = {"PYTHONHASHSEED": "0", "PYTHONDONTWRITEBYTECODE": "", "PYTHONPYCACHEPREFIX": str(folder)}
            return python | as_host(folder, "scripted_host", load, size)

        # Only the first start compiles the modules.
        run(*program, "step", 0, variables=variables("step", 0))
        short = _instructions(*program, "step", 0, variables=variables("step", 0))
        for load, size in product(LOADS, PYTHON_SIZES):
            long = _instructions(*program, load, size, variables=variables(load, size))
            yield Count(load, "python", "instructions", size), long - short


def _instructions(*command: object, variables: dict[str, str] | None = None) -> int:
    """Counts all threads of a program, but not its children."""
    if (here := f"{platform.system()} {platform.machine()}") != PLATFORM:
        sys.exit(f"budgets: the instructions have budgets for {PLATFORM}, but this is {here}")
    with temporary_folder() as folder:
        options = ("--tool=cachegrind", "--cache-sim=no", f"--cachegrind-out-file={folder}/counts")
        run("valgrind", *options, *command, variables=variables)
        return int((folder / "counts").read_bytes().rpartition(b"summary:")[2])
