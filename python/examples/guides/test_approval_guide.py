"""Tests of the web service of docs/workflows/waits.md."""

import pytest
from fastapi.testclient import TestClient

import approval_guide as shop
import holdfast as hf
from holdfast.testing import Cluster


@pytest.fixture
def web(holdfast: Cluster, monkeypatch: pytest.MonkeyPatch) -> TestClient:
    monkeypatch.setattr(shop, "client", holdfast.async_client())
    holdfast.serve(shop)
    return TestClient(shop.app)  # without `with`, so that the lifespan does not run


def test_an_approved_order_completes(holdfast: Cluster, web: TestClient) -> None:
    web.post("/orders/17").raise_for_status()
    web.post("/orders/17/approval", json={"approved": True, "by": "ada"}).raise_for_status()
    assert holdfast.run("order-17").result() == "approved by ada"


def answer(web: TestClient, *, approved: bool) -> int:
    status: int = web.post("/orders/17/approval", json={"approved": approved, "by": "ada"}).status_code
    return status


def test_only_the_first_answer_to_an_order_counts(holdfast: Cluster, web: TestClient) -> None:
    web.post("/orders/17")
    assert [answer(web, approved=approved) for approved in (True, True, False)] == [202, 202, 409]
    assert holdfast.run("order-17").result() == "approved by ada"


def test_an_answer_to_an_unknown_order_is_not_found(web: TestClient) -> None:
    assert answer(web, approved=True) == 404


def test_a_rejection_with_the_token_releases_the_goods(
    holdfast: Cluster, web: TestClient, capsys: pytest.CaptureFixture[str]
) -> None:
    web.post("/orders/17")
    holdfast.advance()
    [question] = holdfast.waits("order-17")
    assert question.token
    holdfast.reject(question.token, "out of stock", by="grace")
    with pytest.raises(hf.ClientError, match="HF2006"):
        holdfast.resolve(question.token, shop.Approval(approved=True, by="ada"))
    with pytest.raises(hf.RunFailed, match="by grace: out of stock"):
        holdfast.run("order-17").result()
    assert "released the goods of order 17" in capsys.readouterr().out
    assert answer(web, approved=True) == 409


def test_an_order_without_an_answer_fails(holdfast: Cluster, web: TestClient) -> None:
    web.post("/orders/17")
    with pytest.raises(hf.RunFailed, match="APPROVAL_TIMEOUT"):
        holdfast.run("order-17").result()
