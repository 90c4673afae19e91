"""The worker of `jepsen bank` in Python. It does the same as `jepsen/src/bank/worker.rs`."""

import asyncio
import os
import sys
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any, cast

from outside_bank import Booking, Payment, Statement, Wire, confirm, look_up, recall, send_wire

import holdfast as hf

# Two accounts that call each other wait this long for each cent, so timeouts hit requests at all stages.
TIMEOUT_S_PER_CENT = 0.005
SEND_DELAY_S = 0.1
RENEW_AFTER_S = 0.5
DEFECT = os.environ.get("JEPSEN_DEFECT", "")
CREDIT = hf.Request[Payment, int]("credit")
DEBIT = hf.Request[Payment, int]("debit")
REVOKE = hf.Request[Payment, int]("revoke")
RENEW = hf.Request[Payment, int]("renew")
ACCOUNT = hf.Workflow[None, None]("account")


@dataclass
class Code:
    """The code of one version, which has a defect after a broken deploy."""

    version: int

    def has(self, defect: str) -> bool:
        return f"{defect}@{self.version}" == DEFECT

    def pass_bug(self, place: str) -> None:
        if self.has(f"bug-{place}"):
            raise KeyError("this version has a bug")


@dataclass
class RenamedPayment:
    amount: int


@dataclass
class Handlers:
    """The handlers of all versions, with the first rules."""

    bookings: list[Booking] = field(default_factory=list)

    def add(self, cents: int) -> int:
        """Changes the balance, and returns it."""
        raise NotImplementedError

    def limit(self) -> int:
        return 300

    async def fee(self, _cx: hf.Cx, _payment: Payment) -> int:
        return 0

    def book(self, payment: Payment, cents: int) -> int:
        self.bookings.append(Booking(payment.id, cents))
        return self.add(cents)

    def charge(self, payment: Payment, fee: int = 0) -> int:
        # The state changes before the checks, so a refusal has to discard it.
        balance = self.book(payment, -payment.cents - fee)
        if payment.cents > self.limit():
            raise hf.Fail("OVER_LIMIT", "the payment is too large")
        if balance < 0:
            raise hf.Fail("NO_FUNDS", "the balance is too low")
        return fee

    async def pay_outside(self, cx: hf.Cx, payment: Payment) -> int:
        fee = self.charge(payment, await self.fee(cx, payment))
        await cx.step(send_wire, Wire(payment.id, 0, payment.cents), undo=recall)
        await cx.step(confirm, payment)
        return fee

    @hf.handler
    async def debit(self, _cx: hf.Cx, payment: Payment) -> int:
        return self.charge(payment)

    @hf.handler
    async def revoke(self, _cx: hf.Cx, payment: Payment) -> int:
        self.book(payment, -payment.cents)
        return 0

    @hf.handler
    async def pay(self, cx: hf.Cx, payment: Payment) -> int:
        return await self.pay_outside(cx, payment)

    @hf.handler
    async def call(self, cx: hf.Cx, payment: Payment) -> int:
        self.charge(payment)
        timeout = payment.cents * TIMEOUT_S_PER_CENT
        await cx.request(payment.payee, CREDIT, payment, start=ACCOUNT, timeout=timeout, undo=REVOKE)
        await cx.step(confirm, payment)
        return 0

    @hf.handler
    async def send(self, cx: hf.Cx, payment: Payment) -> int:
        self.charge(payment)
        cx.send(payment.payee, CREDIT, payment, start=ACCOUNT, delay=SEND_DELAY_S if payment.cents % 4 == 0 else None)
        await cx.step(confirm, payment)
        return 0

    @hf.handler
    async def statement(self, _cx: hf.Cx) -> Statement:
        return Statement(self.add(0), self.bookings)


