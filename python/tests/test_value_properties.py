"""The rule for values holds for random types and their values. The examples are the same in each run of the tests."""

import dataclasses
import enum
import operator
from collections.abc import Callable
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from functools import reduce
from itertools import count
from typing import Any, Generic, Literal, NamedTuple, TypeVar, get_args
from uuid import UUID
from zoneinfo import ZoneInfo

import pydantic
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from hypothesis.internal.conjecture import providers

from holdfast import BadValue, _values
from holdfast._values.plain import Writing

pytestmark = [
    pytest.mark.quick,
    # Threads that other tests have left may use the module `random`, for which Hypothesis would blame the strategies.
    pytest.mark.filterwarnings("ignore:Do not use the `random` module"),
    # After the `gc.freeze()` of conftest.py, Hypothesis cannot find its own reference to its generator.
    pytest.mark.filterwarnings("ignore:It looks like `register_random` was passed"),
]

T = TypeVar("T")
SEEDED = settings(max_examples=300, derandomize=True, database=None, deadline=None, suppress_health_check=HealthCheck)
ZONES = st.sampled_from([None, UTC, ZoneInfo("Europe/Berlin"), ZoneInfo("America/St_Johns")])
# Few names and words, so that the members of unions often look alike.
NAMES = st.lists(st.sampled_from(["a", "b", "c"]), unique=True)
WORDS = st.sampled_from(["red", "1", "2027-01-08", "1.10", "$class", ""]) | st.text(max_size=3)
_numbers = count()


@pytest.fixture(autouse=True)
def same_examples(monkeypatch: pytest.MonkeyPatch) -> None:
    """Hypothesis would also draw the constants of all modules that other tests have imported. No setting stops that."""
    monkeypatch.setattr(providers, "_get_local_constants", lambda: providers._local_constants)


class Type(NamedTuple):
    hint: Any
    values: st.SearchStrategy[Any]


class Colour(enum.Enum):
    RED = "red"


class Floor(enum.IntEnum):
    FIRST = 1


@dataclasses.dataclass
class Box(Generic[T]):
    item: T


TIMES = st.datetimes(datetime(1980, 1, 1), datetime(2100, 1, 1), timezones=ZONES)  # noqa: DTZ001
KEYS = [Type(str, WORDS), Type(int, st.integers()), Type(date, st.dates()), Type(Floor, st.just(Floor.FIRST))]
LEAVES = [
    *KEYS,
    Type(type(None), st.none()),
    Type(bool, st.booleans()),
    Type(float, st.floats(allow_nan=False, allow_infinity=False)),
    Type(Decimal, st.decimals(-1e20, 1e20, places=2)),
    Type(datetime, TIMES),
    Type(timedelta, st.timedeltas(timedelta(days=-9999), timedelta(days=9999))),
    Type(UUID, st.uuids()),
    Type(Colour, st.just(Colour.RED)),
    Type(Literal["red", 1], st.sampled_from(["red", 1])),
]


def list_of(item: Type) -> Type:
    return Type(list[item.hint], st.lists(item.values, max_size=2))  # type: ignore[name-defined]


def pair_of(one: Type, other: Type) -> Type:
    return Type(tuple[one.hint, other.hint], st.tuples(one.values, other.values))  # type: ignore[name-defined]


def dict_of(key: Type, item: Type) -> Type:
    return Type(dict[key.hint, item.hint], st.dictionaries(key.values, item.values, max_size=2))  # type: ignore[name-defined]


def set_of(item: Type) -> Type:
    return Type(frozenset[item.hint], st.frozensets(item.values, max_size=3))  # type: ignore[name-defined]


def box_of(item: Type) -> Type:
    return Type(Box[item.hint], st.builds(Box, item.values))  # type: ignore[name-defined]


def union_of(members: list[Type]) -> Type:
    hint = reduce(operator.or_, (member.hint for member in members))
    return Type(hint, st.one_of([member.values for member in members]))


def dataclass_of(fields: dict[str, Type]) -> Type:
    cls = dataclasses.make_dataclass(f"Data{next(_numbers)}", [(name, one.hint) for name, one in fields.items()])
    return Type(cls, st.builds(cls, **{name: one.values for name, one in fields.items()}))


def model_of(fields: dict[str, Type]) -> Type:
    definitions: dict[str, Any] = {name: (one.hint | None, None) for name, one in fields.items()}
    cls = pydantic.create_model(f"Model{next(_numbers)}", **definitions)
    some_fields = st.fixed_dictionaries({}, optional={name: one.values for name, one in fields.items()})
    return Type(cls, some_fields.map(lambda values: cls(**values)))


