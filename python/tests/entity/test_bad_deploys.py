"""Mistakes of the code lose no request and change no stored value, and each loss is reported."""

import asyncio
from contextlib import suppress
from dataclasses import dataclass, field, make_dataclass
from datetime import timedelta
from decimal import Decimal
from typing import Any, NamedTuple

import pytest

import holdfast as hf
from holdfast.testing import Cluster
from support import echo

MONTH = timedelta(days=30)
ACT, DEPOSIT = hf.Request[Any, Any]("act"), hf.Request[Any, Any]("deposit")
wired: dict[str, int] = {}


@hf.step
def wire(cents: int, attempt: hf.Attempt) -> None:
    wired[attempt.idempotency_key] = cents


@hf.workflow
async def payout(cx: hf.Cx, cents: int) -> None:
    await cx.step(wire, cents)


def wallet(code: Any, version: int = 1, name: str = "wallet") -> Any:
    """The handler `act` is this code."""

    @hf.entity(name=name, version=version)
    @dataclass
    class Wallet:
        balance: Decimal = Decimal(100)
        note: str = ""

        @hf.handler
        async def act(self, cx: hf.Cx, cents: int) -> int:
            return await code(self, cx, cents)  # type: ignore[no-any-return]

        @hf.handler
        async def deposit(self, cx: hf.Cx, cents: int) -> None:
            self.balance += cents

    return Wallet


def serve(holdfast: Cluster, *codes: Any) -> hf.Entity[Any]:
    """Serves a version for each code. The first one is current."""
    wired.clear()
    versions = [wallet(code, version) for version, code in enumerate(codes, 1)]
    holdfast.serve(*versions, wire, echo, payout)
    holdfast.deploy("wallet", 1)
    first: type[Any] = versions[0]
    return holdfast.entity(first, "ada")


def losses_of(holdfast: Cluster) -> list[str]:
    """Finds them without knowing any ID."""
    holdfast.advance()
    return [loss.code for run in holdfast.runs(losses=True) for loss in holdfast.run(run.id).describe().losses]


async def broken(*_: object) -> int:
    raise KeyError("currency")


async def monthly_fee(state: Any, cx: hf.Cx, cents: int) -> int:
    await cx.step(wire, cents)
    cx.send(cx.run_id, ACT, cents, delay=MONTH)
    return 0


@pytest.mark.parametrize("mistake", ["STATE_TYPE", "REPLY_TYPE", "STATE_TOO_LARGE"])
def test_a_mistake_after_a_payment_holds_the_entity_so_that_three_clicks_pay_once(
    holdfast: Cluster, mistake: str
) -> None:
    async def pay(state: Any, cx: hf.Cx, cents: int) -> int | None:
        if mistake == "STATE_TYPE":
            state.balance = max(0, state.balance - cents)
        state.note = "x" * 3_000_000 if mistake == "STATE_TOO_LARGE" else ""
        await cx.step(wire, cents)
        return None if mistake == "REPLY_TYPE" else cents

    ada = serve(holdfast, pay)
    for _ in range(3):
        ada.send_request(ACT, 100)
    holdfast.advance(MONTH)
    assert (ada.status(), list(wired.values())) == ("quarantined", [100])
    assert mistake in ada.explain()


def test_a_monthly_fee_survives_a_broken_version(holdfast: Cluster) -> None:
    ada = serve(holdfast, monthly_fee, broken)
    ada.request(ACT, 5)
    assert [later.name for later in ada.describe().delayed_requests] == ["act"]
    holdfast.deploy("wallet", 2)
    holdfast.advance(MONTH + timedelta(minutes=2))
    [letter] = ada.dead_letters()
    assert (letter.sender, letter.input, letter.version, letter.automatic_retry) == ("ada", 5, 2, True)
    assert "KeyError" in str(letter.traceback)
    holdfast.deploy("wallet", 1)
    holdfast.advance(10.5 * MONTH)
    assert (len(wired), losses_of(holdfast)) == (12, [])


@pytest.mark.parametrize("asks", [True, False])
def test_a_declined_fee_reaches_only_a_trouble_workflow_that_asks_for_losses(holdfast: Cluster, asks: bool) -> None:
    seen: list[tuple[str, str | None]] = []

    @hf.workflow
    async def report(cx: hf.Cx, notices: list[hf.TroubleNotice]) -> None:
        await cx.run("post", lambda: seen.extend((notice.status, notice.code) for notice in notices))

    ada = serve(holdfast, monthly_fee)
    holdfast.serve(report, queue="reports")
    holdfast.on_trouble(report)
    if asks:
        holdfast.report_losses(report)
    ada.request(ACT, 5)
    holdfast.fail_times(wire, 1, hf.Fail("DECLINED"))
    holdfast.advance(1.5 * MONTH)
    assert seen == [("dead_letter", "DECLINED")] * asks
    ada.retry_dead_letters(*(letter.id for letter in ada.dead_letters()))
    holdfast.advance(1.5 * MONTH)
    assert len(wired) == 3


def test_the_refused_requests_of_a_client_wait_for_a_person(holdfast: Cluster) -> None:
    ada = serve(holdfast, broken, monthly_fee)
    for click in [1, 2]:
        with pytest.raises(hf.RequestRefused, match="dead letter"):
            ada.request(ACT, 5, id=click)
    holdfast.deploy("wallet", 2)
    assert (losses_of(holdfast), wired) == (["HANDLER_BUG"], {})
    assert (ada.discard_dead_letters(1), ada.retry_dead_letters(1, 2)) == (1, 1)
    assert (ada.request(ACT, 5, id=2), len(wired)) == (0, 1)


