"""The value of each step in the load `orders`, for both sides."""

from dataclasses import dataclass

LINES = 20


@dataclass
class Line:
    sku: str
    title: str
    quantity: int
    cents: int


@dataclass
class Order:
    id: str
    customer: str
    paid: bool
    lines: list[Line]


def new_order(number: int) -> Order:
    lines = [
        Line(f"sku-{line}", f"Article {line} of the catalogue", quantity=number + 1, cents=100 + line)
        for line in range(LINES)
    ]
    return Order(f"order-{number}", "ada@example.com", paid=False, lines=lines)


def total_cents(order: Order) -> int:
    return sum(line.quantity * line.cents for line in order.lines)
