"""Dead letters, losses and restarted runs, which the release leaves behind and a later one takes to their ends.

    python mishaps.py begin     has bugs, and fails unless they have left the dead letters and losses below
    python mishaps.py finish    fails unless each request is handled once, and each step has the key that it had

Each payment writes its idempotency key to a ledger in the folder OUTSIDE, which is kept with the data.
"""

import json
import os
import sys
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from office import GO, PATIENCE_S, YEARS, until

import holdfast as hf

IS_BEGINNING = sys.argv[1] == "begin"
LEDGER = Path(os.environ["OUTSIDE"], "ledger.jsonl")
QUEUE = "python-mishaps"
NUMBER = hf.Signal[int]("number")
COUNT = hf.Request[int, int]("count")
NOTE = hf.View[str]("note")
Amount = int if IS_BEGINNING else str

# For each mistake, the handler to which a client sends it.
MISTAKES = {
    "HANDLER_BUG": "book",
    "INPUT_TYPE": "count",
    "NO_HANDLER": "audit",
    "REPLY_TOO_LARGE": "book",
    "REPLY_TYPE": "book",
    "SENDS_TOO_LARGE": "book",
    "STATE_TOO_LARGE": "book",
    "STATE_TYPE": "book",
}
# Entities with a send that only a person retries: its code, and what the entity has booked after the retry.
SENDS_FOR_A_PERSON = {
    "account-overtaken": ("HANDLER_BUG", ["later", "HANDLER_BUG"]),
    "account-ended": ("HANDLER_BUG", ["HANDLER_BUG"]),
    "account-begun": ("STATE_TYPE", ["STATE_TYPE"]),
    "account-declined": ("NO_FUNDS", ["NO_FUNDS"]),
    "account-refused": ("CANCELLED", ["waited"]),
    "account-stopped": ("ENTITY_STOPPED", ["first", "too late"]),
}
LOSSES = {
    "careless-open": {"LEFT_OUT", "UNREADABLE_SIGNAL", "INPUT_TYPE"},
    "careless-done": {"LEFT_OUT", "UNREADABLE_SIGNAL", "INPUT_TYPE", "NO_REPLY", "UNREAD_SIGNAL"},
    "account-asked": {"HANDLER_BUG"},
    "ask-cancelled": {"UNSEEN_REPLY"},
    "account-detached": {"NOT_UNDONE"},
    "account-again": {"STARTED_AGAIN"},
    "account-early": {"UNKNOWN_HANDLER"},
    "welcome-early": {"UNKNOWN_WORKFLOW"},
}
# A start that no run takes is a dead letter of its sender. In the data of 0.5.0, it is a loss.
KEEPS_REFUSED_STARTS = os.environ["RELEASE"] != "0.5.0"
if not KEEPS_REFUSED_STARTS:
    LOSSES["account-starts"] = {"REFUSED"}

released_runs: set[str] = set()


def expect(actual: object, expected: object) -> None:
    assert actual == expected, f"{actual!r} is not {expected!r}"


def keys_of(run_id: str, what: str) -> list[str]:
    """The idempotency key of each attempt so far."""
    rows = [json.loads(line) for line in LEDGER.read_text().splitlines()]
    return [row["key"] for row in rows if (row["run"], row["what"]) == (run_id, what)]


def write_to_ledger(run_id: str, what: str, key: str) -> None:
    with LEDGER.open("a") as ledger:
        ledger.write(json.dumps({"run": run_id, "what": what, "key": key}) + "\n")


@hf.step
def pay(what: str, attempt: hf.Attempt) -> None:
    write_to_ledger(attempt.run_id, what, attempt.idempotency_key)


@hf.step
def refund(undo: hf.Undo[str, None], attempt: hf.Attempt) -> None:
    write_to_ledger(attempt.run_id, "refund", undo.key)


@hf.step(retry=hf.Retry.never())
def pay_without_response(attempt: hf.Attempt) -> None:
    """Gives up in the first generation of its run, and polls in the second one."""
    write_to_ledger(attempt.run_id, "unclear", attempt.idempotency_key)
    if len(keys_of(attempt.run_id, "unclear")) == 1:
        raise ConnectionError("the response is lost")
    if IS_BEGINNING:
        raise hf.NotYet(YEARS)


@hf.step
def wait_for_clerk(attempt: hf.Attempt) -> None:
    if IS_BEGINNING and attempt.run_id not in released_runs:
        raise hf.NotYet(YEARS)


@hf.workflow
async def errand(cx: hf.Cx, what: str) -> str:
    return what


