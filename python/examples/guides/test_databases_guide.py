"""Tests of docs/workflows/databases.md, with SQLite."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from sqlalchemy import create_engine, text

import databases_guide as guide
import holdfast as hf
from holdfast.testing import Cluster, crash_everywhere


@pytest.fixture(autouse=True)
def database(tmp_path: Path) -> Iterator[None]:
    engine = create_engine(f"sqlite:///{tmp_path}/shop.db")
    guide.sessions.configure(bind=engine)
    guide.Table.metadata.create_all(engine)
    with guide.sessions.begin() as session:
        session.add_all([guide.Stock(sku="tea", count=5), guide.Stock(sku="milk", count=0)])
    yield
    engine.dispose()


def tea() -> int:
    with guide.sessions() as session:
        return session.get_one(guide.Stock, "tea").count


def test_a_failed_order_leaves_the_stock_as_it_was_whenever_its_worker_dies() -> None:
    def scenario(holdfast: Cluster) -> None:
        with guide.sessions.begin() as session:
            session.execute(text("DELETE FROM holdfast_steps"))
        holdfast.serve(guide)
        with pytest.raises(hf.RunFailed, match="SOLD_OUT"):
            holdfast.start(guide.reserve_all, "order-1", ["tea", "milk"]).result()
        assert tea() == 5

    crash_everywhere(scenario)


def test_an_inline_step_commits_once_but_cannot_have_two_transactions(holdfast: Cluster) -> None:
    reserve = guide.reserve.function
    assert reserve

    @hf.workflow
    async def inline(cx: hf.Cx) -> None:
        await cx.run("one", lambda: reserve("tea"))
        await cx.run("two", lambda: reserve("tea") + reserve("tea"))

    assert reserve("tea") == 4
    holdfast.serve(inline)
    holdfast.crash_worker_after("one")
    with pytest.raises(hf.ClientError, match="uses `once` twice"):
        holdfast.start(inline, "run").result()
    assert (tea(), holdfast.run("run").failed_attempts()[0].code) == (2, "LOST")
