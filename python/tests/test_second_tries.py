"""The retry of a dead letter, a restart and the next attempt of a child inherit what the first try has left."""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any
from uuid import uuid4

import pytest

import holdfast as hf
from holdfast.testing import Cluster
from support import Node, until

DAY = timedelta(days=1)
NEVER = hf.Retry.never()


@dataclass
class Bank:
    """It pays once for each idempotency key."""

    payments: dict[str, str] = field(default_factory=dict)
    declined: set[str] = field(default_factory=set)
    unanswered: set[str] = field(default_factory=set)
    is_mail_down: bool = True

    def pay(self, key: str, bill: str) -> None:
        if bill in self.declined:
            raise hf.Fail("DECLINED")
        self.payments.setdefault(key, bill)
        if bill in self.unanswered:
            raise ConnectionError("the response is lost")

    def paid(self) -> list[str]:
        return list(self.payments.values())


bank = Bank()


@pytest.fixture(autouse=True)
def reset_bank() -> None:
    vars(bank).update(vars(Bank()))


@hf.step(retry=NEVER)
def wire(bill: str, attempt: hf.Attempt) -> None:
    bank.pay(attempt.idempotency_key, bill)


@hf.step(at_most_once=True, retry=NEVER)
def transfer(bill: str) -> None:
    bank.pay(str(uuid4()), bill)


@hf.step
def refund(undo: hf.Undo[str, None]) -> None:
    del bank.payments[undo.key]


@hf.step
def mail() -> None:
    if bank.is_mail_down:
        raise hf.Fail("NO_MAIL")


@hf.workflow
async def payment(cx: hf.Cx, bill: str) -> None:
    await cx.step(wire, bill)


@hf.entity
@dataclass
class Ledger:
    cents: int = 0

    @hf.handler
    async def deposit(self, cx: hf.Cx, cents: int) -> None:
        self.cents += cents

    @hf.handler
    async def withdraw(self, cx: hf.Cx, cents: int) -> None:
        if cents > self.cents:
            raise hf.Fail("NO_FUNDS")
        self.cents -= cents


@hf.entity(name="ledger", version=2)
@dataclass
class BrokenLedger:
    cents: int = 0

    @hf.handler
    async def deposit(self, cx: hf.Cx, cents: int) -> None:
        raise KeyError("currency")

    @hf.handler
    async def withdraw(self, cx: hf.Cx, cents: int) -> None:
        raise KeyError("currency")


@dataclass
class Books:
    owes_fee: bool = False
    booked: list[str] = field(default_factory=list)


Code = Callable[[Books, hf.Cx, str], Awaitable[object]]
PAY, SET_FEE = hf.Request[str, None]("pay"), hf.Request[bool, None]("set_fee")


@hf.workflow
async def standing_order(cx: hf.Cx) -> None:
    cx.send("ada", PAY, "rent")


CODE = (payment, standing_order, Ledger, BrokenLedger, wire, transfer, refund, mail)


def account_with(code: Code, **options: Any) -> type[Books]:
    """Its handler `pay` runs this code, and then books the bill."""

    @hf.entity(**options)
    @dataclass
    class Account(Books):
        @hf.handler
        async def pay(self, cx: hf.Cx, bill: str) -> None:
            await code(self, cx, bill)
            self.booked.append(bill)

        @hf.handler
        async def set_fee(self, cx: hf.Cx, owes_fee: bool) -> None:
            self.owes_fee = owes_fee

    return Account


def serve(holdfast: Cluster, code: Code, **options: Any) -> hf.Entity[Books]:
    account = account_with(code, **options)
    holdfast.serve(account, *CODE)
    holdfast.deploy("ledger", 1)
    ada = holdfast.entity(account, "ada")
    ada.request(SET_FEE, False)
    return ada


def order_rent(holdfast: Cluster) -> None:
    holdfast.start(standing_order, "order").result()
    holdfast.advance(120)


def fix_and_retry(holdfast: Cluster, ada: hf.Entity[Books]) -> None:
    bank.is_mail_down = False
    [letter] = ada.dead_letters()
    assert ada.retry_dead_letters(letter.id) == 1
    holdfast.advance(120)


