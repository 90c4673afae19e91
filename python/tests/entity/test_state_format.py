"""Which states are loaded and stored, and which declarations of entities are refused."""

import json
from dataclasses import dataclass, field, make_dataclass
from datetime import datetime
from decimal import Decimal
from typing import Any, Self
from zoneinfo import ZoneInfo

import pytest
from pydantic import AliasChoices, BaseModel, Field, RootModel, create_model, model_serializer
from typing_extensions import TypedDict

import holdfast as hf
from holdfast._definitions.state import StateFormat
from holdfast._worker.registry import Registry
from support import echo


@dataclass(frozen=True)
class Line:
    cents: int = 0


class LineModel(BaseModel):
    cents: int = 0


class LineDictionary(TypedDict):
    cents: int


class OwnFormat:
    def __init__(self, cents: int) -> None:
        self.cents = cents

    def __eq__(self, other: Any) -> bool:
        return bool(self.cents == other.cents)

    def __hash__(self) -> int:
        return self.cents

    def to_json(self) -> object:
        return {"cents": self.cents}

    @classmethod
    def from_json(cls, plain: Any) -> Self:
        return cls(plain["cents"])


def format_of(cls: type, migrate: Any = None, *dropped: str) -> StateFormat:
    return StateFormat(cls, "account", migrate, dropped)


OLD = {"cents": 1, "note": "tea"}
NESTED = [
    (Line, OLD, "part.note"),
    (LineModel | None, OLD, "part.note"),
    (LineDictionary, OLD, "part.note"),
    (list[Line], [{"cents": 2}, OLD], "part.note"),
    (tuple[int, LineModel], [1, OLD], "part.note"),
    (dict[int, Line], {"7": OLD}, "part.7.note"),
    (dict[str, list[LineModel]], {"7": [OLD]}, "part.7.note"),
    (RootModel[list[LineModel]], [OLD], "part.note"),
]


@pytest.mark.parametrize(("hint", "stored", "name"), NESTED)
def test_a_nested_field_that_nothing_reads_is_named_until_it_is_dropped(hint: Any, stored: object, name: str) -> None:
    text = json.dumps({"part": stored})
    for cls in (make_dataclass("State", [("part", hint)]), create_model("State", part=(hint, ...))):
        with pytest.raises(hf.BadValue, match=f"does not read: {name};"):
            format_of(cls).load(text)
        dropping = format_of(cls, None, name.replace("7", "*"))
        assert dropping.store(dropping.load(text), has_codec=False) == text.replace(" ", "").replace(
            ',"note":"tea"', ""
        )


def test_a_field_that_from_json_or_the_constructor_does_not_take_is_unread() -> None:
    @dataclass
    class State:
        lines: list[OwnFormat]
        tips: frozenset[Line] = frozenset()
        total: int = field(default=0, init=False)

    with pytest.raises(hf.BadValue, match=r"does not read: old, lines\.note, tips\.note, total;"):
        format_of(State).load(json.dumps({"lines": [OLD], "tips": [OLD], "total": 3, "$fields": {"old": 1}}))
    assert format_of(State).load('{"lines":[],"$fields":{"total":3}}').total == 3


def test_aliases_extra_fields_serializers_and_marks_count_as_read() -> None:
    class Open(BaseModel, extra="allow"):
        balance: int = Field(0, validation_alias=AliasChoices("balance", "cents"))

    class Tagged(BaseModel):
        @model_serializer
        def with_tag(self) -> dict[str, str]:
            return {"tag": "new"}

    @dataclass
    class State:
        open: Open
        tagged: Tagged
        anything: Any
        price: Decimal | str
        due: datetime

    due = datetime(2027, 1, 1, tzinfo=ZoneInfo("Europe/Berlin"))
    state = State(Open.model_validate(OLD), Tagged(), [OLD], Decimal("1.10"), due)
    text = format_of(State).store(state, has_codec=False)
    assert format_of(State).load(text) == format_of(State).load(text.replace("balance", "cents")) == state


def test_a_client_ignores_an_added_field_but_shows_no_default_for_a_renamed_one() -> None:
    assert format_of(Line).load_for_client(json.dumps(OLD)) == Line(1)
    assert format_of(Line).load_for_client("{}") == Line(0)
    with pytest.raises(hf.BadValue, match="does not read: balance"):
        format_of(Line).load_for_client('{"balance":300}')


def test_no_state_is_stored_that_its_own_migration_would_change() -> None:
    def from_euros(state: dict[str, Any]) -> dict[str, Any]:
        return {"cents": 100 * state["cents"]}

    for migrate in (from_euros, lambda state: {"cents": state.pop("euros")}):
        with pytest.raises(hf.BadValue, match="would be changed by `migrate`"):
            format_of(Line, migrate).store(Line(3), has_codec=False)
    with pytest.raises(hf.BadValue, match="let it return the state"):
        format_of(Line, lambda _: None).load("{}")


def test_a_model_is_stored_without_marks_for_its_defaults() -> None:
    assert format_of(LineModel).store(LineModel(), has_codec=False) == '{"cents":0}'


async def look(self: object, cx: hf.Cx) -> None: ...
async def move(self: object, cx: hf.Cx, target: str, cents: int) -> None: ...
async def without_cx(self: object) -> None: ...


def declare(fields: Any = (), method: Any = look, extra: object = None, **options: Any) -> type:
    namespace = {"method": hf.handler(name="method")(method), "extra": extra}
    return hf.entity(**options)(make_dataclass("HTTPBankAccount", fields, namespace=namespace))


@pytest.mark.parametrize(
    ("code", "message"),
    [
        (lambda: [hf.entity(OwnFormat)], "write @entity above @dataclass"),
        (lambda: [declare([("cents", int)])], "give the field cents a default"),
        (lambda: [declare([("cents", complex, 0)])], "JSON cannot hold"),
        (lambda: [declare([("cents", int, 0)], dropped=["cents"])], "still has the field cents"),
        (lambda: [declare(method=lambda self, cx: None)], "has to be an `async def`"),
        (lambda: [declare(method=move)], "too many parameters"),
        (lambda: [declare(method=without_cx)], "needs the parameters self and cx"),
        (lambda: [declare(extra=echo)], "move it out of the class"),
        (lambda: [declare(extra=look)], "two handlers"),
        (lambda: [declare(idle=1)], "no option idle"),
        (lambda: [declare(), declare()], "two classes have the name of entity http_bank_account"),
        (lambda: [declare(name="till"), hf.Workflow("till", without_cx)], "a workflow has the name"),
    ],
)
def test_a_wrong_declaration_is_refused_before_any_request(code: Any, message: str) -> None:
    with pytest.raises((TypeError, ValueError), match=message):
        Registry(code(), "test", {}, has_codec=False)
