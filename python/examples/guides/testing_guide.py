"""The workflow that docs/workflows/test.md tests. It writes the same journals as `client/examples/testing`."""

from datetime import timedelta

import holdfast as hf

COLLECTED = hf.Signal[str]("collected")
charges: set[str] = set()  # stands for a bank that charges once for each idempotency key


@hf.step
def charge(cents: int, attempt: hf.Attempt) -> str:
    charges.add(attempt.idempotency_key)
    return f"receipt {len(charges)}"


@hf.step
def remind(receipt: str) -> None:
    print(f"please collect your parcel ({receipt})")


@hf.workflow
async def order(cx: hf.Cx, cents: int) -> str:
    receipt = await cx.step(charge, cents)
    try:
        customer = await cx.wait(COLLECTED, timeout=timedelta(days=3))
    except TimeoutError:
        await cx.step(remind, receipt)
        return f"{receipt}, reminded"
    return f"{receipt}, collected by {customer}"