@hf.entity(name="account")
@dataclass
class Account:
    booked: list[str] = field(default_factory=list)
    note: str = ""

    @hf.handler
    async def book(self, cx: hf.Cx, what: str) -> str:
        """In the release, an input that is the code of a refusal causes this refusal."""
        self.booked.append(what)
        match what if IS_BEGINNING else None:
            case "HANDLER_BUG":
                raise KeyError("currency")
            case "REPLY_TOO_LARGE":
                return "x" * 300_000
            case "REPLY_TYPE":
                return None
            case "SENDS_TOO_LARGE":
                for _ in range(2):
                    cx.send(cx.run_id, Account.book, "x" * 200_000)
            case "STATE_TOO_LARGE":
                self.note = "x" * 3_000_000
            case "STATE_TYPE":
                self.note = 7
            case "NO_FUNDS":
                raise hf.Fail("NO_FUNDS", "the balance is too low")
        return what

    @hf.handler
    async def count(self, cx: hf.Cx, amount: Amount) -> str:
        return await self.book(cx, str(amount))

    @hf.handler
    async def reserve(self, cx: hf.Cx, what: str) -> str:
        await cx.step(pay, "undone", undo=refund)
        return await self.book(cx, what)

    @hf.handler
    async def settle(self, cx: hf.Cx, what: str) -> str:
        await cx.step(pay, "kept")
        await cx.step(pay, "named", key_name="January")
        return await self.reserve(cx, what)

    @hf.handler
    async def wait(self, cx: hf.Cx, what: str) -> str:
        await cx.step(wait_for_clerk)
        return await self.book(cx, what)

    @hf.handler
    async def detach(self, cx: hf.Cx, what: str) -> str:
        await cx.detach(errand, "detached", id=f"errand-of-{cx.run_id}")
        if what == "last":
            cx.end_entity()
        return await self.book(cx, what)

    @hf.handler
    async def start(self, cx: hf.Cx, what: str) -> str:
        cx.start(errand, f"errand-of-{cx.run_id}", what)
        return await self.book(cx, what)

    @hf.handler
    async def close(self, cx: hf.Cx) -> None:
        cx.end_entity()

    if not IS_BEGINNING:

        @hf.handler
        async def audit(self, cx: hf.Cx, what: str) -> str:
            return await self.book(cx, what)

        @hf.handler
        async def upgrade(self, cx: hf.Cx, what: str) -> str:
            return await self.book(cx, what)


@hf.entity(name="account", version=2)
@dataclass
class NextAccount:
    """It never becomes the current version. Because it has this handler, a request waits for it."""

    booked: list[str] = field(default_factory=list)
    note: str = ""

    @hf.handler
    async def upgrade(self, cx: hf.Cx, what: str) -> str:
        return what


@hf.entity(name="newcomer")
@dataclass
class Newcomer:
    """The release has no worker for it."""

    greetings: int = 0

    @hf.handler
    async def greet(self, cx: hf.Cx) -> None:
        self.greetings += 1


@hf.workflow
async def welcome(cx: hf.Cx) -> None:
    cx.send("newcomer-1", Newcomer.greet)


@hf.workflow
async def send_all(cx: hf.Cx, sends: list[tuple[str, str, str]]) -> None:
    for account_id, handler, what in sends:
        cx.send(account_id, getattr(Account, handler), what)


@hf.workflow
async def ask(cx: hf.Cx, request: tuple[str, str, str]) -> str:
    account_id, handler, what = request
    return await cx.request(account_id, getattr(Account, handler), what)


@hf.workflow
async def careless(cx: hf.Cx) -> int:
    cx.publish(NOTE, "x" * 300_000)
    await cx.wait(GO)
    number = await cx.wait(NUMBER)
    request = await cx.receive(COUNT)
    await cx.wait(GO, ask="May it end without a reply?")
    return number + request.input


@hf.workflow
async def remittance(cx: hf.Cx) -> str:
    await cx.step(pay, "kept")
    await cx.step(pay, "undone", undo=refund)
    await cx.step(pay_without_response)
    return "paid"


client = hf.Client()


def account(id: str) -> hf.Entity[Account]:
    return client.entity(Account, id)


def until_polling(id: str) -> None:
    until(f"the poll of {id}", lambda: exists(id) and "polling" in str(client.run(id).describe()))


def until_status(id: str, status: str) -> None:
    until(f"the status {status} of {id}", lambda: client.run(id).status() == status)


def until_booked(id: str, booked: list[str]) -> None:
    until(f"the booking of {booked} in {id}", lambda: len(account(id).state().booked) >= len(booked))
    expect(account(id).state().booked, booked)


