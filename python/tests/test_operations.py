"""The operations of `Cx` and `Attempt` that the test cases in `sdk-cases` do not cover."""

import asyncio
import threading
import uuid
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

import holdfast as hf
from holdfast.testing import Cluster, crash_everywhere
from support import echo, output_of, reason_of, refuse, until


@dataclass
class Verdict:
    approved: bool
    by: str
    reason: str = ""


def test_recorded_values_and_tokens_are_the_same_in_every_replay(holdfast: Cluster) -> None:
    seen: list[tuple[datetime, float, uuid.UUID, str]] = []

    @hf.workflow
    async def recording(cx: hf.Cx) -> None:
        await cx.wait("a", ask="First?")
        seen.append((cx.now(), cx.random(), cx.uuid(), cx.open_wait(hf.Signal[int]("a")).token))
        await cx.sleep_until(datetime(2026, 2, 1, tzinfo=UTC))

    holdfast.serve(recording)
    holdfast.start(recording, "run", signal=(hf.Signal[int]("a"), 1)).result()
    assert len(seen) > 1 and len(set(seen)) == 1
    assert seen[0][0] == datetime(2026, 1, 1, tzinfo=UTC) and 0 <= seen[0][1] < 1 and seen[0][2].version == 4
    assert holdfast.now() == datetime(2026, 2, 1, tzinfo=UTC)


def test_a_signal_of_another_type_is_ignored_and_the_wait_goes_on(holdfast: Cluster) -> None:
    due = hf.Signal[datetime]("due")

    @hf.workflow
    async def waiting(cx: hf.Cx) -> int:
        return (await cx.wait(due)).year

    holdfast.serve(waiting)
    run = holdfast.start(waiting, "run")
    run.signal("due", "next week")
    holdfast.advance()
    assert run.status() == "waiting"
    run.signal(due, datetime(2031, 5, 6, tzinfo=UTC))
    assert run.result() == 2031


def test_yes_and_no_answer_a_flag_or_a_verdict_and_nodes_refuse_other_types(holdfast: Cluster) -> None:
    @hf.workflow
    async def asking(cx: hf.Cx) -> tuple[bool, Verdict, int]:
        flag = await cx.wait(hf.Signal[bool]("flag"), ask="Ship?")
        verdict = await cx.wait(hf.Signal[Verdict]("verdict"), ask="Sure?")
        return flag, verdict, await cx.wait(hf.Signal[int]("count"), ask="How many?")

    def token() -> Any:
        holdfast.advance()
        return holdfast.waits("run")[0]["token"]

    holdfast.serve(asking)
    run = holdfast.start(asking, "run")
    holdfast.approve(token())
    holdfast.reject(token(), "too dear", by="ada")
    with pytest.raises(hf.ClientError, match="whole number"):
        holdfast.resolve(token(), "three")
    holdfast.resolve(token(), 3)
    assert run.result() == (True, Verdict(False, "ada", "too dear"), 3)


def test_a_function_undoes_to_a_mark_from_before_its_fold() -> None:
    def scenario(cluster: Cluster) -> None:
        undone: set[int] = set()

        @hf.step
        def take_back(undo: hf.Undo[Any, Any]) -> None:
            undone.add(undo.input)

        @hf.workflow
        async def looping(cx: hf.Cx) -> int:
            if (state := cx.folded(tuple[int, hf.Mark])) is None:
                await cx.step(echo, 0, undo=take_back)
                state = 1, await cx.mark()
            if state[0] < 3:
                cx.fold((await cx.step(echo, state[0], undo=take_back) + 1, state[1]))
            await cx.undo_to(state[1])
            return state[0]

        assert output_of(cluster, looping, take_back) == 3
        assert undone == {1, 2}

    crash_everywhere(scenario)


def test_a_patch_is_only_for_runs_that_have_not_passed_it(holdfast: Cluster) -> None:
    has_patch = False

    @hf.step
    def crashing() -> None:
        pass

    @hf.workflow
    async def order(cx: hf.Cx) -> list[bool]:
        await cx.step(echo, "first")
        patched = [has_patch and cx.patched("check")]
        await cx.wait("go")
        await cx.step(crashing)
        return [*patched, cx.patched("check"), cx.patched("later")]

    holdfast.serve(order, echo, crashing)
    old = holdfast.start(order, "old")
    holdfast.advance()
    has_patch = True
    holdfast.crash_worker_after(crashing)
    old.signal("go", None)
    assert old.result() == [False, False, True]
    assert holdfast.start(order, "new", signal=(hf.Signal[None]("go"), None)).result() == [True, True, True]


def test_a_probe_finds_the_effect_of_a_step_whose_worker_has_died(holdfast: Cluster) -> None:
    bank: dict[str, Verdict] = {}

    @hf.step
    def transfer(cents: int, attempt: hf.Attempt) -> Verdict:
        assert not bank
        return bank.setdefault(attempt.idempotency_key, Verdict(True, f"bank for {cents}"))

    @hf.step
    def find(probe: hf.Probe[int]) -> hf.Found[Verdict]:
        return hf.Found("done", bank[probe.key]) if probe.key in bank else hf.Found("absent")

    @hf.workflow
    async def payout(cx: hf.Cx) -> Verdict:
        return await cx.step(transfer, 7, reconcile=find)

    holdfast.serve(payout, transfer, find)
    holdfast.crash_worker_after(transfer)
    assert holdfast.start(payout, "run").result() == Verdict(True, "bank for 7")


