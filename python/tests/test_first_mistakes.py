"""Code as people first write it works, or its error names the mistake and the fix."""

import asyncio
import re
from collections.abc import Callable
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from decimal import Decimal
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo

import pydantic
import pytest

import holdfast as hf
from holdfast.testing import Cluster
from support import Node, echo, here, output_of, reason_of, warnings_in

CUSTOMER = UUID(int=7)


@dataclass
class Receipt:
    id: str


class Order(pydantic.BaseModel):
    cents: int


@hf.step
def charge(cents: int, currency: str = "EUR") -> Receipt:
    if cents < 0:
        raise hf.Fail("DECLINED")
    return Receipt("receipt-1")


@hf.workflow
async def pay(cx: hf.Cx, amount: Decimal) -> None:
    await cx.sleep(60)


@hf.workflow
async def order(cx: hf.Cx, order: Order) -> int:
    cx.publish("stage", "packed")
    cx.emit("events", "packed")
    await cx.sleep(60)
    return order.cents


def test_a_conflict_advises_to_use_the_run_that_exists(holdfast: Cluster) -> None:
    holdfast.serve(pay)
    holdfast.start(pay, "pay-1", Decimal("10.5"))
    with pytest.raises(hf.ClientError, match="use that run, because another id would do its work twice"):
        holdfast.start(pay, "pay-1", Decimal("10.50"))


def test_the_lambdas_of_a_loop_get_their_own_values(holdfast: Cluster, caplog: pytest.LogCaptureFixture) -> None:
    @hf.workflow
    async def save_all(cx: hf.Cx) -> list[str]:
        saved = await asyncio.gather(*(cx.run("save", lambda: row) for row in "abbc"))  # noqa: B023
        later = []
        for row in "de":
            later.append(cx.run(f"save-{row}", lambda: row))  # noqa: B023
            await cx.sleep(1)
        return [*saved, *await cx.branches(later, max_in_flight=1)]

    holdfast.serve(save_all)
    holdfast.fail_times("save", 2, ConnectionError())
    assert holdfast.execute(save_all, "run") == [*"abbcde"]
    assert "variable" not in warnings_in(caplog)


def test_the_lambdas_of_nested_loops_get_the_values_of_both(holdfast: Cluster) -> None:
    @hf.workflow
    async def save_all(cx: hf.Cx) -> list[str]:
        calls = [cx.run("save", lambda: sheet + row) for sheet in "ab" for row in "12"]  # noqa: B023
        return await asyncio.gather(*calls)

    assert output_of(holdfast, save_all) == ["a1", "a2", "b1", "b2"]


def test_a_variable_that_changes_under_another_call_is_reported(
    holdfast: Cluster, caplog: pytest.LogCaptureFixture
) -> None:
    @hf.workflow
    async def count(cx: hf.Cx) -> list[str]:
        total, calls = 0, []
        for name in "ab":
            total += len(name)
            calls.append(cx.run("label", lambda name: f"{name} of {total}", name))  # here  # noqa: B023
        return await asyncio.gather(*calls)

    assert output_of(holdfast, count) == ["a of 2", "b of 2"]
    assert re.search(f"variable total of cx.run at {here(count)}: .*pass it as an input", warnings_in(caplog))


def test_variables_that_change_after_their_steps_or_in_them_are_left_alone(
    holdfast: Cluster, caplog: pytest.LogCaptureFixture
) -> None:
    attempts = 0

    def note_attempt() -> None:
        nonlocal attempts
        attempts += 1

    @hf.workflow
    async def pages(cx: hf.Cx) -> int:
        cursor = 0
        while cursor < 3:
            cursor = await cx.run("page", lambda: cursor + 1)  # noqa: B023
            await cx.run("note", note_attempt)
        return cursor

    assert (output_of(holdfast, pages), attempts) == (3, 3)
    assert not warnings_in(caplog)


