"""Tests of `schedules_guide.py`."""

from collections.abc import Iterator
from pathlib import Path

import pytest

import holdfast as hf
import schedules_guide
from holdfast.testing import Cluster
from schedules_guide import invoices, mail_report, report, schedule_reports, send_invoices
from support import running_node, until


def test_the_invoices_are_for_the_month_of_their_run(holdfast: Cluster) -> None:
    holdfast.serve(invoices, send_invoices)
    run = holdfast.start(invoices, "monthly/2026-12-01T00:00:00+01:00")
    assert run.result() == "the invoices of 2026-12 are sent"


def test_a_run_without_a_time_in_its_id_has_no_month(holdfast: Cluster) -> None:
    holdfast.serve(invoices, send_invoices)
    with pytest.raises(hf.RunFailed, match="NO_MONTH"):
        holdfast.start(invoices, "invoices-1").result()


@pytest.fixture
def client(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[hf.Client]:
    """A client of a real node, which keeps its data in a temporary folder."""
    monkeypatch.setenv("HOLDFAST_FOLDER_IDLE", "1s")  # the node ends a second after the test
    with hf.Client((tmp_path / "data").as_uri()) as client:
        yield client


def test_the_report_is_scheduled_for_working_days_at_nine(client: hf.Client) -> None:
    with hf.Worker(report, mail_report, queue="reports", client=client):
        schedule_reports(client)
        schedule = client.schedule("sales-report")
        assert {(time.hour, time.weekday()) for time in schedule.describe().next} == {(9, day) for day in range(5)}
        run_id = schedule.trigger()  # starts a run now
        assert client.run(run_id, report).result() == "the report of sales"


def test_an_update_lasts_until_the_schedule_is_created_again(client: hf.Client) -> None:
    with hf.Worker(report, mail_report, queue="reports", client=client):
        schedule_reports(client)
        schedules_guide.start_reports_earlier(client)
        updated = client.schedule("sales-report").describe()
        assert (updated.cron, updated.priority, updated.overlap) == ("30 8 * * MON-FRI", 10, "queue")
        client.schedule("sales-report").pause("holidays")
        schedule_reports(client)
        replaced = client.schedule("sales-report").describe()
        assert (replaced.cron, replaced.priority, replaced.paused) == ("0 9 * * MON-FRI", 0, True)


def test_the_program_creates_its_schedule_and_ends_at_sigterm(tmp_path: Path) -> None:
    with running_node(tmp_path) as node:
        program = node.start(Path(schedules_guide.__file__))
        assert [schedule.name for schedule in until(node.client.schedules)] == ["sales-report"]
        program.process.terminate()
        assert program.exit_code() == 0, program.log()
