"""Values become JSON and come back unchanged, and the same value always gives the same text."""

import enum
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Any, Generic, Literal, NamedTuple, NewType, NotRequired, TypedDict, TypeVar
from uuid import UUID

import pydantic
import pytest

import holdfast as hf
from holdfast import BadValue
from holdfast._time import ms
from holdfast.testing import Cluster
from support import decode, encode, output_of

T = TypeVar("T")
Cents = NewType("Cents", int)
ID = UUID(int=7)


class Colour(enum.Enum):
    RED = "red"


class Point(NamedTuple):
    x: int
    when: date


class Address(TypedDict):
    city: str
    since: NotRequired[date]


@dataclass
class Tree(Generic[T]):
    value: T
    children: list["Tree[T]"] = field(default_factory=list)


@dataclass
class Box(Generic[T]):
    items: list[T]


class Everything(pydantic.BaseModel):
    at: datetime
    day: date
    span: timedelta
    id: UUID
    price: Decimal
    colour: Colour
    tags: set[str]
    share: float | None = pydantic.Field(default=None, alias="Share")


EXAMPLES: list[tuple[Any, object, str]] = [
    (None, None, "null"),
    (int, 2**70, "1180591620717411303424"),
    (float, 0.1, "0.1"),
    (str, "Köln 東京\n", '"Köln 東京\\n"'),
    (bytes, b"\xff\x00", '"/wA="'),
    (datetime, datetime(2026, 3, 1, 9, 30, tzinfo=UTC), '"2026-03-01T09:30:00+00:00"'),
    (time, time(9, 30), '"09:30:00"'),
    (timedelta, timedelta(minutes=1.5), "90.0"),
    (Decimal, Decimal("0.10"), '"0.10"'),
    (Path, Path("a/b"), '"a/b"'),
    (Annotated[Cents, "unit"], 7, "7"),
    (Literal["a", 1], 1, "1"),
    (set[str], set("dcba"), '["a","b","c","d"]'),
    (tuple[int, ...], (1, 2), "[1,2]"),
    (tuple[Colour, UUID | None], (Colour.RED, ID), f'["red","{ID}"]'),
    (dict[int, Colour], {-1: Colour.RED}, '{"-1":"red"}'),
    (dict[UUID, bool], {ID: True}, f'{{"{ID}":true}}'),
    (float | int | str, 1, "1"),
    (Point, Point(1, date(2026, 3, 1)), '[1,"2026-03-01"]'),
    (Address, {"city": "Kiel", "since": date(2026, 3, 1)}, '{"city":"Kiel","since":"2026-03-01"}'),
    (Box[Colour], Box([Colour.RED]), '{"items":["red"]}'),
    (Tree[Colour], Tree(Colour.RED, [Tree(Colour.RED)]), '{"value":"red","children":[{"value":"red","children":[]}]}'),
]


@pytest.mark.parametrize(("hint", "value", "text"), EXAMPLES, ids=lambda part: part if type(part) is str else "")
def test_a_value_has_one_text_and_passes_a_cluster(hint: Any, value: object, text: str, holdfast: Cluster) -> None:
    async def same(cx: hf.Cx, input: Any) -> Any:
        return input

    same.__annotations__.update({"input": hint, "return": hint})
    assert encode(value) == encode(value, hint) == text
    holdfast.serve(workflow := hf.workflow(same))
    output = holdfast.start(workflow, "run", value).result()
    assert (output, type(output)) == (value, type(value))


def test_a_model_that_a_workflow_creates_has_the_real_types(holdfast: Cluster) -> None:
    """temporalio/sdk-python#207"""

    @hf.step
    def check(model: Everything) -> Everything:
        return model

    @hf.workflow
    async def creating(cx: hf.Cx) -> Everything:
        parts: Any = {"span": timedelta(days=1), "id": ID, "price": Decimal("4.20"), "colour": Colour.RED, "Share": 0.5}
        return await cx.step(check, Everything(at=cx.now(), day=cx.now().date(), tags=set("fedcba"), **parts))

    model = output_of(holdfast, creating, check)
    assert (type(model.at), type(model.day), model.price) == (datetime, date, Decimal("4.20"))
    assert encode(model) == (
        f'{{"at":"2026-01-01T00:00:00Z","day":"2026-01-01","span":"P1D","id":"{ID}","price":"4.20","colour":"red",'
        '"tags":["a","b","c","d","e","f"],"Share":0.5}'
    )
    with pytest.raises(BadValue, match="Share is nan"):
        encode(model.model_copy(update={"share": float("nan")}))


def test_a_value_that_json_cannot_hold_names_its_field() -> None:
    circle: list[object] = []
    circle.append(circle)
    for value, why in [
        (Box([1, float("inf")]), r"items\[1\] is inf"),
        ({"key": {1.5: 1}}, "key has a key of type float"),
        ({1: 1, "1": 2}, "two keys"),
        (circle, "contains itself"),
        ({"caf\udce9": 1}, "not Unicode"),
        (object(), "the value is of type object"),
    ]:
        with pytest.raises(BadValue, match=why):
            encode(value)


def test_a_text_that_a_type_cannot_read_names_its_field_and_not_its_value() -> None:
    for text, hint, why in [
        ('{"items":["red","secret"]}', Box[Colour], r"^items\[1\] is no valid Colour \(ValueError\)$"),
        ('{"items":"secret"}', Box[int] | None, "^items is a string, and not of type list$"),
        ("{}", Box[int], "^the value lacks the field items$"),
        ("true", int, "is a boolean, and not of type int"),
        ("[1]", Point, "has 1 items instead of 2"),
        ('{"at":"secret"}', Everything, "^at is refused: Input should be a valid datetime"),
    ]:
        with pytest.raises(BadValue, match=why):
            decode(text, hint)


def test_ordinary_differences_are_read() -> None:
    assert decode('{"value":1,"added_later":2}', Tree[float]) == Tree(1.0)
    assert decode('"2026-03-01T09:30:00Z"', datetime) == datetime(2026, 3, 1, 9, 30, tzinfo=UTC)
    assert (decode("3.0", int), decode("0.1", Decimal), decode('{"a":[1]}', dict)) == (3, Decimal("0.1"), {"a": [1]})


def test_durations_are_rounded_up_and_a_time_needs_its_zone() -> None:
    assert [ms(0.0001), ms(1.1), ms(-5), ms(timedelta(days=1))] == [1, 1100, 0, 86_400_000]
    with pytest.raises(TypeError, match="write a timedelta"):
        ms("3d")  # type: ignore[call-overload]
    with pytest.raises(ValueError, match="has no zone"):
        ms(datetime(2026, 1, 1))  # noqa: DTZ001
