"""A worker for the incident of `b-on-call.spec.ts`. With the argument `bad`, one step is slow and another one fails."""

import sys
import time

import holdfast as hf

IS_BAD = "bad" in sys.argv


@hf.step
def reserve(customer: str) -> None:
    time.sleep(1.5 if IS_BAD else 0.02)


@hf.step
def charge(customer: str) -> None:
    if customer == "broke":
        raise hf.Fail("DECLINED", "the card is declined")
    if IS_BAD:
        raise hf.Fail("NO_CURRENCY", "the cart has no currency")


@hf.workflow
async def order(cx: hf.Cx, customer: str) -> None:
    await cx.step(reserve, customer)
    await cx.step(charge, customer)


@hf.step(retry=hf.Retry(delay=0.001))
def convert(row: int, attempt: hf.Attempt) -> None:
    if row in (7, 1_234):
        raise hf.Fail("NO_PRICE", f"row {row} has no price")
    if attempt.number == 1 and row % 4:
        raise ConnectionError("try again")


@hf.workflow
async def catalogue(cx: hf.Cx) -> None:
    await cx.map_settled(convert, range(2_000))


@hf.workflow
async def report(cx: hf.Cx) -> None:
    raise hf.Fail("NO_LEDGER", "the ledger is closed")


if __name__ == "__main__":
    hf.serve(order, catalogue, report, reserve, charge, convert, queue="store")
