"""Which programs are compiled for a selection of Rust tests."""

from pathlib import Path

import pytest

from rust_targets import EVERYTHING, Program, programs_of_workspace, targets_for

PROGRAMS = [
    Program("scheduler", "stories", has_own_source=True),
    Program("scheduler", "table", has_own_source=True),
    Program("node", "holdfast_node", has_own_source=False),
]


def test_only_the_programs_that_the_texts_name_are_compiled() -> None:
    assert targets_for(["scheduler/stories limits::", "scheduler/stories maps::"], PROGRAMS) == ["--test=stories"]
    assert targets_for(["scheduler/"], PROGRAMS) == ["--test=stories", "--test=table"]


@pytest.mark.parametrize("texts", [[], ["limits::"], ["node/holdfast_node settings::"]])
def test_unit_tests_and_names_without_a_program_need_all_programs(texts: list[str]) -> None:
    assert targets_for(texts, PROGRAMS) == EVERYTHING


@pytest.mark.parametrize("text", ["checks/repository", "scheduler/stor limits::"])
def test_an_unknown_program_is_an_error_that_lists_the_known_ones(text: str) -> None:
    with pytest.raises(SystemExit, match="expected one of: node/holdfast_node, scheduler/stories"):
        targets_for([text], PROGRAMS)


def test_the_first_tier_compiles_only_its_own_programs() -> None:
    lines = Path(__file__).with_name("first-tier.txt").read_text().splitlines()
    texts = [line.removeprefix("rust ") for line in lines if line.startswith("rust ")]
    assert texts
    assert "--tests" not in targets_for(texts, programs_of_workspace())
