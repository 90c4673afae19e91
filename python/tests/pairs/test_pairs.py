"""Crosses what a run can be doing with what can happen to it, in a real node.

There is one run for each activity. It pays three bills, and the event comes while the second one has no answer.
"""

import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from typing import Any

import pytest
from activities import (
    ACTIVITIES,
    CODE,
    LIMITS,
    RECEIPTS,
    WITH_UNDO,
    Payer,
    bills,
    ledger,
    listener,
    next_in_line,
    payer_of,
)

import holdfast as hf
from support import PATIENCE_S, Node, Process, free_ports, until

# How often each activity has paid each of its bills, without the payments that were refunded.
Payments = dict[str, tuple[int, ...]]
ONCE: Payments = dict.fromkeys(ACTIVITIES, (1, 1, 1))
STOPPED: Payments = {name: (0, 0, 0) if name in WITH_UNDO else (1, 1, 0) for name in ACTIVITIES}
UNNAMED = [name for name in ACTIVITIES if not name.startswith("named_")]


class Scene:
    def __init__(self, node: Node, stack: ExitStack) -> None:
        self.node, self.stack = node, stack
        self.ids: list[str] = []
        self.worker = self.serve()

    def serve(self) -> hf.Worker:
        return self.stack.enter_context(hf.Worker(*CODE, queue="bank", client=self.node.client, limits=LIMITS, grace=1))

    def command(self, *arguments: str) -> None:
        done = self.node.command(*arguments)
        assert done.returncode == 0, done.stdout + done.stderr

    def runs(self) -> list[hf.Run[Any]]:
        return [self.node.client.run(id) for id in self.ids]

    def start(self, version: int = 1, timeout: int = 3600) -> None:
        client = self.node.client
        self.command("deploy", "set", f"bills@v{version}")
        for name in ACTIVITIES:
            if name == "schedule":
                client.create_schedule(bills, name, name, cron="0 0 29 2 *", timeout=timeout)
                client.schedule(name).trigger()
            elif name == "serial_key":
                client.start(bills, name, name, timeout=timeout, serial_key="line")
            else:
                client.start(bills, name, name, timeout=timeout)
        client.start(next_in_line, "next", serial_key="line")
        until(lambda: len(client.runs(workflow="bills")) == len(ACTIVITIES))
        self.ids = [run.id for run in client.runs(workflow="bills")]

    def start_and_hold(self, version: int = 1) -> None:
        self.start(version)
        until(lambda: all(ledger.paid()[f"{name}-2"] for name in ACTIVITIES))

    def wait_for(self, status: str) -> None:
        def statuses() -> dict[str, hf.Status]:
            return {run.id: run.status for run in self.node.client.runs(workflow="bills")}

        with suppress(AssertionError):  # the next line says more
            until(lambda: all(now.has_ended or now in ("paused", "quarantined") for now in statuses().values()))
        assert {id: self.node.client.run(id).explain() for id, now in statuses().items() if now != status} == {}

    def finish(self, status: str = "completed") -> Payments:
        client = self.node.client
        ledger.is_slow = False
        self.wait_for(status)
        client.run("next").result(PATIENCE_S)  # the serial key and the limit are free
        if status == "completed":
            pieces = [piece for batch in client.run("stream").read(RECEIPTS) for piece in batch.pieces]
            assert pieces[-1] == "stream-3"
        for name in ("send", "named_send"):
            payer = client.entity(Payer, payer_of(name))
            if status == "completed":
                until(lambda: f"{name}-3" in payer.state().keys)  # noqa: B023 - it is called at once
            payer.request(Payer.flush)
        return payments()

    def cancel(self) -> Payments:
        for run in self.runs():
            run.cancel()
        return self.finish("cancelled")

    def terminate(self) -> None:
        for run in self.runs():
            run.terminate("test")
        self.wait_for("terminated")

    def back_up(self) -> None:
        self.command("backup", "create", "--to", str(self.node.folder / "backups"))

    def restore(self) -> None:
        self.worker.stop()
        folder, port = self.node.folder, free_ports()
        data = str(folder / "restored")
        self.command("restore", "--from", str(folder / "backups"), "--data", data)
        api, peer, admin = (f"127.0.0.1:{port + nth}" for nth in range(3))
        options = ["--node-id", "1", "--data", data, "--api", api, "--peer", peer, "--admin", admin]
        any_disk = {"HOLDFAST_DISK__SOFT": "0", "HOLDFAST_DISK__HARD": "0"}
        server = Process([os.environ["HOLDFAST_BIN"], "serve", *options], folder / "restored.log", **any_disk)
        self.stack.callback(server.kill)
        self.node = Node(folder, api)
        self.stack.callback(self.node.client.close)
        until(lambda: self.node.command("cluster", "init", "--from-restore", "--yes").returncode == 0)
        self.worker = self.serve()


