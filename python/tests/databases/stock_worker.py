"""A stock that a step counts down and its undo counts up. typescript/test/databases/stock-worker.js does the same.

A SKU begins with the set-up of the library that its steps use. A test causes a fault by writing it to the file
SKU.POINT. It happens once, when the code reaches this point.
"""

import asyncio
import os
import signal
import sys
import time
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from functools import wraps
from pathlib import Path

import holdfast as hf

LIBRARY, SQLITE, NAME, FOLDER = (os.environ[name] for name in ("LIBRARY", "SQLITE", "NAME", "FOLDER"))
OTHER = f"{FOLDER}/{NAME}-other.db"


@dataclass
class Receipt:
    count: int
    price: Decimal
    at: datetime


def refuse():
    raise ConnectionError("the mail server is down")


if LIBRARY == "django":
    import django
    from django.conf import settings
    from django.db import connections, transaction

    plain = {"ENGINE": "django.db.backends.sqlite3", "NAME": SQLITE}
    if not SQLITE:
        plain = {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}
    settings.configure(
        DATABASES={
            "default": plain,
            "manual": plain | {"AUTOCOMMIT": False},
            "serializable": plain | {"OPTIONS": {"isolation_level": 4}},
            "other": {"ENGINE": "django.db.backends.sqlite3", "NAME": OTHER},
            "without_driver": {"ENGINE": "django.db.backends.mysql"},
        }
    )
    django.setup()
    databases = {alias: alias for alias in connections}
    sleep = time.sleep

    def of_program(send, *statement):
        return send(*statement)

    def execute(alias, sql):
        if sql == "callback":
            return transaction.on_commit(refuse)
        if sql == "wrapper":
            return connections["other"].execute_wrappers.append(of_program)
        with connections["other" if "audit" in sql else alias].cursor() as cursor:
            cursor.execute(sql)

    def without_once(work):
        work("default")

else:
    from sqlalchemy import Column, Integer, MetaData, StaticPool, Table, create_engine, event, text
    from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
    from sqlalchemy.orm import sessionmaker
    from sqlalchemy.util import await_only, greenlet_spawn

    IS_ASYNC = LIBRARY == "sqlalchemy_async"
    create, sessions = (create_async_engine, async_sessionmaker) if IS_ASYNC else (create_engine, sessionmaker)
    sqlite = "sqlite+aiosqlite" if IS_ASYNC else "sqlite"
    url = f"{sqlite}:///{SQLITE}" if SQLITE else "postgresql+psycopg://"
    audit = Table("audit", MetaData(), Column("line", Integer))
    binds = {audit: create(f"{sqlite}:///{OTHER}")}
    manual = create(url, isolation_level="AUTOCOMMIT")
    event.listen(getattr(manual, "sync_engine", manual), "begin", lambda began: began.exec_driver_sql("BEGIN"))
    databases = {
        "default": sessions(create(url, pool_size=10), binds=binds),
        "unbound": sessions(binds=binds),
        "single": sessions(create(url, poolclass=StaticPool)),
        "autocommit": sessions(create(url, isolation_level="AUTOCOMMIT")),
        "manual": sessions(manual),
        "serializable": sessions(create(url).execution_options(isolation_level="SERIALIZABLE")),
    }

    def sleep(seconds):
        await_only(asyncio.sleep(seconds)) if IS_ASYNC else time.sleep(seconds)

    def execute(session, sql):
        if sql == "session.commit":
            session.commit()
        elif sql == "callback":
            event.listen(session, "after_commit", lambda _: refuse())
        else:
            session.execute(
                text(sql), bind_arguments={"bind": session.get_bind(clause=audit)} if "audit" in sql else {}
            )

    def without_once(work):
        session = databases["default"]()
        with getattr(session, "sync_session", session) as session, session.begin():
            work(session)


