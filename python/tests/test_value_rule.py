"""What the receiver gets equals what was sent, and is of its class. Otherwise an error or a warning names the field."""

import collections
import enum
import sys
import threading
import uuid
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import Annotated, Any, Final, Generic, Literal, NamedTuple, NewType, TypeVar
from zoneinfo import ZoneInfo

import pydantic
import pytest
import typing_extensions

import holdfast as hf
from holdfast.testing import Cluster
from late_annotations import Address
from support import decode, encode, reason_of, warnings_in

pytestmark = pytest.mark.quick

T = TypeVar("T")
BERLIN = datetime(2027, 3, 27, 9, tzinfo=ZoneInfo("Europe/Berlin"))


def through_a_run(cluster: Cluster, hint: Any, value: Any) -> Any:
    """Passes a value as the input of a run, into and out of a step, through a fold, and as the output of the run."""

    def same(input: Any) -> Any:
        return input

    async def carry(cx: hf.Cx, input: Any) -> Any:
        state = cx.folded(hint)
        if state is None:
            cx.fold(await cx.step(step, input))
        return state

    for function in (same, carry):
        function.__annotations__.update({"input": hint, "return": hint})
    name = uuid.uuid4().hex
    step, workflow = hf.Step[Any, Any](name, same), hf.Workflow[Any, Any](name, carry)
    cluster.serve(workflow, step, queue=name)
    return cluster.start(workflow, name, value).result()


def arrives(hint: Any, value: Any) -> Any:
    return decode(encode(value, hint), hint)


@dataclass
class Charged:
    id: str


@dataclass
class Declined:
    id: str
    reason: str


@dataclass
class Paid:
    cents: int


@dataclass
class Refunded:
    cents: int


class PaidModel(pydantic.BaseModel):
    cents: int


class RefundedModel(pydantic.BaseModel):
    cents: int


class Ledger(pydantic.BaseModel):
    entries: list[PaidModel | RefundedModel]


@pytest.mark.parametrize(
    ("hint", "value", "text"),
    [
        (Charged | Declined, Declined("p1", "no funds"), '{"id":"p1","reason":"no funds"}'),
        (Paid | Refunded, Paid(5), '{"cents":5}'),
        (Paid | Refunded, Refunded(5), '{"$class":"Refunded","cents":5}'),
        (PaidModel | RefundedModel, RefundedModel(cents=5), '{"$class":"RefundedModel","cents":5}'),
        (Ledger, Ledger(entries=[RefundedModel(cents=5)]), '{"entries":[{"$class":"RefundedModel","cents":5}]}'),
        (str | date, date(2027, 1, 8), '{"$class":"date","$value":"2027-01-08"}'),
    ],
)
def test_a_member_of_a_union_arrives_as_itself_and_has_a_mark_only_if_it_needs_one(
    hint: Any, value: Any, text: str, holdfast: Cluster
) -> None:
    assert encode(value, hint) == text
    assert through_a_run(holdfast, hint, value) == value


def test_a_mark_that_names_no_member_is_refused_with_the_members() -> None:
    with pytest.raises(hf.BadValue, match=r"has a \$class that is none of Paid, Refunded"):
        decode('{"$class":"Refund","cents":5}', Paid | Refunded)


def test_no_hint_depends_on_another_one_with_the_same_members() -> None:
    assert decode('{"cents":5}', Paid | Refunded) == Paid(5)
    assert decode('{"cents":5}', Refunded | Paid) == Refunded(5)
    assert decode('[{"cents":5}]', list[Paid | Refunded]) == [Paid(5)]
    assert decode('[{"cents":5}]', list[Refunded | Paid]) == [Refunded(5)]
    one, other = hf.Signal[Paid | Refunded]("one"), hf.Signal[Refunded | Paid]("other")
    assert (one._reader.name, other._reader.name) == ("Paid | Refunded", "Refunded | Paid")


@dataclass
class ChargedInParts(Charged):
    parts: int


def test_a_subclass_gets_a_warning_that_names_what_is_left_out(
    holdfast: Cluster, caplog: pytest.LogCaptureFixture
) -> None:
    assert through_a_run(holdfast, list[Charged], [ChargedInParts("p1", 3)]) == [Charged("p1")]
    assert "[…] is of type ChargedInParts, and would arrive as Charged without parts" in warnings_in(caplog)