def losses_of(run: hf.Run[Any]) -> list[str]:
    return [loss.code for loss in run.describe().losses]


async def pay_fee_and_bill(books: Books, cx: hf.Cx, bill: str) -> None:
    if books.owes_fee:
        await cx.step(wire, "fee")
    await cx.step(wire, bill)
    await cx.step(mail)


async def pay_with_time(books: Books, cx: hf.Cx, bill: str) -> None:
    await cx.step(wire, f"{bill} at {cx.now():%H:%M}")
    await cx.step(mail)


def test_a_retry_does_not_repeat_a_completed_at_most_once_step(holdfast: Cluster) -> None:
    async def pay(books: Books, cx: hf.Cx, bill: str) -> None:
        await cx.step(transfer, bill)
        await cx.step(mail)

    ada = serve(holdfast, pay)
    order_rent(holdfast)
    [letter] = ada.dead_letters()
    left = [(one.operation, one.state, one.inheritance, one.input) for one in letter.leftovers]
    assert ("step transfer", "done", "result", "rent") in left
    assert letter.target_run_id is None
    fix_and_retry(holdfast, ada)
    assert (bank.paid(), ada.state().booked, losses_of(ada)) == (["rent"], ["rent"], [])


def test_a_bill_is_paid_if_the_fee_before_it_is_not_due_any_more(holdfast: Cluster) -> None:
    ada = serve(holdfast, pay_fee_and_bill)
    ada.request(SET_FEE, True)
    bank.declined = {"rent"}
    order_rent(holdfast)
    bank.declined = set()
    ada.request(SET_FEE, False)
    fix_and_retry(holdfast, ada)
    assert (bank.paid(), ada.state().booked, losses_of(ada)) == (["fee", "rent"], ["rent"], ["NOT_UNDONE"])


def test_a_fee_that_has_become_due_pauses_the_retry_and_is_paid_as_new(holdfast: Cluster) -> None:
    ada = serve(holdfast, pay_fee_and_bill)
    order_rent(holdfast)
    ada.request(SET_FEE, True)
    fix_and_retry(holdfast, ada)
    paused = ada.describe()
    assert paused.unmatched
    assert (paused.status, paused.unmatched.operation, paused.unmatched.input) == ("paused", "step wire", "fee")
    assert [(one.input, one.inheritance) for one in paused.leftovers] == [("rent", "same_key")]
    ada.resume("the fee is another payment", as_new=True)
    holdfast.advance()
    assert (bank.paid(), ada.state().booked, ada.describe().unmatched) == (["rent", "fee"], ["rent"], None)


def test_a_time_in_the_input_pauses_the_retry_until_a_person_says_that_it_is_the_same(holdfast: Cluster) -> None:
    ada = serve(holdfast, pay_with_time)
    order_rent(holdfast)
    fix_and_retry(holdfast, ada)
    ada.resume()
    holdfast.advance()
    [leftover] = ada.describe().leftovers
    assert (ada.status(), leftover.input) == ("paused", "rent at 00:00")
    with pytest.raises(hf.ClientError, match="cannot repeat leftover"):
        ada.resume(same_as=leftover.number + 7)
    ada.resume("only the time differs", same_as=leftover.number)
    holdfast.advance()
    assert (bank.paid(), ada.state().booked, losses_of(ada)) == (["rent at 00:00"], ["rent"], [])


def test_a_retry_warns_if_only_their_order_tells_inline_steps_apart(holdfast: Cluster) -> None:
    async def pay(books: Books, cx: hf.Cx, bill: str) -> None:
        def pay_bill(attempt: hf.Attempt) -> None:
            bank.pay(attempt.idempotency_key, bill)

        await cx.run("wire", pay_bill)
        await cx.run("wire", pay_bill)
        await cx.step(mail)

    ada = serve(holdfast, pay)
    order_rent(holdfast)
    fix_and_retry(holdfast, ada)
    assert (bank.paid(), losses_of(ada)) == (["rent", "rent"], ["KEY_BY_POSITION"])


