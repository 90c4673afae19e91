"""The releases that have a Python package, and processes that run their programs."""

import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[3]
TODAY = ROOT / "python"
TESTS_WITHIN_S = 300

_LISTED = [line.split()[0] for line in (ROOT / "released/list").read_text().splitlines()]
RELEASES = [release for release in _LISTED if (ROOT / "released" / release / "python").exists()]


def folder_of(release: str) -> Path:
    return ROOT / "released" / release


def corrected(release: str) -> set[str]:
    """The lines of `corrected.txt`, which most releases do not need."""
    file = folder_of(release) / "corrected.txt"
    return set(file.read_text().splitlines()) if file.exists() else set()


def package_of(release: str) -> Path:
    """The folder with the package of a release and its tests. This needs a clone with the commit of the release."""
    script = [str(ROOT / "scripts/released"), release, "python"]
    return Path(subprocess.run(script, stdout=subprocess.PIPE, text=True, check=True).stdout.strip())


def environment_with(*folders: Path) -> dict[str, str]:
    return os.environ | {"PYTHONPATH": os.pathsep.join(map(str, folders))}


def run_tests(package: Path, folder: Path, *arguments: str) -> None:
    """Runs the tests in a folder with this package, and without the settings of this repository."""
    options = ["--quiet", "-c", os.devnull, f"--rootdir={folder}", "-p", "holdfast._pytest", "-p", "no:cacheprovider"]
    tested = subprocess.run(
        [sys.executable, "-m", "pytest", *options, *arguments],
        cwd=folder,
        env=environment_with(package),
        capture_output=True,
        text=True,
        timeout=TESTS_WITHIN_S,
        check=False,
    )
    assert tested.returncode == 0, tested.stdout + tested.stderr
