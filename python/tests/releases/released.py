"""The releases, and processes that run their programs. `scripts/test/releases` sets the variables that these need."""

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any, Literal

import pytest

from support import Node, until

ROOT = Path(__file__).parents[3]
WITHIN_S = 600

ALL_RELEASES = [line.split()[0] for line in (ROOT / "tests/released/list").read_text().splitlines()]


def folder_of(release: str) -> Path:
    return ROOT / "tests/released" / release


def releases_with(path: str) -> list[str]:
    return [release for release in ALL_RELEASES if (folder_of(release) / path).exists()]


def to_build(releases: list[str]) -> list[Any]:
    """The releases as parameters of a test that needs their builds."""
    newest, older = pytest.mark.builds_newest, pytest.mark.builds_older
    return [pytest.param(release, marks=newest if release == ALL_RELEASES[-1] else older) for release in releases]


def with_examples(releases: list[str]) -> list[Any]:
    """The releases as parameters of a test of their examples. `scripts/test/releases` finds older ones by their IDs."""
    ids = {release: release if release == ALL_RELEASES[-1] else f"{release}-older_examples" for release in releases}
    return [pytest.param(release, id=id) for release, id in ids.items()]


def corrected(release: str) -> set[str]:
    """The lines of `corrected.txt`, which most releases do not need."""
    file = folder_of(release) / "corrected.txt"
    return set(file.read_text().splitlines()) if file.exists() else set()


def built(release: str, program: str) -> str:
    """A program with the code of the release itself. The first call on a machine builds it."""
    script = [str(ROOT / "scripts/released"), release, program]
    return subprocess.run(script, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


def stage_of(release: str, packages: Literal["today", "own"]) -> Path:
    """Where `tests/released/stage` has put the programs of a release, with today's packages or its own."""
    return Path(os.environ["STAGES"], release, packages)


def execute(command: list[str | Path], folder: Path = ROOT, /, **variables: str) -> str:
    """Returns what a command prints, which has to succeed."""
    environment = os.environ | variables
    done = subprocess.run(
        command, cwd=folder, env=environment, capture_output=True, text=True, timeout=WITHIN_S, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def wait_until_served(node: Node, workflow: str) -> None:
    def served() -> set[str]:
        workers = json.loads(node.command("worker", "list", "-o", "json").stdout)
        return {one["name"] for worker in workers for one in worker["workflows"]}

    until(lambda: workflow in served())


def run_tests(release: str, stage: Path, *arguments: str, **variables: str) -> None:
    """Runs tests of a release with the package of a stage, and without the settings of this repository."""
    folder = stage / "python"
    options = ["--quiet", "-c", os.devnull, f"--rootdir={folder}", "-p", "holdfast._pytest", "-p", "no:cacheprovider"]
    options += ["-o", f"pythonpath='{folder}/tests' '{folder}/examples'"]
    options += ["-m", "not browser", "--ignore=examples/django_shop"]
    options += [f"--deselect={line}" for line in corrected(release) if ".py::test_" in line]
    execute([sys.executable, "-m", "pytest", *options, *arguments], folder, PYTHONPATH=str(folder), **variables)
