"""Plays the test cases that have `crash_everywhere` with a worker that dies before and after each commit."""

import logging
from itertools import count

import pytest
from stage import CASES, Stage, vary_guesses

from holdfast.testing import Cluster

SAME_AFTER_CRASHES = ("output", "fails", "details", "children", "executed", "replies")


@pytest.mark.parametrize("name", [name for name, case in CASES.items() if case.get("crash_everywhere")])
def test_the_case_has_the_same_outcome_wherever_its_worker_dies(
    name: str, holdfast: Cluster, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Does what `crash_everywhere` does, but without a new cluster for each moment."""
    vary_guesses(monkeypatch)
    caplog.set_level(logging.DEBUG)
    stage = Stage(holdfast)
    undisturbed = stage.play(name, CASES[name])
    for moment in ("before", "after"):
        for commit in count(1):
            holdfast.advance()
            holdfast._test({"crash_at": {"commit": commit, "moment": moment}})
            crashed = stage.play(f"{name}.{moment}-{commit}", CASES[name])
            for what in SAME_AFTER_CRASHES:
                assert crashed.get(what) == undisturbed.get(what), f"the worker was killed {moment} commit {commit}"
            if not holdfast._test({"crashed_at": {}}):
                assert commit > 1, "no worker was killed"
                break
