"""The tools of asyncio are durable and deterministic in a workflow. Some tests name the report of another engine."""

import asyncio
import contextvars
import gc
import random
import subprocess
import sys
import time
from datetime import timedelta
from pathlib import Path

import pytest

import holdfast as hf
from holdfast._host import wire
from holdfast._workflow.function import Function
from holdfast.testing import Cluster, crash_everywhere
from support import Node, echo, output_of, refuse, until
from turns import START, function_of, play_turn

DAY = 86_400


@hf.step
def echo_soon(number: int) -> int:
    time.sleep(random.random() / 200)
    return number


def test_asyncio_sleep_is_a_timer_of_the_cluster(holdfast: Cluster) -> None:
    @hf.workflow
    async def sleeper(cx: hf.Cx) -> timedelta:
        begin = cx.now()
        await asyncio.sleep(0)
        await asyncio.sleep(3 * DAY)
        return cx.now() - begin

    assert output_of(holdfast, sleeper) == timedelta(days=3)
    assert holdfast.journal("run").count("sleep 3 d") == 1


def test_timeout_and_wait_for_end_a_wait_and_leave_its_signal_to_the_next_one(holdfast: Cluster) -> None:
    @hf.workflow
    async def impatient(cx: hf.Cx) -> list[str]:
        notes = []
        try:
            async with asyncio.timeout(DAY):
                await cx.wait("go")
        except TimeoutError:
            notes.append(f"timeout on day {cx.now().day}")
        try:
            await asyncio.wait_for(cx.wait("go"), DAY)
        except TimeoutError:
            notes.append(f"wait_for on day {cx.now().day}")
        return [*notes, await asyncio.wait_for(cx.wait("go"), DAY)]

    holdfast.serve(impatient)
    run = holdfast.start(impatient, "run")
    holdfast.advance(2.5 * DAY)
    run.signal("go", "signal")
    assert run.result() == ["timeout on day 2", "wait_for on day 3", "signal"]


def test_the_failure_of_one_task_of_a_group_withdraws_the_others_and_fails_the_run(holdfast: Cluster) -> None:
    @hf.workflow
    async def group(cx: hf.Cx) -> None:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(cx.sleep(DAY))
            tasks.create_task(cx.step(refuse, "SOLD_OUT"))

    with pytest.raises(hf.RunFailed, match=r"\[SOLD_OUT\] refuse: as requested"):
        output_of(holdfast, group)
    assert "0 sleep 1 d 0 h -> withdrawn" in holdfast.journal("run")


def test_queues_locks_events_and_context_variables_survive_every_crash() -> None:
    name = contextvars.ContextVar("name", default="nobody")

    @hf.workflow
    async def pipeline(cx: hf.Cx) -> list[str]:
        queue, lock, done, seen = asyncio.Queue[int](), asyncio.Lock(), asyncio.Event(), [name.get()]

        async def consume(own_name: str) -> None:
            name.set(own_name)
            while True:
                number = await queue.get()
                async with lock:
                    seen.append(f"{name.get()} {await asyncio.shield(cx.step(echo, number))}")
                if number == 2:
                    done.set()

        consumers = [asyncio.create_task(consume(own_name)) for own_name in "ab"]
        for number in range(3):
            queue.put_nowait(number)
            await asyncio.sleep(0)
        await done.wait()
        return [*seen, str(len(consumers))]

    def scenario(cluster: Cluster) -> None:
        assert output_of(cluster, pipeline) == ["nobody", "a 0", "b 1", "a 2", "2"]

    assert crash_everywhere(scenario) >= 8


def test_a_cancelled_task_withdraws_its_timer(holdfast: Cluster) -> None:
    """temporalio/sdk-python#1351"""

    @hf.workflow
    async def canceller(cx: hf.Cx) -> None:
        task = asyncio.create_task(asyncio.sleep(DAY))
        await cx.step(echo, 1)
        task.cancel()
        await cx.step(echo, 2)

    output_of(holdfast, canceller)
    assert "sleep 1 d 0 h -> withdrawn" in holdfast.journal("run")


def test_wait_and_as_completed_have_one_order_in_twenty_processes(node: Node) -> None:
    """temporalio/sdk-python#429"""
    program = node.write("""
        from asyncio import as_completed

        @hf.step
        def echo(number: int) -> int:
            return number

        @hf.workflow
        async def many(cx: hf.Cx) -> list[int]:
            async def later(number: int) -> int:
                return await cx.step(echo, number)
            done, _ = await asyncio.wait([asyncio.create_task(later(n)) for n in range(100)])
            order = await cx.step(echo, hash(tuple(task.result() for task in done)))
            return [order] + [await next for next in as_completed([later(n) for n in range(20)])]

        if len(sys.argv) > 1:
            import holdfast.testing
            hf.testing.replay(Path(sys.argv[1]).read_text(), many, echo)
        else:
            hf.serve(many, echo, queue="q")
    """)
    node.serve(program)
    assert sorted(node.run("many", "run").result()[1:]) == list(range(20))
    (exported := node.folder / "run.json").write_text(node.command("run", "export", "run").stdout)
    package = str(Path(hf.__file__).parents[1])
    for seed in range(20):
        replay = ["env", f"PYTHONHASHSEED={seed}", f"PYTHONPATH={package}", sys.executable, str(program), str(exported)]
        subprocess.run(replay, check=True, timeout=60)


