"""Replays that play many turns for one frame, with events that the host has guessed."""

import asyncio
import logging
import sys
from contextlib import suppress

import pytest

import holdfast as hf
from guesses import Watched, change_guesses
from holdfast._host import pipe
from holdfast.testing import Cluster
from support import echo, refuse

log = logging.getLogger("shop")
GO = hf.Signal[int]("go")


@hf.step
def last() -> None:
    pass


def output_after_crash(workflow: hf.Workflow[None, object], *steps: hf.Step[int, int]) -> object:
    """The worker is killed after the step `last`, and another one replays the run."""
    with Cluster() as cluster:
        cluster.serve(workflow, echo, refuse, last, *steps)
        cluster.crash_worker_after(last)
        return cluster.start(workflow, "run").result()


def frames_in_workers(functions: list[Watched]) -> list[int]:
    return [function.frames for function in functions if not function.is_check]


def counting(steps: int) -> hf.Workflow[None, object]:
    @hf.workflow
    async def count(cx: hf.Cx) -> object:
        total = 0
        for number in range(steps):
            total += await cx.step(echo, number)
        await cx.step(last)
        return total

    return count


def test_a_replay_needs_one_frame_for_256_events(monkeypatch: pytest.MonkeyPatch) -> None:
    functions = change_guesses(monkeypatch, "unchanged")
    assert output_after_crash(counting(300)) == sum(range(300))
    assert frames_in_workers(functions)[1:] == [3]
    assert {function.frames for function in functions if function.is_check} == {2}


def test_a_guest_that_does_not_ask_for_guesses_gets_none(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pipe, "FEATURES", [feature for feature in pipe.FEATURES if feature != "look_ahead"])
    functions = change_guesses(monkeypatch, "unchanged")
    assert output_after_crash(counting(10)) == sum(range(10))
    assert frames_in_workers(functions)[1:] == [12]


@pytest.mark.parametrize("is_test", [False, True])
def test_only_a_test_slows_a_replay_down_to_look_for_clocks(is_test: bool) -> None:
    watched: dict[str, bool] = {}

    @hf.workflow
    async def note(cx: hf.Cx) -> None:
        for number in range(3):
            await cx.step(echo, number)
            watched.setdefault("replay" if cx.is_replaying else "first time", sys.getprofile() is not None)
        await cx.step(last)
        watched.setdefault("after replay", sys.getprofile() is not None)

    with Cluster() as cluster:
        cluster._guest._is_strict = is_test
        cluster.serve(note, echo, last)
        cluster.crash_worker_after(last)
        cluster.start(note, "run").result()
    assert watched == {"first time": True, "replay": is_test, "after replay": True}


def test_the_usual_operations_are_guessed_right(monkeypatch: pytest.MonkeyPatch) -> None:
    @hf.workflow
    async def mixed(cx: hf.Cx) -> object:
        for number in range(5):
            cx.set_attribute("round", number)
            await asyncio.gather(cx.step(echo, cx.random()), cx.sleep(1), cx.sleep_until(cx.now()))
            await cx.race(cx.step(echo, number), cx.wait(GO))
            with suppress(hf.WaitTimedOut):
                await cx.wait(GO, timeout=1)
            with suppress(hf.StepFailed):
                await cx.step(refuse, "NO")
        return await cx.step(last)

    functions = change_guesses(monkeypatch, "unchanged")
    output_after_crash(mixed)
    assert frames_in_workers(functions)[1:] == [2]


def test_what_cannot_be_guessed_costs_a_frame_and_no_further_replay(monkeypatch: pytest.MonkeyPatch) -> None:
    @hf.workflow
    async def mixed(cx: hf.Cx) -> object:
        mark = await cx.mark()
        await cx.map(echo, [1, 2, 3])
        await cx.step(echo, 4)
        await cx.undo_to(mark)
        await cx.step(echo, 5)
        return await cx.step(last)

    functions = change_guesses(monkeypatch, "unchanged")
    output_after_crash(mixed)
    assert len(frames_in_workers(functions)) == 2


@pytest.mark.parametrize("change", ["wrong outcomes", "wrong order"])
def test_a_wrong_guess_changes_nothing_and_logs_nothing(
    change: str, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    executed = []

    @hf.step
    def note(number: int) -> int:
        executed.append(number)
        return number

    @hf.workflow
    async def careful(cx: hf.Cx) -> object:
        woken = []

        async def nap(seconds: int) -> None:
            await cx.sleep(seconds)
            woken.append(seconds)

        try:
            await asyncio.gather(nap(1), nap(2))
            for number in (1, 2):
                log.warning("before %s", number)
                assert await cx.step(note, number) == number
            await cx.step(last)
        except asyncio.CancelledError:
            log.warning("discarded")
            await cx.step(note, -1)
        return woken

    functions = change_guesses(monkeypatch, change)
    assert output_after_crash(careful, note) == [1, 2]
    assert len(frames_in_workers(functions)) == 3, "the first replay is discarded"
    assert executed == [1, 2]
    assert [record.message for record in caplog.records if record.levelno >= logging.WARNING] == [
        "before 1",
        "before 2",
    ]


def test_an_error_after_a_right_guess_is_reported_with_its_line(caplog: pytest.LogCaptureFixture) -> None:
    @hf.workflow
    async def fragile(cx: hf.Cx) -> None:
        await cx.step(echo, 1)
        if cx.is_replaying:
            raise KeyError("only in a replay")
        await cx.step(echo, 2)
        await cx.step(last)

    with pytest.raises(hf.ClientError, match=r"KeyError: 'only in a replay' \(.*test_look_ahead.py:\d+\)"):
        output_after_crash(fragile)
    assert sum("has raised" in record.message for record in caplog.records) == 3, "once for each retry"
