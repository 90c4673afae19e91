"""A worker for tests under faults. Its workflow `order` uses most kinds of operations, and checks their results."""

import asyncio
import sys
from contextlib import suppress
from typing import TypeVar

import holdfast as hf
from payments import report_effect

T = TypeVar("T")

STAGE = hf.View[str]("stage")
NEVER = hf.Signal[bool]("never")
# Faults strike while steps run only if steps take some time.
STEP_S = 0.05


@hf.step
def act(effect: str, attempt: hf.Attempt) -> str:
    report_effect(attempt, effect)
    attempt.sleep(STEP_S)
    return effect


@hf.step
async def act_async(effect: str, attempt: hf.Attempt) -> str:
    await asyncio.to_thread(report_effect, attempt, effect)
    await asyncio.sleep(STEP_S)
    return effect


@hf.step
def revert(undo: hf.Undo[str, str], attempt: hf.Attempt) -> None:
    report_effect(attempt, f"undo of {undo.input}")


@hf.step
async def hang(_: None) -> str:
    await asyncio.Event().wait()
    return "never"


@hf.workflow
async def parcel(cx: hf.Cx, is_lost: bool) -> str:
    label = await cx.step(act_async, "label", undo=revert)
    if is_lost:
        raise hf.Fail("LOST", "the parcel is lost")
    return label


@hf.workflow
async def order(cx: hf.Cx) -> None:
    # A replay with another value would not fit the journal.
    charge = f"charge {cx.uuid()}"
    expect(await cx.step(act, charge, undo=revert), charge)

    sent: list[str] = []

    async def send(step: hf.Step[str, str], effect: str) -> None:
        sent.append(await cx.step(step, effect))

    await asyncio.gather(send(act, "mail"), send(act_async, "text"))
    expect(sorted(sent), ["mail", "text"])

    # The same holds for a replay in which the two steps end in another order.
    reserve, mark = f"reserve after {sent[0]}", await cx.mark()
    expect(await cx.step(act, reserve, undo=revert), reserve)
    await cx.undo_to(mark)

    cx.publish(STAGE, "waiting")
    await asyncio.sleep(0.1)
    with suppress(TimeoutError):
        async with asyncio.timeout(0.1):
            await cx.wait(NEVER)
            expect("a signal", "a timeout")
    expect(await cx.race(cx.step(hang), cx.step(act_async, "quote")), (1, "quote"))

    items = ["item 1", "item 2", "item 3"]
    expect(await cx.map(act, items, max_in_flight=2), items)

    is_lost = cx.random() < 0.5
    try:
        delivered = await cx.child(parcel, is_lost)
    except hf.ChildFailed as failure:
        if failure.code != "LOST":
            raise
        delivered = "nothing"
    expect(delivered, "nothing" if is_lost else "label")


def expect(result: T, expected: T) -> None:
    """The harness counts a run that fails with this code as a violation of S31."""
    if result != expected:
        raise hf.Fail("WRONG_RESULT", f"the workflow got {result!r} instead of {expected!r}")


if __name__ == "__main__":
    hf.serve(sys.modules[__name__], queue="orders")