def test_an_undo_runs_even_if_it_cannot_read_the_output_of_its_step(holdfast: Cluster) -> None:
    seen: list[object] = []

    @hf.step
    def take_back(undo: hf.Undo[Any, Verdict], attempt: hf.Attempt) -> None:
        seen.extend([undo.output, attempt.output_of_step(int), attempt.saved_by_step(int)])

    @hf.workflow
    async def failing(cx: hf.Cx) -> None:
        await cx.step(echo, 7, undo=take_back)
        await cx.step(refuse, "NO")

    with pytest.raises(hf.RunFailed):
        output_of(holdfast, failing, take_back)
    assert seen == [None, 7, None]


def test_an_output_of_another_type_stops_the_run_and_names_the_field(holdfast: Cluster) -> None:
    @hf.workflow
    async def reading(cx: hf.Cx) -> Verdict:
        return await cx.step(hf.Step[Any, Verdict]("echo"), {"approved": "yes", "by": "ada"})

    assert "is of another type: approved is a string, and not of type bool" in reason_of(holdfast, reading)


def test_a_node_refuses_an_input_that_the_workflow_cannot_read(holdfast: Cluster) -> None:
    @hf.workflow
    async def typed(cx: hf.Cx, input: tuple[Verdict, datetime]) -> None:
        pass

    holdfast.serve(typed)
    with pytest.raises(hf.ClientError, match="a list"):
        holdfast.start(hf.Workflow[Any, Any]("typed"), "refused", 7)
    with pytest.raises(hf.RunFailed, match=r"\[INPUT_TYPE\] \[0\] lacks the field by"):
        holdfast.start(hf.Workflow[Any, Any]("typed"), "failed", [{"approved": True}, "2026-01-01"]).result()


def test_views_and_attributes_are_published_and_bad_ones_are_left_out(holdfast: Cluster) -> None:
    share = hf.View[float]("share")

    @hf.workflow
    async def labelled(cx: hf.Cx) -> None:
        cx.publish(share, 0.5)
        cx.publish(share, float("nan"))
        cx.set_attribute("customer", "ada")
        cx.set_attribute("size", 2**70)

    output_of(holdfast, labelled)
    [run] = holdfast.runs(attributes={"customer": "ada"}, status="completed")
    assert holdfast.run(run["id"]).view(share) == 0.5
    assert {warning["left_out"] for warning in holdfast.run("run").describe()["warnings"]} == {
        "view share",
        "attribute size",
    }


def test_a_detached_child_outlives_its_parent_and_a_failed_one_is_named(holdfast: Cluster) -> None:
    @hf.workflow
    async def child(cx: hf.Cx, fails: bool) -> int:
        await (cx.step(refuse, "NO") if fails else cx.sleep(60))
        return 7

    @hf.workflow
    async def parent(cx: hf.Cx) -> list[str]:
        with pytest.raises(hf.ChildFailed) as failed:
            await cx.child(child, True)
        return [failed.value.run, failed.value.code, await cx.detach(child, False, id="run~late")]

    holdfast.serve(parent, child, refuse)
    assert holdfast.start(parent, "run").result() == ["run~child", "NO", "run~late"]
    assert holdfast.run("run~late", child).result() == 7


def test_closures_and_async_steps_get_their_attempt(holdfast: Cluster) -> None:
    async def resume(_: None, attempt: hf.Attempt) -> list[object]:
        if attempt.number == 1:
            attempt.heartbeat(40)
            await attempt.save_async(Verdict(True, "first"))
            raise ConnectionError
        assert attempt.traceparent().startswith("00-") and attempt.lease_remaining() > 0 and attempt.fence > 0
        return [attempt.progress(int), attempt.saved(Verdict) == Verdict(True, "first"), attempt.run_id]

    @hf.workflow
    async def closing(cx: hf.Cx) -> list[object]:
        local = 1
        wrapped: int = await cx.run("wrapped", lambda: asyncio.sleep(0, local))
        return [*await cx.run("resume", resume), await cx.run("add", lambda more: wrapped + more, 2)]

    assert output_of(holdfast, closing) == [40, True, "run", 3]


@pytest.mark.parametrize("is_async", [True, False])
def test_a_step_is_stopped_at_its_timeout_and_no_attempt_runs_beside_it(is_async: bool, holdfast: Cluster) -> None:
    events = []

    def slow(_: None, attempt: hf.Attempt) -> None:
        events.append("begin")
        try:
            attempt.sleep(600)
        finally:
            threading.Event().wait(0.4)  # longer than a step in Rust gets before it is aborted
            events.append("end")

    async def slow_async() -> None:
        events.append("begin")
        try:
            await asyncio.sleep(600)
        finally:
            await asyncio.sleep(0.4)
            events.append("end")

    @hf.workflow
    async def impatient(cx: hf.Cx) -> None:
        retry = hf.Retry(max_attempts=2, then="fail")
        await cx.run("slow", slow_async if is_async else slow, timeout=0.2, retry=retry)

    with pytest.raises(hf.RunFailed, match="timed out"):
        output_of(holdfast, impatient)
    assert events == ["begin", "end", "begin", "end"]


