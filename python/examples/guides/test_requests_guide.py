"""Tests of `requests_guide.py`."""

from datetime import timedelta

import pytest

import holdfast as hf
import requests_guide
from holdfast.testing import Cluster, crash_everywhere
from requests_guide import ITEMS, Item, Receipt, add_or_give_up, add_to_cart, birthday, cart, check_out

TEA = Item("tea", 450)


@pytest.fixture(autouse=True)
def worker(holdfast: Cluster) -> None:
    holdfast.serve(requests_guide)


def test_a_cart_counts_each_click_once_and_is_paid_once(holdfast: Cluster) -> None:
    assert [add_to_cart(holdfast, "ada", TEA, click) for click in ("one", "one", "two")] == [1, 1, 2]
    assert holdfast.run("cart-ada").view(ITEMS) == [TEA, TEA]
    assert [check_out(holdfast, "ada", "order-1") for _ in range(2)] == ["You have paid 900 cents."] * 2
    assert holdfast.run("cart-ada", cart).result() == Receipt(900)
    assert check_out(holdfast, "ada", "order-2") == "This cart is closed."
    with pytest.raises(hf.ClientError):
        add_to_cart(holdfast, "ada", TEA, "three")
    assert holdfast.run("cart-ada").status() == "completed"
    holdfast.check_keys()


def test_an_empty_cart_refuses_the_checkout_and_a_paused_one_lets_it_wait(holdfast: Cluster) -> None:
    run = holdfast.start(cart, "cart-ada")
    assert check_out(holdfast, "ada", "order-1") == "Sorry, the cart is empty."
    run.pause()
    assert check_out(holdfast, "ada", "order-2") == "We are still working on your order."


def test_a_cart_keeps_its_items_over_a_fold_and_ends_after_30_idle_days(holdfast: Cluster) -> None:
    assert [add_to_cart(holdfast, "ada", TEA, f"click-{nth}") for nth in range(101)] == list(range(1, 102))
    holdfast.advance(timedelta(days=30))
    assert holdfast.run("cart-ada").status() == "completed"


def test_an_item_that_is_withdrawn_is_never_added(holdfast: Cluster) -> None:
    run = holdfast.start(cart, "cart-ada", at=holdfast.now() + timedelta(hours=1))
    assert add_or_give_up(holdfast, "ada", TEA, "one") is None
    holdfast.advance(timedelta(hours=1))
    assert add_or_give_up(holdfast, "ada", TEA, "two") == 1
    assert run.view(ITEMS) == [TEA]


def test_a_workflow_adds_its_gift_once_whenever_its_worker_crashes() -> None:
    def scenario(holdfast: Cluster) -> None:
        holdfast.serve(requests_guide)
        assert holdfast.start(birthday, "birthday-ada", "ada").result() == 1
        assert holdfast.run("cart-ada").view(ITEMS) == [Item("gift", 0)]

    crash_everywhere(scenario)
