"""Tests of `shop.py`. They need no server, and three days pass in milliseconds."""

from datetime import timedelta

import pytest

import holdfast as hf
import shop
from holdfast.testing import Cluster, crash_everywhere


@pytest.fixture(autouse=True)
def empty_bank() -> None:
    shop.charges.clear()


def test_an_order_without_an_answer_is_refunded_after_three_days(holdfast: Cluster) -> None:
    holdfast.serve(shop)
    begin = holdfast.now()
    run = holdfast.start(shop.purchase, "purchase-1", "1")
    with pytest.raises(hf.RunFailed, match="APPROVAL_TIMEOUT"):
        run.result()
    assert holdfast.now() - begin == timedelta(days=3)
    assert shop.charges == {}


def test_an_order_waits_for_its_approval_although_the_bank_fails_twice(holdfast: Cluster) -> None:
    holdfast.serve(shop)
    holdfast.fail_times(shop.charge, 2, ConnectionError("the bank does not answer"))
    run = holdfast.start(shop.purchase, "purchase-1", "1")
    holdfast.advance(timedelta(days=1))
    assert run.view(shop.STAGE) == "awaiting approval"
    holdfast.approve(holdfast.waits()[0]["token"])
    assert run.result() == shop.Receipt("receipt-1")


def test_a_declined_card_ends_the_order(holdfast: Cluster) -> None:
    holdfast.serve(shop)
    holdfast.mock(shop.fetch_order, lambda order_id: shop.Order(order_id, 0, []))
    with pytest.raises(hf.RunFailed, match="CARD_DECLINED"):
        holdfast.start(shop.purchase, "purchase-1", "1").result()


def test_no_crash_charges_an_order_twice() -> None:
    def scenario(cluster: Cluster) -> None:
        shop.charges.clear()
        cluster.serve(shop)
        cluster.start(shop.purchase, "purchase-1", "1", signal=(shop.APPROVAL, True)).result()
        assert len(shop.charges) == 1

    assert crash_everywhere(scenario) >= 8
