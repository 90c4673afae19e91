"""Tests of `workers_guide.py`, and of what docs/workflows/workers.md says about it."""

import logging

import pytest

import holdfast as hf
import workers_guide
from holdfast.testing import Cluster


@pytest.fixture(autouse=True)
def worker(holdfast: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(hf, "serve", holdfast.serve)
    workers_guide.main()


def test_a_step_that_is_a_method_uses_its_object(holdfast: Cluster) -> None:
    assert holdfast.start(workers_guide.in_stock, "stock-1", "chair").result()
    assert not holdfast.start(workers_guide.in_stock, "stock-2", "table").result()


def test_all_log_records_have_the_fields_of_a_run(holdfast: Cluster, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO, "shop")
    holdfast.start(workers_guide.in_stock, "stock-1", "chair").result()
    workers_guide.log.info("outside")
    formatter = logging.Formatter(workers_guide.LOG_FORMAT)
    lines = [formatter.format(record) for record in caplog.records if record.name == "shop"]
    assert lines == ["INFO run=stock-1 step=count counting chair", "INFO run=None step=None outside"]


def test_a_program_cannot_set_these_fields_itself() -> None:
    with pytest.raises(KeyError):
        workers_guide.log.error("outside", extra={"holdfast_run": "stock-1"})