def test_the_finally_of_a_dropped_function_requests_nothing(node: Node) -> None:
    """temporalio/sdk-python#494. A worker keeps 1,000 suspended functions, and drops the oldest ones."""
    dropped: list[str] = []
    cleaned: list[str] = []

    @hf.step
    def clean(run: str) -> None:
        cleaned.append(run)

    @hf.workflow
    async def waiting(cx: hf.Cx) -> None:
        try:
            await cx.wait("go")
        finally:
            dropped.append(cx.run_id)
            await cx.step(clean, cx.run_id)

    with hf.Worker(waiting, clean, queue="q", client=node.client):
        until(lambda: "waiting" in node.command("deploy", "list").stdout)
        runs = [node.run("waiting", "run-0"), *node.run_many("waiting", [f"run-{nth}" for nth in range(1, 1010)])]
        until(lambda: len(dropped) >= 10)
        gc.collect()
        runs[0].signal("go", None)
        runs[0].result()
    until(lambda: len(set(dropped)) == len(runs))  # the others are dropped with their worker
    gc.collect()
    assert cleaned == ["run-0"]


@pytest.mark.parametrize("is_outcome_first", [True, False])
def test_a_cancellation_is_not_lost_if_an_outcome_arrives_with_it(is_outcome_first: bool) -> None:
    """temporalio/sdk-python#620. This test plays the host, because no cluster lets it choose the order."""
    seen: list[str] = []

    async def stubborn(function: Function) -> None:
        cx = hf.Cx(function, {})
        for operation in (cx.step(echo, 1), cx.step(echo, 2), cx.step(echo, 3), asyncio.sleep(1)):
            try:
                seen.append(str(await operation))
            except asyncio.CancelledError as error:
                seen.append(type(error).__name__)

    function = function_of(stubborn)
    outcome: wire.Event = {"ended": {"op": 1, "done": "1"}}
    cancel: wire.Event = {"cancel": {"reason": "not needed"}}
    failed: wire.Failure = {"code": "CANCELLED", "message": "not needed", "attempts": 0, "item": None, "run": None}
    play_turn(function, {"start": START})
    for event in [outcome, cancel] if is_outcome_first else [cancel, outcome]:
        play_turn(function, event)
    for op in (2, 3, 4):
        play_turn(function, {"ended": {"op": op, "failed": failed}})
    assert seen == ["1" if is_outcome_first else "Cancelled", "Cancelled", "Cancelled", "CancelledError"]


def test_a_cancellation_reaches_each_task_once_and_undoes_the_steps(holdfast: Cluster) -> None:
    seen: list[str] = []

    @hf.step
    def take_back(undo: hf.Undo[int, int]) -> None:
        seen.append(f"undo {undo.output}")

    @hf.workflow
    async def busy(cx: hf.Cx) -> None:
        async def watch(name: str, waiting: asyncio.Future[object]) -> None:
            try:
                await waiting
            except asyncio.CancelledError:
                seen.append(name)
                raise

        await cx.step(echo_soon, 7, undo=take_back)
        waits = {"event": asyncio.Event().wait(), "timer": asyncio.sleep(DAY), "wait": cx.wait("go")}
        await asyncio.gather(*(watch(name, asyncio.ensure_future(wait)) for name, wait in waits.items()))

    holdfast.serve(busy, echo_soon, take_back)
    run = holdfast.start(busy, "run")
    holdfast.advance()
    run.cancel()
    with pytest.raises(hf.RunFailed, match="CANCELLED"):
        run.result()
    until(lambda: len(seen) >= 4)
    assert sorted(seen) == ["event", "timer", "undo 7", "wait"]


def test_a_function_that_swallows_every_cancellation_does_not_keep_its_run(holdfast: Cluster) -> None:
    @hf.workflow
    async def deaf(cx: hf.Cx) -> None:
        while True:
            try:
                await cx.sleep(DAY)
            except asyncio.CancelledError:
                continue

    holdfast.serve(deaf)
    run = holdfast.start(deaf, "run")
    holdfast.advance()
    run.cancel()
    with pytest.raises(hf.RunFailed, match="CANCELLED"):
        run.result()


def test_gather_keeps_the_order_of_steps_of_random_length_over_crashes(holdfast: Cluster) -> None:
    """dbos-inc/dbos-transact-py#688, and restatedev/sdk-typescript#743"""

    @hf.workflow
    async def parallel(cx: hf.Cx) -> list[int]:
        async def chain(number: int) -> int:
            return await cx.step(echo_soon, await cx.step(echo_soon, number) + 1000)

        return await asyncio.gather(*(chain(number) for number in range(200)))

    holdfast.serve(parallel, echo_soon)
    holdfast.crash_worker_after(echo_soon)
    holdfast.crash_worker_after(echo_soon)
    assert holdfast.start(parallel, "run").result() == list(range(1000, 1200))


def test_a_step_behind_five_thousand_awaits_is_not_missed(holdfast: Cluster) -> None:
    """inngest/inngest-js#101"""

    @hf.workflow
    async def patient(cx: hf.Cx) -> int:
        for _ in range(5000):
            await asyncio.sleep(0)
        return await cx.step(echo_soon, 7)

    assert output_of(holdfast, patient, echo_soon) == 7


def test_a_failed_task_that_nothing_awaits_is_named_once(holdfast: Cluster, caplog: pytest.LogCaptureFixture) -> None:
    """temporalio/sdk-typescript#1039"""

    @hf.workflow
    async def careless(cx: hf.Cx) -> str:
        tasks = [asyncio.create_task(cx.step(refuse, "LOST"))]
        await cx.sleep(len(tasks))
        return "done"

    assert output_of(holdfast, careless) == "done"
    named = [line for line in caplog.messages if "not awaited" in line]
    assert named == ["run run has not awaited tasks that have failed: [LOST] refuse: as requested"]
