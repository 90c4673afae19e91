"""Tests of `code_guide.py`, and of what docs/workflows/code.md says about it."""

from pathlib import Path

import pytest

import code_guide
import holdfast as hf
from code_guide import Order, add_tax
from holdfast.testing import Cluster

ORDER = Order("ada", 4200)


def test_a_step_is_retried_after_an_exception(holdfast: Cluster) -> None:
    holdfast.serve(code_guide)
    holdfast.fail_times(code_guide.charge, 2, ConnectionError("the bank is down"))
    assert holdfast.start(code_guide.checkout, "checkout-1", ORDER).result() == "paid 4200"


def test_a_policy_with_then_fail_lets_the_run_fail(holdfast: Cluster) -> None:
    holdfast.serve(code_guide)
    holdfast.fail_times(code_guide.charge, 5, ConnectionError("the bank is down"))
    with pytest.raises(hf.RunFailed, match="GAVE_UP"):
        holdfast.start(code_guide.quick_checkout, "checkout-1", ORDER).result()


def test_a_number_of_attempts_alone_pauses_the_run(holdfast: Cluster) -> None:
    @hf.workflow
    async def patient(cx: hf.Cx) -> str:
        return await cx.step(code_guide.charge, ORDER, retry=hf.Retry(max_attempts=5))

    holdfast.serve(patient, code_guide.charge)
    holdfast.fail_times(code_guide.charge, 5, ConnectionError("the bank is down"))
    run = holdfast.start(patient, "checkout-1")
    holdfast.advance(60)
    assert run.status() == hf.Status.PAUSED
    run.resume()
    assert run.result() == "paid 4200"


def test_a_workflow_handles_a_declined_card_and_fails_for_an_empty_order(holdfast: Cluster) -> None:
    holdfast.serve(code_guide)
    assert holdfast.start(code_guide.pay, "pay-1", Order("ada", 200_000)).result() == "pay by invoice"
    with pytest.raises(hf.RunFailed, match="EMPTY_ORDER"):
        holdfast.start(code_guide.pay, "pay-2", Order("ada", 0)).result()


def test_a_run_has_a_view_and_an_attribute_while_it_waits_for_a_signal(holdfast: Cluster) -> None:
    holdfast.serve(code_guide)
    run = holdfast.start(code_guide.delivery, "delivery-1", ORDER)
    holdfast.advance()
    assert run.view(code_guide.STAGE) == "waiting for the address"
    assert [found.id for found in holdfast.runs(attributes={"customer": "ada"})] == ["delivery-1"]
    run.signal(code_guide.ADDRESS, "Berlin")
    assert run.result() == "shipped to Berlin"


def test_an_inline_step_may_read_files(holdfast: Cluster, tmp_path: Path) -> None:
    (tmp_path / "note").write_text("hello")
    holdfast.serve(code_guide)
    assert holdfast.start(code_guide.file_size, "size-1", str(tmp_path / "note")).result() == 5


def test_a_step_without_code_runs_on_the_worker_that_has_it(holdfast: Cluster) -> None:
    @hf.step
    def resize(photo: str) -> int:
        return len(photo)

    holdfast.serve(code_guide)
    holdfast.serve(resize, queue="images")
    assert holdfast.start(code_guide.thumbnail, "thumbnail-1", "cat.png").result() == 7


def test_the_function_of_a_step_can_be_called_directly() -> None:
    assert add_tax.function is not None  # for type checkers: a step may have no code
    assert add_tax.function(1000, 19) == 1190
