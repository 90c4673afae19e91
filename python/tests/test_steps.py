"""Ordinary steps: several inputs, methods, tracebacks, task groups, threads, and the hook around attempts."""

import asyncio
import contextvars
import logging
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import date
from functools import partial
from typing import Any

import pytest

import holdfast as hf
import late_annotations
from holdfast.testing import Cluster, crash_everywhere
from support import echo, here, output_of, reason_of

pytestmark = pytest.mark.quick

DAY = date(2027, 1, 8)


@dataclass
class Order:
    cents: int


@hf.step
def greet(greeting: str, day: date, attempt: hf.Attempt, times: int = 1) -> str:
    return f"{greeting} on day {day.day}, attempt {attempt.number}" * times


def test_a_step_has_several_inputs_which_the_journal_names(holdfast: Cluster) -> None:
    step: Any = greet

    @hf.workflow
    async def greeting(cx: hf.Cx) -> list[str]:
        return [await cx.step(step, "hi", DAY), await cx.step(step, "", DAY, 0), *await cx.map(step, [("ho", DAY)])]

    assert output_of(holdfast, greeting, greet) == ["hi on day 8, attempt 1", "", "ho on day 8, attempt 1"]
    assert '0 step greet {"greeting":"hi","day":"2027-01-08"}' in holdfast.journal("run")


def test_an_input_with_a_default_may_be_passed_or_left_out(holdfast: Cluster) -> None:
    def welcome(name: str, greeting: str = "hello", lock: threading.Event | None = None) -> str:
        return f"{greeting}, {name}"

    step: Any = hf.step(welcome)

    @hf.workflow
    async def welcoming(cx: hf.Cx) -> list[str]:
        return [await cx.step(step, "Ada"), await cx.step(step, "Ada", "hi")]

    assert output_of(holdfast, welcoming, step) == ["hello, Ada", "hi, Ada"]
    assert '0 step welcome "Ada"' in holdfast.journal("run")


def test_the_attempt_is_the_parameter_with_its_type_or_the_second_one_of_a_lambda(holdfast: Cluster) -> None:
    def first(attempt: hf.Attempt, cents: int) -> int:
        return cents + attempt.number

    def keyword(cents: int, *, attempt: hf.Attempt) -> int:
        return cents + attempt.number

    @hf.workflow
    async def calling(cx: hf.Cx) -> list[int]:
        functions: list[Any] = [first, keyword, lambda cents, at: cents + at.number, lambda x, n=1: x + n]
        return [await cx.run("add", function, 10) for function in functions]

    assert output_of(holdfast, calling) == [11] * 4


def test_a_call_with_too_many_inputs_says_which_parameter_is_the_attempt(holdfast: Cluster) -> None:
    @hf.workflow
    async def calling(cx: hf.Cx) -> None:
        await cx.run("add", lambda a, b: a + b, 1, 2)

    assert "has the inputs (a), but is called with 2; b gets the attempt" in reason_of(holdfast, calling)


def test_undos_mocks_and_other_workers_get_several_inputs_in_their_order(holdfast: Cluster) -> None:
    undone = []

    @hf.step
    def book(when: date, amount: int) -> int:
        raise NotImplementedError

    @hf.step
    def cancel(undo: hf.Undo[hf.Inputs[date, int], int]) -> None:
        undone.append((undo.input, undo.output))

    @hf.workflow
    async def booking(cx: hf.Cx) -> None:
        await cx.step(book, DAY, 1, undo=cancel)
        await cx.step(hf.Step[hf.Inputs[date, int], int]("book"), DAY, 2, undo=cancel)
        raise hf.Fail("FULL")

    holdfast.serve(booking, book, cancel)
    holdfast.mock(book, lambda when, amount: when.day + amount)
    with pytest.raises(hf.RunFailed):
        holdfast.start(booking, "run").result()
    assert undone == [((DAY, 2), 10), ((DAY, 1), 9)]