def test_a_value_without_a_hint_gets_one_warning_and_arrives_as_plain_json(
    holdfast: Cluster, caplog: pytest.LogCaptureFixture
) -> None:
    @hf.workflow
    async def untyped(cx: hf.Cx) -> list[object]:
        return [await cx.run("without-hint", lambda: Charged("p1")) for _ in range(3)]

    holdfast.serve(untyped)
    assert holdfast.start(untyped, "run").result() == [{"id": "p1"}] * 3
    assert warnings_in(caplog) == (
        "the output of step without-hint loses something on its way: "
        "the value is of type Charged, and would arrive as dict"
    )


@dataclass
class Cart:
    items: list[str] = field(init=False, default_factory=list)
    lock: threading.Lock = field(init=False, default_factory=threading.Lock, compare=False)


def test_a_field_that_the_constructor_does_not_take_arrives(
    holdfast: Cluster, caplog: pytest.LogCaptureFixture
) -> None:
    cart = Cart()
    assert encode(cart, Cart) == "{}"
    cart.items.append("book")
    assert through_a_run(holdfast, Cart, cart).items == ["book"]
    assert "lock is left out, because JSON cannot hold it" in warnings_in(caplog)


class Aliased(pydantic.BaseModel):
    written: int = pydantic.Field(0, serialization_alias="writtenAs")
    read: int = pydantic.Field(0, validation_alias="readAs")


class StrictlyAliased(Aliased):
    model_config = pydantic.ConfigDict(extra="forbid")


@pytest.mark.parametrize("model", [Aliased, StrictlyAliased])
def test_a_field_with_an_alias_for_one_direction_arrives(model: type[Aliased], holdfast: Cluster) -> None:
    value = model.model_validate({"written": 500, "readAs": 600})
    assert through_a_run(holdfast, list[model], [value]) == [value]  # type: ignore[valid-type]


class InEuros(pydantic.BaseModel):
    cents: Annotated[int, pydantic.AfterValidator(lambda euros: euros * 100)]


@dataclass
class Doubling:
    cents: int

    def __post_init__(self) -> None:
        self.cents *= 2


@pytest.mark.parametrize("value", [InEuros(cents=5), Doubling(250)])
def test_a_value_that_its_class_would_change_is_refused_and_its_step_is_not_repeated(
    value: Any, holdfast: Cluster
) -> None:
    calls = []

    def pay() -> Any:
        calls.append(1)
        return value

    pay.__annotations__["return"] = type(value)
    step = hf.step(pay)

    @hf.workflow
    async def paying(cx: hf.Cx) -> None:
        await cx.step(step)

    assert "its output cannot be recorded: cents would arrive with another value" in reason_of(holdfast, paying, step)
    assert calls == [1]


def test_a_workflow_cannot_catch_the_refusal_of_an_input_that_would_change(holdfast: Cluster) -> None:
    @hf.step
    def pay(amount: InEuros) -> None: ...

    @hf.workflow
    async def catching(cx: hf.Cx) -> None:
        try:
            await cx.step(pay, InEuros(cents=5))
        except ValueError:
            return

    assert "the input of step pay cannot be recorded: cents would arrive" in reason_of(holdfast, catching, pay)


def test_a_client_is_told_before_it_sends_a_value_that_would_change(holdfast: Cluster) -> None:
    with pytest.raises(hf.BadValue, match="the input of workflow pay cannot be sent: cents would") as refused:
        holdfast.start(hf.Workflow[InEuros, None]("pay"), "run", InEuros(cents=5))
    assert isinstance(refused.value, hf.ClientError) and refused.value.kind == "refused"


class Patch(pydantic.BaseModel):
    name: str | None = None
    email: str | None = None


class Patches(pydantic.BaseModel):
    by_user: dict[str, Patch]


def test_a_field_that_is_unset_stays_unset(holdfast: Cluster) -> None:
    arrived = through_a_run(holdfast, Patches, Patches(by_user={"ada": Patch(name="N"), "zoe": Patch(email=None)}))
    assert arrived.model_dump(exclude_unset=True) == {"by_user": {"ada": {"name": "N"}, "zoe": {"email": None}}}
    assert decode(encode(Patch(name="N")), Any) == {"name": "N", "email": None}


class Login(pydantic.BaseModel):
    password: pydantic.SecretStr


@pytest.mark.parametrize("hint", [Login, Login | None, Any])
def test_a_secret_is_refused_without_a_codec(hint: Any) -> None:
    with pytest.raises(hf.BadValue, match=r"password is a secret.* a codec"):
        encode(Login(password=pydantic.SecretStr("s3cret")), hint)


