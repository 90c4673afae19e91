"""A worker that appends its effects to the file `$LEDGER`. `typescript/test/faults/ledger-worker.ts` does the same."""

import asyncio
import os
import sys
from pathlib import Path

import holdfast as hf

STAGES = hf.Stream[str]("stages")
TICK_S = 0.1


def record(attempt: hf.Attempt, effect: str) -> None:
    with open(os.environ["LEDGER"], "a") as ledger:
        ledger.write(f"{attempt.run_id} {effect} {attempt.number}\n")


@hf.step
async def act(effect: str, attempt: hf.Attempt) -> None:
    record(attempt, effect)


@hf.step
async def hold(gate: str, attempt: hf.Attempt) -> None:
    """Records that it is running, and each renewal of its lease, until the file `gate` exists."""
    record(attempt, "hold")
    while not Path(gate).exists():
        record(attempt, "tick")
        remaining = attempt.lease_remaining()
        await asyncio.sleep(TICK_S)
        if attempt.lease_remaining() > remaining:
            record(attempt, "renewal")


@hf.step
async def shout(text: str, attempt: hf.Attempt) -> str:
    record(attempt, "shout")
    return text.upper()


@hf.workflow
async def order(cx: hf.Cx, gate: str) -> None:
    await cx.step(act, "reserve")
    cx.emit(STAGES, "reserved")
    await cx.step(hold, gate, at_most_once=True)
    await cx.step(act, "ship")
    cx.emit(STAGES, "shipped")


@hf.workflow
async def repeatable(cx: hf.Cx, gate: str) -> None:
    await cx.step(hold, gate)


@hf.workflow
async def echo(cx: hf.Cx, text: str) -> str:
    return await cx.step(shout, text)


if __name__ == "__main__":
    hf.serve(sys.modules[__name__], queue="orders")
