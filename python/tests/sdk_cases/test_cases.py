"""Checks the test cases in the folder `sdk-cases`, and that they write the same journals as in Rust."""

import logging
import re
from typing import Any

import pytest
from stage import CASES, FOLDER, Stage, vary_guesses

from holdfast.testing import Cluster

JOURNALS = dict(
    journal.removeprefix("# ").split("\n", 1)
    for file in FOLDER.glob("journals/*.txt")
    for journal in file.read_text().strip().split("\n\n")
)


@pytest.mark.parametrize("name", CASES)
def test_the_case_passes_with_the_journal_of_rust(
    name: str, holdfast: Cluster, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    vary_guesses(monkeypatch)
    caplog.set_level(logging.DEBUG)
    case = CASES[name]
    observed = Stage(holdfast).play(name, case) | {"log": lines_of(caplog.records, name)}
    # The test outlives the worker that its cluster kills, so it still logs the outcome of the last attempt.
    observed["log"] = [line for line in observed["log"] if line != f"{case.get('kill_worker_after')} 1 done"]
    assert {what: observed.get(what, "nothing") for what in case["expect"]} == case["expect"]
    journal = re.sub(r"panicked: SystemExit: (.*?) \(\S+\.py:\d+\)", r"panicked: \1", holdfast.journal(name).strip())
    assert re.sub("[0-9a-f]{32}", "TOKEN", journal.replace(f"{name}@", "")) == JOURNALS[name]


def lines_of(records: list[Any], run: str) -> list[str]:
    """A worker that is killed may or may not get as far as to log that its attempt has stopped."""
    own = [record for record in records if (record.holdfast_run or "").split("~")[0] == run]
    own = [record for record in own if not record.exc_info]  # Rust prints a backtrace, and does not log it
    parts = [(one.holdfast_step, one.holdfast_item, one.holdfast_attempt, one.getMessage()) for one in own]
    return [" ".join(str(part) for part in line if part is not None) for line in parts if line[-1] != "stopped"]
