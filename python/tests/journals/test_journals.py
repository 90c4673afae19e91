"""A journal fits its code on every version of Python, and a journal of release 0.2.0 fits it on its own.

`UPDATE=1` records today's journals with the present version of Python again. Those of the release never change.
"""

import json
import os
import sys
from decimal import Decimal
from pathlib import Path
from typing import Any

import constructs
import pytest

import holdfast as hf
from holdfast._values import converter_for
from holdfast._workflow.function import Function
from holdfast.testing import replay
from support import PACKAGE, PATIENCE_S, Node
from turns import START, function_of, play_turn

pytestmark = pytest.mark.quick

FOLDER = Path(__file__).parent
# Asyncio has changed between these two, and not since.
PYTHON = "3.11" if sys.version_info < (3, 12) else "3.12-and-later"
NAMES = [workflow.name for workflow in constructs.CONSTRUCTS]


@pytest.mark.skipif(not os.environ.get("UPDATE"), reason="it writes the files that the other tests read")
def test_the_journals_are_recorded(node: Node) -> None:
    node.serve(FOLDER / "constructs.py", PYTHONPATH=str(PACKAGE))
    exports = {}
    for name in NAMES:
        node.command("run", "start", name, "--id", name, "null").check_returncode()
        node.client.run(name).result(PATIENCE_S)
        exports[name] = node.command("run", "export", name).stdout
    compact = {name: " ".join(line.strip() for line in text.splitlines()) for name, text in exports.items()}
    (FOLDER / f"today-python-{PYTHON}.jsonl").write_text("".join(f"{text}\n" for text in compact.values()))


def assert_fits(file: str, position: int) -> None:
    exported = (FOLDER / file).read_text().splitlines()[position]
    replay(exported, constructs.values, *constructs.CONSTRUCTS, *constructs.STEPS)


@pytest.mark.parametrize("python", ["3.11", "3.12-and-later"])
@pytest.mark.parametrize("name", NAMES)
def test_the_journal_of_a_construct_fits_on_every_python(name: str, python: str) -> None:
    assert_fits(f"today-python-{python}.jsonl", NAMES.index(name))


@pytest.mark.parametrize("name", [*NAMES, "values"])
def test_a_journal_of_the_release_fits_on_the_python_that_has_written_it(name: str) -> None:
    assert_fits(f"0.2.0-python-{PYTHON}.jsonl", [*NAMES, "values"].index(name))


def test_a_run_of_the_release_changes_to_the_new_form_after_its_journal_and_replays_both() -> None:
    """This test plays the host. Each execution reads 19.90 three times, and the release has recorded one use of it."""

    def execute(recorded: int, values: dict[str, list[str | None]]) -> tuple[list[str], list[Any]]:
        amounts = []

        async def main(function: Function) -> None:
            for _ in range(3):
                amounts.append(str(function.receive("19.90", converter_for(Decimal))))
                hf.Cx(function, {}).set_attribute("used", True)

        function = function_of(main)
        return amounts, play_turn(function, {"start": START}, recorded, values)

    amounts, requests = execute(1, {})
    assert amounts == ["19.9", "19.90", "19.90"]
    assert requests[1] == {"record": {"name": "format.values", "value": json.dumps(1)}}
    assert execute(len(requests), {"cx.format.values": ["1"]}) == (amounts, requests)
