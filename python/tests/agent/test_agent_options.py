"""Each option of an agent is applied or reported."""

import asyncio
import threading
import time
from datetime import timedelta
from typing import Any

import pytest
from pydantic_ai import Agent, ConcurrencyLimiter, FunctionToolset, RequestUsage, Tool, UsageLimits
from pydantic_ai.toolsets import DynamicToolset

import holdfast as hf
from holdfast.pydantic_ai import HoldfastDurability, current_attempt, durable
from holdfast.testing import Cluster
from scripted import Scripted, agent_of, call, start, workflow_of
from support import PATIENCE_S, Node, until, warnings_in

Log = pytest.LogCaptureFixture
FIVE = hf.Retry(max_attempts=5)
ONCE: hf.StepOptions = {"at_most_once": True}


class Airline:
    bookings = 0

    def book(self) -> str:
        self.bookings += 1
        raise TimeoutError("the response is lost")


@pytest.mark.parametrize(
    ("general", "own", "bookings", "status"),
    [
        ({"retry": FIVE}, ONCE, 1, "paused"),
        ({}, ONCE, 1, "paused"),
        ({**ONCE, "retry": FIVE}, {}, 1, "paused"),
        ({"retry": hf.Retry.never()}, ONCE, 1, "failed"),
        ({}, {**ONCE, "retry": FIVE}, 5, "paused"),
        ({"retry": FIVE}, {}, 5, "paused"),
    ],
)
def test_only_its_own_policy_repeats_a_tool_that_is_at_most_once(
    holdfast: Cluster, general: object, own: object, bookings: int, status: str
) -> None:
    airline = Airline()
    run = start(holdfast, agent_of(Scripted(call("book")), airline.book, tool_steps=general, by_tool={"book": own}))
    holdfast.advance(60)
    assert (airline.bookings, run.status()) == (bookings, status)


@pytest.mark.parametrize("is_dynamic", [False, True])
@pytest.mark.parametrize("name", ["book", "air_book"])
def test_a_tool_with_a_prefix_gets_its_options_by_either_name(
    holdfast: Cluster, caplog: Log, name: str, is_dynamic: bool
) -> None:
    airline = Airline()
    tools = FunctionToolset[Any]([airline.book], id="air")
    toolset = (DynamicToolset[Any](lambda _: tools, id="remote") if is_dynamic else tools).prefixed("air")
    durability = HoldfastDurability[Any](by_tool={name: ONCE})
    start(holdfast, Agent(Scripted(call("air_book")), name="bot", toolsets=[toolset], capabilities=[durability]))
    holdfast.advance(60)
    assert airline.bookings == 1
    assert "by_tool" not in warnings_in(caplog)


@pytest.mark.parametrize("result", ["seat", None, {"result": {"kind": "window"}}])
def test_a_person_completes_a_paused_tool_with_its_plain_result(holdfast: Cluster, result: object) -> None:
    run = start(holdfast, agent_of(Scripted(call("book")), Airline().book, tool_steps={"retry": FIVE}))
    holdfast.advance(60)
    run.complete_step("bot.tool.book", result)
    assert run.result() == str(result)


@pytest.mark.parametrize("tokens", [None, hf.Stream[str]("tokens")])
def test_a_person_completes_a_paused_model_with_a_string(holdfast: Cluster, tokens: object) -> None:
    options = {"retry": hf.Retry(max_attempts=1)}
    run = start(holdfast, agent_of(Scripted("lost", errors=[OSError()]), tokens=tokens, model_steps=options))
    holdfast.advance(60)
    run.complete_step("bot.model", "Please call us.")
    assert run.result() == "Please call us."


def test_a_name_in_by_tool_without_a_step_is_reported(holdfast: Cluster, caplog: Log) -> None:
    hidden = Tool(lambda: "", name="hidden", prepare=lambda ctx, definition: None)
    inline = Tool(lambda: "", name="inline", durable=False)
    by_tool = dict.fromkeys(["bok", "other", "hidden", "inline"], ONCE)
    start(holdfast, agent_of(Scripted("done"), Airline().book, hidden, inline, by_tool=by_tool)).result()
    misspelt, other, without_step = warnings_in(caplog).splitlines()
    assert "'bok'" in misspelt and "did you mean 'book'?" in misspelt
    assert "'other'" in other
    assert "'inline'" in without_step and "durable=False" in without_step


def test_with_a_dynamic_toolset_only_a_name_like_that_of_a_tool_is_reported(holdfast: Cluster, caplog: Log) -> None:
    toolset = DynamicToolset[Any](lambda _: FunctionToolset([Airline().book]), id="remote")
    durability = HoldfastDurability[Any](by_tool={"bok": ONCE, "for_admins": ONCE})
    start(holdfast, Agent(Scripted("done"), name="bot", toolsets=[toolset], capabilities=[durability])).result()
    [warning] = warnings_in(caplog).splitlines()
    assert "did you mean 'book'?" in warning


PLACES = ["model_steps", "tool_steps", "by_tool"]


def at(place: str, options: object) -> dict[str, Any]:
    return {place: {"look": options} if place == "by_tool" else options}


