"""The workflows and the entity with Holdfast, for the cluster in HOLDFAST_ENDPOINTS."""

import asyncio
from dataclasses import dataclass

import holdfast as hf

from ..loads import Kind
from .callers import Counters, Runs, given_load, print_measurement
from .orders import Order, new_order, total_cents


@hf.step
async def noop(number: int) -> int:
    return number


@hf.workflow
async def steps(cx: hf.Cx, count: int) -> int:
    return sum([await cx.step(noop, number) for number in range(count)])


@hf.step
async def fetch_order(number: int) -> Order:
    return new_order(number)


@hf.workflow
async def orders(cx: hf.Cx, count: int) -> int:
    return sum([total_cents(await cx.step(fetch_order, number)) for number in range(count)])


@hf.entity
@dataclass
class Counter:
    sum: int = 0

    @hf.handler
    async def add(self, cx: hf.Cx, amount: int) -> int:
        self.sum += amount
        return self.sum


async def main() -> None:
    load = given_load()
    workflow = orders if load.kind is Kind.ORDERS else steps
    worker = hf.Worker(steps, noop, orders, fetch_order, Counter, queue="bench", slots=1024)
    async with hf.AsyncClient() as client, worker:

        async def execute(id: str, count: int) -> int:
            return await client.execute(workflow, id, count)

        async def add(id: str) -> int:
            return await client.entity(Counter, id).request(Counter.add, 1)

        await print_measurement(Counters(load, add) if load.kind is Kind.COUNTER else Runs(load, execute))


if __name__ == "__main__":
    asyncio.run(main())
