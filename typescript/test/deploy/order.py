"""A worker whose workflow `order` requests the same operations as that of `order.ts`."""

import asyncio
import sys
from dataclasses import dataclass
from datetime import timedelta

import holdfast as hf

GO = hf.Signal[None]("go")


@dataclass
class Payment:
    """Its fields have another order than in TypeScript."""

    note: str
    cents: int
    id: str


@hf.step
def pack(item: str) -> str:
    return f"{item} packed in Python"


@hf.step
def charge(payment: Payment) -> str:
    return f"{payment.cents} in Python"


@hf.step
def refund(_: hf.Undo[Payment, str]) -> None:
    pass


@hf.step
def ship() -> str:
    return "shipped in Python"


@hf.workflow
async def label(_: hf.Cx, text: str) -> str:
    return text.upper()


@hf.workflow
async def order(cx: hf.Cx) -> list[str]:
    receipt = await cx.step(charge, Payment("für Zoë ☃", 4200, str(cx.uuid())), undo=refund)
    packed = await asyncio.gather(cx.step(pack, "desk"), cx.step(pack, "lamp"))
    mapped = await cx.map(pack, ["chair"])
    if cx.patched("pause"):
        await cx.sleep(0.01)
    text = await cx.child(label, "fragile")
    await cx.wait(GO, timeout=timedelta(days=1))
    return [receipt, *packed, *mapped, text, await cx.step(ship)]


if __name__ == "__main__":
    hf.serve(sys.modules[__name__], queue="orders")
