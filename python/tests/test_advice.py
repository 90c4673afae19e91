"""Each command that is printed as the way out for a run is typed into a shell, and has to lead out."""

import os
import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

import holdfast as hf
from support import PATIENCE_S, Node, running_node, until

PAY = hf.Request[int, int]("pay")
effects: list[str] = []
broken: set[str] = set()


def perform(name: str) -> None:
    if name in broken:
        raise hf.Fail("CLOSED") if name == "recall" else ConnectionError(name)
    effects.append(name)


@hf.step(retry=hf.Retry(max_attempts=1))
def wire(cents: int) -> None:
    perform("wire")


@hf.step
def recall(undo: hf.Undo[int, None]) -> None:
    perform("recall")


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with running_node(tmp_path_factory.mktemp("node")) as node:
        yield node


class Operator:
    """The tests share a node, so `name` is that of the workflow, the queue and the run of one test."""

    def __init__(self, node: Node, name: str) -> None:
        self.node, self.client, self.name = node, node.client, name

    def type(self, line: str, *, succeeds: bool = True) -> str:
        path = f"{Path(os.environ['HOLDFAST_BIN']).parent}:{os.environ['PATH']}"
        variables = os.environ | {"HOLDFAST_ENDPOINTS": self.node.address, "PATH": path, "ID": self.name}
        done = subprocess.run(
            ["sh", "-c", line], capture_output=True, text=True, env=variables, timeout=PATIENCE_S, check=False
        )
        assert (done.returncode == 0) == succeeds, f"{line}\n{done.stdout}{done.stderr}"
        return done.stdout + done.stderr

    def follow(self, text: str, label: str, operands: str = "") -> str:
        """Types the first command after this label. `operands` are for one that is printed without any."""
        found = re.search(f"{label}.*?(holdfast [^`,\n]*)", text)
        assert found, text
        return self.type(f"{found[1].replace('JSON', 'null').replace('NAME', 'pay')} {operands}")

    def explain(self, status: str) -> str:
        until(lambda: self.client.run(self.name).status() == status)
        return self.type("holdfast run explain $ID")

    @contextmanager
    def serving(self, *code: Any) -> Iterator[None]:
        with hf.Worker(*code, wire, recall, queue=self.name, client=self.client):
            self.type("holdfast deploy set $ID@v1")
            yield

    def workflow(self, code: Any, version: int = 1) -> Any:
        return hf.workflow(name=self.name, version=version)(code)

    def account(self, version: int = 1) -> Any:
        @hf.entity(name=self.name, version=version)
        @dataclass
        class Account:
            cents: int = 100

            @hf.handler
            async def pay(self, cx: hf.Cx, cents: int) -> int:
                assert "before" not in broken
                await cx.step(wire, cents)
                assert f"v{version}" not in broken
                self.cents -= cents
                return self.cents

            @hf.handler
            async def order(self, cx: hf.Cx, to: str) -> None:
                cx.send(to, type(self).pay, 50)

        return Account


@pytest.fixture
def operator(node: Node, request: pytest.FixtureRequest) -> Operator:
    effects.clear()
    broken.clear()
    return Operator(node, re.sub(r"\W", "_", request.node.name)[-50:].strip("_"))


async def payment(cx: hf.Cx) -> bool:
    await cx.step(wire, 50, undo=recall)
    return await cx.wait(hf.Signal[bool]("approval"), ask="Keep it?")


@pytest.mark.parametrize(("label", "expected"), [("to repeat", ["wire"]), ("to record", [])])
def test_a_stuck_step_and_then_an_approval(operator: Operator, label: str, expected: list[str]) -> None:
    broken.add("wire")
    with operator.serving(operator.workflow(payment)):
        run = operator.node.run(operator.name, operator.name)
        advice = operator.explain("paused")
        broken.clear()
        operator.follow(advice, label)
        until(lambda: operator.client.waits(run.id))
        run.pause()
        operator.follow(operator.explain("paused"), "to continue")
        operator.follow(operator.explain("waiting"), "to approve" if expected else "to (?:reject|decline)")
        assert (run.result(PATIENCE_S), effects) == (bool(expected), expected)


@pytest.mark.parametrize(("label", "recalls"), [("to repeat", 1), ("to record", 0), ("retry it", 1)])
def test_a_stuck_undo(operator: Operator, label: str, recalls: int) -> None:
    broken.add("recall")
    with operator.serving(operator.workflow(payment)):
        run = operator.node.run(operator.name, operator.name)
        until(lambda: operator.client.waits(run.id))
        run.cancel()
        advice = operator.explain("paused") + operator.type("holdfast run cancel $ID", succeeds=False)
        broken.clear()
        operator.follow(advice, label, "$ID" if label == "retry it" else "")
        operator.explain("cancelled")
    assert effects == ["wire"] + ["recall"] * recalls