def test_only_an_await_with_the_blocking_client_names_the_async_one(
    holdfast: Cluster, caplog: pytest.LogCaptureFixture
) -> None:
    async def handle() -> None:
        await (await holdfast.async_client().start(pay, "pay-1", Decimal(1)))
        assert not warnings_in(caplog)
        await holdfast.start(pay, "pay-2", Decimal(1))  # here

    holdfast.serve(pay)
    asyncio.run(handle())
    assert f"{here(handle)} waits for the end of the run; use hf.AsyncClient" in warnings_in(caplog)


@pytest.mark.parametrize(
    ("call", "advice"),
    [
        (lambda cx: cx.step(charge, cents=5), "no option cents; pass inputs by position"),
        (lambda cx: cx.step(charge, 5, currency="USD"), "no option currency; pass inputs by position"),
        (lambda cx: cx.step(charge), "step charge without its input cents"),
        (lambda cx: cx.child(order, order=Order(cents=5)), "cx.child has no option order"),
        (lambda cx: cx.step(charge, 5, retry=3), "write retry=hf.Retry(max_attempts=3)"),
        (lambda cx: cx.map(charge, [5], retry="never"), "write retry=hf.Retry.never()"),
        (lambda cx: cx.step(charge, 5, max_attempts=3), "write retry=hf.Retry(max_attempts=…)"),
        (lambda cx: cx.wait("paid", timout=5), "write timeout"),
        (lambda cx: cx.step(charge, 5, limit=hf.Limit(rate=1)), "`limits` of the worker"),
        (lambda cx: cx.step(charge, 5, undo=print), "add @hf.step"),
    ],
)
def test_a_wrong_call_names_its_fix_even_if_the_function_catches_it(
    call: Callable[[Any], Any], advice: str, holdfast: Cluster
) -> None:
    @hf.workflow
    async def wrong(cx: hf.Cx) -> str:
        try:
            return str(await call(cx))
        except Exception:
            return "the step has failed"

    reason = reason_of(holdfast, wrong, charge)
    assert advice in reason and __file__ in reason


def test_an_exception_in_a_workflow_is_no_panic_and_names_fail(holdfast: Cluster) -> None:
    @hf.workflow
    async def check(cx: hf.Cx) -> None:
        raise ValueError("the cart is empty")  # here

    reason = reason_of(holdfast, check)
    assert re.search(f"function failed 3 times: .*is empty .{here(check)}.; .*raise hf.Fail", reason)
    assert "panic" not in holdfast.run("run").explain().replace(__name__, "")


def test_a_start_without_its_run_id_says_so(holdfast: Cluster) -> None:
    with pytest.raises(TypeError, match="the ID of the run comes before its input"):
        holdfast.start(order, Order(cents=5))  # type: ignore[arg-type]
    with pytest.raises(hf.BadValue, match="the call has an ID but no input"):
        holdfast.start(pay, "10.50")


def test_an_undo_that_reads_the_output_of_a_failed_step_learns_why_there_is_none(holdfast: Cluster) -> None:
    @hf.step
    def refund(undo: hf.Undo[int, Any]) -> None:
        print(undo.output.id)  # type: ignore[union-attr]

    @hf.workflow
    async def declined(cx: hf.Cx) -> None:
        await cx.step(charge, -1, undo=refund)

    holdfast.serve(declined, charge, refund)
    run = holdfast.start(declined, "run")
    holdfast.advance()
    assert "undo.output is None, because an undo also runs if its step has failed" in run.failed_attempts()[-1].message


def test_the_pause_after_the_last_attempt_names_the_policy_that_fails(holdfast: Cluster) -> None:
    @hf.workflow
    async def patient(cx: hf.Cx) -> None:
        await cx.run("call", lambda: 1 / 0, retry=hf.Retry(max_attempts=3))

    assert 'write hf.Retry(…, then="fail") to get StepFailed' in reason_of(holdfast, patient)


def test_a_name_stands_for_a_workflow_a_view_and_a_stream(holdfast: Cluster) -> None:
    @hf.workflow
    async def parent(cx: hf.Cx) -> Any:
        return await cx.child("order", {"cents": 6})

    holdfast.serve(order, parent)
    run: hf.Run[Any] = holdfast.start("order", "order-1", {"cents": 5})
    assert (run.result(), holdfast.execute("parent", "parent-1")) == (5, 6)
    assert (run.view("stage"), list(run.watch("stage"))) == ("packed", ["packed"])
    assert [batch.pieces for batch in run.read("events")] == [["packed"]]  # type: ignore[var-annotated]