def test_resume_refuses_a_choice_that_makes_no_sense(holdfast: Cluster) -> None:
    ada = serve(holdfast, pay_with_time)
    ada.pause()
    with pytest.raises(ValueError, match="either same_as or as_new"):
        ada.resume(same_as=1, as_new=True)
    for number in (0, True):
        with pytest.raises(ValueError, match="number of a leftover"):
            ada.resume(same_as=number)
    with pytest.raises(hf.ClientError, match="without a choice"):
        ada.resume(as_new=True)


class Inverted:
    def encode(self, payload: bytes) -> bytes:
        return bytes(255 - byte for byte in payload)

    decode = encode


def test_under_a_codec_a_retry_shows_both_inputs_and_finds_a_bill_at_another_position(node: Node) -> None:
    account = account_with(pay_fee_and_bill)
    with hf.Client(node.address, codec=Inverted()) as client, hf.Worker(account, *CODE, queue="bank", client=client):
        ada = client.entity(account, "ada")
        ada.request(SET_FEE, False)
        client.start(standing_order, "order")
        [letter] = until(ada.dead_letters)
        assert "rent" in [leftover.input for leftover in letter.leftovers]
        ada.request(SET_FEE, True)
        bank.is_mail_down = False
        ada.retry_dead_letters(letter.id)
        unmatched = until(lambda: ada.describe().unmatched)
        assert (unmatched.input, [leftover.input for leftover in ada.describe().leftovers]) == ("fee", ["rent"])
        ada.resume(as_new=True)
        until(lambda: ada.state().booked)
    assert bank.paid() == ["rent", "fee"]


@pytest.mark.parametrize("has_ended", [False, True], ids=["at once", "after the idle end"])
@pytest.mark.parametrize("is_detached", [False, True], ids=["child", "detached"])
def test_a_retry_books_what_a_child_has_paid(holdfast: Cluster, is_detached: bool, has_ended: bool) -> None:
    async def pay(books: Books, cx: hf.Cx, bill: str) -> None:
        await (cx.detach(payment, bill) if is_detached else cx.child(payment, bill))
        await cx.step(mail)

    ada = serve(holdfast, pay, idle_timeout=DAY)
    order_rent(holdfast)
    if has_ended:
        holdfast.advance(2 * DAY)
        assert ada.status().has_ended
    fix_and_retry(holdfast, ada)
    assert (bank.paid(), ada.state().booked, ada.dead_letters()) == (["rent"], ["rent"], [])


@pytest.mark.parametrize(("version", "code"), [(1, "NO_FUNDS"), (2, "HANDLER_BUG")])
def test_a_retry_lets_the_receiver_handle_the_request_that_it_has_refused(
    holdfast: Cluster, version: int, code: str
) -> None:
    ada = serve(holdfast, lambda books, cx, bill: cx.request("ledger", Ledger.withdraw, 60))
    ledger = holdfast.entity(Ledger, "ledger")
    holdfast.deploy("ledger", version)
    order_rent(holdfast)
    assert [letter.code for letter in ada.dead_letters()] == [code]
    holdfast.deploy("ledger", 1)
    ledger.request(Ledger.deposit, 100)
    fix_and_retry(holdfast, ada)
    assert (ledger.state().cents, ada.state().booked, ada.dead_letters()) == (40, ["rent"], [])


def test_a_restart_lets_the_receiver_handle_a_named_request_that_it_has_refused(holdfast: Cluster) -> None:
    @hf.workflow
    async def rent(cx: hf.Cx) -> None:
        await cx.request("ledger", Ledger.withdraw, 60, key_name="january")

    holdfast.serve(rent, Ledger)
    ledger, run = holdfast.entity(Ledger, "ledger"), holdfast.start(rent, "rent")
    with pytest.raises(hf.RunFailed, match="NO_FUNDS"):
        run.result()
    ledger.request(Ledger.deposit, 100)
    run.restart(from_failure=True)
    run.result()
    assert ledger.state().cents == 40


