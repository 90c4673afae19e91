"""A loop, an entity, a list and two chats with the example agent, which the release begins and a later one continues.

    python conversations.py begin     dies in the middle of its work
    python conversations.py finish    fails unless each request gets its reply, and no recorded call is repeated
"""

import json
import os
import sys
import tempfile
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path

import fake_model
from chat import TOKENS, Chat, break_off
from office import PATIENCE_S, YEARS, until

import holdfast as hf

ASK = Chat.ask
PAY = hf.Request[Decimal, Decimal]("pay")
CLOSE = hf.Request[None, None]("close")
RECEIPTS = hf.Stream[str]("receipts")
TOTALS = hf.Stream[Decimal]("totals")
QUEUE = "python-conversations"
IS_BEGINNING = sys.argv[1] == "begin"


@hf.step
def book(amount: Decimal, attempt: hf.Attempt) -> Decimal:
    attempt.emit(RECEIPTS, f"booking {amount}")
    if amount == 13 and IS_BEGINNING:
        raise hf.NotYet(YEARS)
    return amount


@hf.workflow(name="till-in-python")
async def till(cx: hf.Cx) -> Decimal:
    total = cx.folded(Decimal) or Decimal(0)
    for _ in range(3):
        request = await cx.receive(PAY, CLOSE)
        if not (payment := request.of(PAY)):
            request.reply(None)
            return total
        if payment.input < 0:
            payment.refuse("NEGATIVE", "the till pays nothing out")
        else:
            total += await cx.step(book, payment.input)
            cx.emit(TOTALS, payment.reply(total))
    cx.fold(total)


@hf.workflow(name="note-in-python")
async def note(cx: hf.Cx, text: str) -> str:
    """Keeps a text of `begin` for `finish`."""
    return text


def expect(actual: object, expected: object) -> None:
    assert actual == expected, f"{actual!r} is not {expected!r}"


def outcome(run: hf.Run[Decimal], id: str) -> str:
    try:
        return repr(run.sent_request(id, PAY).result(PATIENCE_S))
    except hf.RequestFailed as failure:
        return type(failure).__name__


def begin_till(client: hf.Client) -> None:
    """The till folds after the third payment, and is still busy with the fifth."""
    run = client.entity(till, "till-in-python")
    for number, amount in enumerate(["1.10", "-1", "2", "3", "13", "100", "4", "5"], 1):
        run.send_request(PAY, Decimal(amount), id=f"p{number}")
    until("the fifth payment", lambda: "polling" in str(run.describe()))
    expect(run.sent_request("p6").withdraw(), True)
    *_, last = run.read(TOTALS, follow=False)
    client.start(note, "position-in-python", last.position).result(PATIENCE_S)


def finish_till(client: hf.Client) -> None:
    run = client.entity(till, "till-in-python")
    expect(run.request(PAY, Decimal("1.10"), id="p1", timeout=PATIENCE_S), Decimal("1.10"))  # a repeat
    run.retry()
    totals = [Decimal(total) for total in ["1.10", "3.10", "6.10", "19.10", "23.10", "28.10"]]
    expect([outcome(run, id) for id in ["p1", "p3", "p4", "p5", "p7", "p8"]], list(map(repr, totals)))
    expect([outcome(run, id) for id in ["p2", "p6"]], ["RequestRefused", "RequestWithdrawn"])
    run.request(CLOSE, timeout=PATIENCE_S)
    expect(run.result(PATIENCE_S), totals[-1])
    position = client.run("position-in-python", note).result(PATIENCE_S)
    expect([total for batch in run.read(TOTALS) for total in batch.pieces], totals)
    expect([total for batch in run.read(TOTALS, after=position) for total in batch.pieces], totals[3:])
    receipts = [f"booking {amount}" for amount in ["1.10", 2, 3, 13, 13, 4, 5]]
    expect([receipt for batch in run.read(RECEIPTS) for receipt in batch.pieces], receipts)


@hf.step
def wire(attempt: hf.Attempt) -> str:
    return attempt.idempotency_key


@hf.entity(name="purse-in-python")
@dataclass
class Purse:
    total: Decimal = Decimal(0)

    @hf.handler
    async def add(self, cx: hf.Cx, amount: Decimal) -> Decimal:
        if amount < 0:
            raise hf.Fail("NEGATIVE", "the purse pays nothing out", details={"least": 0})
        self.total += await cx.step(book, amount)
        return self.total


@hf.workflow(name="spending-in-python")
async def spending(cx: hf.Cx) -> tuple[Decimal, bool]:
    key = await cx.step(wire, key_name=7)
    cx.send("purse-in-python", Purse.add, Decimal(2))
    total = await cx.request("purse-in-python", Purse.add, Decimal(4))
    return total, key == await cx.step(wire, key_name=7)