def with_breakable_handlers(base: Any, code: Code) -> Any:
    credit_name, renew_name = ("pay_in", "extend") if code.has("renamed-handler") else ("credit", "renew")
    input_type: Any = RenamedPayment if code.has("renamed-input") else Payment

    def reply(account: Any) -> int:
        code.pass_bug("after")
        if code.has("state-type"):
            account.bookings = None
        return cast("int", None) if code.has("reply-type") else 0

    @dataclass
    class Breakable(base):  # type: ignore[misc]
        @hf.handler(name=credit_name)
        async def credit(self, _cx: hf.Cx, payment: input_type) -> int:
            code.pass_bug("before")
            self.book(payment, payment.cents)
            return reply(self)

        @hf.handler(name=renew_name)
        async def renew(self, cx: hf.Cx, order: input_type) -> int:
            """The cents of a standing order count its renewals."""
            code.pass_bug("before")
            self.bookings.append(Booking(f"standing-{order.cents}", 0))
            cx.send(cx.run_id, RENEW, replace(order, cents=order.cents + 1), delay=RENEW_AFTER_S, start=ACCOUNT)
            return reply(self)

        @hf.handler
        async def remit(self, cx: hf.Cx, payment: Payment) -> int:
            code.pass_bug("before")
            self.charge(payment)
            await cx.step(look_up, payment.id)
            code.pass_bug("between")
            await cx.step(send_wire, Wire(payment.id, 0, payment.cents))
            return reply(self)

    return Breakable


def renamed(state: dict[str, Any], old: str, new: str) -> dict[str, Any]:
    return {new if name == old else name: value for name, value in state.items()}


@dataclass
class Account(Handlers):
    cents: int = 0

    def add(self, cents: int) -> int:
        self.cents += cents
        return self.cents


@dataclass
class NewAccount(Handlers):
    balance: int = 0

    def add(self, cents: int) -> int:
        self.balance += cents
        return self.balance

    def limit(self) -> int:
        return 350

    async def fee(self, cx: hf.Cx, payment: Payment) -> int:
        await cx.step(look_up, payment.id)
        return 1

    @hf.handler
    async def express(self, cx: hf.Cx, payment: Payment) -> int:
        return await self.pay_outside(cx, payment)


def transfer_with(code: Code) -> hf.Workflow[Payment, int]:
    @hf.workflow(version=code.version)
    async def transfer(cx: hf.Cx, payment: Payment) -> int:
        code.pass_bug("before")
        await cx.request(payment.account, DEBIT, payment, start=ACCOUNT, undo=CREDIT)
        code.pass_bug("between")
        await cx.request(payment.payee, CREDIT, payment, start=ACCOUNT, undo=REVOKE)
        await cx.step(confirm, payment)
        code.pass_bug("after")
        return 0

    return transfer


async def payout(cx: hf.Cx, payment: Payment) -> int:
    async def pay_half(part: int) -> None:
        await cx.step(look_up, payment.id)
        await cx.step(send_wire, Wire(payment.id, part, payment.cents // 2), undo=recall, key_name=part)

    await cx.request(payment.account, DEBIT, payment, start=ACCOUNT, undo=CREDIT, key_name=payment.id)
    await asyncio.gather(pay_half(0), pay_half(1))
    await cx.step(confirm, payment)
    return 0


def code_of(version: int, state: type, migrate: Callable[[dict[str, Any]], dict[str, Any]] = dict) -> list[Any]:
    account = with_breakable_handlers(state, Code(version))
    return [
        hf.entity(name="account", version=version, migrate=migrate)(account),
        transfer_with(Code(version)),
        hf.workflow(version=version)(payout),
    ]


if __name__ == "__main__":
    if DEFECT.startswith("no-start"):
        sys.exit("this worker is broken on purpose")
    versions = [
        *code_of(1, Account),
        *code_of(2, Account, lambda state: renamed(state, "balance", "cents")),
        *code_of(3, NewAccount, lambda state: renamed(state, "cents", "balance")),
    ]
    hf.serve(*versions, look_up, send_wire, recall, confirm, queue="bank")
