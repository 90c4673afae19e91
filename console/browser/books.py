"""A worker whose steps never end. Its argument is its capacity, if it has one."""

import asyncio
import sys

import holdfast as hf


@hf.step
async def render(page: int) -> int:
    await asyncio.Event().wait()
    return page


@hf.workflow
async def book(cx: hf.Cx, pages: int) -> None:
    await asyncio.gather(*(cx.step(render, page) for page in range(pages)))


if __name__ == "__main__":
    capacity = int(sys.argv[1]) if len(sys.argv) > 1 else None
    hf.serve(book, render, queue="books", slots=2, capacity=capacity)