def test_a_restart_lets_a_receiver_that_has_given_up_continue_with_its_key(holdfast: Cluster) -> None:
    @hf.workflow
    async def rent(cx: hf.Cx) -> None:
        await cx.request("ada", PAY, "rent")

    holdfast.serve(rent, queue="rents")
    ada = serve(holdfast, lambda books, cx, bill: cx.step(wire, bill))
    bank.unanswered = {"rent"}
    run = holdfast.start(rent, "rent")
    with pytest.raises(hf.RunFailed, match="GAVE_UP"):
        run.result()
    bank.unanswered = set()
    run.restart(from_failure=True)
    run.result()
    assert (bank.paid(), ada.state().booked) == (["rent"], ["rent"])


def test_an_unclear_step_keeps_its_key_if_a_restart_puts_another_one_before_it(holdfast: Cluster) -> None:
    @hf.workflow
    async def bills(cx: hf.Cx) -> None:
        with suppress(hf.StepFailed):
            await cx.step(wire, "dinner")
            await cx.step(wire, "tip")
        await cx.step(wire, "rent")

    holdfast.serve(bills, wire)
    bank.declined, bank.unanswered = {"dinner"}, {"rent"}
    run = holdfast.start(bills, "bills")
    holdfast.advance(1)
    bank.declined, bank.unanswered = set(), set()
    [leftover] = run.preview_restart(from_failure=True).leftovers
    assert (leftover.operation, leftover.state, leftover.inheritance) == ("step wire", "unclear", "same_key")
    run.restart(from_failure=True)
    run.result()
    assert bank.paid() == ["rent", "dinner", "tip"]


def test_the_bug_of_another_entity_after_a_payment_holds_the_handler_so_that_three_clicks_pay_once(
    holdfast: Cluster,
) -> None:
    async def pay(books: Books, cx: hf.Cx, bill: str) -> None:
        if bill in books.booked:
            raise hf.Fail("ALREADY_PAID")
        await cx.step(wire, bill)
        await cx.request("ledger", Ledger.deposit, 60)

    ada = serve(holdfast, pay)
    holdfast.deploy("ledger", 2)
    for _ in range(3):
        ada.send_request(PAY, "rent")
    holdfast.advance(DAY)
    assert (ada.status(), bank.paid()) == ("quarantined", ["rent"])
    holdfast.deploy("ledger", 1)
    ada.resume()
    holdfast.advance(DAY)
    assert (bank.paid(), ada.state().booked) == (["rent"], ["rent"])
    assert holdfast.entity(Ledger, "ledger").state().cents == 60


@pytest.mark.parametrize(("key_name", "times", "losses"), [("rent", 1, []), (None, 3, ["STARTED_AGAIN"])])
def test_a_retried_child_pays_once_under_a_key_name_and_warns_without_one(
    holdfast: Cluster, key_name: str | None, times: int, losses: list[str]
) -> None:
    @hf.workflow
    async def charge(cx: hf.Cx) -> None:
        await cx.step(wire, "rent", key_name=key_name)
        await cx.step(mail)

    @hf.workflow
    async def order(cx: hf.Cx) -> None:
        with suppress(hf.ChildFailed):
            await cx.child(charge, retry=hf.Retry(max_attempts=3, then="fail"))

    holdfast.serve(order, charge, wire, mail)
    run = holdfast.start(order, "order")
    run.result()
    assert (bank.paid(), losses_of(run)) == (["rent"] * times, losses)


@pytest.mark.parametrize("id", ["ledger", "taken"], ids=["another workflow", "another input"])
def test_a_start_whose_id_is_taken_stays_a_dead_letter_with_its_input(holdfast: Cluster, id: str) -> None:
    @hf.workflow
    async def later(cx: hf.Cx, bill: str) -> None:
        await cx.sleep(DAY)

    async def pay(books: Books, cx: hf.Cx, bill: str) -> None:
        cx.start(later, id, bill)

    holdfast.serve(later, queue="later")
    ada = serve(holdfast, pay)
    holdfast.entity(Ledger, "ledger").request(Ledger.deposit, 1)
    holdfast.start(later, "taken", "gas")
    ada.request(PAY, "rent")
    holdfast.advance(1)
    for _ in range(2):
        assert [(letter.target_run_id, letter.input) for letter in ada.dead_letters()] == [(id, "rent")]
        fix_and_retry(holdfast, ada)


