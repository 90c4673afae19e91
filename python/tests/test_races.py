"""Code that goes on beside the main code: the losers of races, tasks, and the functions of `cx.run`."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

import pytest

import holdfast as hf
from holdfast.testing import Cluster
from support import output_of, refuse

PAID = hf.Signal[int]("paid")
PAY = hf.Request[int, int]("pay")
Code = Callable[[hf.Cx], Awaitable[int]]


def warnings_of(run: hf.Run[Any]) -> str:
    return "\n".join(f"{warning.left_out}: {warning.reason}" for warning in run.describe().warnings)


def pay_late(cluster: Cluster, code: Code, second: int = 15) -> hf.Run[int]:
    """Runs the code, a reminder of ten seconds, and another wait. The run is still open afterwards."""

    @hf.workflow
    async def invoice(cx: hf.Cx) -> int:
        amount = await code(cx)
        await cx.sleep(10)
        with suppress(TimeoutError):
            amount += await cx.wait(PAID, timeout=100)
        return amount

    cluster.serve(invoice, refuse)
    run = cluster.start(invoice, "run")
    cluster.advance(second)
    run.signal(PAID, 7)
    cluster.advance(20)
    return run


async def leaves_task(cx: hf.Cx) -> int:
    await asyncio.wait([asyncio.create_task(cx.wait(PAID))], timeout=10)
    return 0


async def leaves_open_wait(cx: hf.Cx) -> int:
    await asyncio.wait([cx.open_wait(PAID)], timeout=10)
    return 0


async def shields(cx: hf.Cx) -> int:
    with suppress(TimeoutError):
        await asyncio.wait_for(asyncio.shield(cx.wait(PAID)), 10)
    return 0


@pytest.mark.parametrize(
    ("code", "second"), [(leaves_task, 15), (leaves_task, 25), (leaves_open_wait, 15), (shields, 15)]
)
def test_a_forgotten_wait_that_takes_a_signal_warns_the_run_and_fails_the_test(
    code: Code, second: int, holdfast: Cluster
) -> None:
    run = pay_late(holdfast, code, second)
    assert warnings_of(run).startswith("unread signal paid: ")
    with pytest.raises(hf.ClientError, match=r"has a mistake: unread signal paid: .*test_races\.py:\d+"):
        run.result()


def test_a_test_that_waits_in_vain_learns_that_a_forgotten_receive_has_its_request(holdfast: Cluster) -> None:
    @hf.workflow
    async def till(cx: hf.Cx) -> None:
        await asyncio.wait([asyncio.create_task(cx.receive(PAY))], timeout=10)
        await cx.receive(PAY)

    holdfast.serve(till)
    run = holdfast.start(till, "run")
    holdfast.advance(15)
    run.send_request(PAY, 7)
    with pytest.raises(hf.ClientError, match="unread request pay: "):
        run.result(timeout=60)


async def waits_for(cx: hf.Cx) -> int:
    with suppress(TimeoutError):
        await asyncio.wait_for(cx.wait(PAID), 10)
    return 0


async def races_again(cx: hf.Cx) -> int:
    payment = asyncio.create_task(cx.wait(PAID))
    while payment not in (await asyncio.wait([payment], timeout=10))[0]:
        await cx.sleep(10)
    return 7


async def awaits_later(cx: hf.Cx) -> int:
    async with asyncio.TaskGroup() as group:
        payment = group.create_task(cx.wait(PAID))
        await asyncio.wait([payment], timeout=10)
    return await payment


async def asks_if_done(cx: hf.Cx) -> int:
    payment = cx.open_wait(PAID)
    await asyncio.wait([payment], timeout=10)
    await cx.sleep(10)
    return 7 if payment.done() else 0


async def keeps_method(cx: hf.Cx) -> int:
    payment = asyncio.create_task(cx.wait(PAID))
    await asyncio.wait([payment], timeout=10)
    amount = payment.result
    await payment
    return amount()


async def keeps_method_before_race(cx: hf.Cx) -> int:
    payment = asyncio.create_task(cx.wait(PAID))
    amount = payment.result
    await asyncio.wait([payment], timeout=10)
    await cx.sleep(10)
    return amount()


async def looks_at_classes(cx: hf.Cx) -> int:
    payment, other = asyncio.create_task(cx.wait(PAID)), cx.open_wait(hf.Signal[int]("other"))
    classes = type(payment), hf.OpenWait
    await asyncio.wait([payment, other], timeout=10)
    assert (type(payment), type(other)) == classes
    return await payment


async def has_callback(cx: hf.Cx) -> int:
    amounts: list[int] = []
    payment = asyncio.create_task(cx.wait(PAID))
    payment.add_done_callback(lambda _: amounts.append(7))
    await asyncio.wait([payment], timeout=10)
    await cx.sleep(10)
    return sum(amounts)


async def sets_variable(cx: hf.Cx) -> int:
    amounts = []

    async def listen() -> None:
        amounts.append(await cx.wait(PAID))

    await asyncio.wait([asyncio.create_task(listen())], timeout=10)
    await cx.sleep(10)
    return sum(amounts)


async def awaits_failure_later(cx: hf.Cx) -> int:
    refused = asyncio.create_task(cx.step(refuse, "NO"))
    await cx.sleep(10)
    with suppress(hf.StepFailed):
        await refused
    return 0


@pytest.mark.parametrize(
    "code",
    [
        waits_for,
        races_again,
        awaits_later,
        asks_if_done,
        keeps_method,
        keeps_method_before_race,
        looks_at_classes,
        has_callback,
        sets_variable,
        awaits_failure_later,
    ],
)
def test_a_right_program_gets_its_signal_and_no_warning(code: Code, holdfast: Cluster) -> None:
    run = pay_late(holdfast, code)
    assert (run.result(), warnings_of(run)) == (7, "")


def test_a_bug_in_a_task_is_reported_while_the_run_is_open(holdfast: Cluster, caplog: pytest.LogCaptureFixture) -> None:
    async def listen(cx: hf.Cx) -> None:
        await cx.wait(PAID)
        raise TypeError("no such plan")

    async def bill(cx: hf.Cx) -> int:
        listener = asyncio.create_task(listen(cx))
        await cx.sleep(100)
        with suppress(TypeError):
            await listener
        return 1

    run = pay_late(holdfast, bill)
    assert "nothing has awaited it so far: TypeError: no such plan" in warnings_of(run)
    assert run.result() == 1
    assert sum("no such plan" in line for line in caplog.messages) == 1


def test_a_test_fails_if_the_output_depends_on_a_variable_that_a_step_has_set(holdfast: Cluster) -> None:
    @hf.workflow
    async def counting(cx: hf.Cx) -> int:
        counts: list[int] = []
        await cx.run("count", lambda: counts.append(7))
        return sum(counts)

    with pytest.raises(hf.ClientError, match="the run has returned `7`, and the replay `0`"):
        output_of(holdfast, counting)
