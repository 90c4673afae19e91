"""Compares counts with tests/budgets/budgets.toml. docs/internals/budgets.md has the method."""

import argparse
import sys

from . import budget_file, counts, instructions
from .programs import ROOT

FILE = ROOT / "tests/budgets/budgets.toml"
MEASURES = {
    "rust": counts.of_rust_and_node,
    "python": counts.of_python,
    "typescript": counts.of_typescript,
    "node-instructions": instructions.of_node,
    "python-instructions": instructions.of_python,
}


def measure_of(count: budget_file.Count) -> str:
    if count.name == "instructions":
        return f"{count.part}-instructions"
    return "rust" if count.part == "node" else count.part


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/test/budgets", description=__doc__)
    parser.add_argument("measures", nargs="+", choices=MEASURES)
    parser.add_argument("--update", action="store_true", help="replace the budgets that do not fit")
    parser.add_argument("--verbose", action="store_true", help="print each count")
    options = parser.parse_args()
    budgets = {count: value for count, value in budget_file.read(FILE).items() if measure_of(count) in options.measures}
    measured = {}
    for measure in options.measures:
        for count, total in MEASURES[measure]():
            measured[count] = count.per_unit(total)
            if options.verbose:
                print(f"{count}: {measured[count]}", flush=True)
    misfits = list(budget_file.find_misfits(budgets, measured))
    for misfit in misfits:
        print(misfit)
    if not misfits:
        print(f"budgets: all {len(measured)} counts fit ({', '.join(options.measures)})")
    elif options.update:
        budget_file.update(FILE, misfits)
        print(f"budgets: changed {len(misfits)} numbers in {FILE.relative_to(ROOT)}")
    else:
        command = f"{parser.prog} --update {' '.join(options.measures)}"
        sys.exit(f"budgets: {len(misfits)} counts do not fit {FILE.relative_to(ROOT)}; to accept them, run: {command}")


if __name__ == "__main__":
    main()
