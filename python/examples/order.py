"""The order of the tutorial with its worker, as `client/examples/order.rs` has it in Rust."""

import asyncio
import sys
from dataclasses import dataclass
from datetime import timedelta

import holdfast as hf


@dataclass
class Order:
    id: str
    units: int
    cents: int
    email: str


@dataclass
class Receipt:
    charge: str


@dataclass
class Approval:
    by: str
    approved: bool


APPROVAL = hf.Signal[Approval]("approval")
STAGE = hf.View[str]("stage")


# The services that the steps call. In a real program they are behind HTTP. A repeated key has no further effect.


class CardDeclined(Exception):
    pass


class BankBusy(Exception):
    pass


class Bank:
    def __init__(self) -> None:
        self.charges: dict[str, Receipt] = {}

    def charge(self, order: Order, key: str) -> Receipt:
        if order.cents == 0:
            raise CardDeclined("the bank refuses this amount")
        return self.charges.setdefault(key, Receipt(f"charge of order {order.id}"))


bank = Bank()
reserved: dict[str, int] = {}


# The steps.


@hf.step(name="fetch-order")
def fetch(order_id: str) -> Order:
    return Order(order_id, 3, 4200, "customer@example.com")


@hf.step(name="charge-payment")
def charge(order: Order, attempt: hf.Attempt) -> Receipt:
    try:
        return bank.charge(order, attempt.idempotency_key)  # the key is the same for all attempts
    except CardDeclined as error:
        raise hf.Fail("CARD_DECLINED", str(error)) from error  # no retry
    except BankBusy as error:
        raise hf.Throttled("payments", timedelta(seconds=2)) from error  # any other exception retries the step


@hf.step(name="find-charge")
def find_charge(probe: hf.Probe[Order]) -> hf.Found[Receipt]:
    receipt = bank.charges.get(probe.key)
    return hf.Found("done", receipt) if receipt else hf.Found("absent")


@hf.step(name="refund-payment")
def refund(undo: hf.Undo[Order, Receipt]) -> None:
    bank.charges.pop(undo.key, None)


@hf.step(name="update-inventory")
def reserve(units: int, attempt: hf.Attempt) -> None:
    reserved[attempt.idempotency_key] = units


@hf.step(name="release-inventory")
def release(undo: hf.Undo[int, None]) -> None:
    reserved.pop(undo.key, None)


@hf.step
def notify(to: str) -> None:
    print(f"mail to {to}: your order has shipped")


# The workflow.


@hf.workflow(name="order", version=2)
async def process(cx: hf.Cx, order_id: str) -> Receipt:
    order = await cx.step(fetch, order_id)
    cx.publish(STAGE, "Charging")
    receipt = await cx.step(
        charge,
        order,
        retry=hf.Retry(delay=timedelta(seconds=1), max_attempts=5),
        timeout=timedelta(seconds=30),  # for each attempt
        reconcile=find_charge,  # if the worker dies, look for the charge before charging again
        undo=refund,  # runs if the order fails or is cancelled later
        limit="payments",  # a 429 slows down all orders
    )
    cx.publish(STAGE, "AwaitingApproval")
    try:
        answer = await cx.wait(APPROVAL, ask=f"Ship order {order.id}?", timeout=timedelta(days=3))
    except TimeoutError:
        raise hf.Fail("APPROVAL_TIMEOUT", "no answer in 3 days") from None
    if not answer.approved:
        raise hf.Fail("REJECTED", f"by {answer.by}")
    cx.publish(STAGE, "Shipping")
    await cx.step(reserve, order.units, undo=release)
    mails = [order.email, "warehouse@example.com"]
    await asyncio.gather(*(cx.step(notify, to) for to in mails))  # in parallel
    return receipt


if __name__ == "__main__":
    hf.serve(sys.modules[__name__], queue="orders", capacity=64)  # all workflows and steps of this module