def test_a_send_that_no_run_takes_is_delivered_by_a_retry(holdfast: Cluster) -> None:
    async def pay(books: Books, cx: hf.Cx, bill: str) -> None:
        cx.send("ledger", hf.Request[int, None]("deposit"), 60)

    ada = serve(holdfast, pay)
    ada.request(PAY, "rent")
    holdfast.advance(120)
    assert [(letter.target_run_id, letter.input) for letter in ada.dead_letters()] == [("ledger", 60)]
    ledger = holdfast.entity(Ledger, "ledger")
    ledger.request(Ledger.deposit, 1)
    fix_and_retry(holdfast, ada)
    assert (ledger.state().cents, ada.state().booked, ada.dead_letters()) == (61, ["rent"], [])


@pytest.mark.parametrize(
    ("id", "booked", "letters"),
    [
        ("bob@example.com", ["rent"], []),
        ("bob~1", ["rent"], [("bob~1", "REFUSED")]),
        ("ada", ["rent"], [("ada", "REFUSED")]),
        ("", [], [(None, "HANDLER_BUG")]),
    ],
)
@pytest.mark.parametrize("call", ["start", "send"])
def test_a_call_with_a_wrong_id_is_refused_before_the_commit_or_kept_for_a_retry(
    holdfast: Cluster, call: str, id: str, booked: list[str], letters: list[tuple[str | None, str]]
) -> None:
    async def pay(books: Books, cx: hf.Cx, bill: str) -> None:
        if call == "start":
            cx.start(payment, id, bill)
        else:
            cx.send(id, Ledger.deposit, 60)

    ada = serve(holdfast, pay)
    order_rent(holdfast)
    assert ada.state().booked == booked
    assert [(letter.target_run_id, letter.code) for letter in ada.dead_letters()] == letters


def test_a_caught_failure_of_a_step_that_may_have_paid_is_reported_and_not_refunded(holdfast: Cluster) -> None:
    @hf.workflow
    async def order(cx: hf.Cx) -> str:
        try:
            await cx.step(wire, "rent", undo=refund)
        except hf.StepFailed:
            return "invoice"
        return "paid"

    holdfast.serve(order, wire, refund)
    bank.unanswered = {"rent"}
    run = holdfast.start(order, "order")
    assert (run.result(), bank.paid(), losses_of(run)) == ("invoice", ["rent"], ["NOT_UNDONE"])
    assert "cx.undo_to" in run.describe().losses[0].message


def test_undo_to_takes_back_a_step_whose_failure_is_caught(holdfast: Cluster) -> None:
    @hf.workflow
    async def order(cx: hf.Cx) -> None:
        start = await cx.mark()
        try:
            await cx.step(wire, "rent", undo=refund)
        except hf.StepFailed:
            await cx.undo_to(start)

    holdfast.serve(order, wire, refund)
    bank.unanswered = {"rent"}
    run = holdfast.start(order, "order")
    run.result()
    assert (bank.paid(), losses_of(run)) == ([], [])


def test_the_dead_letter_of_a_client_shows_the_refusal_of_its_retry(holdfast: Cluster) -> None:
    holdfast.serve(*CODE)
    holdfast.deploy("ledger", 2)
    ledger = holdfast.entity(Ledger, "ledger")
    with pytest.raises(hf.RequestRefused, match="HANDLER_BUG"):
        ledger.request(Ledger.withdraw, 60, id="rent")
    holdfast.deploy("ledger", 1)
    ledger.retry_dead_letters("rent")
    holdfast.advance()
    assert [(letter.id, letter.code, letter.mistake) for letter in ledger.dead_letters()] == [
        ("rent", "NO_FUNDS", False)
    ]
