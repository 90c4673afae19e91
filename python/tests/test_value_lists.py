"""The items of a list are converted together, with the same outcome as one by one."""

import json
import math
from collections.abc import Callable
from dataclasses import asdict, dataclass, replace
from typing import Any

import pytest

from holdfast._values import BadValue, containers, converter_for, decode, dumps, encode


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
    monkeypatch.setattr(containers, "_SEVERAL", math.inf)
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


def test_the_shared_encoder_refuses_a_cycle_and_stays_usable() -> None:
    items: list[object] = []
    items.append(items)
    with pytest.raises(ValueError, match="Circular"):
        dumps(items)
    items[0] = "é"
    assert dumps(items) == '["é"]'
