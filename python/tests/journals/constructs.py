"""A workflow for each construct of asyncio, and for each value that release 0.2.0 wrote in another way.

They use only what that release has, because it has recorded some of their journals.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from datetime import datetime
from decimal import Decimal
from typing import Any
from zoneinfo import ZoneInfo

import pydantic

import holdfast as hf

SHORT_S = 0.05
LONG_S = 600


@hf.step
def note(value: Any) -> Any:
    return value


async def stamp(cx: hf.Cx, name: str) -> None:
    """A replay that takes another time from the journal passes another input."""
    await cx.step(note, f"{name} at {cx.now()}")


async def wait_for(cx: hf.Cx) -> None:
    await asyncio.wait_for(cx.step(note, 1), LONG_S)
    await stamp(cx, "in time")
    with suppress(TimeoutError):
        await asyncio.wait_for(cx.wait("never"), SHORT_S)
    await stamp(cx, "too late")
    await asyncio.gather(asyncio.wait_for(cx.step(note, "limited"), LONG_S), cx.step(note, "beside it"))
    await asyncio.wait_for(asyncio.wait_for(stamp(cx, "nested"), LONG_S), LONG_S)


async def timeout(cx: hf.Cx) -> None:
    with suppress(TimeoutError):
        async with asyncio.timeout(LONG_S) as limit:
            await stamp(cx, "within")
            limit.reschedule(asyncio.get_running_loop().time() + SHORT_S)
            await cx.wait("never")
    await stamp(cx, "after")


async def sleep(cx: hf.Cx) -> None:
    await asyncio.gather(asyncio.sleep(0), asyncio.sleep(SHORT_S), stamp(cx, "beside"))
    await stamp(cx, "after")


async def task_group(cx: hf.Cx) -> None:
    async def fail() -> None:
        await stamp(cx, "failing")
        raise hf.Fail("NO")

    with suppress(ExceptionGroup):
        async with asyncio.TaskGroup() as group:
            for coroutine in (cx.wait("never"), fail(), cx.sleep(LONG_S)):
                group.create_task(coroutine)
    await stamp(cx, "after")


async def wait(cx: hf.Cx) -> None:
    tasks = [asyncio.create_task(one) for one in (cx.wait("never"), stamp(cx, "first"))]
    await asyncio.wait(tasks, timeout=LONG_S, return_when=asyncio.FIRST_COMPLETED)
    await asyncio.wait(tasks, timeout=SHORT_S)
    tasks[0].cancel()
    await stamp(cx, "after")


async def as_completed(cx: hf.Cx) -> None:
    for next_one in asyncio.as_completed([cx.step(note, number) for number in range(3)], timeout=LONG_S):
        await stamp(cx, str(await next_one))


async def shield(cx: hf.Cx) -> None:
    task = asyncio.create_task(cx.sleep(SHORT_S * 4))
    with suppress(TimeoutError):
        await asyncio.wait_for(asyncio.shield(task), SHORT_S)
    await task
    await stamp(cx, "after")


async def queue(cx: hf.Cx) -> None:
    items = asyncio.Queue[int](1)

    async def produce() -> None:
        for number in range(3):
            await items.put(await cx.step(note, number))

    async def consume() -> None:
        for _ in range(3):
            await stamp(cx, str(await asyncio.wait_for(items.get(), LONG_S)))

    await asyncio.gather(produce(), consume())


async def locks(cx: hf.Cx) -> None:
    lock, two_at_once, condition = asyncio.Lock(), asyncio.Semaphore(2), asyncio.Condition()
    opened, barrier = asyncio.Event(), asyncio.Barrier(3)

    async def member(name: str) -> None:
        await opened.wait()
        async with two_at_once, lock:
            await stamp(cx, f"{name} has the lock")
        await barrier.wait()
        await stamp(cx, f"{name} has passed")
        async with condition:
            condition.notify_all()

    async def observe() -> None:
        async with condition:
            opened.set()
            await condition.wait()
        await stamp(cx, "notified")

    await asyncio.gather(*map(member, "abc"), observe())


class Patch(pydantic.BaseModel):
    name: str | None = None
    cents: int = pydantic.Field(default=0, exclude=True)


@hf.step
def apply(patch: Patch) -> None: ...


@hf.step
def book(amount: Decimal, attempt: hf.Attempt) -> None: ...


@hf.step
def plan(time: datetime) -> None: ...


@hf.workflow
async def values(cx: hf.Cx, amount: Decimal) -> None:
    """Its input is the number 19.90."""
    await cx.step(book, amount)
    await cx.step(apply, Patch())
    await cx.step(plan, datetime(2027, 3, 27, 9, tzinfo=ZoneInfo("Europe/Berlin")))
    await cx.step(apply, Patch(name="refused today", cents=500))


FUNCTIONS: list[Callable[[hf.Cx], Awaitable[None]]] = [
    *(wait_for, timeout, sleep, task_group, wait, as_completed, shield, queue, locks)
]
CONSTRUCTS = [hf.Workflow[None, None](function.__name__, function) for function in FUNCTIONS]
STEPS = [note, apply, book, plan]

if __name__ == "__main__":
    hf.serve(values, *CONSTRUCTS, *STEPS, queue="constructs")