def records(create: Callable[[dict[str, Type]], Type], parts: st.SearchStrategy[Type]) -> st.SearchStrategy[Type]:
    return NAMES.flatmap(lambda names: st.fixed_dictionaries(dict.fromkeys(names, parts))).map(create)


def containers(parts: st.SearchStrategy[Type]) -> st.SearchStrategy[Type]:
    keys = st.sampled_from(KEYS)
    return parts.map(list_of) | st.builds(pair_of, parts, parts) | st.builds(dict_of, keys, parts) | keys.map(set_of)


def promotes_literal(union: Type) -> bool:
    """Whether `float` may read the number of a `Literal`. This case has a test of its own."""
    members = get_args(union.hint)
    return float in members and Literal["red", 1] in members and int not in members


def unions(parts: st.SearchStrategy[Type]) -> st.SearchStrategy[Type]:
    return st.lists(parts, min_size=2, max_size=3).map(union_of).filter(lambda union: not promotes_literal(union))


def own_types(parts: st.SearchStrategy[Type]) -> st.SearchStrategy[Type]:
    return containers(parts) | parts.map(box_of) | records(dataclass_of, parts) | unions(parts)


def all_types(parts: st.SearchStrategy[Type]) -> st.SearchStrategy[Type]:
    return own_types(parts) | records(model_of, parts)


def with_value(types: st.SearchStrategy[Type]) -> st.SearchStrategy[tuple[Any, Any]]:
    return types.flatmap(lambda one: st.tuples(st.just(one.hint), one.values))


def form(value: Any) -> Any:
    """Equal for values with the same classes and content. It shares no code with the check that it tests."""
    content: Any
    if isinstance(value, pydantic.BaseModel):
        content = form(dict(value)), sorted(value.model_fields_set)
    elif dataclasses.is_dataclass(value):
        content = form(vars(value))
    elif isinstance(value, dict):
        content = [(form(key), form(item)) for key, item in value.items()]
    elif isinstance(value, list | tuple):
        content = [form(item) for item in value]
    elif isinstance(value, frozenset):
        content = sorted(map(repr, value))
    elif isinstance(value, datetime):
        content = value.isoformat(), getattr(value.tzinfo, "key", None)
    else:
        content = repr(value)
    return type(value), content


@SEEDED
@given(with_value(st.recursive(st.sampled_from(LEAVES), own_types, max_leaves=8)))
def test_every_value_of_the_own_types_arrives_as_it_was_sent(case: tuple[Any, Any]) -> None:
    hint, value = case
    converter = _values.converter_for(hint)
    encoded = _values.encode(value, converter)
    assert not encoded.losses
    assert form(_values.decode(encoded.text, converter)) == form(value)
    assert encoded.is_new_form == (encoded.text != _values.encode_as_released(value))


@SEEDED
@pytest.mark.filterwarnings("ignore:Pydantic serializer warnings")
@given(with_value(st.recursive(st.sampled_from(LEAVES), all_types, max_leaves=8)))
def test_a_value_with_models_arrives_as_it_was_sent_or_its_sender_is_told(case: tuple[Any, Any]) -> None:
    hint, value = case
    converter = _values.converter_for(hint)
    try:
        encoded = _values.encode(value, converter)
    except BadValue:
        return
    assert encoded.losses or form(_values.decode(encoded.text, converter)) == form(value)
    assert encoded.is_new_form == (encoded.text != _values.encode_as_released(value))


@SEEDED
@given(st.data())
def test_a_value_of_another_type_arrives_as_it_was_sent_or_its_sender_is_told(data: st.DataObject) -> None:
    types = st.recursive(st.sampled_from(LEAVES), own_types, max_leaves=3)
    converter = _values.converter_for(data.draw(types).hint)
    value = data.draw(data.draw(types).values)
    try:
        encoded = _values.encode(value, converter)
    except BadValue:
        return
    arrived = _values.decode(encoded.text, converter)
    is_promoted_int = "float" in repr(form(arrived)) and arrived == value
    assert encoded.losses or form(arrived) == form(value) or is_promoted_int


@SEEDED
@given(with_value(st.recursive(st.sampled_from(LEAVES), lambda parts: containers(parts) | parts.map(box_of))))
def test_a_value_of_a_type_that_is_known_to_be_safe_is_not_read_back(case: tuple[Any, Any]) -> None:
    hint, value = case
    writing = Writing(has_codec=False)
    _values.converter_for(hint).write(value, writing)
    assert not writing.needs_check


def test_a_literal_number_after_float_in_a_union_arrives_as_the_float_that_open_runs_have_read() -> None:
    converter = _values.converter_for(float | Literal["red", 1])
    assert form(_values.decode(_values.encode(1, converter).text, converter)) == form(1.0)