def test_a_start_leaves_only_with_the_commit_and_another_input_for_its_id_is_reported(holdfast: Cluster) -> None:
    async def pay(state: Any, cx: hf.Cx, cents: int) -> int:
        cx.start(payout, "payout-1", cents)
        if await cx.step(echo, cents) > state.balance:
            raise hf.Fail("NO_FUNDS")
        return cents

    ada = serve(holdfast, pay)
    for cents, paid, losses in [(101, [], []), (7, [7], []), (7, [7], []), (8, [7], ["REFUSED"])]:
        with suppress(hf.RequestRefused):
            ada.request(ACT, cents)
        assert (losses_of(holdfast), list(wired.values())) == (losses, paid)


async def change_in_step(state: Any, cx: hf.Cx, cents: int) -> int:
    await cx.run("note", lambda: setattr(state, "note", "paid"))
    return 0


async def forget_await(state: Any, cx: hf.Cx, cents: int) -> int:
    _ = cx.request("bob", type(state).deposit, cents)
    return 0


async def stop_waiting(state: Any, cx: hf.Cx, cents: int) -> int:
    if cx.run_id == "bob":
        await cx.sleep(10)
        return 0
    with suppress(asyncio.TimeoutError):
        await asyncio.wait_for(cx.request("bob", type(state).act, cents), 5)
    return 0


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
@pytest.mark.parametrize(
    ("code", "loss"), [(change_in_step, "LEFT_OUT"), (forget_await, "LEFT_OUT"), (stop_waiting, "UNSEEN_REPLY")]
)
def test_a_mistake_that_raises_nothing_is_reported_at_the_first_request(
    holdfast: Cluster, code: Any, loss: str
) -> None:
    serve(holdfast, code).request(ACT, 10)
    holdfast.advance(60)
    assert losses_of(holdfast) == [loss]


def test_a_signal_that_was_never_read_is_found_without_the_id_of_its_run(holdfast: Cluster) -> None:
    @hf.workflow
    async def deaf(cx: hf.Cx) -> None:
        await cx.sleep(60)

    holdfast.serve(deaf)
    run = holdfast.start(deaf, "deaf-1")
    run.signal("aproval", True)
    run.result()
    assert losses_of(holdfast) == ["UNREAD_SIGNAL"]


def test_an_entity_of_another_kind_with_the_same_id_is_neither_read_nor_changed(holdfast: Cluster) -> None:
    ada, points = serve(holdfast, broken), wallet(broken, name="points")
    holdfast.serve(points, queue="points")
    ada.request(DEPOSIT, 1)
    for call in [holdfast.entity(points, "ada").state, lambda: holdfast.run("ada").request(points.deposit, 1)]:
        with pytest.raises(hf.ClientError, match="points-ada"):
            call()
    assert ada.state().balance == 101


Paid: Any = make_dataclass("Paid", [("cents", int)])
Refunded: Any = make_dataclass("Refunded", [("cents", int)])


class Line(NamedTuple):
    debit: int
    credit: int


class Reordered(NamedTuple):
    credit: int
    debit: int


@pytest.mark.parametrize(
    ("written", "read", "line", "fits"),
    [
        (Paid | Refunded, Paid, Refunded(3), False),
        (Paid, Refunded | Paid, Paid(3), False),
        (Line, Reordered, Line(1, 2), False),
        (Paid, Paid | Refunded, Paid(3), True),
        (Paid | Refunded, Paid, Paid(3), True),
    ],
)
def test_a_stored_value_never_changes_its_meaning(
    holdfast: Cluster, written: Any, read: Any, line: Any, fits: bool
) -> None:
    def ledger(version: int, item: Any) -> Any:
        @hf.entity(name="ledger", version=version)
        @dataclass
        class Ledger:
            lines: list[item] = field(default_factory=list)

            @hf.handler
            async def act(self, cx: hf.Cx) -> str:
                self.lines = self.lines or [line]
                return repr(self.lines)

        return Ledger

    holdfast.serve(first := ledger(1, written), ledger(2, read))
    holdfast.deploy("ledger", 1)
    ada = holdfast.entity(first, "ada")
    before = ada.request(ACT)
    holdfast.deploy("ledger", 2)
    sent = ada.send_request(ACT)
    holdfast.advance(600)
    assert ada.status() == ("waiting" if fits else "quarantined")
    holdfast.deploy("ledger", 1)
    holdfast.advance(600)
    assert sent.result() == before


def test_collected_items_with_runs_of_their_own_are_paid_once_if_they_form_other_lists_after_a_restore() -> None:
    @hf.workflow
    async def pay_all(cx: hf.Cx, bills: list[int]) -> None:
        for bill in bills:
            await cx.child(payout, bill, id=f"bill-{bill}")

    wired.clear()
    for bills in [[1, 2, 3], [3, 2, 1]]:
        with Cluster() as restored:  # from a backup that has none of them
            restored.serve(pay_all, payout, wire)
            for bill in bills:
                restored.collect(pay_all, f"bills~{bill}", bill, serial_key="bills", max_items=2, max_wait=5)
            restored.advance(60)
    assert list(wired.values()) == [1, 2, 3]