def reach(sku, point):
    """Returns a fault that the caller has to cause."""
    file = Path(FOLDER, f"{sku}.{point}")
    fault = file.read_text() if file.exists() else ""
    file.unlink(missing_ok=True)
    if fault == "SIGSTOP":
        os.killpg(0, signal.SIGSTOP)
    elif fault == "hang":
        sleep(3600)
    elif fault == "fail":
        raise hf.Fail("SOLD_OUT")
    elif fault == "error":
        raise ConnectionError(point)
    else:
        return fault


def count(handle, sku, step, change):
    if Path(FOLDER, f"{sku}-serializable").exists():
        handle.connection(execution_options={"isolation_level": "SERIALIZABLE"})
    execute(handle, f"UPDATE stock SET count = count + {change} WHERE sku = '{sku}'")
    if sql := reach(sku, f"in-{step}"):
        execute(handle, sql)
    return object() if reach(sku, "output") else Receipt(-change, Decimal("19.90"), datetime.now(UTC))


def count_once(sku, step, change):
    database = databases.get(sku.partition("-")[0], databases["default"])
    from_start = Path(FOLDER, f"{sku}-from-start").exists()
    once = hf.once(database, from_start=from_start, idle_timeout=1 if sku.startswith("impatient") else 30)

    def in_django() -> Receipt:
        return count(database, sku, step, change)

    def in_session(session) -> Receipt:
        return count(session, sku, step, change)

    async def in_async_session(session) -> Receipt:
        return await session.run_sync(in_session)

    reach(sku, f"before-{step}")
    if LIBRARY == "sqlalchemy_async":
        receipt = await_only(once(in_async_session)())
    else:
        receipt = once(in_django if LIBRARY == "django" else in_session)()
    if LIBRARY == "django" and (wrappers := connections["other"].execute_wrappers):
        print("wrappers:", [wrapper.__name__ for wrapper in wrappers], flush=True)
        wrappers.clear()
    reach(sku, f"after-{step}")
    return receipt


def step(function):
    """With an async session, the same code runs in an async step."""
    return hf.step(in_greenlet(function) if LIBRARY == "sqlalchemy_async" else function)


def in_greenlet(function):
    @wraps(function)
    async def call(*args, **kwargs):
        return await greenlet_spawn(function, *args, **kwargs)

    return call


@step
def take(sku: str) -> Receipt:
    try:
        return count_once(sku, "take", -1)
    except hf.Fail:
        if not sku.startswith("catching"):
            raise
        return Receipt(1, Decimal(0), datetime.now(UTC))


@step
def give(undo: hf.Undo[str, Receipt]) -> None:
    count_once(undo.input, "give", undo.output.count if undo.output else 100)


@step
def add_one(undo: hf.Undo[str, None]) -> None:
    count_once(undo.input, "give", 1)


@step
def plain(sku: str) -> Receipt:
    without_once(lambda handle: reach(sku, "before-plain") or count(handle, sku, "plain", -1))
    reach(sku, "after-plain")
    return Receipt(1, Decimal(0), datetime.now(UTC))


@hf.workflow(name=NAME)
async def order(cx: hf.Cx, order: dict) -> Receipt | None:
    sku, taken = order["sku"], None
    if order.get("added"):
        await cx.add_undo(add_one, sku)
    elif "keys" in order:
        for key in order["keys"]:
            await cx.run(f"loop-{sku}", lambda: take.function(sku), **({"key_name": key} if key else {}))
    else:
        retry = hf.Retry(delay=0.02, factor=1)
        taken = await cx.step(plain if order.get("plain") else take, sku, undo=give, retry=retry)
    if order.get("waits"):
        await cx.sleep(3600)
    if order.get("returned"):
        raise hf.Fail("RETURNED")
    return taken


if sys.argv[1:]:
    database = sessionmaker(create_engine(url.replace("+aiosqlite", ""))) if LIBRARY != "django" else "manual"
    hf.prune_steps(database, hf.Client(), backups_kept=timedelta(days=int(sys.argv[1])))
else:
    hf.serve(order, take, give, add_one, plain, queue=NAME, if_stuck="go_on")