def test_a_name_stands_for_a_workflow_that_collects_items(holdfast: Cluster) -> None:
    @hf.workflow
    async def total(cx: hf.Cx, orders: list[Order]) -> int:
        return sum(order.cents for order in orders)

    holdfast.serve(total)
    holdfast.collect(total, "day~1", Order(cents=5), serial_key="day", max_items=2, max_wait=60)
    run: hf.Run[Any] = holdfast.collect("total", "day~2", {"cents": 6}, serial_key="day", max_items=2, max_wait=60)
    assert run.result() == 11


def test_a_name_stands_for_a_step_in_a_test(holdfast: Cluster) -> None:
    attempts: list[int] = []

    @hf.workflow
    async def inline(cx: hf.Cx) -> None:
        await cx.run("mail", lambda: None)

    holdfast.serve(inline)
    holdfast.mock("mail", lambda _: attempts.append(1))
    holdfast.fail_after("mail")
    holdfast.execute(inline, "run")
    assert attempts == [1, 1]


def test_a_uuid_is_an_attribute_and_a_definition_is_a_filter(holdfast: Cluster) -> None:
    @hf.workflow
    async def tagged(cx: hf.Cx) -> None:
        cx.set_attribute("payer", CUSTOMER)

    holdfast.serve(tagged)
    holdfast.execute(tagged, "run", attributes={"customer": CUSTOMER})
    found = holdfast.runs(workflow=tagged, attributes={"customer": CUSTOMER, "payer": str(CUSTOMER)})
    assert [run.id for run in found] == ["run"]
    with pytest.raises(TypeError, match="the attribute due is of type date"):
        holdfast.start(tagged, "other", attributes={"due": date(2027, 1, 8)})  # type: ignore[dict-item]


def test_a_schedule_starts_at_a_datetime(node: Node) -> None:
    nine = datetime(2099, 1, 8, 9, microsecond=1, tzinfo=ZoneInfo("Europe/Berlin"))
    with hf.Worker(pay, queue="pay", client=node.client):
        schedule = node.client.create_schedule("pay", "daily", "1", every=timedelta(days=1), starting=nine)
    assert (schedule.describe().starting, schedule.describe().zone) == ("2099-01-08T09:00:00", "Europe/Berlin")
    assert schedule.update(starting=date(2099, 2, 1)).starting == "2099-02-01T00:00:00"


def takes_input(cents: int) -> None: ...
def takes_model(order: Order) -> None: ...
def takes_both(cents: int, receipt: Receipt) -> None: ...
def takes_other_input(undo: hf.Undo[Order, Receipt]) -> None: ...


@pytest.mark.parametrize("code", [takes_input, takes_model, takes_both, takes_other_input])
def test_an_undo_that_cannot_read_its_input_is_reported_before_it_is_due(code: Any, holdfast: Cluster) -> None:
    refund: Any = hf.step(code)

    @hf.workflow
    async def buy(cx: hf.Cx) -> None:
        await cx.step(charge, 5, undo=refund)  # here

    with pytest.raises(Exception, match=rf"undo={refund.name} at {here(buy)}: .*hf.Undo\[Input, Output\]"):
        output_of(holdfast, buy, charge, refund)
    assert holdfast.run("run").status() == "completed"


def test_a_task_that_nothing_awaits_is_reported(holdfast: Cluster, caplog: pytest.LogCaptureFixture) -> None:
    @hf.workflow
    async def hasty(cx: hf.Cx) -> None:
        cancelled = asyncio.create_task(cx.child(order, Order(cents=5)))
        asyncio.create_task(cx.child(pay, Decimal(1)))  # here  # noqa: RUF006
        await cx.step(echo, 1)
        cancelled.cancel()

    holdfast.serve(pay, order, queue="children")
    output_of(holdfast, hasty)
    assert f"has returned without awaiting workflow pay at {here(hasty)}" in warnings_in(caplog)
