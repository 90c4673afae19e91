"""Options that come from several places, that are empty, or that have no limit."""

import math
from contextlib import suppress
from datetime import timedelta
from typing import Any

import pytest

import holdfast as hf
from holdfast.testing import Cluster, crash_everywhere
from support import Node, echo, here, output_of, reason_of, warnings_in

Log = pytest.LogCaptureFixture
ONCE = hf.StepOptions(at_most_once=True, retry=hf.Retry.never())
TRANSFER = hf.Step[None, None]("transfer")
NOTHING: Any = None


class Bank:
    def __init__(self) -> None:
        self.transfers = 0

    @hf.step(**ONCE)
    def transfer(self) -> None:
        self.transfers += 1


def paying(step: hf.Step[None, None], **options: Any) -> hf.Workflow[None, int]:
    """A workflow that returns the number of attempts if its step fails."""

    @hf.workflow
    async def payout(cx: hf.Cx) -> int:
        try:
            await cx.step(step, None, **options)
        except hf.StepFailed as failed:
            return failed.attempts
        return 0

    return payout


def tries(attempts: int | None) -> hf.StepOptions:
    return {"retry": hf.Retry(max_attempts=attempts, then="fail")} if attempts else {}


@pytest.mark.parametrize("called", [Bank.transfer, TRANSFER], ids=["method", "declaration"])
def test_no_crash_repeats_a_step_whose_code_is_at_most_once(called: hf.Step[None, None]) -> None:
    banks = []

    def scenario(cluster: Cluster) -> None:
        banks.append(Bank())
        output_of(cluster, paying(called), banks[-1].transfer)

    crash_everywhere(scenario)
    assert max(bank.transfers for bank in banks) == 1


def test_a_mock_has_the_options_of_the_code(holdfast: Cluster) -> None:
    transfers, payout = [], paying(TRANSFER)
    holdfast.serve(payout, Bank())
    holdfast.mock(TRANSFER, lambda *_: transfers.append(1))
    holdfast.crash_worker_after(TRANSFER)
    holdfast.start(payout, "run").result()
    assert transfers == [1]


@pytest.mark.parametrize(("declared", "called", "attempts"), [(None, None, 1), (1, 3, 3), (2, None, 2)])
def test_the_call_overrules_the_declaration_which_overrules_the_code_with_a_warning(
    declared: int | None, called: int | None, attempts: int, holdfast: Cluster, caplog: Log
) -> None:
    @hf.step(**tries(1))
    def ask() -> None:
        raise hf.TryAgain("the bank is busy")

    assert output_of(holdfast, paying(hf.Step("ask", **tries(declared)), **tries(called)), ask) == attempts
    assert ("its declaration has another value" in warnings_in(caplog)) == (declared == 2)


@pytest.mark.parametrize("is_shared", [False, True])
def test_the_worker_of_another_queue_reports_each_option_of_its_code_that_the_call_lacks(
    is_shared: bool, holdfast: Cluster, caplog: Log
) -> None:
    options: hf.StepOptions = {**ONCE, "timeout": 60, "heartbeat": 60, "limit": "bank"}
    code = hf.Step[None, None]("transfer", lambda: None, **options)
    holdfast.serve(code, queue="bank", limits={"bank": hf.Limit(concurrency=1)})
    output_of(holdfast, paying(code if is_shared else TRANSFER, queue="bank"))
    reported = [name for name in options if f"the option {name} of step transfer" in warnings_in(caplog)]
    assert reported == ([] if is_shared else list(options))
    assert warnings_in(caplog).count("so a crash repeats the step") == (not is_shared)


def test_the_worker_of_another_queue_reports_the_options_of_an_undo(holdfast: Cluster, caplog: Log) -> None:
    @hf.workflow
    async def failing(cx: hf.Cx) -> None:
        await cx.step(echo, 1, queue="desk", undo=hf.Step("recall"))
        raise hf.Fail("NO", "")

    holdfast.serve(echo, hf.Step("recall", lambda _: None, timeout=60), queue="desk")
    with suppress(hf.RunFailed):
        output_of(holdfast, failing)
    assert "the option timeout of step recall has no effect, because it is used as an undo" in warnings_in(caplog)


@pytest.mark.parametrize("attempts", [None, 1, 3])
def test_a_step_that_is_at_most_once_gets_a_warning_unless_its_policy_decides_on_retries(
    attempts: int | None, holdfast: Cluster, caplog: Log
) -> None:
    output_of(holdfast, paying(echo, at_most_once=True, **tries(attempts)))
    assert warnings_in(caplog).count("the default retry policy repeats it") == (attempts is None)


def test_a_batch_whose_filters_are_all_empty_is_refused(holdfast: Cluster) -> None:
    unset: list[dict[str, Any]] = [{name: None} for name in hf.RunFilter.__annotations__]
    for filters in [*unset, {"attributes": {}}, {"retrying": False}]:
        with pytest.raises(ValueError, match="would select all runs"):
            holdfast.batch("close", **filters)
    blank: list[dict[str, Any]] = [{name: ""} for name in ("workflow", "parent", "step", "code", "cause", "text")]
    for filters in [*blank, {"status": []}, {"attributes": {"customer": None}}]:
        with pytest.raises(hf.ClientError):
            holdfast.batch("close", **filters).cancel()


def test_no_filter_selects_all_runs_and_an_empty_one_next_to_another_gets_a_warning(
    holdfast: Cluster, caplog: Log
) -> None:
    holdfast.serve(waiting := paying(TRANSFER, queue="unserved"))
    holdfast.start(waiting, "run")
    assert (holdfast.batch("close").preview("cancel"), warnings_in(caplog)) == (["run"], "")
    assert holdfast.batch("close", text="run", parent=NOTHING).preview("cancel") == ["run"]
    assert f"the filter parent of the batch at {__file__}" in warnings_in(caplog)


def test_infinity_stands_for_no_limit(holdfast: Cluster) -> None:
    infinite: Any = math.inf

    @hf.workflow
    async def patient(cx: hf.Cx) -> list[Any]:
        retry = hf.Retry(max_attempts=infinite, delay=timedelta(days=2))
        return await cx.map(echo, [1], retry=retry, max_in_flight=infinite, tolerate=infinite)

    holdfast.serve(patient, echo)
    holdfast.fail_times(echo, 4, hf.TryAgain("the bank is busy"))
    assert holdfast.start(patient, "run").result() == [1]
    assert len(holdfast.runs(limit=infinite)) == 1


@pytest.mark.parametrize(("method", "argument"), [("sleep", "duration"), ("sleep_until", "time"), ("undo_to", "mark")])
def test_a_missing_argument_is_named(method: str, argument: str, holdfast: Cluster) -> None:
    @hf.workflow
    async def careless(cx: hf.Cx) -> None:
        await getattr(cx, method)(None)  # here

    assert f"the {argument} of cx.{method} is None ({here(careless)})" in reason_of(holdfast, careless)


def test_one_string_may_have_several_endpoints(node: Node) -> None:
    with hf.Client(f"{node.address}, {node.address}") as client:
        assert client.runs() == []
