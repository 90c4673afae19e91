"""Values that are sent with a warning, and calls that repeat what an earlier release has stored."""

import asyncio
from dataclasses import dataclass
from datetime import datetime
from typing import Annotated, Any
from zoneinfo import ZoneInfo

import pydantic
import pytest

import holdfast as hf
from holdfast._values import converter_for, encode_as_released, loads
from holdfast._workflow.function import Function
from holdfast.testing import Cluster
from support import Node, encode, output_of, reason_of, warnings_in
from turns import START, function_of, play_turn

Log = pytest.LogCaptureFixture
BERLIN = datetime(2027, 3, 27, 9, tzinfo=ZoneInfo("Europe/Berlin"))


def test_a_forgotten_input_is_not_replaced_by_the_attempt(holdfast: Cluster) -> None:
    def transfer(cents: int, to: str) -> None: ...

    @hf.workflow
    async def forgetting(cx: hf.Cx) -> None:
        await cx.run("transfer", transfer, 10)

    assert "called with 1; if to is for the attempt, give it the type hf.Attempt" in reason_of(holdfast, forgetting)


class User(pydantic.BaseModel):
    name: str
    role: str = "guest"
    password_hash: str = pydantic.Field(default="", exclude=True)


def test_an_excluded_field_is_left_out(holdfast: Cluster, caplog: Log) -> None:
    ada = User(name="Ada", password_hash="x1")

    @hf.step
    def load(user: User) -> User:
        return ada

    @hf.workflow
    async def loading(cx: hf.Cx, user: User) -> list[str]:
        loaded = await cx.step(load, ada)
        return [user.password_hash, loaded.password_hash, loaded.name]

    holdfast.serve(loading, load)
    assert holdfast.start(loading, "run", ada).result() == ["", "", "Ada"]
    for what in ("input of workflow loading", "input of step load", "output of step load"):
        assert f"{what} is sent, although password_hash has exclude=True" in warnings_in(caplog)


def test_a_run_that_both_earlier_releases_have_driven_replays_its_inputs() -> None:
    """This test plays the host. Release 0.2.0 has sent a refused and a flawed input, and 0.3.0 the last one."""
    inputs = []

    async def main(function: Function) -> None:
        inputs.append(function.send_input("the input", "no user", converter_for(User)))
        for user in (User(name="Ada", password_hash="x1"), User(name="Zoe")):
            inputs.append(function.send_input("the input", user, converter_for(User)))

    function = function_of(main)
    play_turn(function, {"start": START}, recorded=3, values={"cx.format.values": ["0"]})
    assert ["$unset" in input for input in inputs] == [False, False, True]


class Decorated(pydantic.BaseModel):
    token: pydantic.SecretStr

    @pydantic.field_serializer("token", when_used="json")
    def reveal(self, token: pydantic.SecretStr) -> str:
        return token.get_secret_value()


class WithAnnotation(pydantic.BaseModel):
    token: Annotated[pydantic.SecretStr, pydantic.PlainSerializer(lambda token: token.get_secret_value())]


@pytest.mark.parametrize("model", [Decorated, WithAnnotation])
def test_a_secret_that_its_model_writes_itself_needs_no_codec(model: Any, holdfast: Cluster, caplog: Log) -> None:
    def log_in() -> Any:
        return model(token="s3cret")

    log_in.__annotations__["return"] = model
    step = hf.Step[None, Any]("log_in", log_in)

    @hf.workflow
    async def logging_in(cx: hf.Cx) -> bool:
        return bool((await cx.step(step)).token.get_secret_value() == "s3cret")

    assert output_of(holdfast, logging_in, step)
    assert "the output of step log_in is sent, although token is a secret" in warnings_in(caplog)
    assert "s3cret" not in caplog.text


def test_a_secret_that_its_serializer_hides_is_refused() -> None:
    class Hiding(pydantic.BaseModel):
        token: Annotated[pydantic.SecretStr, pydantic.PlainSerializer(lambda _: "hidden")]

    with pytest.raises(hf.BadValue, match="token would arrive with another value"):
        encode(Hiding(token=pydantic.SecretStr("s3cret")), Hiding)


