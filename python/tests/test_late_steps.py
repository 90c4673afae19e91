"""A step that goes on after its timeout ends nothing but itself."""

import re
import threading

import pytest

import holdfast as hf
from holdfast.testing import Cluster
from support import PATIENCE_S, Node, marked_line, output_of, until

# The first attempt of `call` lasts until the file `go` exists.
WORKER = """
import ctypes
folder = Path(os.environ["FOLDER"])

@hf.step(timeout=0.5, heartbeat=3, retry=hf.Retry(delay=0.01))
def call(attempt: hf.Attempt) -> int:
    while attempt.number == 1 and not (folder / "go").exists():
        ctypes.PyDLL(None).sleep(600) if "HOLDS_GIL" in os.environ else time.sleep(0.02)  # here
    attempt.check()
    return attempt.number

@hf.step(at_most_once=True)
def transfer(attempt: hf.Attempt) -> str:
    attempt.wait_for_shutdown()
    return "paid"

@hf.workflow(name=os.environ.get("NAME", "slow"))
async def slow(cx: hf.Cx, pays: bool) -> int | str:
    return await (cx.step(transfer) if pays else cx.step(call))

hf.serve(slow, call, transfer, queue=slow.name, grace=600, if_stuck=os.environ.get("IF_STUCK", "exit"))
"""
STUCK_AFTER_S = 60


def test_an_overdue_attempt_keeps_its_lease_and_its_worker_and_is_retried_once_it_has_returned(node: Node) -> None:
    worker = node.serve(program := node.write(WORKER))
    run = node.run("slow", "late", False)
    worker.wait_for(f"step call of run late was told to stop, and goes on at {marked_line(program)}")
    until(lambda: re.search(r"\(attempt 1\), overdue for ([7-9]|\d\d) s", run.explain()))
    assert "late" in node.command("step", "list", "--overdue").stdout
    assert "call: overdue" in node.command("run", "show", "late").stdout
    (node.folder / "go").touch()
    assert (run.result(PATIENCE_S), worker.process.poll()) == (2, None)


def test_a_worker_that_goes_on_retries_beside_an_overdue_attempt(node: Node) -> None:
    node.serve(node.write(WORKER.replace("heartbeat=3, ", "")), IF_STUCK="go_on")
    assert node.run("slow", "late", False).result(PATIENCE_S) == 2


@pytest.mark.waits_long
def test_after_a_minute_a_worker_finishes_its_other_steps_and_ends_even_if_the_step_holds_the_gil(node: Node) -> None:
    """Both cases share the minute."""
    program = node.write(WORKER)
    worker, held = node.serve(program), node.serve(program, NAME="held", HOLDS_GIL="yes")
    payment = node.run("slow", "payment", True)
    late = node.run("slow", "late", False)
    node.run("held", "held", False)
    assert payment.result(STUCK_AFTER_S + PATIENCE_S) == "paid"
    assert (worker.exit_code(), held.exit_code()) == (70, -9)
    assert f"it is at {marked_line(program)}" in worker.log()
    assert "this worker is killed, because a step has outlasted its lease" in held.log()
    node.serve(program)
    assert late.result(PATIENCE_S) == 2


def test_a_test_cluster_names_the_line_of_an_overdue_attempt(
    holdfast: Cluster, caplog: pytest.LogCaptureFixture
) -> None:
    @hf.step(timeout=0.05)
    def call(attempt: hf.Attempt) -> int:
        while "was told to stop, and goes on at" not in caplog.text:
            threading.Event().wait(0.02)
        attempt.check()
        return attempt.number

    @hf.workflow
    async def slow(cx: hf.Cx) -> int:
        return await cx.step(call)

    assert output_of(holdfast, slow, call) > 1  # On a busy machine, later attempts can time out too.


def test_a_busy_worker_does_not_end_for_an_attempt_whose_lease_has_passed_before_it_began(node: Node) -> None:
    program = node.write("""
        from holdfast._step.execution import Execution

        begin = Execution._begin

        def begin_late(execution):
            if execution.attempt.number == 1:
                execution.renew = lambda _: None  # they wait in the pipe, behind thousands of turns
                execution.attempt._lease_end_ms = 0
                while execution.overdue_checks < 10:
                    time.sleep(0.05)
            begin(execution)

        Execution._begin = begin_late

        @hf.step
        def number(attempt: hf.Attempt) -> int:
            return attempt.number

        @hf.workflow
        async def late(cx: hf.Cx) -> int:
            return await cx.step(number)

        hf.serve(late, number, queue="q")
    """)
    worker = node.serve(program)
    assert node.run("late", "run").result(PATIENCE_S) == 2
    assert worker.process.poll() is None
