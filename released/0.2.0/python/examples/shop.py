"""An order with a payment, an approval and a delivery. `python shop.py` is its worker.

Start `holdfast dev` in one terminal, and the worker in another. Then `python shop.py 1001` starts an order, approves it
and waits for its end. Kill the worker while it is running, and start it again.
"""

import asyncio
import sys
from dataclasses import dataclass
from datetime import timedelta

import holdfast as hf


@dataclass
class Order:
    id: str
    cents: int
    people: list[str]


@dataclass
class Receipt:
    number: str


APPROVAL = hf.Signal[bool]("approval")
STAGE = hf.View[str]("stage")

# The bank that the steps call. In a real program it is a service behind HTTP. A repeated key has no further effect.
charges: dict[str, Receipt] = {}


# The steps. They are ordinary functions, with or without `async`, and any exception retries them.


@hf.step
def fetch_order(order_id: str) -> Order:
    return Order(order_id, 4200, ["customer@example.com", "warehouse@example.com"])


@hf.step(retry=hf.Retry(max_attempts=5), timeout=timedelta(seconds=30), limit="payments")
def charge(order: Order, attempt: hf.Attempt) -> Receipt:
    if order.cents <= 0:
        raise hf.Fail("CARD_DECLINED", "the bank refuses this amount")  # not retried
    return charges.setdefault(attempt.idempotency_key, Receipt(f"receipt-{order.id}"))


@hf.step
def refund(undo: hf.Undo[Order, Receipt]) -> None:
    charges.pop(undo.key, None)  # the key finds the charge even if its answer was lost


@hf.step
async def notify(to: str) -> None:
    print(f"mail to {to}: your order has shipped")


# The workflow. It does no I/O itself, so another worker can replay it after a crash.


@hf.workflow
async def purchase(cx: hf.Cx, order_id: str) -> Receipt:
    order = await cx.step(fetch_order, order_id)
    receipt = await cx.step(charge, order, undo=refund)  # refunded if the order fails or is cancelled later
    cx.publish(STAGE, "awaiting approval")
    try:
        approved = await cx.wait(APPROVAL, ask=f"Ship order {order.id}?", timeout=timedelta(days=3))
    except TimeoutError:
        raise hf.Fail("APPROVAL_TIMEOUT", "no answer in 3 days") from None
    if not approved:
        raise hf.Fail("REJECTED", "the order was not approved")
    cx.publish(STAGE, "shipping")
    await asyncio.gather(*(cx.step(notify, to) for to in order.people))  # in parallel
    return receipt


def submit(order_id: str) -> None:
    run = hf.Client().start(purchase, f"purchase-{order_id}", order_id)  # a repeated call returns the same run
    run.signal(APPROVAL, True)
    print(f"{run.result().number}, last stage: {run.view(STAGE)}")


if __name__ == "__main__":
    if len(sys.argv) > 1:
        submit(sys.argv[1])
    else:
        hf.serve(purchase, fetch_order, charge, refund, notify, queue="purchases")  # until SIGTERM or Ctrl-C
