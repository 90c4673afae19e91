"""Tests of the shop with pytest-django, and with Django's own test cases. They need no Holdfast server."""

import pytest
from django.core.management import call_command
from django.test import Client, TestCase, TransactionTestCase

import holdfast as hf
from holdfast.testing import Cluster
from orders import workflows
from orders.models import Booking, Order


@pytest.fixture
def shop(transactional_db: None, holdfast: Cluster, monkeypatch: pytest.MonkeyPatch) -> Cluster:
    monkeypatch.setattr(workflows, "client", holdfast)
    holdfast.serve(workflows)
    return holdfast


def test_an_order_is_booked_once_although_its_worker_dies(shop: Cluster, client: Client) -> None:
    shop.crash_worker_after(workflows.book)
    order_id = client.post("/orders/4200").json()["id"]
    shop.run(f"order-{order_id}").result()
    assert Booking.objects.get().order.is_shipped


def test_an_order_whose_start_has_failed_gets_its_run_later(shop: Cluster, client: Client) -> None:
    with Cluster() as without_workflow, pytest.MonkeyPatch.context() as patch:
        patch.setattr(workflows, "client", without_workflow)
        order_id = client.post("/orders/4200").json()["id"]
    assert not Order.objects.get().has_run
    call_command("start_missing_runs")
    shop.run(f"order-{order_id}").result()
    assert Booking.objects.get().order.has_run


class WithCommits(TransactionTestCase):
    def test_a_booking_is_undone_if_the_order_cannot_be_shipped(self) -> None:
        holdfast = self.enterContext(Cluster())
        holdfast.serve(workflows)
        holdfast.fail_times(workflows.ship, 1, hf.Fail("SOLD_OUT", "the warehouse has none"))
        with self.assertRaisesRegex(hf.RunFailed, "SOLD_OUT"), self.assertLogs("holdfast") as log:
            holdfast.start(workflows.fulfil, "order-1", Order.objects.create(cents=4200).id).result()
        self.assertNotIn("use TransactionTestCase", "".join(log.output))
        self.assertFalse(Booking.objects.exists())


class InOneTransaction(TestCase):
    def test_steps_neither_see_nor_end_the_transaction_of_a_test(self) -> None:
        order = Order.objects.create(cents=4200)
        with Cluster() as holdfast, self.assertLogs("holdfast") as log:
            holdfast.serve(workflows)
            holdfast.mock(workflows.book, lambda _: 1)
            holdfast.start(workflows.fulfil, "order-1", order.id).result()
        self.assertFalse(Order.objects.get().is_shipped)
        self.assertIn("use TransactionTestCase", "".join(log.output))