@dataclass
class Note:
    text: str = None  # type: ignore[assignment]


def test_a_value_that_does_not_fit_its_hint_reaches_readers_without_it(holdfast: Cluster, caplog: Log) -> None:
    @hf.workflow
    async def noting(cx: hf.Cx) -> Note:
        return Note(**await cx.wait("note"))

    holdfast.serve(noting)
    holdfast.start(noting, "run").signal("note", Note())
    assert holdfast.run("run").result() == {"text": None}
    assert warnings_in(caplog).count("is sent, although text is null, and not of type str") == 2


class Meeting(pydantic.BaseModel):
    at: datetime
    room: int = 1


@hf.workflow
async def collect(cx: hf.Cx, input: Any) -> list[Any]:
    return [await cx.wait("value", ask="Which one?") for _ in range(3)]


# Its callers do not know the type of the input, so they mark each value as its own class needs it.
COLLECT = hf.Workflow[Any, Any]("collect")


@pytest.mark.parametrize("value", [BERLIN, [Meeting(at=BERLIN)]], ids=["time", "model"])
def test_a_start_an_answer_and_a_signal_can_be_repeated_with_marks(value: Any, holdfast: Cluster, caplog: Log) -> None:
    released = loads(encode_as_released(value))
    holdfast.serve(collect)
    run = holdfast.start(COLLECT, "run", released)
    holdfast.advance(1)
    [question] = holdfast.waits()
    assert question.token
    for sent in (released, value):
        assert warnings_in(caplog) == ""
        holdfast.start(COLLECT, "run", sent)
        holdfast.resolve(question.token, sent)
        holdfast.run("run", request="event-1").signal("value", sent)
    run.signal("value", "last")
    assert run.result() == [released, released, "last"]
    assert warnings_in(caplog).count("a call counts as a repeat") == 1


def test_an_async_client_can_repeat_a_start_with_marks(node: Node, caplog: Log) -> None:
    async def start_twice() -> None:
        async with hf.AsyncClient(node.address) as client:
            for input in (BERLIN.isoformat(), BERLIN):
                await client.start(COLLECT, "run", input)

    with hf.Worker(collect, queue="values", client=node.client):
        asyncio.run(start_twice())
    assert "a call counts as a repeat" in warnings_in(caplog)


class CancelledMeeting(Meeting):
    pass


@pytest.mark.parametrize("other", [Meeting(at=BERLIN, room=2), CancelledMeeting(at=BERLIN)], ids=["field", "class"])
def test_a_start_with_another_value_is_still_a_conflict(other: Meeting, holdfast: Cluster, caplog: Log) -> None:
    holdfast.serve(collect)
    holdfast.start(COLLECT, "run", loads(encode_as_released(Meeting(at=BERLIN))))
    workflow: Any = hf.Workflow[Meeting, Any]("collect")
    if isinstance(other, CancelledMeeting):
        workflow = hf.Workflow[Meeting | CancelledMeeting, Any]("collect")
    with pytest.raises(hf.ClientError) as refused:
        holdfast.start(workflow, "run", other)
    assert (refused.value.kind, warnings_in(caplog)) == ("id_conflict", "")


def test_code_that_raises_after_a_timeout_does_not_keep_its_run_from_ending(holdfast: Cluster) -> None:
    undone = []

    @hf.step
    def release(undo: hf.Undo[None, None]) -> None:
        undone.append(True)

    @hf.workflow
    async def waiting(cx: hf.Cx) -> None:
        await cx.run("reserve", lambda: None, undo=release)
        try:
            await cx.wait("never")
        finally:
            raise KeyError("answer")

    holdfast.serve(waiting, release)
    run = holdfast.start(waiting, "run", timeout=60)
    holdfast.advance(3600)
    assert (run.status(), undone) == (hf.Status.TIMED_OUT, [True])