def payments() -> Payments:
    paid = ledger.paid()
    return {name: tuple(paid[f"{name}-{nth}"] for nth in (1, 2, 3)) for name in ACTIVITIES}


@pytest.fixture
def scene(node: Node) -> Iterator[Scene]:
    ledger.reset()
    with ExitStack() as stack:
        yield Scene(node, stack)


@pytest.mark.parametrize(("old", "new"), [(1, 2), (2, 1)], ids=["move", "rollback"])
def test_another_version_pays_each_bill_once(scene: Scene, old: int, new: int) -> None:
    ledger.hangs_up = True  # a run does not move during an attempt
    scene.start_and_hold(old)
    scene.command("deploy", "set", f"bills@v{new}")
    until(lambda: all(run.status() == "waiting" for run in scene.runs()))
    until(lambda: not scene.node.client.runs(status="running"))
    scene.command("deploy", "move", *scene.ids, f"bills@v{new}", "--yes")
    ledger.is_slow = False
    scene.node.client.batch("retry", retrying=True).retry()
    assert scene.finish() == ONCE
    assert {run.describe().version for run in scene.runs()} == {new}


def test_a_cancellation_refunds_what_has_an_undo_and_a_restart_then_pays_each_bill_once(scene: Scene) -> None:
    scene.start_and_hold()
    assert scene.cancel() == STOPPED
    for run in scene.runs():
        run.restart(from_failure=True)
    assert scene.finish() == ONCE


def test_a_timeout_refunds_what_has_an_undo(scene: Scene) -> None:
    scene.start(timeout=3)
    until(lambda: all(run.status() in ("undoing", "timed_out") for run in scene.runs()))
    for name, paid in scene.finish("timed_out").items():
        # On a slow machine, the timeout comes before the second bill.
        assert all(times <= most for times, most in zip(paid, STOPPED[name], strict=True)), name


@pytest.mark.parametrize(
    ("restart", "repeated"),
    [
        (lambda run: run.restart(from_failure=True), {}),
        (lambda run: run.restart("checkpoint"), dict.fromkeys(UNNAMED, (1, 2, 1))),
        (lambda run: run.restart(), dict.fromkeys(UNNAMED, (2, 2, 1))),
    ],
    ids=["failure", "step", "beginning"],
)
def test_a_restart_after_a_termination_repeats_only_what_the_manual_says(
    scene: Scene, restart: Callable[[hf.Run[Any]], object], repeated: Payments
) -> None:
    scene.start_and_hold()
    scene.terminate()
    for run in scene.runs():
        restart(run)
    assert scene.finish() == ONCE | repeated


def test_a_deleted_run_does_not_start_again(scene: Scene) -> None:
    scene.start_and_hold()
    scene.cancel()
    for run in scene.runs():
        name = run.describe().input
        run.delete()
        with pytest.raises(hf.ClientError, match="deleted"):
            scene.node.client.start(bills, run.id, name)
    assert (scene.node.client.runs(workflow="bills"), payments()) == ([], STOPPED)


def test_a_restore_pays_no_lost_bill_again(scene: Scene) -> None:
    scene.start_and_hold()
    scene.back_up()
    assert scene.finish() == ONCE
    scene.restore()
    assert scene.finish() == ONCE


def test_handlers_keep_their_children_and_signals_apart_after_a_restore_in_another_order(scene: Scene) -> None:
    def settle(*order: str) -> list[str]:
        for bill in order:
            scene.node.client.entity(Payer, "ada").request(Payer.settle_and_tell, bill, id=bill)
        return scene.node.client.run("listener", listener).result(PATIENCE_S)

    scene.node.client.start(listener, "listener")
    scene.back_up()
    assert settle("rent", "gas") == ["rent", "gas"]
    scene.restore()
    assert settle("water", "rent") == ["water", "rent"]
    assert ledger.paid() == {"rent": 1, "gas": 1, "water": 1}
