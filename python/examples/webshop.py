"""A web shop with FastAPI and SQLAlchemy, whose worker runs in the same process.

    holdfast dev &
    uvicorn webshop:app
    curl localhost:8000/orders --json '{"id": "1001", "customer": "ada", "amount": 1200.50}'
    curl localhost:8000/orders/1001/approval --json '{"by": "grace", "is_approved": true}'
    curl localhost:8000/orders/1001

Kill it at any moment and start it again: each order is started once, and booked once.
"""

import asyncio
import logging
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from datetime import timedelta
from decimal import Decimal

from fastapi import FastAPI, HTTPException
from pydantic import BaseModel, Field
from sqlalchemy import delete, select
from sqlalchemy.exc import IntegrityError, SQLAlchemyError
from sqlalchemy.ext.asyncio import AsyncSession, async_sessionmaker, create_async_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column

import holdfast as hf

APPROVAL_FROM = Decimal(1000)
OUTBOX_EVERY_S = 0.2

log = logging.getLogger("webshop")


class Order(BaseModel):
    id: str = Field(pattern=r"^[\w-]{1,64}$")
    customer: str
    amount: Decimal = Field(gt=0, decimal_places=2)


class Approval(BaseModel):
    by: str
    is_approved: bool


class Table(DeclarativeBase):
    pass


class OrderRow(Table):
    __tablename__ = "orders"
    id: Mapped[str] = mapped_column(primary_key=True)
    json: Mapped[str]


class OutboxRow(Table):
    """An order whose run may not have started yet."""

    __tablename__ = "outbox"
    order_id: Mapped[str] = mapped_column(primary_key=True)


class BookingRow(Table):
    __tablename__ = "bookings"
    number: Mapped[int] = mapped_column(primary_key=True)
    idempotency_key: Mapped[str] = mapped_column(unique=True)
    order_id: Mapped[str]
    cents: Mapped[int]


class Ledger:
    """Steps that are methods get the connection pool of the application from their object."""

    def __init__(self, sessions: async_sessionmaker[AsyncSession]) -> None:
        self._sessions = sessions

    @hf.step(timeout=30)
    async def book(self, order: Order, attempt: hf.Attempt) -> int:
        """Commits once. If the process dies after the commit, the next attempt finds the row by its key."""
        key = attempt.idempotency_key
        async with self._sessions.begin() as session:
            booking = await session.scalar(select(BookingRow).where(BookingRow.idempotency_key == key))
            if booking is None:
                booking = BookingRow(idempotency_key=key, order_id=order.id, cents=int(order.amount * 100))
                session.add(booking)
        return booking.number


APPROVAL = hf.Signal[Approval]("approval")


@hf.workflow
async def fulfil(cx: hf.Cx, order: Order) -> int:
    """Returns the number of the booking."""
    if order.amount >= APPROVAL_FROM:
        question = f"Book {order.amount} euros for {order.customer}?"
        approval = await cx.wait(APPROVAL, ask=question, timeout=timedelta(days=3))  # a timeout fails the run
        if not approval.is_approved:
            raise hf.Fail("REJECTED", f"{approval.by} has rejected the order")
    return await cx.step(Ledger.book, order)


database = create_async_engine(os.environ.get("DATABASE_URL", "sqlite+aiosqlite:///webshop.db"))
sessions = async_sessionmaker(database, expire_on_commit=False)
client = hf.AsyncClient(timeout=5)


async def start_runs_of_outbox() -> None:
    """If the process dies between a start and the deletion of its row, the next start finds the run by its ID."""
    async with sessions() as session:
        rows = await session.scalars(select(OrderRow).join(OutboxRow, OutboxRow.order_id == OrderRow.id).limit(100))
    for row in rows:
        order = Order.model_validate_json(row.json)
        await client.start(fulfil, f"order-{order.id}", order, attributes={"customer": order.customer})
        async with sessions.begin() as session:
            await session.execute(delete(OutboxRow).where(OutboxRow.order_id == order.id))


async def watch_outbox() -> None:
    while True:
        try:
            await start_runs_of_outbox()
        except (hf.ClientError, hf.HostError, SQLAlchemyError) as error:
            log.warning("the orders stay in the outbox: %s", error)
        await asyncio.sleep(OUTBOX_EVERY_S)


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    async with database.begin() as connection:
        await connection.run_sync(Table.metadata.create_all)
    async with client, hf.Worker(fulfil, Ledger(sessions), queue="webshop", client=client):
        watcher = asyncio.create_task(watch_outbox())
        yield
        watcher.cancel()
        with suppress(asyncio.CancelledError):
            await watcher
    await database.dispose()


app = FastAPI(lifespan=lifespan)


@app.post("/orders", status_code=202)
async def place_order(order: Order) -> None:
    """One transaction stores the order and the wish to start its run. So this also works while no node answers."""
    try:
        async with sessions.begin() as session:
            session.add_all([OrderRow(id=order.id, json=order.model_dump_json()), OutboxRow(order_id=order.id)])
    except IntegrityError:
        raise HTTPException(409, f"order {order.id} exists") from None


@app.post("/orders/{id}/approval", status_code=202)
async def answer(id: str, approval: Approval) -> None:
    try:
        await client.run(f"order-{id}", request="approval").signal(APPROVAL, approval)
    except hf.ClientError as error:
        raise http_error(error) from None


@app.get("/orders/{id}")
async def show_order(id: str) -> dict[str, object]:
    run = client.run(f"order-{id}", fulfil)
    try:
        status = await run.status()
        return {"status": status, "booking": await run.result() if status is hf.Status.COMPLETED else None}
    except hf.ClientError as error:
        raise http_error(error) from None


def http_error(error: hf.ClientError) -> HTTPException:
    statuses = {hf.ErrorKind.NOT_FOUND: 404, hf.ErrorKind.REFUSED: 409}
    return HTTPException(statuses.get(error.kind, 503), error.message)
