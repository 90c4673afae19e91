"""What developers read when they forget a step, edit code that has open runs, or run a cell of a notebook again."""

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import holdfast as hf
from holdfast.testing import Cluster
from support import PATIENCE_S, Node, echo, output_of, until, warnings_in

GO = hf.Signal[str]("go")


@hf.step
def refund(undo: hf.Undo[Any, Any]) -> None:
    pass


@hf.step
def pack() -> None:
    pass


@hf.workflow(name="order")
async def original(cx: hf.Cx) -> Any:
    await cx.step(pack)
    return await cx.wait(GO)


async def edited(cx: hf.Cx) -> Any:
    return await cx.step(echo, "edited")


@hf.workflow
async def parent(cx: hf.Cx) -> Any:
    return await cx.child(original, id="it's an order")


@hf.workflow
async def pay(cx: hf.Cx) -> None:
    await cx.step(echo, 1, undo=refund)
    await cx.step(pack)


def test_the_log_and_the_timeout_name_what_the_worker_lacks(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    with hf.Worker(pay, echo, queue="shop", client=node.client):
        run = node.client.start(pay, "pay-1")
        until(lambda: "no worker serves step pack on queue shop, and run pay-1 depends" in warnings_in(caplog))
        until(lambda: "no worker serves undo refund on queue shop" in warnings_in(caplog))
        until(lambda: run.status() == "waiting")
        for unless_held in (False, True):
            with pytest.raises(TimeoutError, match="run pay-1: no worker serves step pack on queue shop"):
                run.result(0.05, unless_held=unless_held)


def test_a_key_that_may_not_ask_the_cluster_still_gets_a_hint(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    def create_key(role: str, **variables: str) -> str:
        return str(re.findall(r"hf_\w+", node.command("key", "create", role, "--role", role, **variables).stdout)[0])

    key = create_key("worker", HOLDFAST_KEY=create_key("admin"))
    with hf.Client(node.address, api_key=key) as client, hf.Worker(original, queue="shop", client=client):
        with pytest.raises(TimeoutError, match="run order-1: `holdfast run explain` says"):
            client.start(original, "order-1").result(0.05)
        until(lambda: "this worker lacks step pack" in warnings_in(caplog))


def test_a_name_is_announced_once_and_only_if_no_worker_of_the_queue_has_it(
    holdfast: Cluster, caplog: pytest.LogCaptureFixture
) -> None:
    holdfast.serve(pack)
    holdfast.serve(refund, queue="another")
    output_of(holdfast, pay)
    holdfast.start(pay, "again").result()
    [warning] = until(lambda: warnings_in(caplog)).splitlines()
    assert warning.startswith("no worker serves undo refund on queue test")


@pytest.fixture
def folder(tmp_path: Path) -> Iterator[hf.Client]:
    with hf.Client(f"file:{tmp_path}/my data") as client:
        yield client
    (tmp_path / "my data" / "node.address").unlink()  # this ends its node


def follow_advice(caplog: pytest.LogCaptureFixture, problem: str) -> None:
    """Enters the command of a message in a shell that knows nothing of Holdfast."""
    command = until(lambda: re.search(f"{problem}.* enter: (.*)", warnings_in(caplog)))[1]
    subprocess.run(command, shell=True, env={}, check=True, timeout=PATIENCE_S)


@pytest.mark.parametrize(
    ("is_child", "version", "problem"),
    [(False, 2, "needs order@v1, which no worker serves"), (True, 1, "needs the code with which it began")],
)
def test_the_advised_command_starts_a_run_over_after_an_edit(
    folder: hf.Client, caplog: pytest.LogCaptureFixture, is_child: bool, version: int, problem: str
) -> None:
    order = folder.run("it's an order")
    with hf.Worker(parent, original, pack, queue="shop", client=folder):
        run = folder.start(parent, "parent") if is_child else folder.start(original, order.id)
        until(lambda: run.status() == "waiting" and order.status() == "waiting")
    assert not warnings_in(caplog)
    with hf.Worker(parent, hf.workflow(name="order", version=version)(edited), echo, queue="shop", client=folder):
        order.signal(GO, "now")
        follow_advice(caplog, problem)
        assert run.result(PATIENCE_S) == "edited"


def test_the_advised_command_gives_new_runs_the_only_version_that_is_served(
    folder: hf.Client, caplog: pytest.LogCaptureFixture
) -> None:
    with hf.Worker(original, queue="shop", client=folder):
        pass
    with hf.Worker(hf.workflow(name="order", version=2)(edited), echo, queue="shop", client=folder):
        follow_advice(caplog, "new runs take order@v1, which no worker serves")
        assert folder.start(original, "order-1").result(PATIENCE_S) == "edited"


def test_the_advised_command_continues_a_run_after_its_typo_is_fixed(
    folder: hf.Client, caplog: pytest.LogCaptureFixture
) -> None:
    @hf.workflow(name="order")
    async def with_typo(cx: hf.Cx) -> Any:
        await cx.sleep(1.2)  # so that it fails after the worker's first look at the runs
        raise NameError("ecoh")

    @hf.workflow(name="order")
    async def fixed(cx: hf.Cx) -> Any:
        await cx.sleep(1.2)
        return "fixed"

    with hf.Worker(with_typo, queue="shop", client=folder):
        run = folder.start(with_typo, "order-1")
        until(lambda: "run order-1 stays quarantined" in warnings_in(caplog))
    caplog.clear()
    with hf.Worker(fixed, queue="shop", client=folder):
        follow_advice(caplog, "run order-1 stays quarantined")
        assert run.result(PATIENCE_S) == "fixed"


def cell() -> Any:
    """Defines a step again, as a notebook does."""
    names: dict[str, Any] = {"hf": hf, "__name__": __name__}
    exec("@hf.step\ndef greet() -> None: pass", names)
    return names["greet"]


def test_a_worker_warns_if_an_earlier_one_of_the_process_still_has_older_code(
    node: Node, caplog: pytest.LogCaptureFixture
) -> None:
    def worker(code: object, queue: str = "cells") -> hf.Worker:
        return hf.Worker(code, queue=queue, client=node.client)

    with worker(first := cell()), worker(first), worker(cell(), "another"):
        pass
    with worker(cell()):
        assert "other code" not in warnings_in(caplog)
        with worker(cell()):
            assert re.search(r"test_development.py:\d+ still runs with other code for step greet", warnings_in(caplog))


def test_a_worker_can_be_started_again_and_a_repeated_start_adds_no_second_one(
    node: Node, caplog: pytest.LogCaptureFixture
) -> None:
    worker = hf.Worker(pay, echo, refund, pack, queue="shop", client=node.client)
    worker.start()
    worker.start()
    assert "runs already" in warnings_in(caplog)
    worker.stop()  # and the next start comes before it has ended
    for id in ("pay-1", "pay-2"):
        with worker:
            node.client.start(pay, id).result(PATIENCE_S)
    until(lambda: "shop" not in node.command("worker", "list").stdout)
