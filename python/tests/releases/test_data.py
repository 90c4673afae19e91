"""Today's nodes open the data of every release, and its open runs continue in all three languages."""

import os
import sys
from datetime import UTC, datetime
from typing import Any

import pytest
from released import ALL_RELEASES, LAST_RELEASE, ROOT, built, execute, folder_of, releases_with, stage_with

pytestmark = pytest.mark.released


def marked_if_past(release: str) -> Any:
    written = datetime.fromisoformat((folder_of(release) / "expected/time").read_text().strip() + "Z")
    return pytest.param(release, marks=[pytest.mark.faketime] if written < datetime.now(UTC) else [])


def open_sample(script: str, release: str, office: str, **variables: str) -> str:
    """Runs a script in `tests/released` with today's server, and returns what it prints."""
    arguments = [str(folder_of(release)), os.environ["HOLDFAST_BIN"], office]
    return execute([ROOT / "tests/released" / script, *arguments], PYTHON=sys.executable, **variables)


def open_with_todays_sdks(script: str, release: str) -> str:
    office, stage = os.environ["RELEASED_PROGRAMS"], str(stage_with("today"))
    return open_sample(script, release, office, RELEASED_PROGRAM="office", STAGE=stage)


# The newest data takes the longest, so it begins.
@pytest.mark.parametrize("release", [marked_if_past(release) for release in reversed(ALL_RELEASES)])
def test_the_data_of_a_release_opens_completely_and_its_runs_continue_with_todays_sdks(release: str) -> None:
    printed = open_with_todays_sdks("open-data", release)
    assert "open as they were" in printed and "continue to their ends" in printed


@pytest.mark.parametrize("release", releases_with("killed.tar.gz"))
def test_nodes_of_a_release_that_were_killed_under_load_lose_nothing_and_do_nothing_twice(release: str) -> None:
    assert "nothing is lost or done twice" in open_with_todays_sdks("open-killed", release)


@pytest.mark.parametrize("release", releases_with("backup.tar.gz"))
def test_the_backup_of_a_release_is_restored_to_a_point_in_its_archived_log(release: str) -> None:
    assert "the backup is restored" in open_with_todays_sdks("open-backup", release)


@pytest.mark.builds_last
def test_the_runs_in_the_data_of_the_last_release_continue_with_its_own_sdks_and_todays_host() -> None:
    printed = open_sample("open-data", LAST_RELEASE, built("office"), STAGE=str(stage_with("own")))
    assert "continue to their ends" in printed
