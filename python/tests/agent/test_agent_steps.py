"""Calls of models and tools are steps, which replays do not repeat."""

import asyncio
import json
import math
import time
from collections import Counter
from collections.abc import AsyncIterable
from dataclasses import dataclass
from datetime import date
from pathlib import Path
from typing import Self

import pytest
from pydantic import BaseModel, Field
from pydantic_ai import Agent, AgentStreamEvent, FunctionToolset, ModelRetry, RunContext, Tool, UsageLimits
from pydantic_ai.exceptions import UsageLimitExceeded
from pydantic_ai.messages import ModelMessage, ModelRequest, ModelResponse, TextPart, ToolReturnPart
from pydantic_ai.models.function import AgentInfo, FunctionModel
from pydantic_ai.toolsets import DynamicToolset

import holdfast as hf
from holdfast.pydantic_ai import History, HoldfastDurability, current_attempt, durable
from holdfast.pydantic_ai._library import checking_library
from holdfast.testing import Cluster, crash_everywhere
from scripted import Scripted, agent_of, call, start, steps_of, workflow_of
from support import decode, encode, reason_of, run_python

TOKENS = hf.Stream[str]("tokens")


def weather(city: str) -> str:
    return f"sun in {city}"


@pytest.mark.quick
def test_a_replay_calls_neither_the_model_nor_a_tool(holdfast: Cluster) -> None:
    model, cities, replays = Scripted(call("visit", city="Oslo")), [], []

    def visit(city: str) -> str:
        cities.append(city)
        return "nice"

    agent = agent_of(model, visit)

    @hf.workflow
    async def travel(cx: hf.Cx) -> str:
        replays.append(cx.is_replaying)
        with durable(cx):
            return (await agent.run("go")).output

    holdfast.serve(travel)
    run = holdfast.start(travel, "run")
    assert run.result() == "nice"
    assert True in replays
    assert (len(model.calls), cities) == (2, ["Oslo"])
    assert steps_of(run) == ["bot.model", "bot.tool.visit", "bot.model"]


def test_the_same_agent_works_outside_of_a_workflow() -> None:
    def whereabouts() -> str:
        return f"attempt {current_attempt()}"

    agent = agent_of(Scripted(call("whereabouts")), whereabouts, tokens=TOKENS, idempotency_header="Key")
    assert asyncio.run(agent.run("go")).output == "attempt None"


def test_the_journal_has_each_message_once(holdfast: Cluster) -> None:
    def read(page: int) -> str:
        return f"text of page {page}."

    model = Scripted(*(call("read", page=page) for page in range(10)), "done")
    run = start(holdfast, agent_of(model, read))
    assert run.result() == "done"
    journal = json.dumps([dict(row) for row in run.journal()], default=str)
    assert [journal.count(f"text of page {page}.") for page in range(10)] == [1] * 10


@pytest.mark.quick
def test_tools_of_one_response_run_at_the_same_time_and_keep_their_results(holdfast: Cluster) -> None:
    second_has_run = asyncio.Event()

    async def first() -> str:
        await second_has_run.wait()
        return "one"

    async def second() -> str:
        second_has_run.set()
        return "two"

    assert start(holdfast, agent_of(Scripted(call("first") + call("second")), first, second)).result() == "one; two"


def test_after_a_crash_at_any_commit_only_an_unrecorded_call_is_repeated_with_its_key() -> None:
    def scenario(holdfast: Cluster) -> None:
        model, keys = Scripted(call("pay")), Counter[str]()

        def pay() -> str:
            attempt = current_attempt()
            assert attempt
            keys[attempt.idempotency_key] += 1
            return "paid"

        agent = agent_of(model, pay, idempotency_header="Idempotency-Key")
        assert start(holdfast, agent, model_settings={"extra_headers": {"Own": "kept"}}).result() == "paid"
        headers = [(info.model_settings or {})["extra_headers"] for info in model.calls]
        assert {header["Own"] for header in headers} == {"kept"}
        keys.update(header["Idempotency-Key"] for header in headers)
        assert sorted(keys.values()) in ([1, 1, 1], [1, 1, 2])

    assert crash_everywhere(scenario) >= 8


@pytest.mark.parametrize(("settings", "retries"), [({}, 0), ({"max_retries": 3}, 3)])
def test_the_library_of_a_provider_retries_only_on_request(holdfast: Cluster, settings: object, retries: int) -> None:
    model = Scripted("done")
    assert start(holdfast, agent_of(model), model_settings=settings).result() == "done"
    assert model.calls[0].model_settings == {"max_retries": retries}


