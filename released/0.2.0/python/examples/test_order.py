"""What the tutorial says about `order.py`, and its commands do not show."""

from datetime import timedelta

import pytest

import holdfast as hf
import order
from holdfast.testing import Cluster

YES = (order.APPROVAL, order.Approval("ada", True))


@pytest.fixture(autouse=True)
def worker(holdfast: Cluster) -> None:
    order.bank.charges.clear()
    holdfast.serve(order)


def test_an_order_without_an_answer_is_refunded(holdfast: Cluster) -> None:
    run = holdfast.start(order.process, "order-1", "1")
    holdfast.advance(timedelta(days=2))
    assert len(order.bank.charges) == 1
    with pytest.raises(hf.RunFailed, match="APPROVAL_TIMEOUT"):
        run.result()
    assert order.bank.charges == {}


def test_a_charge_is_found_after_its_worker_has_died(holdfast: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    holdfast.crash_worker_after(order.charge)
    keys: list[str] = []

    def charge(bought: order.Order, key: str) -> order.Receipt:
        keys.append(key)
        return order.Bank.charge(order.bank, bought, key)

    monkeypatch.setattr(order.bank, "charge", charge)
    assert holdfast.start(order.process, "order-1", "1", signal=YES).result() == order.Receipt("charge of order 1")
    assert len(keys) == 1


def test_a_declined_card_ends_the_order(holdfast: Cluster) -> None:
    holdfast.mock(order.fetch, lambda order_id: order.Order(order_id, 1, 0, "ada@example.com"))
    with pytest.raises(hf.RunFailed, match="CARD_DECLINED"):
        holdfast.start(order.process, "order-1", "1").result()
