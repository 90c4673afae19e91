"""Tests of `start_runs_guide.py`, and of what docs/workflows/start-runs.md says about it."""

import asyncio
from datetime import timedelta
from pathlib import Path

import pytest

import code_guide
import holdfast as hf
import start_runs_guide as guide
from code_guide import Order
from holdfast.testing import Cluster

ORDER = Order("ada", 4200)


@pytest.fixture(autouse=True)
def worker(holdfast: Cluster) -> None:
    code_guide.payments.clear()
    holdfast.serve(code_guide)


def test_a_client_reads_its_endpoints_from_the_environment(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    (tmp_path / "not-a-folder").touch()
    monkeypatch.setenv("HOLDFAST_ENDPOINTS", (tmp_path / "not-a-folder").as_uri())
    with guide.connect() as client, pytest.raises(hf.ClientError, match="not-a-folder"):
        client.runs()


def test_a_repeated_start_charges_once(holdfast: Cluster) -> None:
    assert [guide.place_order(holdfast, 1, ORDER) for _ in range(2)] == ["paid 4200"] * 2
    assert len(code_guide.payments) == 1


def test_a_result_is_the_output_or_a_failure_or_a_timeout(holdfast: Cluster) -> None:
    holdfast.start(code_guide.checkout, "order-1", ORDER)
    holdfast.start(code_guide.checkout, "order-2", Order("ada", 200_000))
    holdfast.start(code_guide.delivery, "order-3", ORDER)
    assert guide.outcome(holdfast, "order-1", timedelta(minutes=1)) == "paid 4200"
    assert guide.outcome(holdfast, "order-2", timedelta(minutes=1)) == "failed with CARD_DECLINED"
    assert guide.outcome(holdfast, "order-3", timedelta(milliseconds=10)) == "still open"


def test_a_client_finds_a_run_reads_its_view_and_signals_it(holdfast: Cluster) -> None:
    run = holdfast.start(code_guide.delivery, "delivery-1", ORDER)
    holdfast.advance()
    assert guide.deliveries_of(holdfast, "ada") == ["delivery-1"]
    assert guide.stage(holdfast, "delivery-1") == "waiting for the address"
    guide.send_address(holdfast, "delivery-1", "Berlin")
    assert run.result() == "shipped to Berlin"
    assert guide.stage(holdfast, "delivery-1") == "shipped"


def test_the_same_id_with_another_input_is_a_conflict(holdfast: Cluster) -> None:
    assert guide.try_to_start(holdfast, "order-1", ORDER) == "started"
    assert guide.try_to_start(holdfast, "order-1", Order("grace", 1)) == "another order has this ID"


def test_an_async_client_has_the_same_methods(holdfast: Cluster) -> None:
    assert asyncio.run(guide.place_order_async(holdfast.async_client(), 1, ORDER)) == "paid 4200"


def test_a_name_with_types_is_enough_to_start_a_run(holdfast: Cluster) -> None:
    assert guide.order_elsewhere(holdfast, ORDER) == "paid 4200"
