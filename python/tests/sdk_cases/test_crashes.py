"""Plays the test cases that have `crash_everywhere` with a worker that dies before and after each commit."""

import logging

import pytest
from stage import CASES, play, vary_guesses

from holdfast.testing import Cluster, crash_everywhere


@pytest.mark.parametrize("name", [name for name, case in CASES.items() if case.get("crash_everywhere")])
def test_the_case_has_the_same_outcome_wherever_its_worker_dies(
    name: str, holdfast: Cluster, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    vary_guesses(monkeypatch)
    caplog.set_level(logging.DEBUG)
    undisturbed = play(holdfast, name, CASES[name])

    def crashing(cluster: Cluster) -> None:
        crashed = play(cluster, name, CASES[name])
        for what in ("output", "fails", "details", "children", "executed", "replies"):
            assert crashed.get(what) == undisturbed.get(what)

    crash_everywhere(crashing)
