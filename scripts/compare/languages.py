"""Who is compared in each language, and where the sides are not equal."""

import json
import tomllib
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field
from functools import partial

from . import install
from .dbos_side import Dbos
from .holdfast_side import CHECKED_RUNS, Holdfast
from .install import call
from .loads import Kind, Load
from .processes import NODES, Command, Conditions, Failure
from .restate_side import Restate
from .turns import Side

PEERS = ("restate", "dbos-three", "dbos-one")
RESTATE_DIFFERENCES = [
    "Restate gets calls without IDs, so it does not have to recognize repeated ones. Holdfast does.",
    "Restate keeps the state of a partition on two nodes, and Holdfast on three.",
    "Restate's callers use HTTP/1.1 and all three nodes. Those of Holdfast use gRPC, and find the leader.",
    "Restate's callers and its service in Rust have Cargo's release profile. Holdfast adds LTO and jemalloc.",
    f"All outputs of Restate are checked. Holdfast has to complete all runs, and the last {CHECKED_RUNS} are checked.",
]
DBOS_DIFFERENCES = [
    "A single PostgreSQL does not survive the loss of its disk, and the three have no automatic failover.",
    "DBOS executes a workflow in its caller. Holdfast passes it through a queue to the worker.",
    "Each side has one Python process. Holdfast does a part of its work in holdfast-host, which can use other cores.",
]


@dataclass(frozen=True)
class Selection:
    """The sides that the user has chosen."""

    conditions: Conditions
    builds: list[Holdfast]
    """Today's build is the first."""
    peers: Collection[str]
    partitions: Sequence[int]
    restate_partitions: Sequence[int]


@dataclass
class Comparison:
    sides: list[Side] = field(default_factory=list)
    """Today's build of Holdfast is the first."""
    versions: list[str] = field(default_factory=list)
    differences: list[str] = field(default_factory=list)


def rust(selection: Selection) -> Comparison:
    comparison = Comparison([Side(build.name, build.measure, selection.partitions) for build in selection.builds])
    if "restate" in selection.peers:
        restate = install_restate(selection.conditions, [install.restate_bench(), "serve"])
        crates = tomllib.loads((install.RESTATE / "Cargo.lock").read_text())["package"]
        sdk = next(crate["version"] for crate in crates if crate["name"] == "restate-sdk")
        comparison.sides.append(Side("Restate", restate.measure, selection.restate_partitions, lacks=[Kind.BACKLOG]))
        comparison.versions += [call(restate.server, "--version"), f"restate-sdk {sdk}"]
        comparison.differences += RESTATE_DIFFERENCES
    return comparison


def typescript(selection: Selection) -> Comparison:
    comparison = Comparison(versions=[f"Node.js {call('node', '--version')}"])
    for build in selection.builds:
        project = install.holdfast_project(build.sources, selection.conditions.folder)
        measure = partial(build.measure_typescript, project=project)
        comparison.sides.append(Side(build.name, measure, selection.partitions))
    if "restate" in selection.peers:
        packages = install.restate_packages()
        restate = install_restate(selection.conditions, ["node", packages / "service.ts"])
        sdk = json.loads((packages / "package.json").read_text())["dependencies"]["@restatedev/restate-sdk"]
        comparison.sides.append(Side("Restate", restate.measure_typescript, selection.restate_partitions))
        comparison.versions += [call(restate.server, "--version"), f"restate-sdk {sdk}"]
        comparison.differences += RESTATE_DIFFERENCES
    return comparison


def install_restate(conditions: Conditions, service: Command) -> Restate:
    return Restate(conditions, install.restate_server(), install.restate_bench(), service)


def python(selection: Selection) -> Comparison:
    interpreter = install.python_with_dbos()
    comparison = Comparison(versions=[call(interpreter, "--version")])
    for build in selection.builds:
        measure = partial(build.measure_python, python=interpreter)
        comparison.sides.append(Side(build.name, measure, selection.partitions))
    if {"dbos-three", "dbos-one"}.isdisjoint(selection.peers):
        return comparison

    postgresql = install.postgresql(selection.conditions.folder)
    dbos = partial(Dbos, selection.conditions, interpreter, postgresql)
    side = partial(Side, partitions=[1], lacks=[Kind.COUNTER])
    if "dbos-three" in selection.peers:
        comparison.sides.append(side("DBOS, three PostgreSQL servers", dbos(standbys=NODES - 1).measure))
    if "dbos-one" in selection.peers:
        comparison.sides.append(side("DBOS, one PostgreSQL server", dbos(standbys=0).measure))
    comparison.versions += [
        call(interpreter, "-c", "from importlib.metadata import version; print('DBOS', version('dbos'))"),
        call(postgresql / "postgres", "--version"),
    ]
    comparison.differences += DBOS_DIFFERENCES
    return comparison


@dataclass(frozen=True)
class Language:
    install: Callable[[Selection], Comparison]
    kinds: Collection[Kind]
    default_loads: list[str]
    warm_up_secs: int = 3


GUEST_KINDS = (Kind.STEPS, Kind.ORDERS, Kind.COUNTER)
GUEST_LOADS = ["steps10x1", "steps10x64", "orders10x64", "counter1000x64"]
LANGUAGES = {
    "rust": Language(rust, set(Kind) - {Kind.ORDERS}, ["steps10x1", "steps10x256", "payload10x16"]),
    # Node.js optimizes a function only after many calls.
    "typescript": Language(typescript, GUEST_KINDS, GUEST_LOADS, warm_up_secs=15),
    "python": Language(python, GUEST_KINDS, GUEST_LOADS),
}


def assign_loads(languages: Sequence[str], names: Sequence[str] | None) -> dict[str, list[Load]]:
    """Gives each language those of the loads that it has, or its default loads."""
    if not names:
        return {language: list(map(Load.parse, LANGUAGES[language].default_loads)) for language in languages}
    assigned: dict[str, list[Load]] = {}
    for load in map(Load.parse, names):
        able = [language for language in languages if load.kind in LANGUAGES[language].kinds]
        if not able:
            raise Failure(f"the load {load} does not exist in {' or '.join(languages)}; change ONLY or LOADS")
        for language in able:
            assigned.setdefault(language, []).append(load)
    return assigned
