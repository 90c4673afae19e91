"""The code of docs/workflows/scale-workers.md: a worker with a capacity, and steps that may move."""

import asyncio

import holdfast as hf


@hf.step
def render(page: int) -> str:
    return f"page-{page}.png"  # in a real program, this needs a second and 200 MB


@hf.workflow
async def book(cx: hf.Cx, pages: int) -> list[str]:
    return await asyncio.gather(*(cx.step(render, page, movable=True) for page in range(pages)))


def main() -> None:
    hf.serve(book, render, queue="books", capacity=8)
