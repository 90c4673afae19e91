"""The releases, and processes that run their programs. `scripts/test/releases` sets the variables that these need."""

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Literal

from support import Node, until

ROOT = Path(__file__).parents[3]
WITHIN_S = 600

ALL_RELEASES = [line.split()[0] for line in (ROOT / "tests/released/list").read_text().splitlines()]
LAST_RELEASE = ALL_RELEASES[-1]


def folder_of(release: str) -> Path:
    return ROOT / "tests/released" / release


def releases_with(path: str) -> list[str]:
    return [release for release in ALL_RELEASES if (folder_of(release) / path).exists()]


def listed_breaks(kind: str) -> list[str]:
    """The deliberate breaks of this kind since the last release."""
    lines = (ROOT / "tests/released/breaks.txt").read_text().splitlines()
    return [line.removeprefix(f"{kind}: ") for line in lines if line.startswith(f"{kind}: ")]


def built(program: str) -> str:
    """A program with the code of the last release. The first call on a machine builds it."""
    script = [str(ROOT / "scripts/released"), LAST_RELEASE, program]
    return subprocess.run(script, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


def stage_with(packages: Literal["today", "own"]) -> Path:
    """Where `tests/released/stage` has put the programs of the last release, with today's packages or its own."""
    return Path(os.environ["STAGES"], packages)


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


def run_tests(stage: Path, *arguments: str, **variables: str) -> None:
    """Runs tests of the last release with the package of a stage, and without the settings of this repository."""
    folder = stage / "python"
    options = ["--quiet", "-c", os.devnull, f"--rootdir={folder}", "-p", "holdfast._pytest", "-p", "no:cacheprovider"]
    options += ["-o", f"pythonpath='{folder}/tests' '{folder}/examples'"]
    options += ["-m", "not browser", "--ignore=examples/django_shop"]
    options += [f"--deselect={test}" for test in listed_breaks("python test")]
    execute([sys.executable, "-m", "pytest", *options, *arguments], folder, PYTHONPATH=str(folder), **variables)
