"""Tests of the web service of docs/workflows/waits.md."""

import asyncio

import httpx
import pytest

import approval_guide as guide
import holdfast as hf
from holdfast.testing import Cluster


def post(path: str, body: object = None) -> int:
    async def request() -> httpx.Response:
        async with httpx.AsyncClient(transport=httpx.ASGITransport(guide.app), base_url="http://shop") as web:
            return await web.post(path, json=body)

    return asyncio.run(request()).status_code


def answer(order_id: str, *, approved: bool) -> int:
    return post(f"/orders/{order_id}/approval", {"approved": approved, "by": "ada"})


@pytest.fixture(autouse=True)
def placed_order(holdfast: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    """The lifespan of the application does not run, so the test cluster has the worker."""
    monkeypatch.setattr(guide, "client", holdfast.async_client())
    holdfast.serve(guide)
    assert post("/orders/17") == 202


def test_only_the_first_answer_to_an_order_counts(holdfast: Cluster) -> None:
    assert [answer("17", approved=approved) for approved in (True, True, False)] == [202, 202, 409]
    assert holdfast.run("order-17", guide.order).result() == "approved by ada"


def test_an_answer_to_an_unknown_order_is_not_found() -> None:
    assert answer("18", approved=True) == 404


def test_a_rejection_with_the_token_releases_the_goods(holdfast: Cluster, capsys: pytest.CaptureFixture[str]) -> None:
    holdfast.advance()
    [question] = holdfast.waits("order-17")
    assert question.token
    holdfast.reject(question.token, "out of stock", by="grace")
    with pytest.raises(hf.RunFailed, match="by grace: out of stock"):
        holdfast.run("order-17").result()
    assert "released the goods of order 17" in capsys.readouterr().out
    assert answer("17", approved=True) == 409


def test_an_order_without_an_answer_fails(holdfast: Cluster) -> None:
    with pytest.raises(hf.RunFailed, match="APPROVAL_TIMEOUT"):
        holdfast.run("order-17").result()
