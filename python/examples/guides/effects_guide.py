"""The examples of docs/workflows/effects.md: idempotency keys, probes, steps that run at most once, and undos."""

import asyncio
from dataclasses import dataclass

import holdfast as hf


class Service:
    """Stands for a service behind HTTP. A call with a key that it knows has no further effect."""

    def __init__(self) -> None:
        self.effects: dict[str, str] = {}
        self.calls = 0

    def _apply(self, key: str, effect: str) -> str:
        self.calls += 1
        return self.effects.setdefault(key, effect)


class Bank(Service):
    def charge(self, cents: int, key: str) -> str:
        return self._apply(key, f"receipt for {cents} cents")

    def refund(self, key: str) -> None:
        self.effects.pop(key, None)


class Warehouse(Service):
    def reserve(self, sku: str, key: str) -> None:
        self._apply(key, sku)


class Mailer(Service):
    def send(self, text: str, key: str) -> None:
        self._apply(key, text)


class Billing:
    """Stands for a service that sends another invoice at each call, and can look one up by its reference."""

    def __init__(self) -> None:
        self.references: list[str] = []

    def send(self, cents: int, reference: str) -> str:
        self.references.append(reference)
        return f"invoice-{len(self.references)}"

    def find(self, reference: str) -> str | None:
        return f"invoice-{self.references.index(reference) + 1}" if reference in self.references else None


bank = Bank()
billing = Billing()
mailer = Mailer()
warehouse = Warehouse()
bookings: dict[str, str] = {}


@dataclass
class Order:
    address: str
    cents: int


@hf.step
def charge(cents: int, attempt: hf.Attempt) -> str:
    return bank.charge(cents, key=attempt.idempotency_key)  # returns a receipt


@hf.step
def refund(undo: hf.Undo[int, str]) -> None:  # the input type and the output type of `charge`
    bank.refund(key=undo.key)  # the key finds the charge even if its response was lost


@hf.step
def ship(address: str) -> None:
    if not address:
        raise hf.Fail("NO_ADDRESS", "the order has no address")  # not retried


@hf.workflow
async def checkout(cx: hf.Cx, order: Order) -> str:
    receipt = await cx.step(charge, order.cents, undo=refund)
    await cx.step(ship, order.address)  # if this fails, the charge is refunded
    return receipt


@hf.step
def reserve(sku: str, units: int, attempt: hf.Attempt) -> None:
    for unit in range(attempt.progress(int) or 0, units):
        warehouse.reserve(sku, key=f"{attempt.idempotency_key}/{unit}")
        attempt.heartbeat(unit + 1)  # raises if the attempt has to stop


@hf.workflow
async def restock(cx: hf.Cx, units: int) -> None:
    await cx.step(reserve, "chair", units)


@hf.step
def send_invoice(cents: int, attempt: hf.Attempt) -> str:
    return billing.send(cents, reference=attempt.idempotency_key)


@hf.step
def find_invoice(probe: hf.Probe[int]) -> hf.Found[str]:
    number = billing.find(probe.key)
    return hf.Found("absent") if number is None else hf.Found("done", number)


@hf.workflow
async def bill(cx: hf.Cx, cents: int) -> str:
    return await cx.step(send_invoice, cents, reconcile=find_invoice)


@hf.step
def transfer(cents: int) -> str:
    return f"{cents} cents sent"


@hf.workflow
async def payout(cx: hf.Cx, cents: int) -> str:
    return await cx.step(
        transfer,
        cents,
        at_most_once=True,  # if its worker dies, the run pauses, since the money may have moved
        retry=hf.Retry(max_attempts=1, then="pause"),  # the same after an error
    )


@hf.step
def apologize(undo: hf.Undo[str, None], attempt: hf.Attempt) -> None:
    mailer.send(f"Dear {undo.input}, your order is cancelled.", key=attempt.idempotency_key)


@hf.workflow
async def preorder(cx: hf.Cx, customer: str) -> None:
    await cx.add_undo(apologize, customer)
    await cx.sleep(86_400)


@hf.step
def book(part: str, attempt: hf.Attempt) -> str:
    if part == "full hotel":
        raise hf.Fail("SOLD_OUT", f"{part} cannot be booked")
    return bookings.setdefault(attempt.idempotency_key, part)


@hf.step
def cancel_booking(undo: hf.Undo[str, str]) -> None:
    bookings.pop(undo.key, None)


@hf.workflow
async def trip(cx: hf.Cx, plans: list[list[str]]) -> list[str]:
    for plan in plans:
        start = await cx.mark()
        try:
            return await asyncio.gather(*(cx.step(book, part, undo=cancel_booking) for part in plan))
        except hf.StepFailed:
            await cx.undo_to(start)  # cancels what this plan has booked
    raise hf.Fail("SOLD_OUT", "no plan can be booked as a whole")
