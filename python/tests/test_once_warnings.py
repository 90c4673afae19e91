"""Mistakes around `once` that raise nothing."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from sqlalchemy import create_engine, text
from sqlalchemy.orm import Session, sessionmaker

import holdfast as hf
from holdfast.testing import Cluster

sessions = sessionmaker()


@pytest.fixture(autouse=True)
def database(tmp_path: Path) -> Iterator[None]:
    engine = create_engine(f"sqlite:///{tmp_path}/shop.db")
    sessions.configure(bind=engine)
    with sessions.begin() as session:
        session.execute(text(hf.STEPS_TABLE_SQL))
    yield
    engine.dispose()


@hf.once(sessions)
def write(session: Session) -> int:
    return 1


@pytest.mark.parametrize("saves", [False, True])
def test_a_step_with_once_has_no_saved_value(holdfast: Cluster, caplog: pytest.LogCaptureFixture, saves: bool) -> None:
    @hf.step
    def reserve(attempt: hf.Attempt) -> str | None:
        if saves:
            attempt.save("job-1")
        write()
        return attempt.saved(str)

    @hf.workflow
    async def order(cx: hf.Cx) -> str | None:
        return await cx.step(reserve)

    holdfast.serve(order, reserve)
    assert holdfast.start(order, "run").result() is None
    assert (f"step reserve has saved a value, which `once` at {__file__}:" in caplog.text) == saves


@pytest.mark.parametrize("name", ["hasty", "careful", "plain", "needless"])
def test_an_undo_without_an_output_has_to_reach_its_call_of_once(
    holdfast: Cluster, caplog: pytest.LogCaptureFixture, name: str
) -> None:
    @hf.step
    def reserve() -> None:
        write()
        if name != "needless":
            raise hf.Fail("LATE")

    @hf.step
    def release(undo: hf.Undo[None, int]) -> None:
        if name == "careful" or undo.output is not None:
            write()

    @hf.step
    def apologize(undo: hf.Undo[None, int]) -> None: ...

    @hf.workflow
    async def order(cx: hf.Cx) -> None:
        await cx.step(reserve, undo=apologize if name == "plain" else release)
        raise hf.Fail("LATE")

    holdfast.serve(order, reserve, release, apologize)
    with pytest.raises(hf.RunFailed, match="LATE"):
        holdfast.start(order, "run").result()
    assert ("has returned without calling `once`" in caplog.text) == (name == "hasty")
    assert (f"undo release at {__file__}:" in caplog.text) == (name == "hasty")


def test_a_row_of_an_earlier_test_is_reported_unlike_that_of_an_earlier_attempt(
    caplog: pytest.LogCaptureFixture,
) -> None:
    @hf.workflow
    async def order(cx: hf.Cx) -> int:
        return await cx.run("reserve", write)

    for is_second_test in (False, True):
        with Cluster() as holdfast:
            holdfast.serve(order)
            holdfast.crash_worker_after("reserve")
            holdfast.start(order, "run").result()
        assert ("finds a row of an earlier test" in caplog.text) == is_second_test
