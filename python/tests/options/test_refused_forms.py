"""Forms that are refused with the right one, and that the journal of an open run may have all the same."""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, Protocol

import pytest

import holdfast as hf
from holdfast.testing import Cluster
from support import echo, output_of, reason_of

Call = Callable[[hf.Cx], Awaitable[Any]]
ANY_OPTIONS: dict[str, Any] = {"typo": None}


class Context:
    number: int


class Numbered(Protocol):
    number: int


def typed(cents: int, context: hf.Attempt) -> int:
    return cents + context.number


def untyped(cents, context):  # type: ignore[no-untyped-def]
    return cents + context.number


def with_any(cents: int, context: Any) -> int:
    return int(cents + context.number)


def with_protocol(cents: int, context: Numbered) -> int:
    return cents + context.number


def with_class(cents: int, context: Context) -> int:
    return cents + context.number


BY_POSITION: list[Any] = [untyped, with_any, with_protocol, with_class]
NEEDS_TYPE = "the parameter context of step add needs a type; give it the type hf.Attempt"


@hf.workflow
async def child(cx: hf.Cx) -> int:
    return 1


@hf.step
def checkpoint() -> None: ...


@hf.step
def find(probe: hf.Probe[Any]) -> hf.Found[Any]:
    return hf.Found("absent")


def mapping(limit: int) -> Call:
    return lambda cx: cx.map(echo, [1, 2], max_in_flight=limit)


def branching(limit: int) -> Call:
    async def echoed(cx: hf.Cx, item: int) -> Any:
        return await cx.step(echo, item)

    return lambda cx: cx.branches([echoed(cx, 1), echoed(cx, 2)], max_in_flight=limit)


def adding(function: Any) -> Call:
    return lambda cx: cx.run("add", function, 10)


FORMS: dict[str, tuple[Call, Call, str]] = {
    "a map with 0": (mapping(0), mapping(1), "max_in_flight is 0, so nothing could begin; use at least 1"),
    "a map with -1": (mapping(-1), mapping(1), "max_in_flight is -1, so nothing could begin; use at least 1"),
    "branches with 0": (branching(0), branching(1), "max_in_flight is 0, so nothing could begin; use at least 1"),
    "an unknown option that is None": (
        lambda cx: cx.step(echo, 1, **ANY_OPTIONS),
        lambda cx: cx.step(echo, 1),
        "cx.step has no option typo",
    ),
    "a field of the host": (
        lambda cx: cx.run("one", lambda: 1, timeout_ms=60_000),
        lambda cx: cx.run("one", lambda: 1, timeout=60),
        "cx.run has no option timeout_ms; write timeout",
    ),
    "a version without code": (
        lambda cx: cx.child(hf.Workflow[None, int]("child", version=2)),
        lambda cx: cx.child(hf.Workflow[None, int]("child")),
        "workflow child has a version, but no code; remove the version",
    ),
    **{function.__name__: (adding(function), adding(typed), NEEDS_TYPE) for function in BY_POSITION},
}
"""A refused call, the right one, which has the same journal, and the error."""
FORMS_OF_HOST: dict[str, tuple[Call, Call, str]] = {
    "at most once with a probe": (
        lambda cx: cx.step(echo, 1, at_most_once=True, reconcile=find),
        lambda cx: cx.step(echo, 1, reconcile=find),
        "step echo is at most once and also has the option reconcile, but only one of them can apply",
    ),
}


@pytest.mark.parametrize("form", FORMS)
def test_a_form_is_refused_with_its_line_and_cannot_be_caught(holdfast: Cluster, form: str) -> None:
    refused, _, error = FORMS[form]

    @hf.workflow
    async def calling(cx: hf.Cx) -> None:
        with suppress(Exception):
            await refused(cx)

    reason = reason_of(holdfast, calling)
    assert error in reason and f"{__file__}:" in reason


@pytest.mark.parametrize("form", FORMS_OF_HOST)
def test_the_host_refuses_a_form(holdfast: Cluster, form: str) -> None:
    refused, _, error = FORMS_OF_HOST[form]

    @hf.workflow
    async def calling(cx: hf.Cx) -> None:
        await refused(cx)

    assert error in reason_of(holdfast, calling, find)