def test_a_secret_arrives_with_a_codec() -> None:
    with Cluster(has_codec=True) as cluster:
        secret = pydantic.SecretStr("s3cret")
        assert through_a_run(cluster, Login, Login(password=secret)).password.get_secret_value() == "s3cret"
        assert through_a_run(cluster, pydantic.SecretStr, secret) == secret


def test_a_worker_without_a_codec_refuses_a_step_that_returns_a_secret(holdfast: Cluster) -> None:
    @hf.step
    def log_in() -> Login:
        raise NotImplementedError

    with pytest.raises(TypeError, match=r"the output\.password of step log_in is a secret"):
        holdfast.serve(log_in)


@dataclass
class Meeting:
    times: list[datetime]


class MeetingModel(pydantic.BaseModel):
    times: list[pydantic.AwareDatetime]


def test_a_time_keeps_its_zone_beside_its_offset(holdfast: Cluster) -> None:
    assert encode(BERLIN, datetime) == '"2027-03-27T09:00:00+01:00[Europe/Berlin]"'
    in_object = '{"times":["2027-03-27T09:00:00+01:00"],"$zones":{"/times/0":"Europe/Berlin"}}'
    assert encode(Meeting([BERLIN]), Meeting) == encode(MeetingModel(times=[BERLIN]), MeetingModel) == in_object
    times = [
        through_a_run(holdfast, datetime, BERLIN),
        through_a_run(holdfast, pydantic.AwareDatetime, BERLIN),
        *through_a_run(holdfast, Meeting, Meeting([BERLIN])).times,
        *through_a_run(holdfast, MeetingModel, MeetingModel(times=[BERLIN])).times,
    ]
    assert [str(time + timedelta(days=1)) for time in times] == ["2027-03-28 09:00:00+02:00"] * 4


def test_a_time_at_a_change_of_the_clocks_keeps_its_hour_and_its_offset() -> None:
    skipped = BERLIN.replace(day=28, hour=2, minute=30)
    repeated = BERLIN.replace(month=10, day=31, hour=2, minute=30, fold=1)
    assert [str(arrives(datetime, time)) for time in (skipped, repeated)] == [str(skipped), str(repeated)]


@dataclass
class Price:
    amount: Decimal
    rate: float = 0


class Prices(pydantic.BaseModel):
    amounts: dict[str, list[Decimal | None]]
    anything: Any = None


def test_a_number_gives_a_decimal_the_digits_that_were_sent() -> None:
    price = decode('{"amount":12345678901234567.89,"rate":0.50}', Price)
    assert (str(price.amount), price.rate, type(price.rate)) == ("12345678901234567.89", 0.5, float)
    prices = decode('{"amounts":{"desk":[19.90,1e2]},"anything":1.50}', Prices)
    assert (list(map(str, prices.amounts["desk"])), prices.anything) == (["19.90", "1E+2"], 1.5)


@dataclass
class Page(Generic[T]):
    items: list[T]


@dataclass
class Amounts(Page[Decimal]):
    pass


Pair = typing_extensions.TypeAliasType("Pair", tuple[T, T], type_params=(T,))


def test_type_arguments_reach_subclasses_and_aliases() -> None:
    assert decode('{"items":["1.10"]}', Amounts) == Amounts([Decimal("1.10")])
    assert decode('[{"cents":1},{"cents":2}]', Pair[Paid]) == (Paid(1), Paid(2))


@pytest.mark.skipif(sys.version_info < (3, 12), reason="the syntax is newer")
def test_the_type_statement_and_type_parameters_work_also_if_they_lead_back_to_themselves() -> None:
    names: dict[str, Any] = {"__name__": __name__, "dataclass": dataclass}
    exec("type Tree[T] = T | list[Tree[T]]\n@dataclass\nclass Box[T]:\n    item: T", names)
    day = date(2027, 1, 8)
    assert arrives(names["Tree"][date], [day, [[day]]]) == [day, [[day]]]
    assert arrives(names["Box"][date], names["Box"](day)).item == day


class Floor(enum.IntEnum):
    SECOND = 2


class Corner(enum.Enum):
    TOP_LEFT = (0, 0)


class Point(NamedTuple):
    x: int
    y: int = 0


class Order(typing_extensions.TypedDict):
    placed: date


@dataclass
class Constant:
    number: Final[int] = 0


Untyped = collections.namedtuple("Untyped", "x y")
OrderId = NewType("OrderId", int)


