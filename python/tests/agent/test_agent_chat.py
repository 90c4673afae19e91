"""A chat keeps what its tools have done, and writes each turn once."""

import re
from dataclasses import dataclass
from typing import Any

import httpx
import pytest
from pydantic_ai import (
    Agent,
    BinaryContent,
    ImageUrl,
    ModelHTTPError,
    ModelRequest,
    ModelResponse,
    TextPart,
    Tool,
    ToolReturnPart,
    UsageLimits,
)
from pydantic_ai.messages import repair_messages
from pydantic_ai.models.function import FunctionModel

import holdfast as hf
from holdfast.pydantic_ai import Answer, AskForApproval, History, HoldfastDurability, current_attempt, current_cx
from holdfast.testing import Cluster, crash_everywhere
from real_models import NIGHTLY
from scripted import STOP, Chat, Scripted, agent_of, call, chat_of
from support import Node, output_of, until, warnings_in


def refund() -> str:
    return "refunded"


def slow() -> str:
    attempt = current_attempt()
    if attempt and attempt.number == 1:
        raise hf.TryAgain(after=5)
    return "at last"


def results_in(chat: Chat) -> list[Any]:
    """Also checks that requests and responses alternate, and that each call has its result."""
    messages = chat.messages()
    assert [type(message) for message in messages] == [ModelRequest, ModelResponse] * (len(messages) // 2)
    assert repair_messages(messages) == messages
    return [part.content for message in messages for part in message.parts if isinstance(part, ToolReturnPart)]


@pytest.mark.quick
def test_a_finished_tool_call_stays_if_the_model_fails_for_good(holdfast: Cluster) -> None:
    model = Scripted(call("refund"))

    def refund() -> str:
        model.errors = [ModelHTTPError(400, "scripted")]
        return "refunded"

    chat = chat_of(holdfast, agent_of(model, refund))
    assert chat.ask("Refund it").failure == "MODEL_API_ERROR_400"
    assert chat.ask("Try again") == Answer("refunded")
    assert results_in(chat) == ["refunded"]


def test_a_failed_question_without_tools_is_forgotten_so_that_it_cannot_fail_the_next(holdfast: Cluster) -> None:
    chat = chat_of(holdfast, agent_of(Scripted("hello", errors=[ModelHTTPError(400, "scripted")])))
    assert chat.ask("something that is refused").failure
    assert chat.messages() == []


@pytest.mark.parametrize(
    ("limits", "others"),
    [(UsageLimits(request_limit=1), []), (UsageLimits(tool_calls_limit=1), ["The tool was not called."])],
)
def test_a_usage_limit_keeps_the_calls_before_it(holdfast: Cluster, limits: UsageLimits, others: list[str]) -> None:
    chat = chat_of(holdfast, agent_of(Scripted(call("refund"), call("refund")), refund), usage_limits=limits)
    assert chat.ask("Refund it").failure == "USAGE_LIMIT_EXCEEDED"
    assert results_in(chat) == ["refunded", *others]


def test_failing_tools_let_the_others_of_their_response_finish(holdfast: Cluster) -> None:
    def mail() -> None:
        raise hf.Fail("NO_ADDRESS", "unknown")

    chat = chat_of(holdfast, agent_of(Scripted(call("mail") + call("slow") + call("mail")), mail, slow))
    assert chat.ask("Do it").failure == "NO_ADDRESS"
    failed = "The tool call has failed: [NO_ADDRESS] bot.tool.mail: unknown"
    assert sorted(results_in(chat)) == [failed, failed, "at last"]


@NIGHTLY
def test_a_failed_turn_is_kept_whenever_the_worker_crashes() -> None:
    crash_everywhere(test_failing_tools_let_the_others_of_their_response_finish)


@pytest.mark.parametrize(
    ("needs_approval", "note"),
    [(False, "The tool call was interrupted. It may have had its effect."), (True, "The tool was not called.")],
)
def test_an_answer_that_loses_a_race_keeps_its_calls(
    holdfast: Cluster, caplog: pytest.LogCaptureFixture, needs_approval: bool, note: str
) -> None:
    tools = [Tool(refund), Tool(slow, requires_approval=needs_approval)]
    capabilities: list[Any] = [AskForApproval(), HoldfastDurability()]
    model = Scripted(call("refund") + call("slow"))
    chat = chat_of(holdfast, Agent(model, name="bot", tools=tools, capabilities=capabilities))
    question = chat.send("Do it")
    holdfast.advance(1)
    chat.entity.signal(STOP, None)
    assert question.result().failure == "STOPPED"
    assert results_in(chat) == ["refunded", note]
    assert "forgets" not in warnings_in(caplog)


def test_a_warning_names_the_tools_of_a_cancelled_turn(holdfast: Cluster, caplog: pytest.LogCaptureFixture) -> None:
    chat = chat_of(holdfast, agent_of(Scripted("hello", call("refund"), call("slow")), refund, slow))
    chat.ask("Hello")
    question = chat.send("Do it")
    holdfast.advance(1)
    holdfast.run("chat").cancel("too late")
    with pytest.raises(hf.RequestRefused, match="CANCELLED"):
        question.result()
    assert results_in(chat) == []
    warning = f"chat chat forgets the cancelled request {question.id}, which has called refund, slow"
    assert until(lambda: warnings_in(caplog).count(warning)) == 1


@pytest.mark.parametrize("turns", [3, pytest.param(12, marks=NIGHTLY, id="beyond the 2 MiB of a state")])
def test_a_long_chat_keeps_its_system_prompt_and_its_last_turns(holdfast: Cluster, turns: int) -> None:
    def respond(messages: Any, info: Any) -> ModelResponse:
        has_read = isinstance(messages[-1].parts[-1], ToolReturnPart)
        return ModelResponse([TextPart("read")] if has_read else call("read"))

    page = "x" * 180_000
    tools, capabilities = [Tool(lambda: page, name="read")], [HoldfastDurability[Any]()]
    agent = Agent(FunctionModel(respond), name="bot", system_prompt="Be kind.", tools=tools, capabilities=capabilities)
    chat = chat_of(holdfast, agent)
    for turn in range(turns):
        assert chat.ask(f"question {turn}") == Answer("read")
    assert results_in(chat) == [page, page]
    assert [vars(part)["content"] for part in chat.messages()[0].parts] == ["Be kind.", f"question {turns - 2}"]


def test_a_turn_that_is_too_large_alone_keeps_its_calls_and_its_short_results(holdfast: Cluster) -> None:
    agent = agent_of(Scripted(call("read") + call("refund"), "done"), Tool(lambda: "x" * 20_000, name="read"), refund)
    chat = chat_of(holdfast, agent, bytes_max=10_000)
    assert chat.ask("Do it") == Answer("done")
    assert results_in(chat) == ["(This was too long to keep.)", "refunded"]


def test_a_size_for_which_a_state_has_no_room_is_refused(holdfast: Cluster) -> None:
    chat = chat_of(holdfast, agent_of(Scripted(call("refund"), "done"), refund), bytes_max=3_000_000)
    with pytest.raises(hf.RequestRefused, match="bytes_max is 3000000"):
        chat.ask("Do it")


def bytes_written(node: Node) -> int:
    [url] = until(lambda: re.findall(r"metrics +(http\S+)", (node.folder / "node.log").read_text()))
    metrics = httpx.get(url, trust_env=False).raise_for_status().text
    return sum(map(int, re.findall(r"(?m)^holdfast_log_written_bytes_total\S* (\d+)", metrics)))


@pytest.mark.parametrize("turns", [8, pytest.param(100, marks=NIGHTLY)])
def test_the_second_half_of_a_chat_writes_about_as_many_bytes_as_the_first(node: Node, turns: int) -> None:
    chat = Chat(node.client, agent_of(Scripted(*["a" * 2000] * 2 * turns)))
    halves = []
    with hf.Worker(chat.code, queue="chat", client=node.client):
        for _ in range(2):
            before = bytes_written(node)
            for _ in range(turns):
                assert chat.ask("q" * 200).output
            halves.append(bytes_written(node) - before)
    print(f"bytes written by each half: {halves}")
    assert 2200 * turns < halves[1] < 1.8 * halves[0]  # whole states would make it more than twice as many


def test_a_history_that_the_provider_refuses_is_shortened_but_not_for_a_refused_question(holdfast: Cluster) -> None:
    def respond(messages: list[Any], _: object) -> ModelResponse:
        if len(messages) > 7 or "forbidden" in str(messages[-1]):
            raise ModelHTTPError(400, "small")
        return ModelResponse([TextPart(str(len(messages)))])

    chat = chat_of(holdfast, agent_of(FunctionModel(respond)))
    assert [chat.ask("more").output for _ in range(5)] == ["1", "3", "5", "7", "5"]
    assert chat.ask("forbidden").failure == "MODEL_API_ERROR_400"
    assert len(chat.messages()) == 6


def test_a_tool_result_that_the_provider_refuses_costs_no_other_message(holdfast: Cluster) -> None:
    def respond(messages: list[Any], _: object) -> ModelResponse:
        if "forbidden" in str(messages):
            raise ModelHTTPError(400, "strict")
        last = messages[-1].parts[-1]
        return ModelResponse(call(last.content) if last.content in ("refund", "read") else [TextPart("done")])

    chat = chat_of(holdfast, agent_of(FunctionModel(respond), refund, Tool(lambda: "forbidden", name="read")))
    assert [chat.ask(question).output for question in ("refund", "read", "well?")] == ["done", None, "done"]
    assert results_in(chat) == ["refunded", "(The tool was executed. Its result was removed from this conversation.)"]


def test_a_file_that_the_provider_no_longer_accepts_costs_no_tool_call(holdfast: Cluster) -> None:
    def respond(messages: list[Any], _: object) -> ModelResponse:
        if "well?" in str(messages) and "expires.png" in str(messages):
            raise ModelHTTPError(400, "strict")
        return ModelResponse(call("refund") if len(messages) == 1 else [TextPart("done")])

    agent = agent_of(FunctionModel(respond), refund)

    @hf.workflow
    async def chat(cx: hf.Cx) -> list[str]:
        history = History()
        await history.ask(cx, agent, ["refund this", ImageUrl("https://example.com/expires.png")])
        await history.ask(cx, agent, "well?")
        return [str(getattr(part, "content", "(call)")) for message in history.messages() for part in message.parts]

    kept = " ".join(output_of(holdfast, chat))
    assert re.search(r"refund this.*A file was removed.*\(call\).*was executed.*well\?", kept)


@pytest.mark.parametrize("requests_max", [1, 2])
def test_a_history_is_the_output_of_a_run_also_after_a_failed_answer(holdfast: Cluster, requests_max: int) -> None:
    agent = agent_of(Scripted(call("refund"), "done"), refund)

    @hf.workflow
    async def chat(cx: hf.Cx) -> History:
        history = History()
        await history.ask(cx, agent, "refund this", usage_limits=UsageLimits(request_limit=requests_max))
        return history

    assert len(output_of(holdfast, chat).messages()) == 4


@pytest.mark.parametrize("image", [ImageUrl("no address"), BinaryContent(b"\xff", media_type="image/"), "\ud800"])
def test_a_broken_file_in_a_question_holds_no_chat(holdfast: Cluster, image: Any) -> None:
    agent = agent_of(Scripted("seen", "again"))

    @hf.workflow
    async def chat(cx: hf.Cx) -> str | None:
        history = History()
        await history.ask(cx, agent, ["look", image])
        return (await history.ask(cx, agent, "and now?")).failure

    assert output_of(holdfast, chat) is None


def test_a_tool_sends_its_request_to_an_entity_once_although_the_worker_dies(holdfast: Cluster) -> None:
    @hf.entity
    @dataclass
    class Wallet:
        cents: int = 0

        @hf.handler
        async def add(self, cx: hf.Cx, cents: int) -> int:
            self.cents += cents
            return self.cents

    async def credit() -> int:
        return await current_cx().request("ada", Wallet.add, 5)

    holdfast.serve(Wallet)
    chat = chat_of(
        holdfast, agent_of(Scripted(call("credit"), call("refund")), credit, refund, workflow_tools=["credit"])
    )
    holdfast.crash_worker_after("bot.tool.refund")
    assert chat.ask("Credit it") == Answer("5; refunded")
    assert holdfast.entity(Wallet, "ada").state().cents == 5