def test_the_host_refuses_the_id_of_a_signal_without_a_signal(holdfast: Cluster) -> None:
    holdfast.serve(child)
    with pytest.raises(hf.ClientError, match="has the ID of a signal, but no signal; add the signal"):
        holdfast.start(child, "run", signal_id="event-1")


@pytest.mark.parametrize("form", FORMS | FORMS_OF_HOST)
def test_a_run_that_has_passed_a_refused_form_replays_and_goes_on(holdfast: Cluster, form: str) -> None:
    refused, call, _ = (FORMS | FORMS_OF_HOST)[form]
    outputs = []

    @hf.workflow
    async def calling(cx: hf.Cx) -> None:
        outputs.append((call, await call(cx)))
        await cx.sleep(3600)
        await cx.step(checkpoint)

    holdfast.serve(calling, child, echo, find, checkpoint)
    run = holdfast.start(calling, "run")
    holdfast.advance(60)
    call = refused
    holdfast.crash_worker_after(checkpoint)
    run.result()
    assert (refused, outputs[0][1]) in outputs


def test_open_branches_with_a_limit_of_0_go_on_one_at_a_time(holdfast: Cluster) -> None:
    limit = 1

    @hf.workflow
    async def napping(cx: hf.Cx) -> int:
        async def nap() -> None:
            await cx.sleep(86_400)
            await cx.step(checkpoint)

        began = cx.now()
        await cx.branches([nap() for _ in range(3)], max_in_flight=limit)
        return (cx.now() - began).days

    holdfast.serve(napping, checkpoint)
    run = holdfast.start(napping, "run")
    holdfast.advance(60)
    limit = 0
    holdfast.crash_worker_after(checkpoint)
    assert run.result() == 3


def test_a_limit_of_0_is_right_for_no_items(holdfast: Cluster) -> None:
    @hf.workflow
    async def idle(cx: hf.Cx) -> list[Any]:
        return [await cx.map(echo, [], max_in_flight=0), await cx.branches([], max_in_flight=0)]

    assert output_of(holdfast, idle) == [[], []]


@pytest.mark.parametrize("function", BY_POSITION)
def test_a_worker_refuses_a_step_whose_attempt_has_another_type(holdfast: Cluster, function: Any) -> None:
    with pytest.raises(TypeError, match=NEEDS_TYPE):
        holdfast.serve(hf.Step("add", function))


@pytest.mark.parametrize("text", ["30", "3M"])
def test_a_string_is_no_duration(holdfast: Cluster, text: Any) -> None:
    with pytest.raises(TypeError, match=f"'{text}' is a string; write a timedelta, or a number of seconds"):
        holdfast.create_schedule(child, "often", every=text)


def test_a_client_refuses_an_unknown_option_that_is_none(holdfast: Cluster) -> None:
    with pytest.raises(TypeError, match=r"the start has no option typo; its options are .*timeout"):
        holdfast.start(child, "run", **ANY_OPTIONS)


def test_a_restart_takes_either_a_step_or_the_failure(holdfast: Cluster) -> None:
    with pytest.raises(ValueError, match="either a step or the option from_failure"):
        holdfast.run("run").restart("pay", from_failure=True)


def test_an_option_that_a_decorator_would_lose_is_refused() -> None:
    decorator: Any = hf.workflow
    with pytest.raises(TypeError, match=r"write workflow\(version=…\)\(function\)"):
        decorator(child.function, version=2)
    with pytest.raises(TypeError, match=r"write step\(name=…\)\(function\)"):
        hf.step(name="add")(timeout=5)


def test_the_version_of_a_workflow_needs_its_code() -> None:
    assert hf.Workflow[None, int]("child", child.function, version=2).version == 2
    with pytest.raises(TypeError, match="workflow child has a version, but no code"):
        hf.Workflow[None, int]("child", version=2)


def test_a_misspelled_value_of_if_stuck_is_refused() -> None:
    with pytest.raises(ValueError, match="""if_stuck is 'goOn'; use "exit" or "go_on\""""):
        hf.Worker(echo, queue="q", if_stuck="goOn")  # type: ignore[arg-type]


def test_a_limit_needs_a_rate_or_a_concurrency(holdfast: Cluster) -> None:
    with pytest.raises(TypeError, match="limit crm needs a rate or a concurrency"):
        holdfast.serve(echo, limits={"crm": hf.Limit(burst=5)})
