"""The examples of docs/workflows/deploy.md: two versions, a change inside one version, and types that change."""

import asyncio
from dataclasses import dataclass

import holdfast as hf


@hf.step
def charge(order_id: str) -> str:
    return f"receipt-{order_id}"


@hf.step
def reserve(order_id: str) -> None:
    print(f"the items of order {order_id} are reserved")


@hf.workflow(name="order", version=1)
async def order_v1(cx: hf.Cx, order_id: str) -> str:
    return await cx.step(charge, order_id)


@hf.workflow(name="order", version=2)
async def order(cx: hf.Cx, order_id: str) -> str:
    await cx.step(reserve, order_id)
    return await cx.step(charge, order_id)


def main() -> None:
    hf.serve(order_v1, order, charge, reserve, queue="orders")


@hf.step
def check_address(reader: str) -> None:
    print(f"{reader} exists")


@hf.step
def mail(reader: str) -> None:
    print(f"mail to {reader}")


@hf.workflow
async def news(cx: hf.Cx, readers: list[str]) -> None:
    if cx.patched("check-addresses"):
        await asyncio.gather(*(cx.step(check_address, reader) for reader in readers))
    await asyncio.gather(*(cx.step(mail, reader) for reader in readers))


@dataclass
class Purchase:
    item: str
    currency: str = "EUR"  # This field is new. Purchases from before have none, and are paid in euros.


@hf.step(name="pay")
def pay_v1(item: str) -> str:
    return f"{item} paid in EUR"


@hf.step(name="pay-purchase")  # a step has no versions, so the one with another input has another name
def pay(purchase: Purchase) -> str:
    return f"{purchase.item} paid in {purchase.currency}"


@hf.workflow(name="purchase", version=1)
async def purchase_v1(cx: hf.Cx, item: str) -> str:
    return await cx.step(pay_v1, item)


@hf.workflow(name="purchase", version=2)
async def purchase_v2(cx: hf.Cx, purchase: Purchase) -> str:
    return await cx.step(pay, purchase)


if __name__ == "__main__":
    main()