def exists(id: str) -> bool:
    try:
        client.run(id).status()
    except hf.ClientError as error:
        if error.kind != hf.ErrorKind.NOT_FOUND:
            raise
        return False
    return True


def refusal_of(id: str, handler: str, what: str) -> str | None:
    """The input is also the ID of the request."""
    try:
        account(id).request(hf.Request[str, str](handler), what, id=what, timeout=PATIENCE_S)
    except hf.RequestRefused as refusal:
        return refusal.code
    return None


def send(id: str, *requests: tuple[str, str]) -> None:
    """Lets a run send these inputs to these handlers."""
    client.start(send_all, f"sender-to-{id}", [(id, handler, what) for handler, what in requests]).result(PATIENCE_S)
    until(f"the start of {id}", lambda: exists(id))


def letters_of(id: str) -> list[tuple[str, str | None, bool]]:
    return [(letter.code, letter.sender, letter.automatic_retry) for letter in account(id).dead_letters()]


def losses_of(id: str) -> set[str]:
    return {loss.code for loss in client.run(id).describe().losses if loss.dropped}


def expect_keys(run_id: str, **counts: int) -> None:
    """How many different keys each payment has had. Only the first key of the one with an undo was refunded."""
    expect({what: len(set(keys_of(run_id, what))) for what in counts}, counts)
    expect(set(keys_of(run_id, "refund")), {keys_of(run_id, "undone")[0]})


def begin_dead_letters() -> None:
    for code, handler in MISTAKES.items():
        expect(refusal_of("account-clients", handler, code), code)
    expect(refusal_of("account-discarded", "book", "HANDLER_BUG"), "HANDLER_BUG")
    account("account-held").send_request(Account.settle, "STATE_TYPE")

    for id in ["account-queued", "account-busy", "account-ended"]:
        send(id, ("book", "HANDLER_BUG"))
        until(f"the dead letter of {id}", account(id).dead_letters)
    # When this worker is gone, the first one queues its letter again. The second one cannot, because it is busy.
    account("account-busy").send_request(Account.wait, "waited")
    until_polling("account-busy")
    account("account-ended").request(Account.close, timeout=PATIENCE_S)
    send("account-overtaken", ("book", "HANDLER_BUG"), ("book", "later"))
    until_booked("account-overtaken", ["later"])
    send("account-begun", ("reserve", "STATE_TYPE"))
    send("account-declined", ("settle", "NO_FUNDS"))
    send("account-refused", ("wait", "waited"))
    until_polling("account-refused")
    account("account-refused").cancel("the clerk is ill")
    expect(refusal_of("account-stopped", "book", "first"), None)
    account("account-stopped").terminate("stolen")
    send("account-stopped", ("book", "too late"))

    for id in SENDS_FOR_A_PERSON:
        until(f"the dead letter of {id}", account(id).dead_letters)
    until_status("account-held", "quarantined")


def check_dead_letters() -> None:
    expect(letters_of("account-clients"), [(code, None, False) for code in MISTAKES])
    expect(letters_of("account-busy"), [("HANDLER_BUG", "sender-to-account-busy", True)])
    for id, (code, _) in SENDS_FOR_A_PERSON.items():
        expect(letters_of(id), [(code, f"sender-to-{id}", False)])
    expect(account("account-declined").dead_letters()[0].lasting_steps, ["pay"])
    expect(account("account-held").status(), "quarantined")


def finish_dead_letters() -> None:
    until_booked("account-queued", ["HANDLER_BUG"])
    account("account-busy").retry()
    until_booked("account-busy", ["waited", "HANDLER_BUG"])

    expect(refusal_of("account-clients", "book", "HANDLER_BUG"), "HANDLER_BUG")  # a repeat
    expect(account("account-clients").retry_dead_letters(*MISTAKES), len(MISTAKES))
    until_booked("account-clients", list(MISTAKES))
    expect(refusal_of("account-clients", "book", "HANDLER_BUG"), None)
    expect(account("account-discarded").discard_dead_letters("HANDLER_BUG"), 1)
    expect(refusal_of("account-discarded", "book", "HANDLER_BUG"), "HANDLER_BUG")

    account("account-stopped").restart(from_failure=True)
    for id, (_, booked) in SENDS_FOR_A_PERSON.items():
        [letter] = account(id).dead_letters()
        expect(account(id).retry_dead_letters(letter.id), 1)
        until_booked(id, booked)
    expect_keys("account-begun", undone=2)
    expect_keys("account-declined", kept=1, named=1, undone=2)

    account("account-held").resume()
    until_booked("account-held", ["STATE_TYPE"])
    expect([len(keys_of("account-held", what)) for what in ["kept", "named", "undone", "refund"]], [1, 1, 1, 0])
    for id in ["account-queued", "account-busy", "account-clients", "account-discarded", *SENDS_FOR_A_PERSON]:
        expect(letters_of(id), [])