@pytest.mark.parametrize("place", PLACES)
def test_each_option_of_steps_is_passed_on_or_reported(
    holdfast: Cluster, monkeypatch: pytest.MonkeyPatch, place: str
) -> None:
    passed = {"retry": hf.Retry.never(), "timeout": 70, "heartbeat": 80, "limit": "slow", "at_most_once": True}
    assert {*passed, "queue", "movable"} == hf.StepOptions.__annotations__.keys()
    with pytest.raises(TypeError, match="cannot have a queue"):
        HoldfastDurability(**at(place, {"queue": "other"}))
    for unknown in ("movable", "timeuot"):
        with pytest.raises(TypeError, match=f"have no option {unknown}"):
            HoldfastDurability(**at(place, {unknown: True}))

    steps, run = {}, hf.Cx.run

    def spy(cx: hf.Cx, name: str, code: Any, **options: Any) -> Any:
        steps[name] = options
        return run(cx, name, code, **options)

    monkeypatch.setattr(hf.Cx, "run", spy)
    start(holdfast, agent_of(Scripted(call("look")), Tool(lambda: "seen", name="look"), **at(place, passed))).result()
    with_options = [name for name, options in steps.items() if passed.items() <= options.items()]
    assert with_options == ["bot.model" if place == "model_steps" else "bot.tool.look"]


@pytest.mark.parametrize(
    ("options", "advice"),
    [({"model_steps": {"heartbeat": 5}}, "use timeout"), ({"tool_steps": {**ONCE, "retry": FIVE}}, "in by_tool")],
)
def test_an_option_that_does_not_work_as_it_reads_is_reported(caplog: Log, options: Any, advice: str) -> None:
    HoldfastDurability(**options)
    assert advice in warnings_in(caplog)


def test_a_request_that_counts_tokens_has_the_idempotency_header_too(holdfast: Cluster) -> None:
    headers = []

    class Counting(Scripted):
        async def count_tokens(self, messages: Any, model_settings: Any, model_request_parameters: Any) -> RequestUsage:
            headers.extend((model_settings or {}).get("extra_headers", {}))
            return RequestUsage()

    limits = UsageLimits(input_tokens_limit=1000, count_tokens_before_request=True)
    start(holdfast, agent_of(Counting("done"), idempotency_header="Key"), usage_limits=limits).result()
    assert headers == ["Key"]


def test_a_run_chooses_one_of_the_models_by_name(holdfast: Cluster) -> None:
    agent = agent_of(Scripted("usual"), models={"spare": Scripted("spare")})
    assert start(holdfast, agent, model="spare").result() == "spare"


class CustomLimiter(ConcurrencyLimiter):
    pass


@pytest.mark.parametrize(
    "options",
    [{"max_concurrency": 1}, {"max_concurrency": CustomLimiter(1)}, {"max_tool_concurrency": ConcurrencyLimiter(1)}],
)
def test_a_limiter_that_runs_would_share_is_reported_when_the_agent_is_created(caplog: Log, options: Any) -> None:
    Agent(Scripted(), name="bot", capabilities=[HoldfastDurability()], max_tool_concurrency=1)
    assert not warnings_in(caplog)
    Agent(Scripted(), name="bot", capabilities=[HoldfastDurability()], **options)
    assert min(options) in warnings_in(caplog) and "hf.Limit" in warnings_in(caplog)


@pytest.mark.parametrize("option", ["max_concurrency", "max_tool_concurrency"])
def test_a_limiter_counts_within_each_run(holdfast: Cluster, option: str) -> None:
    runs: list[str] = []

    def slow() -> None:
        attempt = current_attempt()
        assert attempt
        if attempt.number == 1:
            runs.append(attempt.run_id)
            raise hf.TryAgain(after=5)

    options: dict[str, Any] = {option: ConcurrencyLimiter(1)}
    agent = Agent(Scripted(call("slow")), name="bot", tools=[slow], capabilities=[HoldfastDurability()], **options)

    @hf.workflow
    async def twice(cx: hf.Cx) -> None:
        with durable(cx):
            await asyncio.gather(agent.run("one"), agent.run("two"))

    holdfast.serve(twice)
    started = [holdfast.start(twice, id) for id in "ab"]
    holdfast.advance(1)
    assert sorted(runs) == ["a", "b"]
    assert [run.result() for run in started] == [None, None]


def test_outside_of_workflows_an_agent_uses_the_limiter_that_it_was_given() -> None:
    limiter = ConcurrencyLimiter(1)
    model, tools = Scripted(call("count")), [Tool(lambda: limiter.running_count, name="count")]
    agent = Agent(model, name="bot", tools=tools, capabilities=[HoldfastDurability()], max_concurrency=limiter)
    assert (asyncio.run(agent.run("go")).output, limiter.running_count) == ("1", 0)


def test_the_next_attempt_of_a_tool_waits_for_the_thread_of_the_last_one(node: Node) -> None:
    events = []

    def slow() -> str:
        attempt = current_attempt()
        assert attempt
        events.append("begins")
        if len(events) == 1:
            until(lambda: not attempt.lease_remaining())
            time.sleep(0.5)
        events.append("ends")
        return "done"

    options = {"timeout": timedelta(seconds=0.3), "retry": hf.Retry(delay=0.01)}
    workflow = workflow_of(agent_of(Scripted(call("slow")), slow, tool_steps=options))
    with hf.Worker(workflow, queue="agents", client=node.client):
        assert node.client.start(workflow, "run").result(PATIENCE_S) == "done"
    assert events[:4] == ["begins", "ends", "begins", "ends"]


def test_the_own_timeout_of_a_tool_abandons_its_thread_as_without_holdfast(holdfast: Cluster) -> None:
    may_end = threading.Event()
    ended = []
    tool = Tool(lambda: ended.append(may_end.wait(PATIENCE_S)), name="hang", timeout=0.01)
    assert "Timed out" in start(holdfast, agent_of(Scripted(call("hang")), tool)).result()
    assert not ended
    may_end.set()