def test_a_step_that_loses_a_race_is_asked_to_stop(holdfast: Cluster) -> None:
    begun, stopped = threading.Event(), threading.Event()

    @hf.step
    def slow(_: None, attempt: hf.Attempt) -> Any:
        begun.set()
        try:
            attempt.sleep(600)
        except hf.Stopped:
            stopped.set()
            raise

    @hf.workflow
    async def racing(cx: hf.Cx) -> tuple[int, Any]:
        return await cx.race(cx.step(slow), cx.run("fast", lambda: begun.wait(60)))

    assert output_of(holdfast, racing, slow) == (1, True)
    until(stopped.is_set)


@pytest.mark.parametrize(("after", "seconds"), [(timedelta(minutes=5), 300), ("120", 120), (None, 60), ("soon", 60)])
def test_a_throttled_step_closes_its_limit(after: timedelta | str | None, seconds: int, holdfast: Cluster) -> None:
    call = hf.Step[None, int]("call", lambda: 1, limit="crm")

    @hf.workflow
    async def calling(cx: hf.Cx) -> timedelta:
        begin = cx.now()
        await cx.step(call)
        return cx.now() - begin

    holdfast.serve(calling, call, limits={"crm": hf.Limit(rate=10, burst=5, concurrency=2)})
    holdfast.fail_times(call, 1, hf.Throttled("crm", after))
    assert seconds <= holdfast.start(calling, "run").result().total_seconds() < seconds * 1.5


def test_a_step_waits_for_another_run_while_the_clock_jumps(holdfast: Cluster) -> None:
    @hf.workflow
    async def inner(cx: hf.Cx) -> int:
        await cx.sleep(3600)
        return 7

    @hf.step
    async def call() -> int:
        return await holdfast.start(inner, "inner")

    @hf.workflow
    async def outer(cx: hf.Cx) -> int:
        return await cx.step(call)

    holdfast.serve(outer, inner, call)
    assert holdfast.start(outer, "outer").result() == 7


def test_parameters_with_defaults_keep_them(holdfast: Cluster) -> None:
    @hf.step
    def greet(name: str = "nobody", greeting: str = "hello") -> str:
        return f"{greeting}, {name}"

    @hf.workflow
    async def greeting(cx: hf.Cx) -> list[str]:
        closures: list[Any] = [cx.run("closure", lambda name=name: name) for name in ("ada", "bob")]
        return list(await asyncio.gather(cx.step(greet), cx.step(greet, "eve"), *closures))

    assert output_of(holdfast, greeting, greet) == ["hello, nobody", "hello, eve", "ada", "bob"]


def test_a_run_warns_about_a_step_that_its_sleeping_function_requests_after_a_cancellation(holdfast: Cluster) -> None:
    @hf.workflow
    async def tidy(cx: hf.Cx) -> None:
        try:
            await cx.wait("go")
        finally:
            await cx.step(echo, "too late")

    holdfast.serve(tidy, echo)
    run = holdfast.start(tidy, "run")
    holdfast.advance()
    run.cancel()
    holdfast.advance()
    [warning] = run.describe()["warnings"]
    assert warning["left_out"] == "step echo"


def test_a_map_has_the_options_of_a_step_also_in_a_replay(holdfast: Cluster) -> None:
    discarded: list[int] = []

    @hf.step(queue="gpu", heartbeat=5)
    def resize(photo: int) -> int:
        if photo == 3:
            raise hf.Fail("DARK", "too dark")
        return photo

    @hf.step
    def discard(undo: hf.Undo[int, int]) -> None:
        discarded.append(undo.input)

    @hf.workflow
    async def album(cx: hf.Cx) -> None:
        assert await cx.map(resize, [10, 11], undo=discard) == [10, 11]
        assert await cx.step(resize, 12) == 12
        await cx.step(echo, "the worker dies here")
        await cx.map(resize, [2, 3, 4], undo=discard, max_in_flight=1)

    holdfast.serve(resize, discard, queue="gpu")
    holdfast.serve(album, echo)
    holdfast.crash_worker_after(echo)
    with pytest.raises(hf.RunFailed, match="item 1: too dark"):
        holdfast.start(album, "run").result()
    assert discarded == [3, 2, 11, 10]


def test_a_workflow_gathers_more_steps_than_a_run_can_have_open(holdfast: Cluster) -> None:
    @hf.workflow
    async def mailing(cx: hf.Cx) -> list[int]:
        return list(await asyncio.gather(*(cx.step(echo, reader) for reader in range(1200))))

    assert output_of(holdfast, mailing) == list(range(1200))
