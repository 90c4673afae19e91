"""What a run can be doing, as ways to pay a bill, and the ledger that sees the payments."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

from pydantic_ai import Agent, RunContext
from pydantic_ai.models.test import TestModel

import holdfast as hf
from holdfast.pydantic_ai import HoldfastDurability, current_attempt, durable


@dataclass
class Ledger:
    """A bank that honours idempotency keys, also those of payments that it has refunded."""

    bills: dict[str, str] = field(default_factory=dict)
    refunded: set[str] = field(default_factory=set)
    is_slow: bool = True
    hangs_up: bool = False

    def reset(self) -> None:
        vars(self).update(vars(Ledger()))

    async def pay(self, key: str, bill: str) -> None:
        """While the bank is slow, the second bill of each run is paid, but gets no answer."""
        self.bills.setdefault(key, bill)
        if bill.endswith("-2"):
            await self.answer()

    async def answer(self) -> None:
        while self.is_slow:
            if self.hangs_up:
                raise hf.TryAgain("no answer", after=600)
            await asyncio.sleep(0.05)

    def paid(self) -> Counter[str]:
        return Counter(bill for key, bill in self.bills.copy().items() if key not in self.refunded)


ledger = Ledger()
RECEIPTS = hf.Stream[str]("receipts")
PAY = hf.Request[str, None]("pay")
PAID = hf.Signal[str]("paid")
LIMITS = {"bank": hf.Limit(concurrency=1)}


@hf.step
async def pay(bill: str, attempt: hf.Attempt) -> str:
    await ledger.pay(attempt.idempotency_key, bill)
    return attempt.idempotency_key


@hf.step
async def pay_and_emit(bill: str, attempt: hf.Attempt) -> None:
    await attempt.emit_async(RECEIPTS, bill)
    await ledger.pay(attempt.idempotency_key, bill)


@hf.step
async def refund(undo: hf.Undo[str, str]) -> None:
    ledger.refunded.add(undo.key)


@hf.step
async def recall(key: str) -> None:
    ledger.refunded.add(key)


@hf.step
async def checkpoint() -> None:
    pass


@hf.step
async def confirm() -> None:
    await ledger.answer()


@hf.workflow
async def payment(cx: hf.Cx, bill: str) -> str:
    return await cx.step(pay, bill, undo=refund)


@hf.entity
@dataclass
class Payer:
    keys: dict[str, str] = field(default_factory=dict)

    @hf.handler
    async def settle(self, cx: hf.Cx, bill: str) -> None:
        self.keys[bill] = await cx.step(pay, bill, undo=refund)

    @hf.handler
    async def settle_in_child(self, cx: hf.Cx, bill: str) -> None:
        self.keys[bill] = await cx.child(payment, bill)

    @hf.handler
    async def settle_and_tell(self, cx: hf.Cx, bill: str) -> None:
        await cx.child(payment, bill)
        await cx.signal("listener", PAID, bill)

    @hf.handler
    async def take_back(self, cx: hf.Cx, bill: str) -> None:
        await cx.step(recall, self.keys.pop(bill))

    @hf.handler
    async def flush(self, cx: hf.Cx) -> None:
        """Its reply says that all earlier requests are handled."""


def payer_of(bill: str) -> str:
    return "payer-" + bill.partition("-")[0]


@hf.workflow
async def requested_payment(cx: hf.Cx, bill: str) -> None:
    await cx.request(payer_of(bill), Payer.settle, bill, undo=Payer.take_back)


@hf.workflow
async def paying_loop(cx: hf.Cx) -> None:
    while True:
        request = await cx.receive(PAY)
        await cx.step(pay, request.input)
        request.reply(None)


agent = Agent(TestModel(), name="clerk", deps_type=str, capabilities=[HoldfastDurability()])


@agent.tool
async def pay_bill(context: RunContext[str]) -> str:
    attempt = current_attempt()
    assert attempt
    await ledger.pay(attempt.idempotency_key, context.deps)
    return "paid"


async def ask_agent(cx: hf.Cx, bill: str) -> None:
    with durable(cx):
        await agent.run(f"pay {bill}", deps=bill)


async def send(cx: hf.Cx, bill: str) -> None:
    cx.send(payer_of(bill), Payer.settle, bill)


async def named_send(cx: hf.Cx, bill: str) -> None:
    cx.send(payer_of(bill), Payer.settle, bill, key_name=bill)


Activity = Callable[[hf.Cx, str], Awaitable[object]]
WITH_UNDO: dict[str, Activity] = {
    "undo": lambda cx, bill: cx.step(pay, bill, undo=refund),
    "named_step": lambda cx, bill: cx.step(pay, bill, undo=refund, key_name=bill),
    "child": lambda cx, bill: cx.child(payment, bill),
    "child_with_request": lambda cx, bill: cx.child(requested_payment, bill),
    "request": lambda cx, bill: cx.request(payer_of(bill), Payer.settle, bill, undo=Payer.take_back),
    "handler_with_child": lambda cx, bill: cx.request(
        payer_of(bill), Payer.settle_in_child, bill, undo=Payer.take_back
    ),
    "named_request": lambda cx, bill: cx.request(
        payer_of(bill), Payer.settle, bill, undo=Payer.take_back, key_name=bill
    ),
}
ACTIVITIES: dict[str, Activity] = WITH_UNDO | {
    "map": lambda cx, bill: cx.map(pay, [bill]),
    "request_to_loop": lambda cx, bill: cx.request("loop", PAY, bill, start=paying_loop),
    "send": send,
    "named_send": named_send,
    "stream": lambda cx, bill: cx.step(pay_and_emit, bill),
    "limit": lambda cx, bill: cx.step(pay, bill, limit="bank"),
    "agent": ask_agent,
    # These differ in what the run does between its bills, or in how it is started.
    "fold": lambda cx, bill: cx.step(pay, bill),
    "serial_key": lambda cx, bill: cx.step(pay, bill),
    "schedule": lambda cx, bill: cx.step(pay, bill),
}


async def pay_three_bills(cx: hf.Cx, name: str) -> None:
    activity = ACTIVITIES[name]
    if not cx.folded(bool):
        await activity(cx, f"{name}-1")
        if name == "fold":
            cx.fold(True)
    await cx.step(checkpoint)
    await activity(cx, f"{name}-2")
    await cx.step(confirm)  # holds a run that does not wait for its payment
    await activity(cx, f"{name}-3")


bills = hf.workflow(name="bills")(pay_three_bills)
bills_v2 = hf.workflow(name="bills", version=2)(pay_three_bills)


@hf.workflow
async def next_in_line(cx: hf.Cx) -> None:
    await cx.step(checkpoint, limit="bank")


@hf.workflow
async def listener(cx: hf.Cx) -> list[str]:
    return [await cx.wait(PAID), await cx.wait(PAID)]


STEPS = (pay, pay_and_emit, refund, recall, checkpoint, confirm)
CODE = (bills, bills_v2, payment, requested_payment, paying_loop, next_in_line, listener, Payer, *STEPS)
