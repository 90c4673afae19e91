"""The items of a list are converted together, with the same outcome as one by one."""

import json
import math
from collections.abc import Callable
from dataclasses import asdict, dataclass, replace
from datetime import datetime
from decimal import Decimal
from typing import Any
from zoneinfo import ZoneInfo

import pydantic
import pytest

from holdfast._values import BadValue, compare, containers, converter_for, decode, dumps, encode, models, plain


@dataclass
class Line:
    name: str
    count: int
    price: float
    note: str | None = None


@dataclass
class Gift(Line):
    to: str = "ada"


LINE = Line("tea", 2, 1.5)
FIELDS = asdict(LINE)
LINES = converter_for(list[Line])
WITH_ATTRIBUTE = replace(LINE)
vars(WITH_ATTRIBUTE)["cache"] = 1
CHANGES: list[Any] = [{}, {"note": "x"}, {"count": True}, {"count": 2.0}, {"price": 2}, {"price": math.inf}]


def assert_same_outcome(convert: Callable[[], object], monkeypatch: pytest.MonkeyPatch) -> None:
    def outcome() -> str:
        try:
            return repr(convert())
        except BadValue as error:
            return str(error)

    together = outcome()
    for module in (compare, containers, models, plain):
        monkeypatch.setattr(module, "SEVERAL", math.inf)
    assert together == outcome()


@pytest.mark.parametrize("last", [*(replace(LINE, **one) for one in CHANGES), Gift("x", 1, 1.5), WITH_ATTRIBUTE, None])
def test_a_list_is_written_like_its_items(last: object, monkeypatch: pytest.MonkeyPatch) -> None:
    assert_same_outcome(lambda: encode([LINE] * 9 + [last], LINES), monkeypatch)


@pytest.mark.parametrize(
    "last",
    [*(FIELDS | one for one in CHANGES), FIELDS | {"to": 1}, {"name": "x", "count": 1, "price": 1.5, "to": 1}, {}, 7],
)
def test_a_list_is_read_like_its_items(last: object, monkeypatch: pytest.MonkeyPatch) -> None:
    assert_same_outcome(lambda: decode(json.dumps([FIELDS] * 9 + [last]), LINES), monkeypatch)


@pytest.mark.parametrize("last", [*CHANGES, {1: 2}, {"$unset": []}, {"price": Decimal(1)}, {"tags": {1}}, None])
def test_a_list_of_dictionaries_is_written_like_its_items(last: object, monkeypatch: pytest.MonkeyPatch) -> None:
    assert_same_outcome(lambda: encode([FIELDS] * 9 + [last], converter_for(Any)), monkeypatch)


class Row(pydantic.BaseModel, extra="allow"):
    name: str = pydantic.Field("tea", serialization_alias="title")
    price: Decimal = Decimal("1.50")
    weight: float = 1.0
    hidden: int = pydantic.Field(0, exclude=True)
    due: datetime | None = None
    token: pydantic.SecretStr | None = None
    anything: Any = None
    _cache: int


class Twin(Row):
    pass


class Table(pydantic.BaseModel):
    rows: list[Row] = []
    twins: list[Row | Twin] = []


ROW_CHANGES: list[Any] = [
    {},
    {"name": "x"},
    {"weight": math.nan},
    {"hidden": 10**5000},
    {"hidden": 1},
    {"due": datetime(2027, 1, 8, tzinfo=ZoneInfo("Europe/Berlin"))},
    {"token": pydantic.SecretStr("x")},
    {"anything": Decimal(1)},
    {"extra": (1, 2)},
    {"_cache": 1},
]


@pytest.mark.parametrize("change", ROW_CHANGES)
@pytest.mark.parametrize("field", ["rows", "twins"])
@pytest.mark.parametrize("cls", [Row, Twin])
def test_a_list_of_models_arrives_like_its_items(
    cls: Any, field: str, change: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    rows = [cls() for _ in range(9)]
    for name, value in change.items():
        setattr(rows[-1], name, value)
    table, converter = Table(**{field: rows}), converter_for(Table)

    def send() -> object:
        encoded = encode(table, converter)
        arrived = getattr(decode(encoded.text, converter), field)
        return encoded, arrived, [sorted(row.model_fields_set) for row in arrived]

    assert_same_outcome(send, monkeypatch)


def test_the_shared_encoder_refuses_a_cycle_and_stays_usable() -> None:
    items: list[object] = []
    items.append(items)
    with pytest.raises(ValueError, match="Circular"):
        dumps(items)
    items[0] = "é"
    assert dumps(items) == '["é"]'
