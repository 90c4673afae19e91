"""`holdfast batch start` converts or refuses each cell by the type hints of a real worker."""

import json
import subprocess
from collections.abc import Iterator

import pytest

from support import Node, running_node

PROGRAM = """
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from decimal import Decimal
from enum import IntEnum
from typing import Annotated
from uuid import UUID
from pydantic import AwareDatetime, BaseModel, BeforeValidator, Field

class Level(IntEnum):
    LOW = 1

@dataclass
class Plain:
    amount: Decimal
    tip: None | Decimal
    due: date
    at: datetime
    grace: timedelta
    mandate: UUID
    copies: int
    level: Level

class Model(BaseModel):
    total: Decimal = Field(alias="amount", gt=0, decimal_places=2, max_digits=20)
    tip: Decimal | None
    due: date
    at: AwareDatetime
    grace: timedelta
    mandate: UUID
    copies: int
    level: Level
    fee: Annotated[Decimal, BeforeValidator(lambda text: text.rstrip("€"))] = Decimal(0)
    first: "Model | None" = None

@hf.workflow
async def plain(cx: hf.Cx, payment: Plain) -> list[str]:
    return list(map(str, vars(payment).values()))

@hf.workflow
async def model(cx: hf.Cx, payment: Model) -> list[str]:
    return list(map(str, vars(payment).values()))

hf.serve(plain, model, queue="payments")
"""
MANDATE = "67e55044-10b1-426f-9247-bb680e5fe0c8"
ROW = {
    "amount": "1.300",
    "tip": "",
    "due": "14.03.2026",
    "at": "2026-03-14 09:30+01",
    "grace": "1:30:00",
    "mandate": MANDATE,
    "copies": "1.000",
    "level": "1",
}
WORKFLOWS = ["plain", "model"]


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with running_node(tmp_path_factory.mktemp("batch")) as node:
        node.serve(node.write(PROGRAM))
        yield node


def start(node: Node, workflow: str, changes: dict[str, dict[str, str]]) -> dict[str, list[str]]:
    """Starts `ROW` with these changes under each ID, and returns the results of the rows that were not refused."""
    rows = [{"id": id, **ROW, **change} for id, change in changes.items()]
    file = node.folder / "rows.csv"
    file.write_text("\n".join([";".join(rows[0]), *(";".join(row.values()) for row in rows)]))
    options = ["--workflow", workflow, "--id-prefix", workflow, "--decimal", "comma", "--yes", "-o", "id"]
    started = node.command("batch", "start", str(file), *options)
    assert " started, " in started.stderr, started.stderr
    results = {id: node.command("run", "result", id, "--within", "60s") for id in started.stdout.split()}
    assert all(result.returncode == 0 for result in results.values()), results
    return {id.removeprefix(workflow): json.loads(result.stdout) for id, result in results.items()}


@pytest.mark.parametrize("workflow", WORKFLOWS)
def test_the_worker_gets_what_the_spreadsheet_has_meant(served: Node, workflow: str) -> None:
    results = start(served, workflow, {"a": {}, "b": {"amount": "9.007.199.254.740.993,01", "tip": "19,90"}})
    assert results["a"][:8] == [
        "1300",
        "None",
        "2026-03-14",
        "2026-03-14 09:30:00+01:00",
        "1:30:00",
        MANDATE,
        "1000",
        "1",
    ]
    assert results["b"][:2] == ["9007199254740993.01", "19.90"]


@pytest.mark.parametrize("workflow", WORKFLOWS)
def test_a_cell_that_is_no_value_of_its_field_starts_no_run(served: Node, workflow: str) -> None:
    wrong = {"amount": "NaN", "tip": "5 €", "due": "46095", "at": "", "grace": "soon", "mandate": "7", "level": "2"}
    assert start(served, workflow, {column: {column: cell} for column, cell in wrong.items()}) == {}


def test_the_constraints_of_a_model_refuse_a_row(served: Node) -> None:
    rows = {"zero": {"amount": "0"}, "fine": {"amount": "0,001"}, "large": {"amount": "1" * 19}}
    assert start(served, "model", {**rows, "naive": {"at": "2026-03-14 09:30"}}) == {}


def test_a_validator_that_reads_the_text_itself_gets_the_cell_as_it_is(served: Node) -> None:
    assert start(served, "model", {"fee": {"fee": "5€"}})["fee"][8] == "5"


def test_a_node_still_accepts_what_a_model_reads_beyond_its_declaration(served: Node) -> None:
    lenient = {**ROW, "amount": 5, "tip": None, "due": 0, "at": 0, "grace": "PT1S", "copies": "7"}
    assert served.run("model", "lenient", lenient).result()[6] == "7"


PLAIN_ROW = {**ROW, "amount": "1.250", "tip": "1", "due": "2026-03-14", "at": "2026-03-14T09:30Z", "grace": "PT1S"}


def import_row(served: Node, row: dict[str, str], *options: str) -> subprocess.CompletedProcess[str]:
    file = served.folder / f"{row['id']}.csv"
    file.write_text(f"{','.join(row)}\n{','.join(row.values())}\n")
    return served.command("batch", "start", str(file), "--workflow=model", "--yes", *options)


def test_times_that_a_model_reads_as_they_are_start_their_run(served: Node) -> None:
    row = {"id": "lenient-dates", **PLAIN_ROW, "copies": "7", "at": "1773480600", "due": "2026-03-14T00:00:00Z"}
    started = import_row(served, row, "--decimal=point")
    assert started.returncode == 0, started.stderr
    result = json.loads(served.command("run", "result", "lenient-dates", "--within", "60s").stdout)
    assert result[:4] == [row["amount"], "1", "2026-03-14", "2026-03-14 09:30:00+00:00"]


def test_a_decimal_whose_point_may_separate_thousands_is_refused_with_the_option_that_decides(served: Node) -> None:
    refused = import_row(served, {"id": "three-places", **PLAIN_ROW, "copies": "7"})
    assert refused.returncode != 0
    assert "--decimal" in refused.stderr
