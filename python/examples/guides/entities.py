"""The examples of docs/workflows/entities.md: accounts that pay bills, and each other."""

from dataclasses import dataclass
from datetime import timedelta
from typing import Any

import holdfast as hf

paid: dict[str, int] = {}
"""Stands for a bank, which makes one payment for each idempotency key."""


@dataclass
class Bill:
    id: str
    payee: str
    cents: int


@hf.step
def wire(bill: Bill, attempt: hf.Attempt) -> None:
    paid[attempt.idempotency_key] = bill.cents


@hf.step
def recall(undo: hf.Undo[Bill, None]) -> None:
    paid.pop(undo.key, None)


@hf.step
def notify_payee(bill: Bill) -> None:
    if not bill.payee:
        raise hf.Fail("NO_PAYEE", "the bill names no payee")


@hf.step
def charge_card(cents: int, attempt: hf.Attempt) -> None:
    paid[attempt.idempotency_key] = cents


@hf.workflow
async def collect_fee(cx: hf.Cx, cents: int) -> None:
    await cx.step(charge_card, cents)


FEE_CENTS = 5
MONTH = timedelta(days=30)


@hf.entity
@dataclass
class Account:
    cents: int = 0
    plan: str | None = None

    @hf.handler
    async def deposit(self, cx: hf.Cx, cents: int) -> int:
        self.cents += cents
        return self.cents

    @hf.handler
    async def withdraw(self, cx: hf.Cx, cents: int) -> int:
        if cents > self.cents:
            raise hf.Fail("NO_FUNDS", "the balance is too low")
        self.cents -= cents
        return self.cents

    @hf.handler
    async def pay(self, cx: hf.Cx, bill: Bill) -> int:
        await self.withdraw(cx, bill.cents)  # an ordinary call, as a part of this request
        await cx.step(wire, bill, undo=recall)
        await cx.step(notify_payee, bill)  # if this fails, the money is recalled and the balance stays
        return self.cents

    @hf.handler
    async def subscribe(self, cx: hf.Cx) -> None:
        self.plan = cx.request_id
        cx.send(cx.run_id, Account.charge_fee, self.plan, delay=MONTH)

    @hf.handler
    async def charge_fee(self, cx: hf.Cx, plan: str) -> None:
        if plan == self.plan:  # otherwise the account was closed, or has a newer plan
            cx.start(collect_fee, f"fee-{cx.request_id}", FEE_CENTS)
            cx.send(cx.run_id, Account.charge_fee, plan, delay=MONTH)

    @hf.handler
    async def close(self, cx: hf.Cx) -> None:
        if self.cents != 0:
            raise hf.Fail("NOT_SETTLED", "the balance is not zero")
        cx.end_entity()


def pay_bill(client: hf.Client, user: str, bill: Bill) -> str:
    account = client.entity(Account, f"account-{user}")
    try:
        left = account.request(Account.pay, bill, id=bill.id, timeout=10)
    except hf.RequestRefused as refusal:
        return f"Sorry, {refusal.message}."
    except hf.RequestPending:
        return "We are still working on your payment."
    return f"You have {left} cents left."


def balance_of(client: hf.Client, user: str) -> int:
    return client.entity(Account, f"account-{user}").state().cents


@dataclass
class Transfer:
    source: str
    target: str
    cents: int


@hf.workflow
async def transfer(cx: hf.Cx, order: Transfer) -> None:
    await cx.request(order.source, Account.withdraw, order.cents, undo=Account.deposit)
    await cx.request(order.target, Account.deposit, order.cents, undo=Account.withdraw, timeout=60)


def rename_cents(state: dict[str, Any]) -> dict[str, Any]:
    if "cents" in state:  # it also gets the states that version 2 has stored
        state["balance"] = state.pop("cents")
    return state


@hf.entity(name="account", version=2, migrate=rename_cents, dropped=["plan"])
@dataclass
class AccountV2:
    balance: int = 0

    @hf.handler
    async def deposit(self, cx: hf.Cx, cents: int) -> int:
        self.balance += cents
        return self.balance


if __name__ == "__main__":
    hf.serve(Account, transfer, collect_fee, wire, recall, notify_payee, charge_card, queue="accounts")
