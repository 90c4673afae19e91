"""A folder that was the endpoint of a release keeps its entities, streams and agents."""

import os
import sys

import pytest
from released import LAST_RELEASE, ROOT, built, execute, folder_of, releases_with, stage_with

pytestmark = pytest.mark.released


def open_folder(release: str, *programs: str, **variables: str) -> None:
    script = ROOT / "tests/released/open-folder"
    printed = execute([script, folder_of(release), *programs], PYTHON=sys.executable, **variables)
    assert "continue to their ends" in printed


@pytest.mark.parametrize("release", releases_with("folder.tar.gz"))
def test_todays_programs_start_a_node_on_the_folder_of_a_release_and_continue_its_runs(release: str) -> None:
    open_folder(release, os.environ["HOLDFAST_BIN"], STAGE=str(stage_with("today")))


@pytest.mark.builds_last
def test_todays_programs_use_the_node_of_the_last_release_that_serves_their_folder() -> None:
    open_folder(LAST_RELEASE, os.environ["HOLDFAST_BIN"], built("holdfast"), STAGE=str(stage_with("today")))


@pytest.mark.builds_last
def test_the_programs_of_the_last_release_use_todays_node_that_serves_their_folder() -> None:
    stage, host = str(stage_with("own")), built("holdfast-host")
    open_folder(LAST_RELEASE, built("holdfast"), os.environ["HOLDFAST_BIN"], STAGE=stage, HOLDFAST_HOST=host)
