"""The worker in Python that languages.test.ts runs beside those in TypeScript and in Rust."""

from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from decimal import Decimal

import holdfast as hf


@dataclass
class Entry:
    id: int
    at: datetime
    amount: Decimal
    rate: float
    note: str | None
    seen: list[str]


@dataclass
class Bundle:
    tags: set[str]
    counts: dict[str, int]
    data: bytes


# A worker in TypeScript has the code of these.
BOOK_ELSEWHERE = hf.Step[Entry, Entry]("book-in-typescript")
BOOKING_ELSEWHERE = hf.Workflow[Entry, Entry]("booking-in-typescript")


@hf.step(name="book-in-python")
def book(entry: Entry) -> Entry:
    if entry.amount < 0:
        raise hf.Fail("NEGATIVE", "refused in Python")
    later = entry.at + timedelta(days=1)
    return replace(entry, id=entry.id + 1, at=later, amount=entry.amount + 1, seen=[*entry.seen, "Python"])


@hf.step(name="pack-in-python")
def pack(data: bytes) -> Bundle:
    return Bundle({"a", "b"}, {"large": 2**64}, data[::-1])


@hf.workflow(name="booking-in-python")
async def booking(cx: hf.Cx, entry: Entry) -> Entry:
    return await cx.step(book, entry)


@hf.workflow(name="tour-from-python")
async def tour(cx: hf.Cx, entry: Entry) -> Entry:
    entry = await cx.step(BOOK_ELSEWHERE, entry, queue="typescript")
    return await cx.child(BOOKING_ELSEWHERE, entry)


if __name__ == "__main__":
    hf.serve(book, pack, booking, tour, queue="python")
