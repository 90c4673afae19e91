"""A worker for the browser tests, with an entity, loops that receive requests, and a workflow that emits.

Its steps do what `Shop.cue` writes to the folder that is the argument of this program.
"""

import json
import sys
import time
from dataclasses import dataclass
from pathlib import Path

import holdfast as hf

ADD = hf.Request[str, int]("add")
CHECKOUT = hf.Request[None, list[str]]("checkout")
LEAVE = hf.Request[None, None]("leave")
ANSWER = hf.Stream[str | dict[str, int]]("answer")
PROGRESS = hf.Stream[str]("progress")
POLL_SECONDS = 0.02


@hf.step
def perform(name: str, attempt: hf.Attempt) -> None:
    while True:
        for file in sorted(Path(sys.argv[1]).glob(f"{name}.*")):
            cue = json.loads(file.read_text())
            file.unlink()
            if cue == "return":
                return
            if cue == "fail":
                raise ConnectionError("the model has hung up")
            for piece in cue["emit"] * cue.get("times", 1):
                attempt.emit(ANSWER, piece)
        time.sleep(POLL_SECONDS)


@hf.workflow
async def story(cx: hf.Cx, name: str) -> None:
    await cx.step(perform, name)
    cx.emit(PROGRESS, "done")


@hf.workflow
async def insert(cx: hf.Cx, name: str) -> None:
    await cx.run("save", object)  # like the result of a database driver, which cannot be recorded


@hf.workflow
async def basket(cx: hf.Cx, name: str) -> list[str]:
    items: list[str] = []
    while True:
        request = await cx.receive(ADD, CHECKOUT, LEAVE)
        if add := request.of(ADD):
            items.append(add.input)
            add.reply(len(items))
        elif request.of(LEAVE):
            return items
        elif not items:
            request.refuse("EMPTY", "the basket is <empty>")
        elif checkout := request.of(CHECKOUT):
            await cx.step(perform, name)
            return checkout.reply(items)


@hf.workflow
async def tally(cx: hf.Cx, name: str) -> None:
    letters = cx.folded(int) or 0
    for _ in range(2):
        request = await cx.receive(ADD)
        letters += len(request.input)
        request.reply(letters)
    await cx.fold(letters)


@hf.entity
@dataclass
class Account:
    cents: int = 0

    @hf.handler
    async def deposit(self, cx: hf.Cx, cents: int) -> int:
        if cents <= 0:
            raise hf.Fail("AMOUNT", "the amount has to be positive")
        self.cents += cents
        return self.cents

    @hf.handler
    async def pay(self, cx: hf.Cx, to: str) -> int:
        self.cents -= 100
        await cx.step(perform, to)
        await cx.request(to, Account.deposit, 100)
        return self.cents


@hf.step
def wire(order: dict[str, object], attempt: hf.Attempt) -> str:
    return attempt.idempotency_key


@hf.entity
@dataclass
class Payer:
    note: str = ""

    @hf.handler
    async def annotate(self, cx: hf.Cx, note: str) -> None:
        self.note = note

    @hf.handler
    async def settle(self, cx: hf.Cx, cents: int) -> None:
        """Wires with the note, and is then refused unless the note says that the bill is approved."""
        await cx.step(wire, {"cents": cents, "note": self.note}, at_most_once=True)
        if "approved" not in self.note:
            raise hf.Fail("NOT_APPROVED", "the bill is <not> approved")

    @hf.handler
    async def forward(self, cx: hf.Cx, to: str) -> None:
        await cx.step(wire, {"to": to}, at_most_once=True)
        await cx.request(to, Payer.convert, "EUR")

    @hf.handler
    async def convert(self, cx: hf.Cx, currency: str) -> None:
        raise KeyError(currency)

    @hf.handler
    async def remind(self, cx: hf.Cx, to: str) -> None:
        cx.send(to, Payer.settle, 60)


@hf.workflow
async def remit(cx: hf.Cx, name: str) -> None:
    await cx.step(wire, {"to": name}, key_name="rent")
    raise hf.Fail("LATE", "the rent is late")


if __name__ == "__main__":
    hf.serve(story, insert, basket, tally, remit, Account, Payer, perform, wire, queue="desk")
