"""A stock that a step counts down and its undo counts up. typescript/test/databases/stock-worker.js does the same.

A test causes a fault by writing it to the file SKU.POINT. It happens once, when the code reaches this point.
"""

import os
import signal
import sys
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import Path

import holdfast as hf

LIBRARY, SQLITE, NAME = os.environ["LIBRARY"], os.environ["SQLITE"], os.environ["NAME"]
OPTIONS = {"idle_timeout": 3, "from_start": "FROM_START" in os.environ}


@dataclass
class Receipt:
    price: Decimal
    at: datetime


def reach(sku, point):
    """Returns a fault that the caller has to cause."""
    file = Path(os.environ["FOLDER"], f"{sku}.{point}")
    fault = file.read_text() if file.exists() else ""
    file.unlink(missing_ok=True)
    if fault in ("SIGKILL", "SIGSTOP"):
        os.killpg(0, signal.Signals[fault])
    elif fault == "fail":
        raise hf.Fail("SOLD_OUT")
    elif fault == "error":
        raise ConnectionError(point)
    else:
        return fault


def statements(sku, step, change):
    yield f"UPDATE stock SET count = count + {change} WHERE sku = '{sku}'"
    if sql := reach(sku, f"in-{step}"):
        yield sql


def receipt(sku):
    return object() if reach(sku, "output") else Receipt(Decimal("19.90"), datetime.now(UTC))


if LIBRARY == "django":
    import django
    from django.conf import settings
    from django.db import connection

    engine = f"django.db.backends.{'sqlite3' if SQLITE else 'postgresql'}"
    settings.configure(DATABASES={"default": {"ENGINE": engine, "NAME": SQLITE or os.environ["PGDATABASE"]}})
    django.setup()
    database = "default"

    def execute(all):
        with connection.cursor() as cursor:
            for sql in all:
                cursor.execute(sql)

    @hf.step
    @hf.once(database, **OPTIONS)
    def take(sku: str) -> Receipt:
        execute(statements(sku, "take", -1))
        return receipt(sku)

    @hf.step
    @hf.once(database, **OPTIONS)
    def give(undo: hf.Undo[str, Receipt]) -> None:
        execute(statements(undo.input, "give", 1))

else:
    from sqlalchemy import create_engine, text
    from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
    from sqlalchemy.orm import sessionmaker

    url = f"sqlite:///{SQLITE}" if SQLITE else "postgresql+psycopg://"
    database = sessionmaker(create_engine(url))

    def execute(all):
        with database.begin() as session:
            execute_in(session, all)

    def execute_in(session, all):
        for sql in all:
            session.commit() if sql == "session.commit" else session.execute(text(sql))


if LIBRARY == "sqlalchemy":

    @hf.step
    @hf.once(database, **OPTIONS)
    def take(session, sku: str) -> Receipt:
        execute_in(session, statements(sku, "take", -1))
        return receipt(sku)

    @hf.step
    @hf.once(database, **OPTIONS)
    def give(session, undo: hf.Undo[str, Receipt]) -> None:
        execute_in(session, statements(undo.input, "give", 1))

elif LIBRARY == "sqlalchemy_async":
    sessions = async_sessionmaker(create_async_engine(url.replace("sqlite:", "sqlite+aiosqlite:")))

    @hf.step
    @hf.once(sessions, **OPTIONS)
    async def take(session, sku: str) -> Receipt:
        await session.run_sync(execute_in, statements(sku, "take", -1))
        return receipt(sku)

    @hf.step
    @hf.once(sessions, **OPTIONS)
    async def give(session, undo: hf.Undo[str, Receipt]) -> None:
        await session.run_sync(execute_in, statements(undo.input, "give", 1))


@hf.step
def plain(sku: str) -> Receipt:
    execute(statements(sku, "plain", -1))
    return receipt(sku)


@contextmanager
def around(attempt):
    sku = attempt.inputs.get("sku") or attempt.inputs["undo"].input
    reach(sku, f"before-{attempt.step}")
    yield
    reach(sku, f"after-{attempt.step}")


@hf.workflow(name=NAME)
async def order(cx: hf.Cx, order: dict) -> Receipt:
    taken = await cx.step(plain if order.get("plain") else take, order["sku"], undo=give)
    if order.get("returned"):
        raise hf.Fail("RETURNED")
    return taken


if sys.argv[1:]:
    hf.prune_steps(database, hf.Client(), backups_kept=timedelta(days=int(sys.argv[1])))
else:
    hf.serve(order, take, give, plain, queue=NAME, around_attempt=around, if_stuck="go_on")
