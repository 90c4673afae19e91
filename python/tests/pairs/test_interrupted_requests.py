"""Pairs in which the event has to come at one certain moment of a request."""

from contextlib import suppress
from dataclasses import dataclass

import pytest

import holdfast as hf
from holdfast.testing import Cluster
from support import Node, echo, until

HOUR = 3600


@hf.entity
@dataclass
class Till:
    cents: int = 0

    @hf.handler
    async def credit(self, cx: hf.Cx, cents: int) -> None:
        await cx.sleep(60)
        if cents > 100:
            raise hf.Fail("TOO_MUCH")
        self.cents += cents

    @hf.handler
    async def debit(self, cx: hf.Cx, cents: int) -> None:
        await cx.sleep(60)
        self.cents -= cents


@hf.workflow
async def gift(cx: hf.Cx, key_name: str | None) -> None:
    await cx.request("till", Till.credit, 10, undo=Till.debit, key_name=key_name)
    await cx.sleep(600)


def end_of(holdfast: Cluster, run: hf.Run[None]) -> tuple[str, int]:
    holdfast.advance(HOUR)
    return run.status(), holdfast.entity(Till, "till").state().cents


@pytest.mark.parametrize("key_name", [None, "gift"])
def test_a_restart_from_the_beginning_sends_a_request_that_a_termination_has_withdrawn(
    holdfast: Cluster, key_name: str | None
) -> None:
    holdfast.serve(Till, gift)
    holdfast.entity(Till, "till").send_request(Till.credit, 1)
    run = holdfast.start(gift, "gift", key_name)
    holdfast.advance(1)
    run.terminate("test")
    holdfast.advance(1)
    run.restart()
    assert end_of(holdfast, run) == ("completed", 11)


@pytest.mark.parametrize("key_name", [None, "gift"])
def test_a_restart_repeats_a_request_whose_undo_was_in_flight(holdfast: Cluster, key_name: str | None) -> None:
    holdfast.serve(Till, gift)
    run = holdfast.start(gift, "gift", key_name)
    holdfast.advance(100)
    run.cancel()
    holdfast.advance(1)
    run.terminate("test")
    run.restart(from_failure=True)
    assert end_of(holdfast, run) == ("completed", 10)


def test_a_restart_keeps_a_request_whose_undo_was_refused(holdfast: Cluster) -> None:
    @hf.workflow
    async def fine(cx: hf.Cx) -> None:
        await cx.request("till", Till.debit, 500, undo=Till.credit)
        await cx.sleep(600)

    holdfast.serve(Till, fine)
    run = holdfast.start(fine, "fine")
    holdfast.advance(100)
    run.cancel()
    assert end_of(holdfast, run) == ("paused", -500)
    run.terminate("test")
    run.restart(from_failure=True)
    assert end_of(holdfast, run) == ("completed", -500)


@pytest.mark.parametrize("cents", [10, 500], ids=["handled", "refused"])
def test_a_restart_undoes_the_loser_of_a_race_only_if_it_was_handled(holdfast: Cluster, cents: int) -> None:
    @hf.workflow
    async def hurry(cx: hf.Cx) -> None:
        await cx.race(cx.request("till", Till.credit, cents, undo=Till.debit), cx.sleep(1))
        await cx.sleep(600)

    holdfast.serve(Till, hurry)
    run = holdfast.start(hurry, "hurry")
    holdfast.advance(10)
    run.terminate("test")
    with pytest.raises(hf.ClientError, match="has no outcome yet"):
        run.restart(from_failure=True)
    holdfast.advance(100)
    run.restart(from_failure=True)
    assert end_of(holdfast, run) == ("completed", 0)


def test_a_restart_from_a_later_step_keeps_the_refusal_of_a_request(holdfast: Cluster) -> None:
    @hf.workflow
    async def modest(cx: hf.Cx) -> None:
        with suppress(hf.StepFailed):
            await cx.request("till", Till.credit, 500, undo=Till.debit)
        await cx.request("till", Till.credit, 10)
        await cx.step(echo, None)

    holdfast.serve(Till, modest, echo)
    run = holdfast.start(modest, "modest")
    holdfast.advance(HOUR)
    run.restart("echo")
    assert end_of(holdfast, run) == ("completed", 10)


def test_a_restart_of_both_runs_does_not_double_an_unanswered_request(holdfast: Cluster) -> None:
    add, remove = hf.Request[int, None]("add"), hf.Request[int, None]("remove")
    booked: list[int] = []

    @hf.step
    def book(cents: int) -> None:
        booked.append(cents)

    @hf.workflow
    async def books(cx: hf.Cx) -> None:
        while True:
            request = await cx.receive(add)
            await cx.step(book, request.input)
            await cx.sleep(60)
            request.reply(None)

    @hf.workflow
    async def sale(cx: hf.Cx) -> None:
        await cx.request("books", add, 10, undo=remove)

    holdfast.serve(books, sale, book)
    loop, sender = holdfast.start(books, "books"), holdfast.start(sale, "sale")
    holdfast.advance(1)
    loop.terminate("test")
    holdfast.advance(1)
    states = [effect.state for effect in sender.preview_restart(from_failure=True).repeated]
    loop.restart(from_failure=True)
    sender.restart(from_failure=True)
    holdfast.advance(HOUR)
    assert (booked, states) == ([10], ["unclear"])


def test_a_named_request_reaches_a_loop_that_had_ended_at_its_first_try(holdfast: Cluster) -> None:
    add = hf.Request[int, int]("add")

    @hf.workflow
    async def books(cx: hf.Cx) -> None:
        request = await cx.receive(add)
        request.reply(request.input)

    @hf.workflow
    async def sale(cx: hf.Cx) -> int:
        return await cx.request("books", add, 10, key_name="sale")

    holdfast.serve(books, sale)
    loop = holdfast.start(books, "books")
    loop.terminate("test")
    sender = holdfast.start(sale, "sale")
    holdfast.advance(1)
    loop.restart()
    sender.restart(from_failure=True)
    assert sender.result() == 10


@pytest.mark.parametrize("event", ["move", "restart"])
def test_code_that_can_read_a_refused_input_does_not_carry_it_out(node: Node, event: str) -> None:
    whole, fraction = hf.Request[int, float]("add"), hf.Request[float, float]("add")

    def version_of(version: int, kind: hf.Request[int, float] | hf.Request[float, float]) -> hf.Workflow[None, None]:
        @hf.workflow(version=version)
        async def total(cx: hf.Cx) -> None:
            cents = 0.0
            while True:
                request = await cx.receive(kind)
                cents += request.input
                request.reply(cents)

        return total

    with hf.Worker(version_of(1, whole), version_of(2, fraction), queue="sums", client=node.client):
        node.command("deploy", "set", "total@v1").check_returncode()
        run = node.run("total", "total")
        with pytest.raises(hf.RequestRefused, match="INPUT_TYPE"):
            run.request(fraction, 0.5)
        until(lambda: run.status() == "waiting")
        if event == "move":
            node.command("deploy", "move", "total", "total@v2", "--yes").check_returncode()
        else:
            node.command("deploy", "set", "total@v2").check_returncode()
            run.terminate("test")
            run.restart(from_failure=True)
        until(lambda: run.status() == "waiting")
        assert run.request(whole, 1) == 1