class Bank:
    def __init__(self, fee: int) -> None:
        self.fee = fee

    @hf.step
    def charge(self, order: Order) -> Order:
        return Order(order.cents + self.fee)

    @hf.step(name="transfer")
    async def move(self, order: Order, times: int, attempt: hf.Attempt) -> Order:
        return Order(order.cents * times + self.fee * attempt.number)


@dataclass
class Discount:
    cents: int

    async def __call__(self, order: Order) -> Order:
        return Order(order.cents - self.cents)


def add_tax(percent: int, order: Order, *, at_least: int) -> Order:
    return Order(max(order.cents * (100 + percent) // 100, at_least))


def test_a_method_a_partial_and_a_callable_object_are_steps_with_their_types(holdfast: Cluster) -> None:
    tax, discount = hf.step(partial(add_tax, 10, at_least=0)), hf.step(Discount(10))

    @hf.workflow
    async def buying(cx: hf.Cx) -> list[int]:
        order = Order(100)
        steps = cx.step(Bank.charge, order), cx.step(Bank.move, order, 2), cx.step(tax, order), cx.step(discount, order)
        return [one.cents for one in await asyncio.gather(*steps)]

    holdfast.serve(buying, Bank(fee=5), tax, discount)
    assert holdfast.start(buying, "run").result() == [105, 205, 110, 90]
    assert (tax.name, discount.name) == ("add_tax", "Discount")


def test_a_method_without_its_instance_is_refused_when_the_worker_starts(holdfast: Cluster) -> None:
    with pytest.raises(TypeError, match="step charge is a method; give the worker an instance"):
        holdfast.serve(Bank)


def test_types_may_be_defined_later_and_those_of_holdfast_may_be_imported_only_for_checkers(holdfast: Cluster) -> None:
    assert output_of(holdfast, late_annotations.ship, late_annotations.describe) == "500 g in attempt 1"


def test_a_field_whose_type_is_imported_only_for_checkers_is_refused_with_its_class(holdfast: Cluster) -> None:
    with pytest.raises(
        TypeError, match=r"of workflow bill: the field Invoice\.amount: its type Decimal is not defined"
    ):
        holdfast.serve(late_annotations.bill)


@pytest.mark.skipif(sys.version_info < (3, 14), reason="earlier versions evaluate annotations at once")
def test_a_step_may_stand_above_the_class_of_its_input_without_quotes(holdfast: Cluster) -> None:
    names: dict[str, Any] = {"__name__": __name__, "hf": hf, "dataclass": dataclass}
    exec("@hf.step\ndef weigh(box: Box) -> int: return box.grams\n@dataclass\nclass Box: grams: int", names)

    @hf.workflow
    async def weighing(cx: hf.Cx) -> Any:
        return await cx.step(names["weigh"], names["Box"](500))

    assert output_of(holdfast, weighing, names["weigh"]) == 500


def look_up(key: str) -> int:
    return {"known": 1}[key]  # here


@hf.step(retry=hf.Retry.never())
def deep() -> int:
    return look_up("cents")


@hf.workflow
async def failing(cx: hf.Cx) -> int:
    return await cx.step(deep)


def test_a_failed_attempt_has_its_message_first_and_keeps_and_logs_its_traceback(
    holdfast: Cluster, caplog: pytest.LogCaptureFixture
) -> None:
    with pytest.raises(hf.RunFailed):
        output_of(holdfast, failing, deep)
    [attempt] = holdfast.run("run").failed_attempts()
    assert attempt.message == f"KeyError: 'cents' ({here(look_up)})"
    assert attempt.traceback and attempt.traceback.splitlines()[1].endswith("in deep")
    assert "in look_up" in attempt.traceback and attempt.traceback.endswith("KeyError: 'cents'")
    [record] = [record for record in caplog.records if record.exc_info]
    assert (record.levelno, record.exc_info and record.exc_info[0]) == (logging.ERROR, KeyError)


def test_with_a_codec_a_traceback_has_no_messages() -> None:
    with Cluster(has_codec=True) as cluster, pytest.raises(hf.RunFailed):
        try:
            output_of(cluster, failing, deep)
        finally:
            assert str(cluster.run("run").failed_attempts()[0].traceback).endswith("\nKeyError")


def test_a_long_traceback_keeps_its_beginning_and_its_end(holdfast: Cluster) -> None:
    def ping(depth: int) -> int:
        return pong(depth - 1) if depth else look_up("cents")

    def pong(depth: int) -> int:
        return ping(depth)

    @hf.workflow
    async def recursing(cx: hf.Cx) -> int:
        return await cx.run("ping", ping, 100, retry=hf.Retry.never())

    with pytest.raises(hf.RunFailed):
        output_of(holdfast, recursing)
    traceback = str(holdfast.run("run").failed_attempts()[0].traceback)
    assert traceback.startswith("Traceback") and "[…]" in traceback and traceback.endswith("KeyError: 'cents'")


@pytest.mark.parametrize(
    ("errors", "code", "texts"),
    [
        ([ValueError("no line"), hf.Fail("CARD_DECLINED", "no funds")], "CARD_DECLINED", ["no funds", "no line"]),
        ([hf.Throttled("bank", 5, "too many")], "THROTTLED", ["too many"]),
        ([ValueError("no line"), KeyError("cents")], "RETRYABLE", ["ValueError: no line", "KeyError: 'cents'"]),
    ],
)
def test_the_exceptions_in_a_task_group_of_a_step_decide_its_outcome(
    errors: list[Exception], code: str, texts: list[str], holdfast: Cluster
) -> None:
    async def fail(error: Exception) -> None:
        raise error

    @hf.step(limit="bank")
    async def grouped(attempt: hf.Attempt) -> None:
        if attempt.number == 1:
            async with asyncio.TaskGroup() as group:
                for error in errors:
                    group.create_task(fail(error))

    @hf.workflow
    async def calling(cx: hf.Cx) -> None:
        with suppress(hf.StepFailed):
            await cx.step(grouped)

    output_of(holdfast, calling, grouped)
    [attempt] = holdfast.run("run").failed_attempts()
    assert attempt.code == code and all(text in attempt.message for text in texts)


def test_an_attempt_counts_as_running_until_its_threads_have_ended(holdfast: Cluster) -> None:
    events: list[str] = []
    has_begun, may_end = threading.Event(), threading.Event()

    def pay() -> None:
        events.append("begin")
        has_begun.set()
        may_end.wait(0.5)  # only a second call ends this early
        events.append("end")

    @hf.step
    async def impatient(attempt: hf.Attempt) -> None:
        if attempt.number > 1:
            events.append("next attempt")
            return may_end.set()
        call = asyncio.ensure_future(asyncio.to_thread(pay))
        while not has_begun.is_set():
            await asyncio.sleep(0.001)
        call.cancel()
        raise TimeoutError

    @hf.workflow
    async def paying(cx: hf.Cx) -> None:
        await cx.step(impatient)

    output_of(holdfast, paying, impatient)
    assert events == ["begin", "end", "next attempt"]


tenant = contextvars.ContextVar("tenant", default="nobody")


@contextmanager
def as_tenant(attempt: hf.Attempt) -> Iterator[None]:
    token = tenant.set(f"{attempt.inputs['name']} in {attempt.step}")
    try:
        with suppress(ValueError):  # that must not turn a failure into a success
            yield
    finally:
        tenant.reset(token)


def test_the_hook_is_entered_around_every_kind_of_step_in_its_own_context(holdfast: Cluster) -> None:
    def blocking(name: str) -> str:
        return tenant.get()

    async def awaiting(name: str, attempt: hf.Attempt) -> str:
        if attempt.number == 1:
            raise ValueError
        return tenant.get()

    @hf.workflow
    async def calling(cx: hf.Cx) -> list[str]:
        functions: dict[str, Any] = {"def": blocking, "async": awaiting, "lambda": lambda name, at: awaiting(name, at)}  # noqa: PLW0108
        return [await cx.run(name, function, "ada") for name, function in functions.items()]

    holdfast.serve(calling, around_attempt=as_tenant)
    assert holdfast.start(calling, "run").result() == ["ada in def", "ada in async", "ada in lambda"]


def test_a_client_in_a_step_under_test_reaches_the_cluster_of_the_test(
    holdfast: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HOLDFAST_ENDPOINTS", "127.0.0.1:1")
    client, async_client = hf.Client(timeout=1), hf.AsyncClient(timeout=1)

    async def look() -> hf.Status:
        return await async_client.run("run").status()

    @hf.workflow
    async def looking(cx: hf.Cx) -> list[str]:
        once = hf.Retry.never()
        return [await cx.run("a", lambda: client.runs()[0].id, retry=once), await cx.run("b", look, retry=once)]

    assert output_of(holdfast, looking) == ["run", "running"]


def test_an_undo_without_a_step_runs_in_its_place_when_the_run_is_cancelled(holdfast: Cluster) -> None:
    undone: list[object] = []

    @hf.step
    def tell(undo: hf.Undo[Order, None]) -> None:
        undone.append(undo.input)

    @hf.step
    def take_back(undo: hf.Undo[Any, Any]) -> None:
        undone.append(undo.input)

    @hf.workflow
    async def ordering(cx: hf.Cx, waits: bool) -> None:
        await cx.add_undo(tell, Order(5))
        await cx.step(echo, "charged", undo=take_back)
        if waits:
            await cx.wait("never")

    holdfast.serve(ordering, echo, tell, take_back)
    holdfast.start(ordering, "completes", False).result()
    run = holdfast.start(ordering, "is-cancelled", True)
    holdfast.advance()
    run.cancel()
    holdfast.advance()
    assert (run.status(), undone) == ("cancelled", ["charged", Order(5)])


PAID = hf.Signal[Order]("paid")


@hf.workflow
async def collecting(cx: hf.Cx) -> list[Order]:
    payments = [await cx.wait(PAID)]
    with suppress(TimeoutError):
        payments.append(await cx.wait(PAID, timeout=3600))
    return payments


@hf.workflow
async def paying(cx: hf.Cx, run: str) -> None:
    await cx.signal(run, PAID, Order(5))


def test_a_signal_to_another_run_arrives_once_wherever_the_worker_dies() -> None:
    def scenario(cluster: Cluster) -> None:
        cluster.serve(collecting, paying)
        collector = cluster.start(collecting, "collector")
        cluster.start(paying, "payer", "collector").result()
        assert collector.result() == [Order(5)]

    assert crash_everywhere(scenario) >= 4


def test_a_signal_to_a_run_that_is_unknown_or_has_ended_fails_with_a_code(holdfast: Cluster) -> None:
    holdfast.serve(paying)
    for run, target, code in [("first", "nobody", "NOT_FOUND"), ("second", "first", "RUN_ENDED")]:
        with pytest.raises(hf.RunFailed, match=code):
            holdfast.start(paying, run, target).result()


def test_steps_that_arrive_together_do_not_wait_for_each_other(holdfast: Cluster) -> None:
    all_have_begun = threading.Barrier(40)

    @hf.step
    def meet(number: int) -> int:
        all_have_begun.wait(60)
        return number

    @hf.workflow
    async def meeting(cx: hf.Cx) -> list[int]:
        return await asyncio.gather(*(cx.step(meet, number) for number in range(40)))

    holdfast.serve(meeting, meet, slots=40)
    assert holdfast.start(meeting, "run").result() == list(range(40))
