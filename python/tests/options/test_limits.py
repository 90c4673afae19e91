"""Undos keep to the limits of their steps, and limits that have no effect are reported."""

from contextlib import suppress
from datetime import timedelta

import pytest

import holdfast as hf
from holdfast.testing import Cluster
from support import output_of, warnings_in

Log = pytest.LogCaptureFixture
LIMITS = {name: hf.Limit(rate=1, per=1) for name in ("erp", "erp:*")}


@hf.step(limit="erp")
def reserve() -> None:
    pass


@hf.step(limit="erp")
def release(undo: hf.Undo[None, None]) -> None:
    pass


def test_an_undo_keeps_to_the_rate_of_its_step_and_may_name_that_limit(holdfast: Cluster, caplog: Log) -> None:
    @hf.workflow
    async def book(cx: hf.Cx) -> None:
        for _ in range(3):
            await cx.step(reserve, undo=release)
        raise hf.Fail("SOLD_OUT", "")

    holdfast.serve(book, reserve, release, limits=LIMITS)
    begin = holdfast.now()
    with suppress(hf.RunFailed):
        holdfast.start(book, "trip").result()
    assert holdfast.now() - begin == timedelta(seconds=5)  # the first of the six calls starts at once
    assert "limit" not in warnings_in(caplog)


@pytest.mark.parametrize(("limit", "warnings"), [("erp:acme", 1), (["erp", "erp:acme"], 0), ([], 0)])
def test_a_limit_of_a_step_that_its_call_replaces_gets_one_warning(
    limit: str | list[str], warnings: int, holdfast: Cluster, caplog: Log
) -> None:
    @hf.workflow
    async def book(cx: hf.Cx) -> None:
        for _ in range(2):
            await cx.step(reserve, limit=limit)

    output_of(holdfast, book, reserve)
    assert warnings_in(caplog).count("a call of step reserve replaces its limit erp") == warnings


def test_a_limit_that_nothing_declares_gets_a_warning(holdfast: Cluster, caplog: Log) -> None:
    @hf.workflow
    async def book(cx: hf.Cx) -> None:
        await cx.step(reserve)
        await cx.sleep(1)

    holdfast.serve(book, reserve, limits={"ERP": hf.Limit(concurrency=1)})
    holdfast.start(book, "trip").result()
    assert "names limit erp, which nothing declares, so it admits every step; did you mean ERP?" in warnings_in(caplog)
