"""What a type does not name is not stored, and what JSON lacks is named to the sender."""

import asyncio
import json
import threading
import uuid
from collections import deque
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, Generic, Self, TypedDict, TypeVar

import pydantic
import pytest

import holdfast as hf
from holdfast import _values
from holdfast.testing import Cluster
from support import encode, output_of, warnings_in

pytestmark = pytest.mark.quick

T = TypeVar("T")
Log = pytest.LogCaptureFixture


@dataclass
class User:
    name: str

    @cached_property
    def initial(self) -> str:
        return self.name[0]


@dataclass
class UserRow(User):
    password_hash: str


class UserModel(pydantic.BaseModel):
    name: str

    @cached_property
    def initial(self) -> str:
        return self.name[0]


class UserRowModel(UserModel):
    password_hash: str


class UserDict(TypedDict):
    name: str


@dataclass
class NewUser:
    name: str
    id: uuid.UUID = field(default_factory=uuid.uuid4)


ADA = {"name": "Ada"}
ROW = {"name": "Ada", "password_hash": "secret"}


@pytest.mark.parametrize(
    ("hint", "row"),
    [(User, UserRow(**ROW)), (UserModel, UserRowModel(**ROW)), (UserDict, ROW), (UserModel, ROW), (NewUser, ROW)],
)
def test_a_field_that_the_type_does_not_name_is_not_stored(hint: Any, row: Any) -> None:
    assert json.loads(encode(row, hint)) == ADA
    assert json.loads(encode({"all": [row, None]}, dict[str, list[hint | None]])) == {"all": [ADA, None]}
    assert json.loads(encode(row)) == ROW


@pytest.mark.parametrize(
    ("settings", "stored", "warning"),
    [
        (["", "1"], ADA, "are not stored; to store them, set HOLDFAST_STORE_ALL_FIELDS=1"),
        (["1", ""], ROW, "the cluster still stores"),
    ],
)
def test_a_variable_stores_such_fields_and_a_call_is_a_repeat_with_and_without_it(
    holdfast: Cluster, caplog: Log, monkeypatch: pytest.MonkeyPatch, settings: list[str], stored: object, warning: str
) -> None:
    @hf.workflow
    async def look_up(cx: hf.Cx, _: User) -> User:
        return UserRow(**ROW)

    holdfast.serve(look_up)
    monkeypatch.setenv("HOLDFAST_STORE_ALL_FIELDS", settings[0])
    assert holdfast.start(look_up, "run", UserRow(**ROW)).result() == User("Ada")
    assert holdfast.run("run").result() == stored
    assert warning in warnings_in(caplog)

    monkeypatch.setenv("HOLDFAST_STORE_ALL_FIELDS", settings[1])
    holdfast.start(look_up, "run", UserRow(**ROW))
    with pytest.raises(hf.ClientError, match="HF2001"):
        holdfast.start(look_up, "run", UserRow("Bo", "secret"))


class Title(pydantic.BaseModel):
    text: str = ""

    @pydantic.model_validator(mode="before")
    @classmethod
    def read_name(cls, given: Any) -> Any:
        return {"text": given if isinstance(given, str) else given.get("name") or given.get("text", "")}


def test_a_field_from_which_a_validator_computes_another_one_is_stored() -> None:
    assert json.loads(encode(ROW, Title)) == ADA


def test_the_node_accepts_what_a_validator_turns_into_an_object(holdfast: Cluster) -> None:
    @hf.workflow
    async def titled(cx: hf.Cx, title: Title) -> str:
        return title.text

    holdfast.serve(titled)
    assert holdfast.start(hf.Workflow[str, str]("titled"), "run", "Dr").result() == "Dr"


def test_a_run_replays_with_a_narrower_type_because_it_stores_inputs_whole(holdfast: Cluster, caplog: Log) -> None:
    row, go = UserRow(**ROW), hf.Signal[None]("go")
    # With the hint of the subclass, the payloads are those that release 0.3.0 has sent for the base class.
    declared: Any = hf.Step[UserRow, Any]("echo")
    note: Any = hf.Request[UserRow, None]("note")

    @hf.step
    def echo(user: Any) -> Any:
        return user

    @hf.step
    def pause() -> None: ...

    @hf.workflow
    async def older(cx: hf.Cx, _: User) -> list[Any]:
        users = []
        for _round in range(3):
            users.append(await cx.step(declared, row))
            cx.send("listener", note, row)
            await cx.wait(go)
            await cx.step(pause)
        return users

    holdfast.serve(older, echo, pause)
    holdfast.start(hf.Workflow[UserRow, Any]("older"), "run", row)
    holdfast.advance()
    declared, note = hf.Step[User, Any]("echo"), hf.Request[User, None]("note")
    run = holdfast.start(older, "run", row)  # it counts as a repeat
    for _ in range(3):
        holdfast.crash_worker_after(pause)
        run.signal(go, None)
        holdfast.advance(60)
    assert run.result() == [ROW, ROW, ROW]
    assert "without password_hash; the cluster still stores" in warnings_in(caplog)


