"""Tests of the examples of docs/workflows/effects.md."""

from unittest.mock import patch

import pytest

import effects_guide as guide
import holdfast as hf
from holdfast.testing import Cluster


@pytest.fixture(autouse=True)
def worker(holdfast: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(guide, "bank", guide.Bank())
    monkeypatch.setattr(guide, "warehouse", guide.Warehouse())
    guide.bookings.clear()
    guide.billing.references.clear()
    holdfast.serve(guide)


def test_a_charge_that_is_repeated_after_a_crash_has_one_effect(holdfast: Cluster) -> None:
    holdfast.crash_worker_after(guide.charge)
    assert holdfast.start(guide.checkout, "order-1", guide.Order("Bonn", 42)).result() == "receipt for 42 cents"
    assert (guide.bank.calls, len(guide.bank.effects)) == (2, 1)


def test_an_order_that_cannot_be_shipped_is_refunded(holdfast: Cluster) -> None:
    with pytest.raises(hf.RunFailed, match="NO_ADDRESS"):
        holdfast.start(guide.checkout, "order-1", guide.Order("", 42)).result()
    assert (guide.bank.calls, guide.bank.effects) == (1, {})


def test_each_unit_is_reserved_once_under_its_own_key(holdfast: Cluster) -> None:
    holdfast.crash_worker_after(guide.reserve)
    holdfast.start(guide.restock, "restock-1", 3).result()
    assert list(guide.warehouse.effects.values()) == ["chair"] * 3


@pytest.mark.parametrize("fault", ["crash_worker_after", "fail_after"])
def test_an_invoice_that_the_probe_finds_needs_no_second_attempt(holdfast: Cluster, fault: str) -> None:
    getattr(holdfast, fault)(guide.send_invoice)
    with patch.object(guide.billing, "find", wraps=guide.billing.find) as find:
        assert holdfast.start(guide.bill, "bill-1", 42).result() == "invoice-1"
    assert (len(guide.billing.references), find.call_count) == (1, 1)


def test_a_transfer_waits_for_a_person_after_a_crash(holdfast: Cluster) -> None:
    holdfast.crash_worker_after(guide.transfer)
    run = holdfast.start(guide.payout, "payout-1", 42)
    holdfast.advance(60)
    assert run.status() == hf.Status.PAUSED
    run.complete_step(guide.transfer, "seen on the statement")
    assert run.result() == "seen on the statement"


def test_a_transfer_waits_for_a_person_after_an_error(holdfast: Cluster) -> None:
    holdfast.fail_times(guide.transfer, 1, ConnectionError("no response"))
    run = holdfast.start(guide.payout, "payout-1", 42)
    holdfast.advance(60)
    assert run.status() == hf.Status.PAUSED
    run.resume()
    assert run.result() == "42 cents sent"


def test_a_trip_keeps_only_the_bookings_of_the_plan_that_works(holdfast: Cluster) -> None:
    plans = [["flight", "full hotel"], ["train", "hostel"]]
    assert holdfast.start(guide.trip, "trip-1", plans).result() == ["train", "hostel"]
    assert sorted(guide.bookings.values()) == ["hostel", "train"]
    holdfast.check_keys()