@hf.workflow(name="sum-in-python")
async def add_up(cx: hf.Cx, amounts: list[Decimal]) -> Decimal:
    return sum(amounts, Decimal(0))


def collect(client: hf.Client, amount: str) -> hf.Run[Decimal]:
    key = "sum-in-python"
    return client.collect(add_up, f"{key}~{amount}", Decimal(amount), serial_key=key, max_items=2, max_wait=3600)


def begin_purse(client: hf.Client) -> None:
    """The purse is busy with its third request, and two requests of a workflow wait. A list lacks its second item."""
    purse = client.entity(Purse, "purse-in-python")
    for number, amount in enumerate(["1.10", "-1", "13"], 1):
        purse.send_request(Purse.add, Decimal(amount), id=f"p{number}")
    until("the third request", lambda: "polling" in str(purse.describe()))
    run = client.start(spending, "spending-in-python")
    until("the request of the workflow", lambda: "purse-in-python" in str(run.describe()))
    collect(client, "1.10")


def finish_purse(client: hf.Client) -> None:
    purse = client.entity(Purse, "purse-in-python")
    expect(str(purse.state().total), "1.10")
    try:
        expect(purse.sent_request("p2", Purse.add).result(PATIENCE_S), "a refusal")
    except hf.RequestRefused as refusal:
        expect((refusal.code, refusal.details), ("NEGATIVE", {"least": 0}))
    purse.retry()
    expect(client.run("spending-in-python", spending).result(PATIENCE_S), (Decimal("20.10"), True))
    collect(client, "1.10")  # a repeat
    expect(str(collect(client, "2").result(PATIENCE_S)), "3.10")


def attempts_of(run: hf.Run[None]) -> list[str]:
    """The text of each attempt of the model."""
    texts = [""]
    for batch in run.read(TOKENS, follow=False):
        if batch.is_retry:
            texts.append("")
        if batch.step:
            texts[-1] += "".join(batch.pieces)
    return texts


def begin_chats(client: hf.Client) -> None:
    """One chat has a stored history, waits for an approval, and has a queued question. The other one is in mid-answer."""
    asks, speaks = client.entity(Chat, "chat-asks"), client.entity(Chat, "chat-speaks")
    for number, question in enumerate(["Hello", "Refund order 7", "Thanks"], 1):
        asks.send_request(ASK, question, id=f"q{number}")
    speaks.send_request(ASK, "Refund order 8", id="q1")
    until("the questions about the refunds", lambda: client.waits(asks.id) and client.waits(speaks.id))
    fake_model.WORD_DELAY_S = 3600
    client.approve(client.waits(speaks.id)[0].token)
    until("the first word", lambda: attempts_of(speaks) == ["Order "])
    client.start(note, "ledger-in-python", fake_model.LEDGER.read_text()).result(PATIENCE_S)


def finish_chats(client: hf.Client) -> None:
    asks, speaks = client.entity(Chat, "chat-asks"), client.entity(Chat, "chat-speaks")
    refunded = f"Order 8 is refunded. {fake_model.ADVICE}"
    expect(speaks.sent_request("q1", ASK).result(PATIENCE_S).output, refunded)
    expect(attempts_of(speaks), ["Order ", refunded])
    client.approve(client.waits(asks.id)[0].token)
    answers = ["Your question number 1 was: Hello", "Order 7 is refunded.", "Your question number 3 was: Thanks"]
    for number, answer in enumerate(answers, 1):
        expect(asks.sent_request(f"q{number}", ASK).result(PATIENCE_S).output, f"{answer} {fake_model.ADVICE}")

    earlier = client.run("ledger-in-python", note).result(PATIENCE_S).splitlines()
    calls = [json.loads(line) for line in fake_model.LEDGER.read_text().splitlines()]
    expect([call["what"] for call in calls], ["model", "refund", "model", "model"])
    expect(calls[0]["key"], json.loads(earlier[-1])["key"])  # the interrupted call


with tempfile.NamedTemporaryFile() as ledger, hf.Client() as client:
    fake_model.LEDGER, fake_model.WORD_DELAY_S = Path(ledger.name), 0
    with hf.Worker(till, book, note, Purse, wire, spending, add_up, Chat, break_off, queue=QUEUE, name=QUEUE):
        if IS_BEGINNING:
            begin_till(client)
            begin_purse(client)
            begin_chats(client)
            ledger.close()
            os._exit(0)
        finish_till(client)
        finish_purse(client)
        finish_chats(client)
