"""Prints the processor time that the Python package needs to write a value, beside the encoding without checks.

PYTHONPATH=python "$(scripts/tools/venv lint-python)/bin/python" scripts/python/value_costs.py
"""

import time
import timeit
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from functools import partial
from typing import Any

import pydantic

from holdfast import _values

CALLS = 500
REPEATS = 9


@dataclass
class Line:
    sku: str
    price: Decimal


@dataclass
class Order:
    id: str
    placed: datetime
    lines: list[Line]


@dataclass
class CheckedOrder(Order):
    def __post_init__(self) -> None:
        assert self.lines


class LineModel(pydantic.BaseModel):
    sku: str
    price: Decimal


class OrderModel(pydantic.BaseModel):
    id: str
    placed: datetime
    lines: list[LineModel]


def microseconds(call: Callable[[], object]) -> float:
    return min(timeit.repeat(call, number=CALLS, repeat=REPEATS, timer=time.process_time)) / CALLS * 1e6


def main() -> None:
    placed = datetime(2027, 1, 8, tzinfo=UTC)
    lines = [Line("desk", Decimal("120.50"))] * 5
    models = [LineModel(sku=line.sku, price=line.price) for line in lines]
    values: dict[str, Any] = {
        "an integer": 7,
        "a dataclass with five lines": Order("7", placed, lines),
        "the same with `__post_init__`": CheckedOrder("7", placed, lines),
        "the same as a pydantic model": OrderModel(id="7", placed=placed, lines=models),
    }
    print("| Value | By its class alone | With checks |\n|---|---|---|")
    for name, value in values.items():
        without = microseconds(partial(_values.encode_as_released, value))
        checked = microseconds(partial(_values.encode, value, _values.converter_for(type(value))))
        print(f"| {name} | {without:.0f} µs | {checked:.0f} µs |")


if __name__ == "__main__":
    main()
