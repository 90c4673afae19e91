"""Code that completes, and yet doubles or loses something, gets a warning at its first run."""

import socket
import sqlite3
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass

import pytest

import holdfast as hf
from holdfast.testing import Cluster


@hf.entity
@dataclass
class Account:
    cents: int = 0

    @hf.handler
    async def deposit(self, cx: hf.Cx, cents: int) -> int:
        self.cents += cents
        return self.cents


@pytest.mark.parametrize("has_id", [False, True])
def test_a_step_that_sends_a_request_needs_an_id(
    holdfast: Cluster, caplog: pytest.LogCaptureFixture, has_id: bool
) -> None:
    @hf.step
    def pay(attempt: hf.Attempt) -> int:
        id = attempt.idempotency_key if has_id else None
        return hf.Client().entity(Account, "ada").request(Account.deposit, 60, id=id)

    @hf.workflow
    async def payout(cx: hf.Cx) -> int:
        return await cx.step(pay)

    holdfast.serve(payout, pay, Account)
    assert holdfast.start(payout, "run").result() == 60
    assert holdfast.entity(Account, "ada").request(Account.deposit, 1) == 61
    assert caplog.text.count("without an ID") == (0 if has_id else 1)
    assert has_id or f"step pay sends request deposit without an ID at {__file__}:" in caplog.text


@pytest.mark.parametrize(("name", "state", "warns"), [("reads", 1, False), ("forgets", 1, True), ("bare", None, False)])
def test_a_workflow_that_folds_with_a_state_has_to_read_it(
    holdfast: Cluster, caplog: pytest.LogCaptureFixture, name: str, state: int | None, warns: bool
) -> None:
    @hf.workflow(name=name)
    async def loop(cx: hf.Cx) -> None:
        if name == "reads":
            cx.folded(int)
        await cx.sleep(10)
        cx.fold(state)

    holdfast.serve(loop)
    holdfast.start(loop, "run")
    holdfast.advance(25)
    assert caplog.text.count("has not called cx.folded") == warns
    assert (f"workflow {name} folds at {__file__}:" in caplog.text) == warns


def warns_of_connection(holdfast: Cluster, caplog: pytest.LogCaptureFixture, use: Callable[[], object]) -> bool:
    @hf.workflow
    async def order(cx: hf.Cx) -> None:
        use()

    holdfast.serve(order)
    holdfast.start(order, "run").result()
    return f"at {__file__}:" in caplog.text and "it uses a connection" in caplog.text


def test_a_query_over_an_open_connection_belongs_in_a_step(holdfast: Cluster, caplog: pytest.LogCaptureFixture) -> None:
    with closing(sqlite3.connect(":memory:", check_same_thread=False)) as database:
        assert warns_of_connection(holdfast, caplog, lambda: database.execute("SELECT 1"))


def test_so_does_a_query_with_a_driver_in_python(holdfast: Cluster, caplog: pytest.LogCaptureFixture) -> None:
    class Cursor:
        def execute(self) -> None: ...
        def fetchone(self) -> None: ...

    assert warns_of_connection(holdfast, caplog, lambda: Cursor().execute())


def test_sending_over_an_open_socket_belongs_in_a_step(holdfast: Cluster, caplog: pytest.LogCaptureFixture) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()) as client:
        assert warns_of_connection(holdfast, caplog, lambda: client.sendall(b"pay"))


def test_another_method_named_execute_is_no_query(holdfast: Cluster, caplog: pytest.LogCaptureFixture) -> None:
    class Rule:
        cursor = 0

        def execute(self) -> None: ...

    assert not warns_of_connection(holdfast, caplog, lambda: Rule().execute())


@pytest.mark.parametrize(
    ("amounts", "undoes", "warns"), [("12", False, True), ("11", False, False), ("12", True, False)]
)
def test_a_key_name_stands_for_one_input_until_it_is_undone(
    holdfast: Cluster, caplog: pytest.LogCaptureFixture, amounts: str, undoes: bool, warns: bool
) -> None:
    @hf.step
    def pay(amount: str) -> None: ...

    @hf.step
    def refund(undo: hf.Undo[str, None]) -> None: ...

    @hf.workflow
    async def rent(cx: hf.Cx) -> None:
        for amount in amounts:
            start = await cx.mark()
            await cx.step(pay, amount, key_name="rent", undo=refund)
            if undoes:
                await cx.undo_to(start)

    holdfast.serve(rent, pay, refund)
    holdfast.start(rent, "run").result()
    assert ("step pay has one key name for different inputs" in caplog.text) == warns


@pytest.mark.parametrize("seconds", [1, 3])
def test_a_heartbeat_needs_three_seconds(holdfast: Cluster, caplog: pytest.LogCaptureFixture, seconds: int) -> None:
    @hf.workflow
    async def report(cx: hf.Cx) -> None:
        await cx.run("render", lambda: None, heartbeat=seconds)

    holdfast.serve(report)
    holdfast.start(report, "run").result()
    assert ("step render has a heartbeat of less than 3 s" in caplog.text) == (seconds < 3)
