"""A value of every type that the release documents, and what it means that one has arrived as it was sent."""

import dataclasses
from collections import Counter, OrderedDict, deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum, IntEnum, StrEnum
from pathlib import Path
from typing import Annotated, Any, Generic, Literal, NamedTuple, NewType, NotRequired, Self, TypedDict, TypeVar
from uuid import UUID
from zoneinfo import ZoneInfo

from pydantic import AwareDatetime, BaseModel, Field, HttpUrl

T = TypeVar("T")
OrderId = NewType("OrderId", int)
ID = UUID("8f0c1d52-7a3e-4b69-9d14-2c5e6f708192")
MORNING = datetime(2027, 3, 27, 9, 0, 0, 250_000, tzinfo=UTC)


class Colour(Enum):
    RED = "red"


class Floor(IntEnum):
    SECOND = 2


class Size(StrEnum):
    LARGE = "large"


@dataclass(frozen=True)
class Line:
    sku: str
    price: Decimal
    note: str | None = None


@dataclass
class Order:
    id: UUID
    placed: datetime
    lines: list[Line]
    tags: set[str] = field(default_factory=set)


@dataclass
class Page(Generic[T]):
    items: list[T]


@dataclass
class Paid:
    id: str
    cents: int


@dataclass
class Refunded:
    id: str
    cents: int


@dataclass
class Declined:
    reason: str


class Address(TypedDict):
    city: str
    since: date
    floor: NotRequired[int]


class Point(NamedTuple):
    x: int
    day: date


class Customer(BaseModel):
    name: str
    joined: datetime
    credit: Decimal
    post_code: str = Field(alias="postCode")
    tags: set[str]
    referred_by: "Customer | None" = None


class Patch(BaseModel):
    name: str | None = None
    email: str | None = None


@dataclass
class Money:
    cents: int

    def to_json(self) -> str:
        return f"{self.cents} ct"

    @classmethod
    def from_json(cls, value: str) -> Self:
        return cls(int(value.removesuffix(" ct")))


@dataclass
class Basket:
    items: list[str] = field(default_factory=list, init=False)


@dataclass(frozen=True)
class Case:
    hint: Any
    value: Any


ADA = Customer(name="Ada", joined=MORNING, credit=Decimal("19.90"), postCode="01067", tags=set(), referred_by=None)
ZOE = Customer(name="Zoë", joined=MORNING, credit=Decimal(0), postCode="8001", tags={"b", "c", "a"}, referred_by=ADA)
IN_BERLIN = MORNING.astimezone(ZoneInfo("Europe/Berlin"))
BASKET = Basket()
BASKET.items.append("book")

CASES = {
    "none": Case(None, None),
    "plain": Case(tuple[bool, int, int, float, float, str], (True, -7, 2**70, 0.1, 1e22, 'Müller "&" 👩\n')),
    "text": Case(str, "Zoë"),
    "any": Case(Any, {"z": [1, 2.0, None], "a": {"ok": True}}),
    "dataclass": Case(Order, Order(ID, MORNING, [Line("desk", Decimal("120.50"))], {"urgent", "bulky", "office"})),
    "generic": Case(Page[Decimal], Page([Decimal("1.10")])),
    "typed-dict": Case(Address, {"since": date(2020, 2, 29), "city": "Bonn"}),
    "pydantic": Case(Customer, ZOE),
    "pydantic-unset": Case(Patch, Patch(name="Ada")),
    "dict": Case(dict[str, Decimal], {"z": Decimal("1.0"), "a": Decimal("2.50")}),
    "dict-keys": Case(
        tuple[dict[int, str], Mapping[UUID, int], dict[Colour, date]],
        ({7: "seven", -1: "less"}, {ID: 1}, {Colour.RED: date(2027, 1, 8)}),
    ),
    "list": Case(list[Sequence[date]], [[date(2027, 1, 8)], []]),
    "tuple": Case(tuple[timedelta, ...], (timedelta(0), timedelta(days=3))),
    "named-tuple": Case(Point, Point(3, date(2027, 1, 8))),
    "set": Case(tuple[set[str], frozenset[int]], ({"pear", "apple", "fig"}, frozenset({10, 9, 100}))),
    "datetime": Case(
        list[datetime], [MORNING, MORNING.astimezone(timezone(timedelta(hours=5.5))), MORNING.replace(tzinfo=None)]
    ),
    "datetime-in-zone": Case(datetime, datetime(2027, 3, 27, 9, tzinfo=ZoneInfo("Europe/Berlin"))),
    "date": Case(date, date(2027, 1, 8)),
    "time": Case(list[time], [time(9, 30), time(23, 59, 59, 999_999, tzinfo=UTC)]),
    "uuid": Case(UUID, ID),
    "decimal": Case(list[Decimal], [Decimal("19.90"), Decimal("12345678901234567.89"), Decimal("1E+3")]),
    "path": Case(Path, Path("scans/März 2027.pdf")),
    "bytes": Case(bytes, b"\x00\xff\xfe scan"),
    "timedelta": Case(timedelta, timedelta(days=1, milliseconds=250)),
    "enum": Case(tuple[Colour, Floor, Size], (Colour.RED, Floor.SECOND, Size.LARGE)),
    "named-hints": Case(tuple[Literal["yes", "no"], OrderId, Annotated[date, "a day"]], ("no", 7, date(2027, 1, 8))),
    "union": Case(list[int | str | Line | None], [1, "1", Line("pen", Decimal(2)), None]),
    "union-by-fields": Case(Paid | Declined, Declined("no funds")),
    "union-by-order": Case(Paid | Refunded, Paid("p1", 500)),
    "to-json": Case(Money, Money(500)),
    "collections": Case(
        tuple[Counter[str], OrderedDict[str, int], deque[date]],
        (Counter("abb"), OrderedDict(z=1, a=2), deque([date(2027, 1, 8)])),
    ),
    "pydantic-types": Case(tuple[HttpUrl, AwareDatetime], (HttpUrl("https://example.com/a?b=c"), MORNING)),
    "marked-class": Case(Paid | Refunded, Refunded("p1", 500)),
    "marked-value": Case(str | date, date(2027, 1, 8)),
    "marked-zone": Case(Order, Order(ID, IN_BERLIN, [])),
    "marked-fields": Case(Basket, BASKET),
}


def form(value: Any) -> Any:
    """Equal for values with the same classes and content. `==` takes 1 for 1.0, and 19.9 for 19.90."""
    content: Any
    if isinstance(value, BaseModel):
        content = form(vars(value)), value.model_fields_set
    elif dataclasses.is_dataclass(value):
        content = form(vars(value))
    elif isinstance(value, dict):
        content = {form(key): form(item) for key, item in value.items()}
    elif isinstance(value, list | tuple):
        content = [form(item) for item in value]
    elif isinstance(value, set | frozenset):
        content = {form(item) for item in value}
    elif isinstance(value, datetime | time):
        content = value.isoformat(), getattr(value.tzinfo, "key", None)
    else:
        content = repr(value)
    return type(value), content
