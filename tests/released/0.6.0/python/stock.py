"""Steps and undos with `once`, whose rows the release writes and a later one has to find.

    python stock.py begin     dies after its commits, before the cluster has learned of them
    python stock.py finish    fails unless each order has written once

The SQLite database is in the folder OUTSIDE, which is kept with the data. typescript/stock.ts has the same orders.
"""

import os
import sys
import threading
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

from office import GO, PATIENCE_S, YEARS, until
from sqlalchemy import create_engine, text
from sqlalchemy.orm import Session, sessionmaker

import holdfast as hf

IS_BEGINNING = sys.argv[1] == "begin"
QUEUE = "python-stock"
sessions = sessionmaker(create_engine(f"sqlite:///{os.environ['OUTSIDE']}/python.db"))

# For each order: the state of its row in the release, how its run ends, and what it has written by then.
ORDERS = {
    "committed": ("done", "completed", ["reserved"]),
    "from-start": ("done", "completed", ["reserved"]),
    "cancelled": ("done", "cancelled", ["reserved", "released"]),
    "waits": ("done", "failed", ["reserved", "released"]),
    "undoing": ("undone", "failed", ["reserved", "released"]),
    "rolled-back": (None, "cancelled", []),
}


@dataclass
class Order:
    """A row has a digest of this input, and the output in the same form as a journal."""

    name: str
    customer: str = "Zoë"
    price: Decimal = Decimal("10.50")


def write(session: Session, order: Order, what: str) -> None:
    session.execute(text("INSERT INTO moves VALUES (:name, :what)"), {"name": order.name, "what": what})


def reserve_in(session: Session, order: Order) -> Order:
    write(session, order, "reserved")
    if order.name == "rolled-back":
        raise hf.NotYet(YEARS)
    return Order(order.name, "written by the release" if IS_BEGINNING else "written again", 2 * order.price)


def release_in(session: Session, order: Order) -> None:
    write(session, order, "released")


def hang_in_release() -> None:
    if IS_BEGINNING:
        threading.Event().wait()


@hf.step
def reserve(order: Order) -> Order:
    reserved = hf.once(sessions, from_start=order.name == "from-start")(reserve_in)(order)
    if order.name not in ("waits", "undoing"):
        hang_in_release()
    return reserved


@hf.step
def release(undo: hf.Undo[Order, Order]) -> None:
    hf.once(sessions)(release_in)(undo.input)
    hang_in_release()


@hf.workflow(name="stock-in-python")
async def place(cx: hf.Cx, order: Order) -> Order:
    reserved = await cx.step(reserve, order, undo=release)
    if order.name == "waits":
        await cx.wait(GO, ask="Is it paid?")
    if order.name in ("waits", "undoing"):
        raise hf.Fail("NOT_PAID")
    return reserved


client = hf.Client()
runs = {name: client.run(f"stock-in-python-{name}", place) for name in ORDERS}


def expect(actual: object, expected: object) -> None:
    assert actual == expected, f"{actual!r} is not {expected!r}"


def select(query: str, **values: str) -> list[Any]:
    with sessions() as session:
        return list(session.scalars(text(query), values))


def states_of(name: str) -> list[str]:
    return select("SELECT state FROM holdfast_steps WHERE run_id = :id", id=runs[name].id)


def begin() -> None:
    with sessions.begin() as session:
        session.execute(text(hf.STEPS_TABLE_SQL))
        session.execute(text("CREATE TABLE moves (name text, what text)"))
    with hf.Worker(place, reserve, release, queue=QUEUE, name=QUEUE):
        for name, (state, _, _) in ORDERS.items():
            client.start(place, runs[name].id, Order(name))
            until(f"the row of {name}", lambda name=name, state=state: states_of(name) == ([state] if state else []))
        until("the question", lambda: client.waits(runs["waits"].id))
        until("the rollback", lambda: "polling" in str(runs["rolled-back"].describe()))
        os._exit(0)


def finish() -> None:
    for name in ["cancelled", "rolled-back"]:
        runs[name].cancel("no worker has continued it yet")
    runs["waits"].signal(GO, True)
    with client, hf.Worker(place, reserve, release, queue=QUEUE, name=QUEUE):
        for name, (_, status, moves) in ORDERS.items():
            until(f"the status {status} of {name}", lambda name=name, status=status: runs[name].status() == status)
            expect(select("SELECT what FROM moves WHERE name = :name ORDER BY rowid", name=name), moves)
            expect(states_of(name), ["done" if status == "completed" else "undone"])
            if status == "completed":
                expect(repr(runs[name].result()), repr(Order(name, "written by the release", Decimal("21.00"))))


if IS_BEGINNING:
    begin()
else:
    finish()
