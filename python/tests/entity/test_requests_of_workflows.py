"""`cx.request` and `cx.send`, beyond the test cases that all SDKs share."""

from dataclasses import dataclass

import pytest

import holdfast as hf
from guesses import CHANGES, change_guesses
from holdfast.testing import Cluster, crash_everywhere
from support import output_of, reason_of


@hf.entity
@dataclass
class Purse:
    cents: int = 100

    @hf.handler
    async def credit(self, cx: hf.Cx, cents: int) -> int:
        await cx.sleep(5)
        self.cents += cents
        return self.cents

    @hf.handler
    async def debit(self, cx: hf.Cx, cents: int) -> None:
        if cents > self.cents:
            raise hf.Fail("NO_FUNDS")
        self.cents -= cents

    @hf.handler
    async def pay(self, cx: hf.Cx, payee: str) -> None:
        self.cents -= 10
        await cx.sleep(1)
        await cx.request(payee, Purse.credit, 10, undo=Purse.debit)


def cents_of(holdfast: Cluster, id: str) -> int:
    holdfast.advance(3600)
    return holdfast.entity(Purse, id).state().cents


def test_two_entities_that_pay_each_other_end_their_deadlock_and_create_no_money(holdfast: Cluster) -> None:
    def amount_of(payment: hf.SentRequest[None]) -> int:
        try:
            payment.result(timeout=3600)
        except hf.RequestRefused as refusal:
            assert refusal.code == "TIMED_OUT"
            return 0
        return 10

    holdfast.serve(Purse)
    ada, bob = holdfast.entity(Purse, "ada"), holdfast.entity(Purse, "bob")
    payments = ada.send_request(Purse.pay, "bob"), bob.send_request(Purse.pay, "ada")
    holdfast.advance(2)
    assert "bob" in ada.explain()
    to_bob, to_ada = map(amount_of, payments)
    assert 0 in (to_bob, to_ada)
    assert (cents_of(holdfast, "ada"), cents_of(holdfast, "bob")) == (100 - to_bob + to_ada, 100 + to_bob - to_ada)


def test_a_cancellation_undoes_a_received_request_and_withdraws_a_queued_one(holdfast: Cluster) -> None:
    @hf.workflow
    async def gifts(cx: hf.Cx) -> None:
        await cx.branches([cx.request("ada", Purse.credit, 1, undo=Purse.debit), cx.request("ada", Purse.credit, 10)])

    holdfast.serve(Purse, gifts)
    run = holdfast.start(gifts, "gifts")
    holdfast.advance(1)
    run.cancel()
    assert (cents_of(holdfast, "ada"), run.status()) == (100, "cancelled")


@pytest.mark.parametrize(("undo", "cents"), [(None, 101), (Purse.debit, 100)])
def test_a_received_request_that_loses_a_race_counts_with_its_undo(
    holdfast: Cluster, undo: hf.Handler[Purse, int, None] | None, cents: int
) -> None:
    @hf.workflow
    async def hurry(cx: hf.Cx) -> None:
        await cx.race(cx.request("ada", Purse.credit, 1, undo=undo), cx.sleep(1))

    holdfast.serve(Purse, hurry)
    run = holdfast.start(hurry, "hurry")
    assert (cents_of(holdfast, "ada"), run.status().has_ended) == (cents, True)


def test_sends_are_delivered_once_over_crashes_folds_and_the_end(monkeypatch: pytest.MonkeyPatch) -> None:
    @hf.workflow
    async def gifts(cx: hf.Cx) -> None:
        cx.send("ada", Purse.debit, 1, delay=600)
        if not cx.folded(bool):
            await cx.request("ada", Purse.debit, 10)
            await cx.sleep(1)
            cx.fold(True)

    def scenario(holdfast: Cluster) -> None:
        holdfast.serve(Purse, gifts)
        holdfast.start(gifts, "gifts").result()
        assert cents_of(holdfast, "ada") == 88

    change_guesses(monkeypatch, *CHANGES)
    crash_everywhere(scenario)


def test_the_refusal_of_a_send_is_a_warning_of_the_sender(holdfast: Cluster) -> None:
    @hf.workflow
    async def greedy(cx: hf.Cx) -> None:
        cx.send("ada", Purse.debit, 101)
        await cx.sleep(60)

    holdfast.serve(Purse, queue="purses")
    output_of(holdfast, greedy)
    assert "NO_FUNDS" in str(holdfast.run("run").describe().warnings)


def test_a_request_to_a_loop_says_why_it_has_no_reply(holdfast: Cluster) -> None:
    ask = hf.Request[None, None]("ask")

    @hf.workflow
    async def mute(cx: hf.Cx) -> None:
        await cx.receive(ask)

    @hf.workflow
    async def caller(cx: hf.Cx) -> list[str]:
        codes = []
        for start in (None, mute, None):
            try:
                await cx.request("mute", ask, start=start)
            except hf.StepFailed as failure:
                codes.append(failure.code)
        return codes

    holdfast.serve(mute, queue="loops")
    assert output_of(holdfast, caller) == ["NOT_FOUND", "UNANSWERED", "RUN_ENDED"]


def test_a_request_is_not_sent_if_its_undo_cannot_read_the_input(holdfast: Cluster) -> None:
    @hf.workflow
    async def wrong(cx: hf.Cx) -> None:
        await cx.request("ada", Purse.debit, 1, undo=Purse.pay)  # type: ignore[misc]

    holdfast.serve(Purse, queue="purses")
    assert "the input of undo pay" in reason_of(holdfast, wrong)
    assert cents_of(holdfast, "ada") == 100
