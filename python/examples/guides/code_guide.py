"""The code of docs/workflows/code.md: workflows, steps, retries, errors, signals and views."""

from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path

import holdfast as hf

payments: dict[str, int] = {}


def call_bank(cents: int, idempotency_key: str) -> str:
    """Stands for a request to another service."""
    payments.setdefault(idempotency_key, cents)
    return f"paid {cents}"


@dataclass
class Order:
    customer: str
    cents: int


@hf.step
def charge(order: Order, attempt: hf.Attempt) -> str:
    if order.cents > 100_000:
        raise hf.Fail("CARD_DECLINED", "the amount is too high")  # not retried
    return call_bank(order.cents, attempt.idempotency_key)  # any other exception is retried


@hf.workflow
async def checkout(cx: hf.Cx, order: Order) -> str:
    return await cx.step(charge, order)


@hf.workflow
async def quick_checkout(cx: hf.Cx, order: Order) -> str:
    retry = hf.Retry(delay=timedelta(seconds=1), max_attempts=5, then="fail")
    return await cx.step(charge, order, retry=retry, timeout=timedelta(seconds=30))


@hf.workflow
async def pay(cx: hf.Cx, order: Order) -> str:
    if order.cents == 0:
        raise hf.Fail("EMPTY_ORDER", "there is nothing to pay")  # the run fails
    try:
        return await cx.step(charge, order)
    except hf.StepFailed as failed:
        if failed.code == "CARD_DECLINED":
            return "pay by invoice"
        raise


ADDRESS = hf.Signal[str]("address")
STAGE = hf.View[str]("stage")


@hf.workflow
async def delivery(cx: hf.Cx, order: Order) -> str:
    cx.set_attribute("customer", order.customer)
    cx.publish(STAGE, "waiting for the address")
    address = await cx.wait(ADDRESS)
    cx.publish(STAGE, "shipped")
    return f"shipped to {address}"


@hf.workflow
async def file_size(cx: hf.Cx, path: str) -> int:
    return await cx.run("measure", lambda path: Path(path).stat().st_size, path)


RESIZE = hf.Step[str, int]("resize")  # another program has the code


@hf.workflow
async def thumbnail(cx: hf.Cx, photo: str) -> int:
    return await cx.step(RESIZE, photo, queue="images")


@hf.step(name="add-tax", timeout=5)
def add_tax(cents: int, percent: int) -> int:
    return cents + cents * percent // 100
