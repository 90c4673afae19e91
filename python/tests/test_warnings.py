"""Code that completes, and yet doubles or loses something, gets a warning at its first run."""

import asyncio
import os
import socket
import sqlite3
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass
from typing import Any, Literal, TypedDict

import pytest
from pydantic import BaseModel

import holdfast as hf
from holdfast.testing import Cluster
from support import Node, output_of, until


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


@pytest.mark.parametrize(
    ("change", "warns"),
    [("clear", True), ("overwrite", True), ("append", False), ("clear later", False), ("clear in the step", False)],
)
def test_a_workflow_must_not_take_away_what_a_function_of_cx_run_has_yet_to_read(
    holdfast: Cluster, caplog: pytest.LogCaptureFixture, change: str, warns: bool
) -> None:
    @hf.workflow
    async def import_rows(cx: hf.Cx) -> None:
        batch, row = ["tea"], {"count": 1}
        save = cx.run("save", lambda: batch.clear() if change == "clear in the step" else f"{batch[:1]} {row}")
        if change == "clear":
            batch.clear()
        if change == "overwrite":
            row["count"] = 2
        if change in ("clear", "append"):
            batch.append("milk")
        await asyncio.gather(save)
        batch.clear()
        await cx.sleep(1)

    holdfast.serve(import_rows)
    holdfast.start(import_rows, "run").result()
    found = [warning.left_out.partition(":")[0] for warning in holdfast.run("run").describe().warnings]
    assert found == [f"variable {'row' if change == 'overwrite' else 'batch'} of cx.run at {__file__}"] * warns


@dataclass
class Paid:
    cents: int


@dataclass
class Refunded:
    cents: int


@dataclass
class Tipped:
    cents: int
    waiter: str = ""


@dataclass
class Sent:
    kind: Literal["sent"] = "sent"


@dataclass
class Lost:
    kind: Literal["lost"] = "lost"


class Opened(BaseModel):
    door: int


class Closed(BaseModel):
    door: int


class Locked(BaseModel):
    key: int


class On(BaseModel):
    kind: Literal["on"]


class Off(BaseModel):
    kind: Literal["off"]


class Width(TypedDict):
    mm: int


class Height(TypedDict):
    mm: int


@pytest.mark.parametrize(
    ("union", "value", "has_type", "warning"),
    [
        (Paid | Refunded, Refunded(5), False, "as Paid, although it may be meant as Refunded"),
        (Opened | Closed, Closed(door=1), False, "as Opened, although it may be meant as Closed"),
        (Paid | Refunded, Refunded(5), True, ""),
        (Paid | Refunded | Tipped, Tipped(5), False, ""),
        (Paid | Tipped, Paid(5), False, ""),
        (Sent | Lost, Lost(), False, ""),
        (Opened | Locked, Opened(door=1), False, ""),
        (On | Off, Off(kind="off"), False, ""),
        (Width | Height, {"mm": 1}, False, ""),
    ],
)
def test_a_value_without_a_mark_has_to_fit_only_one_member_of_its_union(
    holdfast: Cluster, caplog: pytest.LogCaptureFixture, union: Any, value: object, has_type: bool, warning: str
) -> None:
    event = hf.Signal[union]("event")

    @hf.workflow
    async def listen(cx: hf.Cx) -> None:
        await cx.wait(event)

    holdfast.serve(listen)
    run = holdfast.start(listen, "run")
    run.signal(event if has_type else "event", value)
    run.result()
    assert ("without a mark" in caplog.text) == bool(warning)
    assert warning in caplog.text


@pytest.mark.parametrize(
    ("read", "warns"),
    [
        (lambda: os.environ["PATH"], True),
        (lambda: os.getenv("REGION"), True),
        (lambda: "REGION" in os.environ, True),
        (lambda: os.path.expandvars("$REGION"), False),
    ],
)
def test_a_workflow_that_reads_an_environment_variable_gets_a_warning_unless_a_library_reads_it(
    holdfast: Cluster, caplog: pytest.LogCaptureFixture, read: Callable[[], object], warns: bool
) -> None:
    @hf.workflow
    async def regional(cx: hf.Cx) -> None:
        read()

    output_of(holdfast, regional)
    assert ("it uses an environment variable" in caplog.text) == warns
    assert not warns or f"at {__file__}:{read.__code__.co_firstlineno} " in caplog.text


def test_a_program_that_replaces_another_definition_of_its_schedule_says_so(
    node: Node, caplog: pytest.LogCaptureFixture
) -> None:
    @hf.workflow
    async def report(cx: hf.Cx) -> None:
        pass

    with hf.Worker(report, queue="q", client=node.client):
        for _ in range(2):
            node.client.create_schedule(report, "daily", cron="0 9 * * *")
        node.client.schedule("daily").update(cron="0 8 * * *")
        assert "replaced" not in caplog.text
        schedule = node.client.create_schedule(report, "daily", cron="0 9 * * *")
    assert schedule.describe().next[0].hour == 9
    until(lambda: "schedule daily had another definition, which this program has replaced" in caplog.text)


@pytest.mark.parametrize(("days", "warns"), [(90, False), (91, True)])
def test_an_entity_that_remembers_requests_longer_than_the_cluster_their_senders_gets_a_warning(
    node: Node, days: int, warns: bool
) -> None:
    program = node.write(f"""
        from dataclasses import dataclass

        @hf.entity(remember_ids={days} * 86_400)
        @dataclass
        class Counter:
            count: int = 0

            @hf.handler
            async def add(self, cx: hf.Cx) -> None:
                self.count += 1

        hf.serve(Counter, queue="q")
    """)
    worker = node.serve(program)
    assert ("longer than retention.ids (90d)" in worker.log()) == warns
