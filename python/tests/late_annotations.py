"""Code whose annotations are strings, and that imports some of their names only for type checkers."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, NotRequired, TypedDict

from holdfast import step, workflow

if TYPE_CHECKING:
    from decimal import Decimal

    from holdfast import Attempt, Cx


class Address(TypedDict):
    city: str
    floor: NotRequired[int]


@step
def describe(parcel: Parcel, attempt: Attempt) -> str:
    return f"{parcel.grams} g in attempt {attempt.number}"


@dataclass
class Parcel:
    grams: int


@workflow
async def ship(cx: Cx) -> str:
    return await cx.step(describe, Parcel(500))


@dataclass
class Invoice:
    amount: Decimal


@workflow
async def bill(cx: Cx, invoice: Invoice) -> None: ...
