"""A worker whose steps write their idempotency keys to a ledger. `capture` and `continue` give it its chores.

The first word of a chore says how it is done. client/office.rs and typescript/chores.ts have the same words.
"""

import os
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path

import holdfast as hf

DAY = timedelta(days=1)
OUTSIDE = Path(os.environ["OUTSIDE"])
SIGNED = hf.Signal[bool]("signed")


def write_to_ledger(attempt: hf.Attempt, what: str) -> None:
    with (OUTSIDE / "chores.tsv").open("a") as ledger:
        ledger.write(f"{attempt.run_id}\t{what}\t{attempt.idempotency_key}\n")


@hf.step
def stamp(chore: str, attempt: hf.Attempt) -> None:
    """As long as the bank is closed, a `held` chore polls, and an `unclear` one loses its response."""
    what = chore.partition("@")[0]
    write_to_ledger(attempt, what)
    if "BANK_OPEN" in os.environ:
        return
    if what.startswith("held"):
        raise hf.NotYet(DAY)
    if what.startswith("unclear"):
        raise ConnectionError("the response is lost")


@hf.step
def unstamp(undo: hf.Undo[str, None], attempt: hf.Attempt) -> None:
    write_to_ledger(attempt, f"undo of {undo.input}")


@hf.step(name="pass-gate")
def pass_gate(chore: str) -> None:
    if (OUTSIDE / "gate").exists():
        raise hf.NotYet(DAY)


async def do_chore(cx: hf.Cx, chore: str) -> None:
    kind, _, rest = chore.partition(" ")
    match kind:
        case "undoable":
            await cx.step(stamp, chore, undo=unstamp)
        case "named":
            await cx.step(stamp, chore, key_name="toll")
        case "once":
            await cx.step(stamp, chore, at_most_once=True)
        case "gate":
            await cx.step(pass_gate, chore, undo=unstamp)
        case "dated":
            await cx.step(stamp, f"dated@{cx.now().isoformat()}")
        case "unclear":
            await cx.step(stamp, chore, retry=hf.Retry.never())
        case "map":
            await cx.map(stamp, rest.split(","), max_in_flight=1, undo=unstamp)
        case "child":
            await cx.child(chores, rest.split(","), id=f"{cx.run_id}-child")
        case "wait":
            await cx.wait(SIGNED, ask="May the chores go on?")
        case "fail":
            raise hf.Fail("GIVEN_UP", "the chores are undone")
        case _:
            await cx.step(stamp, chore)


@hf.workflow(name="chores-in-python")
async def chores(cx: hf.Cx, todo: list[str]) -> None:
    for position in range(cx.folded(int) or 0, len(todo)):
        if todo[position] == "fold":
            cx.fold(position + 1)
        await do_chore(cx, todo[position])


@hf.entity(name="clerk-in-python")
@dataclass
class Clerk:
    done: int = 0

    @hf.handler
    async def work(self, cx: hf.Cx, todo: list[str]) -> int:
        for chore in todo:
            await do_chore(cx, chore)
        self.done += 1
        return self.done


@hf.workflow(name="assign-in-python")
async def assign(cx: hf.Cx, assignment: tuple[str, list[str]]) -> None:
    clerk, todo = assignment
    cx.send(clerk, Clerk.work, todo)


limits = {"counters": hf.Limit(concurrency=2)}  # stricter than that of the worker in Rust
hf.serve(chores, Clerk, assign, stamp, unstamp, pass_gate, queue="python-chores", name="python-chores", limits=limits)
