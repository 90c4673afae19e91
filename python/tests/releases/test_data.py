"""Today's nodes open the data of every release, and its open runs continue in all three languages."""

import os
import sys
from datetime import UTC, datetime
from typing import Any

import pytest
from released import ALL_RELEASES, ROOT, built, execute, folder_of, releases_with, stage_of, to_build

# The data of all releases has the same ports, so these tests stay in one process.
pytestmark = [pytest.mark.released, pytest.mark.xdist_group("ports")]


def marked_if_past(release: str) -> Any:
    written = datetime.fromisoformat((folder_of(release) / "expected/time").read_text().strip() + "Z")
    return pytest.param(release, marks=[pytest.mark.faketime] if written < datetime.now(UTC) else [])


def open_data(release: str, office: str, **variables: str) -> None:
    arguments = [str(folder_of(release)), os.environ["HOLDFAST_BIN"], office]
    printed = execute([ROOT / "tests/released/open-data", *arguments], PYTHON=sys.executable, **variables)
    assert "open as they were" in printed and "continue to their ends" in printed


@pytest.mark.parametrize("release", [marked_if_past(release) for release in ALL_RELEASES])
def test_the_data_of_a_release_opens_completely_and_its_runs_continue_with_todays_sdks(release: str) -> None:
    stage = str(stage_of(release, "today"))
    open_data(release, os.environ["RELEASED_PROGRAMS"], RELEASED_PROGRAM=f"{release}/office", STAGE=stage)


@pytest.mark.parametrize("release", to_build(releases_with("client/office.rs")))
def test_the_runs_in_the_data_of_a_release_continue_with_its_own_sdks_and_todays_host(release: str) -> None:
    open_data(release, built(release, "office"), STAGE=str(stage_of(release, "own")))
