"""The workflows with DBOS, for the database in DATABASE_URL."""

import asyncio
import os

from dbos import DBOS, SetWorkflowID

from ..loads import Kind
from .callers import Runs, given_load, print_measurement
from .orders import Order, new_order, total_cents


@DBOS.step()
async def noop(number: int) -> int:
    return number


@DBOS.workflow()
async def steps(count: int) -> int:
    return sum([await noop(number) for number in range(count)])


@DBOS.step()
async def fetch_order(number: int) -> Order:
    return new_order(number)


@DBOS.workflow()
async def orders(count: int) -> int:
    return sum([total_cents(await fetch_order(number)) for number in range(count)])


async def main() -> None:
    load = given_load()
    workflow = orders if load.kind is Kind.ORDERS else steps

    async def execute(id: str, count: int) -> int:
        with SetWorkflowID(id):
            output: int = await workflow(count)
        return output

    await print_measurement(Runs(load, execute))


if __name__ == "__main__":
    url = os.environ["DATABASE_URL"]
    DBOS(config={"name": "bench", "system_database_url": url, "log_level": "WARNING", "enable_otlp": False})
    DBOS.launch()
    try:
        asyncio.run(main())
    finally:
        DBOS.destroy()