@pytest.mark.parametrize(
    ("hint", "value"),
    [
        (dict[Floor, str], {Floor.SECOND: "a"}),
        (dict[OrderId, str], {7: "a"}),
        (dict[Literal[1], str], {1: "a"}),
        (Corner, Corner.TOP_LEFT),
        (Untyped, Untyped(1, "a")),
        (Order, {"placed": date(2027, 1, 8)}),
        (Address, {"city": "Bonn"}),
        (pydantic.HttpUrl, pydantic.HttpUrl("https://example.com/a")),
        (pydantic.AwareDatetime | None, datetime(2027, 1, 8, tzinfo=UTC)),
        (pydantic.JsonValue, {"a": [1, None]}),
        (Constant, Constant(7)),
        (Annotated[int, {"unit": "cents"}], 7),
        (collections.Counter[str], collections.Counter("aab")),
        (collections.deque[date], collections.deque([date(2027, 1, 8)])),
    ],
    ids=str,
)
def test_an_ordinary_type_arrives_without_a_warning(
    hint: Any, value: Any, holdfast: Cluster, caplog: pytest.LogCaptureFixture
) -> None:
    arrived = through_a_run(holdfast, hint, value)
    assert (arrived, type(arrived)) == (value, type(value))
    assert warnings_in(caplog) == ""


def test_a_named_tuple_that_got_a_field_with_a_default_reads_its_older_values() -> None:
    assert decode("[1]", Point) == Point(1, 0)


class NotATime(datetime):
    """Like `pandas.NaT`, it is a `datetime` that equals nothing."""

    def __ne__(self, other: object) -> bool:
        return True

    def __str__(self) -> str:
        return "NaT"


def test_a_time_that_is_not_a_time_is_refused_like_nan() -> None:
    with pytest.raises(hf.BadValue, match=r"times\[0\] is NaT, which JSON cannot represent"):
        encode(Meeting([NotATime(2027, 1, 8, tzinfo=UTC)]), Meeting)


@dataclass
class Job:
    done: threading.Event


def test_a_type_that_json_cannot_hold_is_refused_at_the_start_with_step_and_field(holdfast: Cluster) -> None:
    @hf.step
    def work(jobs: dict[str, list[Job]]) -> None: ...

    with pytest.raises(TypeError, match=r"the input jobs of step work: the field Job\.done: JSON cannot hold .*Event"):
        holdfast.serve(work)


@dataclass
class Request:
    id: uuid.UUID = field(default_factory=uuid.uuid4)
    day: date = field(default_factory=date.today)
    tags: list[str] = field(default_factory=lambda: ["new"])


def test_a_default_that_differs_in_each_replay_is_named_when_the_worker_starts(
    holdfast: Cluster, caplog: pytest.LogCaptureFixture
) -> None:
    @hf.workflow
    async def handle(cx: hf.Cx, request: Request) -> None: ...

    holdfast.serve(handle)
    named = [line.partition("the field ")[2].partition(",")[0] for line in warnings_in(caplog).splitlines()]
    assert named == ["Request.id", "Request.day"]


def test_signals_views_and_saved_values_follow_the_rule(holdfast: Cluster) -> None:
    outcome: Any = Paid | Refunded
    signal, view = hf.Signal[Paid | Refunded]("outcome"), hf.View[Paid | Refunded]("outcome")

    @hf.step
    def remember(attempt: hf.Attempt) -> bool:
        if attempt.saved(outcome) is None:
            attempt.save(Refunded(5))
            raise hf.TryAgain
        return bool(attempt.saved(outcome) == Refunded(5))

    @hf.workflow
    async def relay(cx: hf.Cx) -> bool:
        cx.publish(view, await cx.wait(signal))
        return await cx.step(remember)

    holdfast.serve(relay, remember)
    run = holdfast.start(relay, "run", signal=(signal, Refunded(5)))
    assert (run.result(), run.view(view)) == (True, Refunded(5))


def test_a_probe_gives_the_workflow_the_member_of_the_union_that_it_has_found(holdfast: Cluster) -> None:
    @hf.step
    def settle() -> Paid | Refunded:
        return Paid(1)

    @hf.step
    def look(probe: hf.Probe[None]) -> hf.Found[Paid | Refunded]:
        return hf.Found("done", Refunded(5))

    @hf.workflow
    async def settling(cx: hf.Cx) -> Paid | Refunded:
        return await cx.step(settle, reconcile=look)

    holdfast.serve(settling, settle, look)
    holdfast.crash_worker_after(settle)
    assert holdfast.start(settling, "run").result() == Refunded(5)
