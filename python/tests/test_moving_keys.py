"""`Cluster.check_keys` names the steps whose idempotency keys depend on the order of events."""

import asyncio

import pytest

import holdfast as hf
from holdfast.testing import Cluster

paid: list[str] = []


@hf.step
def look_up(bill: str) -> str:
    return bill


@hf.step
def pay(bill: str) -> None:
    paid.append(bill)


@hf.workflow
async def bills(cx: hf.Cx) -> None:
    async def branch(bill: str) -> None:
        await cx.step(pay, await cx.step(look_up, bill))

    await asyncio.gather(branch("gym"), branch("tax"))


def test_the_second_steps_of_parallel_branches_are_named_and_not_executed_again(holdfast: Cluster) -> None:
    holdfast.serve(bills, look_up, pay)
    holdfast.start(bills, "bills").result()
    with pytest.raises(AssertionError, match="step pay of run bills"):
        holdfast.check_keys()
    assert holdfast.check_keys(ignore=[pay]) == 2
    assert sorted(paid) == ["gym", "tax"]
