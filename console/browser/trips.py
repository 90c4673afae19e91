"""A worker for the browser tests, with what the checkouts lack: undos, a child run, a fallible wait and amounts."""

from dataclasses import dataclass
from decimal import Decimal

import holdfast as hf

CONFIRMATION = hf.Signal[bool]("confirmation")


@dataclass
class Trip:
    traveller: str
    destination: str
    amount: float
    deposit: Decimal | None = None


@hf.step
def book(what: str) -> str:
    return f"booked {what}"


@hf.step
def release(undo: hf.Undo[str, str]) -> None:
    pass


@hf.step
def inform(traveller: str) -> None:
    pass


@hf.workflow
async def hotel(cx: hf.Cx, destination: str) -> str:
    return await cx.step(book, f"a room in {destination}", undo=release)


@hf.workflow
async def trip(cx: hf.Cx, plan: Trip) -> bool:
    await cx.step(book, f"a flight to {plan.destination}", undo=release)
    await cx.child(hotel, plan.destination)
    await cx.step(inform, plan.traveller)
    try:
        return await cx.wait(CONFIRMATION, ask=f"Confirm the trip of {plan.traveller}?", fallible=True)
    except hf.WaitFailed as failure:
        raise hf.Fail(failure.code, failure.message) from None


@hf.workflow(name="hotell")
async def misspelled(cx: hf.Cx) -> None:
    """No worker serves it."""


@hf.workflow
async def detour(cx: hf.Cx) -> None:
    await cx.child(misspelled)


if __name__ == "__main__":
    hf.serve(trip, hotel, detour, book, release, inform, queue="trips")
