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
proxy:
\t@grep -q right proxy.conf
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
    (folder / "proxy.conf").write_text("right")
    (folder / "scripts/test").mkdir()
    (folder / "scripts/test/own-files.txt").write_text("proxy proxy.conf\n")
    subprocess.run(["git", "init"], cwd=folder, check=True, capture_output=True)
    commit(folder)
    return folder


def commit(repository: Path) -> None:
    author = ["-c", "user.name=test", "-c", "user.email=test@example.com"]
    for arguments in (["add", "."], [*author, "commit", "--no-gpg-sign", "-m", "Test"]):
        subprocess.run(["git", *arguments], cwd=repository, check=True, capture_output=True)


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


def verdict_of_proxy(repository: Path, changed_file: str, content: str) -> str:
    (repository / changed_file).write_text(content)
    commit(repository)
    lines = run_ci(repository, MORE="proxy").stdout.splitlines()
    return next(line for line in lines if "make proxy" in line).split()[1]


def test_a_part_with_own_files_is_left_out_only_if_it_has_passed_with_them(repository: Path) -> None:
    assert verdict_of_proxy(repository, "other", "1") == "passed"
    assert verdict_of_proxy(repository, "other", "2") == "left"
    assert verdict_of_proxy(repository, "proxy.conf", "wrong") == "FAILED"
    assert verdict_of_proxy(repository, "other", "3") == "FAILED"
    assert verdict_of_proxy(repository, "proxy.conf", "right") == "passed"


def test_a_file_of_a_part_that_does_not_exist_is_an_error(repository: Path) -> None:
    (repository / "proxy.conf").rename(repository / "moved.conf")
    commit(repository)
    ended = run_ci(repository, MORE="proxy")
    assert ended.returncode != 0
    assert "proxy.conf" in ended.stderr


def test_each_part_that_ci_may_leave_out_runs_at_night() -> None:
    lines = (ROOT / "scripts/test/own-files.txt").read_text().splitlines()
    parts = {line.split()[0] for line in lines if line.startswith("test-")}
    at_night = subprocess.check_output([ROOT / "scripts/night", "--list"], text=True).split()
    # `make test-npm` begins with the steps of this part.
    assert parts - set(at_night) == {"test-demo-typescript"}
