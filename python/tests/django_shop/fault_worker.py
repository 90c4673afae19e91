"""A worker that uses Django's connections in each way that a step can."""

import asyncio
import os
import threading

import django
from asgiref.sync import sync_to_async
from django.apps import apps
from django.db import connections, transaction

import holdfast as hf
from holdfast._step import threads

TOGETHER = 12
all_have_threads = threading.Barrier(TOGETHER, timeout=30)
TWICE = hf.Retry(max_attempts=2, delay=0.01)


def backend_of(alias: str) -> int:
    with transaction.atomic(alias), connections[alias].cursor() as cursor:
        return cursor.execute("select pg_backend_pid()").fetchone()[0]


@hf.step(retry=TWICE)
def in_def(alias: str) -> int:
    """Outside of a transaction, Django itself never replaces a dropped connection."""
    return apps.get_model("orders.Order").objects.using(alias).count()


@hf.step(retry=TWICE)
async def in_async_orm(alias: str) -> int:
    return await apps.get_model("orders.Order").objects.using(alias).acount()


@hf.step(retry=TWICE)
async def in_thread(alias: str) -> int:
    return await asyncio.to_thread(backend_of, alias)


@hf.step
def in_undo(undo: hf.Undo[str, int]) -> None:
    backend_of(undo.input)


@hf.step
def nothing(alias: str) -> int:
    return 0


@hf.step
def beside_others(alias: str) -> int:
    all_have_threads.wait()
    return backend_of(alias)


@hf.step(retry=TWICE)
async def iterate(alias: str) -> int:
    """The cursor is in the database, so it needs its connection over several calls."""
    orders = apps.get_model("orders.Order").objects.using(alias)
    count = 0
    async for _ in orders.aiterator(chunk_size=1):
        count += 1
        await sync_to_async(backend_of)(alias)
    return count


@hf.workflow
async def query(cx: hf.Cx, plan: tuple[str, str, int]) -> list[int]:
    way, alias, times = plan
    if way == "in_closure":
        return [await cx.run("query", lambda: backend_of(alias), retry=TWICE)]
    if way == "in_undo":
        mark = await cx.mark()
        await cx.step(nothing, alias, undo=in_undo)
        await cx.undo_to(mark)
        return []
    return await asyncio.gather(*(cx.step(STEPS[way], alias) for _ in range(times)))


STEPS = {step.name: step for step in (in_def, in_async_orm, in_thread, beside_others, iterate)}

if __name__ == "__main__":
    django.setup()
    threads._IDLE_THREAD_ENDS_S = int(os.environ.get("IDLE_S", "3600"))
    hf.serve(query, in_undo, nothing, *STEPS.values(), queue="faults")
