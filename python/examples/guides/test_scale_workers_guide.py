"""Tests of `scale_workers_guide.py`, and of what docs/workflows/scale-workers.md says."""

import threading
import time
from typing import Any

import pytest

import holdfast as hf
import scale_workers_guide as guide
from holdfast.testing import Cluster


def test_a_book_with_more_pages_than_places_is_rendered(holdfast: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(hf, "serve", holdfast.serve)
    guide.main()
    assert holdfast.start(guide.book, "book-1", 20).result() == [f"page-{page}.png" for page in range(20)]


def test_movable_steps_use_the_places_of_all_workers(holdfast: Cluster) -> None:
    together = threading.Barrier(4)

    @hf.step
    def render(page: int) -> str:
        together.wait(30)
        return str(page)

    for _ in range(2):
        holdfast.serve(guide.book, render, capacity=2)
    assert len(holdfast.start(guide.book, "book-1", 8).result()) == 8


def test_steps_items_and_functions_of_all_runs_share_the_capacity(holdfast: Cluster) -> None:
    connections = threading.Semaphore(2)

    def use_connection(_: int) -> bool:
        if not connections.acquire(blocking=False):
            return False
        time.sleep(0.01)
        connections.release()
        return True

    query = hf.step(use_connection)

    @hf.workflow
    async def report(cx: hf.Cx) -> list[bool]:
        return [await cx.step(query, 0), await cx.run("inline", use_connection, 0), *await cx.map(query, range(6))]

    holdfast.serve(report, query, capacity=2)
    runs = [holdfast.start(report, f"report-{number}") for number in range(4)]
    assert [run.result() for run in runs] == [[True] * 8] * 4


@pytest.mark.parametrize("capacity", [0, -1, "8", 2.5])
def test_a_wrong_capacity_is_named(holdfast: Cluster, capacity: Any) -> None:
    with pytest.raises(ValueError, match=f"capacity is {capacity!r}"):
        holdfast.serve(guide.book, guide.render, capacity=capacity)