def begin_losses() -> None:
    account("account-early").send_request(hf.Request[str, str]("upgrade"), "upgraded")
    client.start(welcome, "welcome-early")
    client.start(ask, "ask-refused", ("account-asked", "book", "HANDLER_BUG"))

    for id in ["careless-open", "careless-done"]:
        run = client.start(careless, id)
        for value in ["seven", 7, 8]:
            run.signal(NUMBER.name, value)
        for value in ["one", 1]:
            run.send_request(hf.Request[Any, int](COUNT.name), value)
        run.signal(GO, True)
        until(f"the question of {id}", lambda id=id: client.waits(id))
    client.run("careless-done").signal(GO, True)

    run = client.start(ask, "ask-cancelled", ("account-slow", "wait", "unseen"))
    until_polling("account-slow")
    run.cancel("it takes too long")
    released_runs.add("account-slow")
    account("account-slow").retry()

    expect(refusal_of("account-detached", "detach", "NO_FUNDS"), "NO_FUNDS")
    expect(refusal_of("account-again", "detach", "last"), None)
    until_status("errand-of-account-again", "completed")
    expect(refusal_of("account-again", "detach", "again"), None)
    for what in ["first", "second"]:
        expect(refusal_of("account-starts", "start", what), None)
    until("the dead letter of account-starts", account("account-starts").dead_letters)

    for id, codes in LOSSES.items():
        until(f"the losses {codes} of {id}", lambda id=id, codes=codes: exists(id) and losses_of(id) >= codes)


def check_losses() -> None:
    expect({id: losses_of(id) for id in LOSSES}, LOSSES)
    kept = [(letter.target_run_id, letter.input) for letter in account("account-starts").dead_letters()]
    expect(kept, [("errand-of-account-starts", "second")] if KEEPS_REFUSED_STARTS else [])


def finish_losses() -> None:
    until_booked("account-early", ["upgraded"])
    newcomer = client.entity(Newcomer, "newcomer-1")
    until("the greeting", lambda: exists(newcomer.id) and newcomer.state().greetings == 1)
    run = client.run("careless-open", careless)
    run.signal(GO, True)
    expect(run.result(PATIENCE_S, unless_held=True), 8)
    expect(losses_of(run.id), LOSSES["careless-done"])
    # The entity has not retried what a workflow has awaited, and it starts an ID only once.
    expect(refusal_of("account-asked", "book", "next"), None)
    until_booked("account-asked", ["next"])
    expect(client.run("errand-of-account-starts", errand).result(PATIENCE_S), "first")


def begin_restarts() -> None:
    for id in ["remittance-failed", "remittance-restarted"]:
        client.start(remittance, id)
        until_status(id, "failed")
    client.run("remittance-restarted").restart(from_failure=True)
    until_polling("remittance-restarted")
    expect_keys("remittance-restarted", kept=1, undone=2, unclear=1)


def finish_restarts() -> None:
    client.run("remittance-failed").restart(from_failure=True)
    client.run("remittance-restarted").retry()
    for id, attempts in [("remittance-failed", 2), ("remittance-restarted", 3)]:
        run = client.run(id, remittance)
        expect(run.result(PATIENCE_S, unless_held=True), "paid")
        expect(run.describe(generation=1).status, "failed")
        expect_keys(id, kept=1, undone=2, unclear=1)
        expect([len(keys_of(id, what)) for what in ["kept", "unclear"]], [1, attempts])


code = [Account, errand, welcome, send_all, ask, careless, remittance, pay, refund, pay_without_response, wait_for_clerk]
if IS_BEGINNING:
    with hf.Worker(*code, queue=QUEUE, name=QUEUE):
        expect(refusal_of("account-first", "book", "first"), None)  # version 1 is the current one now
        with hf.Worker(NextAccount, queue=QUEUE, name=f"{QUEUE}-next"):
            begin_losses()
        begin_dead_letters()
        begin_restarts()
        check_dead_letters()
        check_losses()
        os._exit(0)
check_dead_letters()
check_losses()
with client, hf.Worker(*code, Newcomer, queue=QUEUE, name=QUEUE):
    finish_dead_letters()
    finish_losses()
    finish_restarts()