def test_a_tool_that_asks_the_model_to_retry_runs_once(holdfast: Cluster) -> None:
    def picky() -> str:
        raise ModelRetry("name a city")

    run = start(holdfast, agent_of(Scripted(call("picky")), picky))
    assert run.result() == "name a city"
    assert run.failed_attempts() == []


def test_the_usage_of_an_agent_in_a_tool_counts_in_replays_too(holdfast: Cluster) -> None:
    helper = Agent(Scripted("helped"))

    async def delegate(ctx: RunContext[None]) -> str:
        return (await helper.run("help", usage=ctx.usage)).output

    agent, errors = agent_of(Scripted(call("delegate")), delegate), []

    @hf.workflow
    async def thrifty(cx: hf.Cx) -> None:
        with durable(cx), pytest.raises(UsageLimitExceeded, match="request_limit of 2") as exceeded:
            await agent.run("go", usage_limits=UsageLimits(request_limit=2))
        errors.append(exceeded.value)

    holdfast.serve(thrifty)
    holdfast.start(thrifty, "run").result()
    assert len(errors) > 1


def test_results_of_tools_arrive_unchanged(holdfast: Cluster) -> None:
    value = {"$class": "a", "$unset": ["b"], "big": 2**70, "small": 0.1, "none": None}
    run = start(holdfast, agent_of(Scripted(call("odd")), Tool(lambda: value, name="odd")))
    assert run.result() == str(value)
    messages: list[ModelMessage] = [ModelRequest([ToolReturnPart("odd", value)])]
    assert decode(encode(History(messages), History), History).messages() == messages


class Seat(BaseModel):
    seat_id: str = Field(serialization_alias="seatId")
    price: float


@pytest.mark.parametrize(
    "result", [Seat(seat_id="1A", price=math.nan), math.nan, {"raw": b"\xff", "day": date.min, 1: (math.inf,)}], ids=str
)
def test_the_model_reads_the_result_of_a_tool_as_without_holdfast(holdfast: Cluster, result: object) -> None:
    def respond(messages: list[ModelMessage], info: AgentInfo) -> ModelResponse:
        last = messages[-1].parts[-1]
        return ModelResponse([TextPart(last.model_response_str())] if isinstance(last, ToolReturnPart) else call("odd"))

    agent = agent_of(FunctionModel(respond), Tool(lambda: result, name="odd"))
    assert start(holdfast, agent).result() == asyncio.run(agent.run("go")).output


def test_half_a_character_in_the_result_of_a_tool_is_replaced(holdfast: Cluster) -> None:
    assert start(holdfast, agent_of(Scripted(call("cut")), Tool(lambda: "a\ud83d", name="cut"))).result() == "a\ufffd"


def test_names_that_holdfast_would_refuse_become_valid_and_stay_apart(holdfast: Cluster) -> None:
    names = ["größe", "grüße", "x" * 200]
    model = Scripted([part for name in names for part in call(name)], "done")
    run = start(holdfast, agent_of(model, *(Tool(lambda: "", name=name) for name in names), name="my bot"))
    assert run.result() == "done"
    first, *tools, _ = steps_of(run)
    assert (first, tools[0]) == ("my_bot.model-4872caa0", "my_bot.tool.gr__e-dff3db19")  # journals keep them
    assert len(set(tools)) == 3


@pytest.mark.parametrize("per_run_step", [True, False])
def test_a_dynamic_toolset_is_opened_and_closed_in_steps(holdfast: Cluster, per_run_step: bool) -> None:
    events = []

    class Connected(FunctionToolset[None]):
        async def __aenter__(self) -> Self:
            events.append(("open", current_attempt()))
            return self

        async def __aexit__(self, *_: object) -> None:
            events.append(("close", current_attempt()))

    toolset = DynamicToolset[None](lambda _: Connected([weather]), id="remote", per_run_step=per_run_step)
    model = Scripted(call("weather", city="Oslo"))
    run = start(holdfast, Agent(model, name="bot", toolsets=[toolset], capabilities=[HoldfastDurability()]))
    assert run.result() == "sun in Oslo"
    assert steps_of(run)[:3] == ["bot.list-tools.remote", "bot.model", "bot.tool.weather"]
    assert [event for event, attempt in events if attempt] == ["open", "close"] * 3
    assert len(events) == 6


