"""The worker of `jepsen bank` in Python. It does the same as `jepsen/src/bank/worker.rs`."""

import asyncio
from dataclasses import dataclass, field
from typing import Any

from outside_bank import Booking, Payment, Statement, Wire, confirm, look_up, recall, send_wire

import holdfast as hf

# Two accounts that call each other wait this long for each cent, so timeouts hit requests at all stages.
TIMEOUT_S_PER_CENT = 0.005
SEND_DELAY_S = 0.1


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
    async def credit(self, _cx: hf.Cx, payment: Payment) -> int:
        self.book(payment, payment.cents)
        return 0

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
        await cx.request(payment.payee, Account.credit, payment, timeout=timeout, undo=Account.revoke)
        await cx.step(confirm, payment)
        return 0

    @hf.handler
    async def send(self, cx: hf.Cx, payment: Payment) -> int:
        self.charge(payment)
        cx.send(payment.payee, Account.credit, payment, delay=SEND_DELAY_S if payment.cents % 4 == 0 else None)
        await cx.step(confirm, payment)
        return 0

    @hf.handler
    async def statement(self, _cx: hf.Cx) -> Statement:
        return Statement(self.add(0), self.bookings)


def renamed(state: dict[str, Any], old: str, new: str) -> dict[str, Any]:
    return {new if name == old else name: value for name, value in state.items()}


@hf.entity
@dataclass
class Account(Handlers):
    cents: int = 0

    def add(self, cents: int) -> int:
        self.cents += cents
        return self.cents


@hf.entity(name="account", version=2, migrate=lambda state: renamed(state, "balance", "cents"))
@dataclass
class RolledBackAccount(Account):
    pass


@hf.entity(name="account", version=3, migrate=lambda state: renamed(state, "cents", "balance"))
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


async def transfer(cx: hf.Cx, payment: Payment) -> int:
    await cx.request(payment.account, Account.debit, payment, undo=Account.credit)
    await cx.request(payment.payee, Account.credit, payment, undo=Account.revoke)
    await cx.step(confirm, payment)
    return 0


async def payout(cx: hf.Cx, payment: Payment) -> int:
    async def pay_half(part: int) -> None:
        await cx.step(look_up, payment.id)
        await cx.step(send_wire, Wire(payment.id, part, payment.cents // 2), undo=recall, key_name=part)

    await cx.request(payment.account, Account.debit, payment, undo=Account.credit, key_name=payment.id)
    await asyncio.gather(pay_half(0), pay_half(1))
    await cx.step(confirm, payment)
    return 0


if __name__ == "__main__":
    workflows = [hf.workflow(version=version)(function) for function in (transfer, payout) for version in (1, 3)]
    hf.serve(Account, RolledBackAccount, NewAccount, *workflows, look_up, send_wire, recall, confirm, queue="bank")
