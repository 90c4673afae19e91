"""The workflow with Holdfast, for the cluster in HOLDFAST_ENDPOINTS."""

import asyncio

import holdfast as hf

from .callers import print_measurement


@hf.step
async def noop(number: int) -> int:
    return number


@hf.workflow
async def steps(cx: hf.Cx, count: int) -> int:
    return sum([await cx.step(noop, number) for number in range(count)])


async def main() -> None:
    async with hf.AsyncClient() as client, hf.Worker(steps, noop, queue="bench", slots=1024):

        async def execute(id: str, count: int) -> int:
            return await client.execute(steps, id, count)

        await print_measurement(execute)


if __name__ == "__main__":
    asyncio.run(main())