def test_a_toolset_that_is_added_to_one_run_is_refused(holdfast: Cluster) -> None:
    workflow = workflow_of(agent_of(Scripted("done")), toolsets=[FunctionToolset([weather], id="late")])
    assert "UserError" in reason_of(holdfast, workflow)


def test_instructions_may_read_the_clock_but_no_file(holdfast: Cluster) -> None:
    agent = agent_of(Scripted("done"))

    @agent.instructions
    def today() -> str:
        return f"It is {time.time()}."

    assert start(holdfast, agent).result() == "done"

    @agent.instructions
    def rules() -> str:
        return Path(__file__).read_text()

    with pytest.raises(hf.ClientError, match="uses a file"):
        holdfast.start(hf.Workflow[None, str]("ask"), "second").result()


def test_an_agent_outside_of_the_block_is_refused_with_advice(holdfast: Cluster) -> None:
    agent = agent_of(Scripted("done"))

    @hf.workflow
    async def forgetful(cx: hf.Cx) -> str:
        return (await agent.run("go")).output

    assert "run it inside `with durable(cx):`" in reason_of(holdfast, forgetful)


@dataclass
class Conversation:
    history: History
    turns: int = 0


def test_messages_are_the_state_of_a_fold(holdfast: Cluster) -> None:
    agent = agent_of(Scripted(call("weather", city="Oslo"), "first", "second"), weather)

    @hf.workflow
    async def talk(cx: hf.Cx) -> str:
        state = cx.folded(Conversation) or Conversation(History())
        with durable(cx):
            result = await agent.run("go", message_history=state.history.messages())
        if state.turns < 2:
            cx.fold(Conversation(History(result.all_messages()), state.turns + 1))
        return result.output

    holdfast.serve(talk)
    assert holdfast.start(talk, "run").result() == "sun in Oslo"


def test_tokens_reach_the_stream_and_a_retry_is_marked(holdfast: Cluster) -> None:
    model = Scripted(call("weather", city="Oslo"), "It is warm", errors=[ConnectionError("cut off")])
    run = start(holdfast, agent_of(model, weather, tokens=TOKENS))
    assert run.result() == "It is warm"
    first, *others = run.read(TOKENS)
    assert (first.step, first.pieces, first.is_retry) == ("bot.model", ["It"], False)
    assert [batch.is_retry for batch in others] == [True] + [False] * (len(others) - 1)
    assert [piece for batch in others for piece in batch.pieces] == ["It", " is", " warm"]
    assert steps_of(run) == ["bot.model", "bot.tool.weather", "bot.model"]


def test_an_event_handler_that_returns_early_costs_no_tokens(holdfast: Cluster) -> None:
    kinds = []

    async def handler(ctx: RunContext[None], events: AsyncIterable[AgentStreamEvent]) -> None:
        kinds.append((await anext(aiter(events))).event_kind)

    run = start(holdfast, agent_of(Scripted("It is warm"), tokens=TOKENS, event_stream_handler=handler))
    assert run.result() == "It is warm"
    assert kinds == ["part_start"]
    assert "".join(piece for batch in run.read(TOKENS) for piece in batch.pieces) == "It is warm"


def test_the_package_works_without_pydantic_ai_and_the_adapter_says_what_to_install() -> None:
    result = run_python("""
        import sys
        sys.modules["pydantic_ai"] = None
        import holdfast
        print("imported")
        import holdfast.pydantic_ai
    """)
    assert result.stdout == "imported\n"
    # Python 3.15 appends the name of a similar module.
    requirement = result.stderr.rpartition("pip install ")[2].split("'")[1]
    assert f'"pydantic-ai": ["{requirement}"]' in (Path(__file__).parents[2] / "wheels/hook.py").read_text()


def test_a_version_that_does_not_fit_is_refused_with_what_to_install(monkeypatch: pytest.MonkeyPatch) -> None:
    pinned = (Path(__file__).parents[3] / "scripts/tools/lint-python.txt").read_text()
    monkeypatch.delattr("pydantic_ai.durable_exec.BaseDurabilityCapability._patched")
    with pytest.raises(ImportError, match=r"_patched.*pip install") as refused, checking_library():
        pass
    assert str(refused.value).rpartition("pip install ")[2].strip("'*") in pinned
    monkeypatch.setattr("pydantic_ai.__version__", "2.9.0")
    with pytest.raises(ImportError, match=r"2\.9\.0; upgrade it"), checking_library():
        pass