def test_such_a_field_does_not_change_a_key_in_a_restart_or_in_a_run_that_begins_anew(holdfast: Cluster) -> None:
    declared: Any = hf.Step[UserRow, None]("pay")
    keys: list[str] = []

    @hf.step
    def pay(user: Any, attempt: hf.Attempt) -> None:
        keys.append(attempt.idempotency_key)
        if len(keys) == 1:
            raise TimeoutError

    @hf.workflow
    async def paying(cx: hf.Cx) -> None:
        await cx.step(declared, UserRow(**ROW), retry=hf.Retry(max_attempts=1))

    holdfast.serve(paying, pay)
    run = holdfast.start(paying, "first")
    holdfast.advance()
    run.terminate()
    declared = hf.Step[User, None]("pay")
    run.restart(from_failure=True)
    run.result()
    holdfast.start(paying, "second").result()
    assert keys[1:] == [keys[0], keys[0].replace("first", "second")]


@dataclass
class Counting(Generic[T]):
    start: int

    def __post_init__(self) -> None:
        self.count = self.start
        self.lock = threading.Lock()


class Money:
    def __init__(self, cents: int) -> None:
        self.cents = cents
        self.note = ""

    def to_json(self) -> int:
        return self.cents

    @classmethod
    def from_json(cls, cents: int) -> Self:
        return cls(cents)


class Team(pydantic.BaseModel):
    lead: User


def having(value: T, **attributes: object) -> T:
    vars(value).update(attributes)
    return value


@pytest.mark.parametrize("knows_type", [True, False])
@pytest.mark.parametrize(
    ("value", "path"),
    [
        (having(User("Ada"), discount=5), "discount"),
        (having(UserModel(name="Ada"), _discount=5), "_discount"),
        (Team(lead=having(User("Ada"), discount=5)), "lead.discount"),
        (having(Counting(1), count=2), "count"),
        (having(Money(1), note="a gift"), "note"),
        (deque([1], maxlen=3), "maxlen"),
    ],
)
def test_an_attribute_that_json_lacks_is_named(value: Any, path: str, knows_type: bool, caplog: Log) -> None:
    converter = _values.sender_for("it", type(value) if knows_type else Any)
    _values.send(uuid.uuid4().hex, value, converter, has_codec=False)
    assert f": {path} is an attribute that its JSON lacks" in warnings_in(caplog)


def test_a_cache_and_what_the_constructor_creates_again_get_no_warning(caplog: Log) -> None:
    user, model = User("Ada"), UserModel(name="Ada")
    assert user.initial == model.initial
    for value in (user, model, Counting[int](1), Money(1), deque([1])):
        _values.send("a whole value", value, _values.converter_for(type(value)), has_codec=False)
    assert warnings_in(caplog) == ""


def test_the_exceptions_that_a_step_has_gathered_arrive_as_exceptions(holdfast: Cluster, caplog: Log) -> None:
    async def look_up(key: str) -> dict[str, str]:
        return {key: ADA[key]}

    @hf.step
    async def look_up_all() -> list[dict[str, str] | BaseException]:
        return await asyncio.gather(*map(look_up, ["name", "age"]), return_exceptions=True)

    @hf.workflow
    async def gathering(cx: hf.Cx) -> list[Exception]:
        return [one for one in await cx.step(look_up_all) if isinstance(one, Exception)]

    assert list(map(str, output_of(holdfast, gathering, look_up_all))) == ["KeyError: 'age'"]
    assert "is of type KeyError, and would arrive as Exception" in warnings_in(caplog)
    with pytest.raises(hf.BadValue, match=r"\[0\] is of type KeyError, .* a type hint such as"):
        encode([KeyError()])