def test_a_full_queue_and_a_version_with_open_runs(operator: Operator) -> None:
    with operator.serving(operator.workflow(payment), operator.workflow(payment, 2)):
        run = operator.node.run(operator.name, operator.name)
        until(lambda: operator.client.waits(run.id))
        with pytest.raises(hf.ClientError):
            _ = [run.send_request(hf.Request[str, None]("pay"), "x" * 260_000) for _ in range(100)]
        operator.follow(operator.explain("waiting"), "withdraw them")
        run.send_request(PAY, 1)
        operator.follow(operator.type("holdfast deploy retire $ID@v1", succeeds=False), "move them", "$ID $ID@v2")
        operator.follow(operator.type("holdfast deploy retire $ID@v1", succeeds=False), "another version", "$ID@v2")
        operator.type("holdfast deploy retire $ID@v1")
        operator.follow(operator.explain("waiting"), "to approve")
        assert (run.result(PATIENCE_S), run.describe().version, effects) == (True, 2, ["wire"])


@pytest.mark.parametrize(
    ("label", "left"), [("current version", 50), ("once the cause", 50), ("does not undo wire", 100)]
)
def test_a_bug_after_a_payment_and_a_rollback(operator: Operator, label: str, left: int) -> None:
    broken.add("v2")
    ada = operator.client.entity(first := operator.account(), operator.name)
    with operator.serving(first, operator.account(2)):
        operator.type("holdfast deploy set $ID@v2")
        ada.send_request(PAY, 50)
        operator.explain("quarantined")
        operator.type("holdfast deploy set $ID@v1")
        if label == "once the cause":
            broken.clear()
        answer = operator.follow(operator.explain("quarantined"), label)
        assert ("stay done" in answer) == (left == 100)
        assert (ada.request(PAY, 0), effects) == (left, ["wire", "wire"])


@pytest.mark.parametrize(("label", "left"), [("to retry one", 50), ("to discard", 100)])
def test_the_dead_letter_of_a_client(operator: Operator, label: str, left: int) -> None:
    broken.add("before")
    ada = operator.client.entity(account := operator.account(), operator.name)
    with operator.serving(account):
        with pytest.raises(hf.RequestRefused):
            ada.request(PAY, 50, id="-click")
        broken.clear()
        listed = operator.follow(operator.explain("waiting"), "to see its dead letters")
        for _ in range(2):
            operator.follow(listed, label)
        assert (ada.request(PAY, 0), ada.dead_letters()) == (left, [])


def test_a_send_to_a_terminated_entity_and_its_deletion(operator: Operator) -> None:
    ada = operator.client.entity(account := operator.account(), operator.name)
    with operator.serving(account):
        ada.request(PAY, 10)
        operator.follow(operator.type("holdfast run cancel $ID", succeeds=False), "end it", "$ID --reason closed --yes")
        operator.client.entity(account, "sender").request(account.order, ada.id)
        until(ada.dead_letters)
        listed = operator.follow(operator.explain("terminated"), "to see its dead letters")
        operator.follow(operator.type("holdfast run request $ID pay 1 --start $ID", succeeds=False), "until", "$ID")
        operator.follow(listed, "to retry all sends")
        assert ada.request(PAY, 0) == 40
        operator.follow(operator.type("holdfast run delete $ID --yes", succeeds=False), "end it", "--yes")
        operator.type("holdfast run delete $ID --yes")


def test_a_state_that_the_code_cannot_read(operator: Operator) -> None:
    def replacement(state: str) -> str:
        entity = ada.describe().entity
        assert entity
        return f"$ID '{state}' --revision {entity.revision} --reason repair"

    ada = operator.client.entity(account := operator.account(), operator.name)
    with operator.serving(account):
        ada.request(PAY, 10)
        operator.type("holdfast run replace-state " + replacement('{"cnets":90}'))
        waiting = ada.send_request(PAY, 10)
        advice = operator.explain("quarantined")
        assert "cnets" in operator.follow(advice, "to repair its state")
        operator.follow(advice, "to repair its state.*then", replacement('{"cents":90}'))
        assert (waiting.result(PATIENCE_S), effects) == (80, ["wire", "wire"])


def test_a_worker_does_not_advise_the_version_that_was_rolled_back(
    operator: Operator, caplog: pytest.LogCaptureFixture
) -> None:
    versions = operator.account(), operator.account(2)
    with operator.serving(*versions):
        caplog.clear()
    with operator.serving(*versions):
        until(lambda: "@v2 was rolled back" in caplog.text)
    assert "deploy set" not in caplog.text
