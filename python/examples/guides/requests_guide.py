"""The examples of docs/workflows/requests.md: a shopping cart that answers its callers."""

from dataclasses import dataclass
from datetime import timedelta

import holdfast as hf


@dataclass
class Item:
    name: str
    cents: int


@dataclass
class Receipt:
    cents: int


ADD = hf.Request[Item, int]("add")
CHECKOUT = hf.Request[None, Receipt]("checkout")
ITEMS = hf.View[list[Item]]("items")


@hf.step
def charge(items: list[Item]) -> Receipt:
    return Receipt(sum(item.cents for item in items))


@hf.workflow
async def cart(cx: hf.Cx) -> Receipt | None:
    items = cx.folded(list[Item]) or []
    for _ in range(100):
        try:
            request = await cx.receive(ADD, CHECKOUT, timeout=timedelta(days=30))  # the oldest of both kinds
        except TimeoutError:
            return None
        if add := request.of(ADD):
            items.append(add.input)
            cx.publish(ITEMS, items)  # readers use the view, and send no request
            add.reply(len(items))
        elif not items:
            request.refuse("EMPTY", "the cart is empty")
        elif checkout := request.of(CHECKOUT):
            return checkout.reply(await cx.step(charge, items, key_name=checkout.id))
    cx.fold(items)


def check_out(client: hf.Client, user: str, order_id: str) -> str:
    try:
        receipt = client.run(f"cart-{user}").request(CHECKOUT, id=order_id, timeout=10)
    except hf.RequestRefused as refusal:
        return f"Sorry, {refusal.message}."
    except hf.RequestNotReceived:
        return "This cart is closed."
    except hf.RequestPending:
        return "We are still working on your order."
    return f"You have paid {receipt.cents} cents."


def add_to_cart(client: hf.Client, user: str, item: Item, click_id: str) -> int:
    entity = client.entity(cart, f"cart-{user}", if_ended="reject")  # the first request starts the run
    return entity.request(ADD, item, id=click_id, timeout=10)


def add_or_give_up(client: hf.Client, user: str, item: Item, click_id: str) -> int | None:
    sent = client.run(f"cart-{user}").send_request(ADD, item, id=click_id)
    try:
        return sent.result(timeout=2)
    except hf.RequestPending:
        if sent.withdraw():
            return None  # the item is not in the cart, and never will be
        return sent.result()  # the workflow has received the request in the meantime


@hf.workflow
async def birthday(cx: hf.Cx, user: str) -> int:
    return await cx.request(f"cart-{user}", ADD, Item("gift", 0), start=cart, timeout=30)
