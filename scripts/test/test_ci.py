"""Tests `.ci/run` and `scripts/ci` in a small repository, whose parts only record the times of made-up tests."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
MAKEFILE = """
ci:
\t@scripts/ci '$(MORE)' quick slow
demo:
\t@:
quick:
\t@for n in $$(seq 15); do printf '%s.25\\tquick test %s\\n' $$n $$n; done >>"$$TEST_TIMES"
slow:
\t@for n in $$(seq 101 110); do printf '%s.25\\tslow test %s\\n' $$n $$n; done >>"$$TEST_TIMES"
broken:
\t@false
"""


@pytest.fixture
def repository(tmp_path: Path) -> Path:
    folder = tmp_path / "repository"
    for script in (".ci/run", "scripts/ci"):
        (folder / script).parent.mkdir(parents=True)
        shutil.copy(ROOT / script, folder / script)
    shutil.copy(ROOT / ".gitignore", folder)
    (folder / "Makefile").write_text(MAKEFILE)
    commit = ["-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "--no-gpg-sign", "-m", "Test"]
    for arguments in (["init"], ["add", "."], commit):
        subprocess.run(["git", *arguments], cwd=folder, check=True, capture_output=True)
    return folder


def run_ci(repository: Path, **variables: str) -> subprocess.CompletedProcess[str]:
    environment = {"PATH": os.environ["PATH"], "XDG_CACHE_HOME": str(repository.parent), **variables}
    command = [repository / ".ci/run"]
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60, check=False)


def store_of(repository: Path) -> Path:
    return repository.parent / "holdfast/ci-sources/store"


def test_the_summary_has_the_20_slowest_tests_of_all_parts(repository: Path) -> None:
    ended = run_ci(repository)
    assert ended.returncode == 0, ended.stderr
    listed = [" ".join(line.split()[1:]) for line in ended.stdout.splitlines() if " test " in line]
    slow = [f"{seconds} s slow test {seconds}" for seconds in range(110, 100, -1)]
    quick = [f"{seconds} s quick test {seconds}" for seconds in range(15, 5, -1)]
    assert listed == slow + quick


def test_the_summary_of_a_failed_run_survives_the_next_run_and_nothing_else_does(repository: Path) -> None:
    assert run_ci(repository, MORE="broken").returncode != 0
    [summary] = store_of(repository).glob("ci/*/summary.log")
    (leftover := store_of(repository) / "leftover").touch()

    assert run_ci(repository).returncode == 0
    assert "FAILED" in summary.read_text()
    assert len(list(store_of(repository).glob("ci/*/summary.log"))) == 2
    assert not leftover.exists()


def test_only_the_times_of_the_last_30_runs_are_kept(repository: Path) -> None:
    run_ci(repository)
    runs = store_of(repository) / "ci"
    for year in range(1970, 2000):
        (runs / f"{year}0101T000000Z-abc").mkdir()
    run_ci(repository)
    years = sorted(run.name[:4] for run in runs.iterdir())
    assert (len(years), years[0]) == (30, "1972")
