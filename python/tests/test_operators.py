"""What operators see of tenants, held runs, traces, details, keys and certificates."""

import json
import logging
import ssl
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx
import pytest

import holdfast as hf
from support import PATIENCE_S, Node, until

TRACES = [f"00-{digit * 32}-{digit * 16}-{flag}" for digit, flag in [("1", "01"), ("2", "00"), ("3", "01")]]


@hf.step(retry=hf.Retry(max_attempts=1))
def charge(fault: str, attempt: hf.Attempt) -> str:
    if fault:
        raise hf.Fail("NO_FUNDS", "too low", details={"missing": 250}) if fault == "fail" else hf.TryAgain("down")
    return attempt.traceparent()


@hf.entity
@dataclass
class Account:
    @hf.handler
    async def pay(self, cx: hf.Cx) -> list[str]:
        return [await cx.step(charge, ""), await cx.step(charge, "", queue="bank")]


@hf.workflow
async def order(cx: hf.Cx, fault: str) -> list[str]:
    assert fault != "bug"
    return [await cx.step(charge, fault), *await cx.request("ada", Account.pay)]


def worker(node: Node, queue: str = "shop") -> hf.Worker:
    code: list[Any] = [order, Account] if queue == "shop" else []
    return hf.Worker(*code, charge, queue=queue, client=node.client)


def test_the_runs_of_a_tenant_are_shown_listed_and_cancelled(node: Node) -> None:
    with worker(node):
        pass
    for number, tenant in enumerate(["acme", 7, 7]):
        assert isinstance(tenant, str | int)
        node.client.start(order, number, "", tenant=tenant, serial_key=number)
    assert "Largest tenants in shop: 7 (2), acme (1)" in node.command("queue", "list").stderr
    assert sorted((run.id, run.serial_key) for run in node.client.runs(tenant=7)) == [("1", "1"), ("2", "2")]
    assert len(httpx.get(f"http://{node.address}/api/v1/runs?tenant=acme").json()["runs"]) == 1
    node.command("batch", "cancel", "--tenant", "7", "--reason", "left", "--yes").check_returncode()
    assert [run.id for run in node.client.runs(status="ready")] == ["0"]


def test_a_paused_and_a_quarantined_run_are_errors_in_the_log(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    def errors() -> str:
        return "".join(record.getMessage() for record in caplog.records if record.levelno == logging.ERROR)

    with worker(node):
        for fault in ("outage", "bug"):
            node.client.start(order, fault, fault)
        until(lambda: "run outage is paused" in errors() and "run bug failed, and is quarantined" in errors())


def test_each_request_has_the_trace_and_the_flag_of_its_caller(node: Node) -> None:
    with worker(node), worker(node, "bank"):
        for trace in TRACES[:2]:
            assert node.client.entity(Account, "ada", traceparent=trace).request(Account.pay) == [trace] * 2
        assert node.client.start(order, "run", "", traceparent=TRACES[2]).result(PATIENCE_S) == [TRACES[2]] * 3
        assert not set(node.client.entity(Account, "ada").request(Account.pay)) & set(TRACES)


def test_a_collector_that_takes_no_spans_is_reported(
    node: Node, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_ENDPOINT", f"http://{node.address}")
    monkeypatch.setenv("OTEL_BSP_SCHEDULE_DELAY", "10")
    with worker(node):
        node.client.start(order, "run", "fail")
        until(lambda: "only OTLP over gRPC" in caplog.text)


def test_details_are_a_field_for_programs_and_people_see_no_json(node: Node) -> None:
    with worker(node), pytest.raises(hf.RunFailed):
        node.client.start(order, "run", "fail").result(PATIENCE_S)
    failure = httpx.get(f"http://{node.address}/api/v1/runs/run").json()["failure"]
    assert (failure["text"], failure["details"]) == ("charge: too low", {"missing": 250})
    assert json.loads(failure["message"].splitlines()[-1]) == {"holdfast.details": {"missing": 250}}
    for line in (
        "run show run --journal",
        "run explain run",
        "run result run",
        "step attempts run",
        "run list --step charge",
    ):
        done = node.command(*line.split())
        assert "too low" in done.stdout + done.stderr
        assert "holdfast.details" not in done.stdout + done.stderr


def test_a_revoked_key_is_listed_with_the_keys_that_come_from_it(node: Node) -> None:
    key = ""
    for name in ("first", "second", "third"):
        key = node.command("key", "create", name, "--role", "admin", HOLDFAST_KEY=key).stdout.strip()
    assert "revoke them: second, third" in node.command("key", "revoke", "first", HOLDFAST_KEY=key).stderr


def test_a_renewed_certificate_keeps_its_names_or_gets_a_warning(node: Node, tmp_path: Path) -> None:
    def cert(line: str) -> str:
        done = node.command("cert", *line.split(), "--dir", str(tmp_path))
        done.check_returncode()
        return done.stderr

    cert("ca")
    cert("issue 10.0.0.1,lb.example.com 10.0.0.2,lb.example.com --client admin")
    (old := tmp_path / "old").mkdir()
    for file in [*tmp_path.glob("10.*"), *tmp_path.glob("admin.*")]:
        file.rename(old / file.name)
    assert "is also valid for lb.example.com" in cert("issue 10.0.0.2")
    assert "Warning" not in cert(f"issue --like {old}/10.0.0.1.pem {old}/admin.pem")
    assert b"lb.example.com" in ssl.PEM_cert_to_DER_cert((tmp_path / "10.0.0.1.pem").read_text())
    assert (tmp_path / "admin.key").exists()
