"""A folder that was the endpoint of a release keeps its entities, streams and agents, whichever release serves it."""

import os
import sys

import pytest
from released import ROOT, built, execute, folder_of, releases_with, stage_of, to_build

pytestmark = pytest.mark.released
RELEASES = releases_with("folder.tar.gz")


def open_folder(release: str, *programs: str, **variables: str) -> None:
    script = ROOT / "tests/released/open-folder"
    printed = execute([script, folder_of(release), *programs], PYTHON=sys.executable, **variables)
    assert "continue to their ends" in printed


@pytest.mark.parametrize("release", RELEASES)
def test_todays_programs_start_a_node_on_the_folder_of_a_release_and_continue_its_runs(release: str) -> None:
    open_folder(release, os.environ["HOLDFAST_BIN"], STAGE=str(stage_of(release, "today")))


@pytest.mark.parametrize("release", to_build(RELEASES))
def test_todays_programs_use_the_node_of_a_release_that_serves_their_folder(release: str) -> None:
    open_folder(release, os.environ["HOLDFAST_BIN"], built(release, "holdfast"), STAGE=str(stage_of(release, "today")))


@pytest.mark.parametrize("release", to_build(RELEASES))
def test_the_programs_of_a_release_use_todays_node_that_serves_their_folder(release: str) -> None:
    stage, host = str(stage_of(release, "own")), built(release, "holdfast-host")
    open_folder(release, built(release, "holdfast"), os.environ["HOLDFAST_BIN"], STAGE=stage, HOLDFAST_HOST=host)
