"""The command behind `make compare`. It prints its tables to stdout, and each measurement to stderr."""

import argparse
import os
import sys
import tempfile
from pathlib import Path

from . import install, table
from .holdfast_side import Holdfast
from .languages import LANGUAGES, PEERS, Comparison, Selection, assign_loads
from .loads import Load
from .processes import Conditions, Failure, run_main
from .turns import PARTITIONS, Series, take_turns

SECS = 20
ROUNDS = 3


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="compare", description=__doc__)
    parser.add_argument("--only", nargs="+", choices=LANGUAGES, default=list(LANGUAGES))
    parser.add_argument("--programs", type=Path, help="a folder with holdfast and holdfast-host")
    parser.add_argument("--release-programs", type=Path, help="the same for an earlier release, which becomes a side")
    parser.add_argument("--release", help="the number of this release; by default the newest")
    parser.add_argument("--peers", nargs="+", choices=[*PEERS, "none"], default=PEERS)
    parser.add_argument("--partitions", nargs="+", type=int, default=PARTITIONS)
    parser.add_argument("--restate-partitions", nargs="+", type=int, default=PARTITIONS)
    parser.add_argument("--loads", nargs="+", help="such as steps10x64")
    parser.add_argument("--secs", type=int, default=SECS)
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    options = parser.parse_args()
    if min(options.secs, options.rounds, *options.partitions, *options.restate_partitions) < 1:
        parser.error("SECS, ROUNDS and the numbers of partitions have to be at least 1")
    if options.release and not options.release_programs:
        parser.error("RELEASE needs RELEASE_PROGRAMS, a folder with the programs of this release")
    return options


def find_programs(given: Path) -> Path:
    folder = given.resolve()
    for name in ("holdfast", "holdfast-host"):
        if not os.access(folder / name, os.X_OK):
            raise Failure(f"{folder} has no program {name}; `make dist` builds it in target/bin")
    return folder


def select(language: str, options: argparse.Namespace, programs: Path, folder: Path) -> Selection:
    conditions = Conditions(folder, options.secs, min(LANGUAGES[language].warm_up_secs, options.secs))
    builds = [Holdfast(conditions, programs)]
    if options.release_programs:
        release = options.release or install.newest_release()
        earlier = find_programs(options.release_programs)
        builds.append(Holdfast(conditions, earlier, f"Holdfast {release}", install.sources_of(release)))
    return Selection(conditions, builds, options.peers, options.partitions, options.restate_partitions)


def print_conditions(selection: Selection, rounds: int) -> None:
    secs = selection.conditions.secs
    file_system = install.call("df", "--output=fstype", selection.conditions.folder).split()[-1]
    versions = " and ".join(install.call(build.program, "--version") for build in selection.builds)
    print(f"{versions} on {len(os.sched_getaffinity(0))} cores and {file_system}.")
    print(f"Each figure is the median of {rounds} x {secs} s, with the minimum and the maximum in brackets.")
    if secs < SECS or rounds < ROUNDS:
        print(f"**Do not quote these figures:** a comparison needs at least {ROUNDS} rounds of {SECS} s.")
    if file_system in ("tmpfs", "ramfs"):
        print("**Do not quote these figures:** the data is in memory. Set TMPDIR to a folder on a disk.")
    if "not optimized" in versions:
        print("**Do not quote these figures:** a build of Holdfast is not optimized.")


def print_progress(load: Load, series: Series) -> None:
    rate = series.measurements[-1].runs_per_s * load.units_per_run
    turn = f"{load}, round {len(series.measurements)}, {series.side.name}, partitions {series.partitions}"
    print(f"compare: {turn}: {rate:,.0f} {load.unit}", file=sys.stderr)


def compare(language: str, comparison: Comparison, loads: list[Load], rounds: int) -> None:
    print(f"\n## {language}\n", flush=True)
    if comparison.versions:
        print(f"{', '.join(comparison.versions)}.\n", flush=True)
    if comparison.differences:
        print("The sides differ in these points:\n")
        print("".join(f"- {difference}\n" for difference in comparison.differences), flush=True)
    rows: list[str] = []
    try:
        for load in loads:
            rows += table.rows(load, take_turns(comparison.sides, load, rounds, print_progress))
    finally:
        if rows:  # also if a later load has failed
            print(table.HEAD, *rows, sep="\n", flush=True)


def main() -> None:
    options = parse_options()
    if sys.platform != "linux":
        raise Failure("the comparison needs Linux")
    loads = assign_loads(options.only, options.loads)
    programs = find_programs(options.programs or install.holdfast_programs())
    # Many systems have /tmp in memory, where a sync costs nothing.
    with tempfile.TemporaryDirectory(prefix="holdfast-compare-", dir=os.environ.get("TMPDIR") or "/var/tmp") as folder:
        selections = {language: select(language, options, programs, Path(folder).resolve()) for language in loads}
        comparisons = {language: LANGUAGES[language].install(selections[language]) for language in loads}
        print_conditions(next(iter(selections.values())), options.rounds)
        for language, comparison in comparisons.items():
            compare(language, comparison, loads[language], options.rounds)


if __name__ == "__main__":
    run_main("compare", main)
