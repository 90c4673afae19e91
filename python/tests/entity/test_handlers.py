"""A request changes the state of an entity wholly or not at all."""

import asyncio
import uuid
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from decimal import Decimal
from typing import Any

import pytest
from pydantic import BaseModel, Field

import holdfast as hf
from guesses import CHANGES, change_guesses
from holdfast.testing import Cluster, crash_everywhere
from support import echo, here, output_of, reason_of, refuse

DAY = timedelta(days=1)
effects: list[str] = []


@hf.step
def book(name: str, attempt: hf.Attempt) -> str:
    effects.append(name)
    return attempt.idempotency_key


@hf.step
def unbook(undo: hf.Undo[str, str]) -> None:
    effects.append(f"undo {undo.input}")


@dataclass
class Line:
    name: str


@dataclass
class TaxedLine(Line):
    tax: int = 0


@hf.entity
@dataclass
class Till:
    cents: int = 0
    lines: list[Line] = field(default_factory=list)

    @hf.handler
    async def add(self, cx: hf.Cx, cents: int = 1) -> int:
        self.cents += cents
        return self.cents

    @hf.handler
    async def sell(self, cx: hf.Cx, name: str) -> str:
        self.lines.append(Line(name))
        key = await cx.step(book, name, undo=unbook)
        if name == "sold out":
            await cx.step(refuse, "SOLD_OUT")
        if name == "slow":
            await cx.sleep(DAY)
        if name == "bug":
            raise KeyError(name)  # here
        return key

    @hf.handler
    async def divide(self, cx: hf.Cx, parts: int) -> None:
        self.lines.append(Line("divided"))
        self.cents //= parts  # here

    @hf.handler
    async def spoil(self, cx: hf.Cx, how: str) -> str:
        self.cents += 1
        await cx.step(book, how, undo=unbook)
        changes: dict[str, Any] = {
            "type": {"cents": 0.5},
            "subclass": {"lines": [TaxedLine("tea")]},
            "attribute": {"total": 1},
            "size": {"lines": [Line("x" * 2**21)]},
        }
        vars(self).update(changes.get(how, {}))
        replies: dict[str, Any] = {"reply": 7, "long reply": "x" * 2**19}
        return replies.get(how, "")  # type: ignore[no-any-return]

    @hf.handler(name="close-till")
    async def close(self, cx: hf.Cx) -> str:
        cx.end_entity()
        return cx.request_id


@pytest.fixture
def till(holdfast: Cluster) -> hf.Entity[Till]:
    effects.clear()
    holdfast.serve(Till, book, unbook, refuse)
    till = holdfast.entity(Till, "till")
    assert (till.state(), till.request(Till.add, 100)) == (Till(), 100)
    return till


def code_of(sent: hf.SentRequest[Any]) -> str:
    with pytest.raises(hf.RequestRefused) as refused:
        sent.result(timeout=DAY)
    return refused.value.code


def test_a_step_that_fails_undoes_and_refuses_only_its_request(till: hf.Entity[Till]) -> None:
    till.request(Till.sell, "tea")
    assert code_of(till.send_request(Till.sell, "sold out")) == "SOLD_OUT"
    assert till.request(Till.add) == 101
    assert (till.state(), effects) == (Till(101, [Line("tea")]), ["tea", "sold out", "undo sold out"])


def test_a_bug_before_the_first_operation_refuses_the_request_and_leaves_a_warning_and_its_stack(
    till: hf.Entity[Till],
) -> None:
    assert code_of(till.send_request(Till.divide, 0)) == "HANDLER_BUG"
    [warning] = till.describe().warnings
    assert here(Till.divide.function) in warning.reason
    assert "in divide" in str(till.journal())
    assert (till.request(Till.add), till.state().lines) == (101, [])


def test_a_later_bug_quarantines_the_entity_until_its_request_is_refused(
    holdfast: Cluster, till: hf.Entity[Till]
) -> None:
    broken, following = till.send_request(Till.sell, "bug"), till.send_request(Till.add)
    holdfast.advance(DAY)
    assert (till.status(), till.state()) == ("quarantined", Till(100))
    assert here(Till.sell.function) in till.explain()
    till.cancel()
    assert (code_of(broken), following.result(), effects) == ("CANCELLED", 101, ["bug", "undo bug"])


def test_a_cancellation_refuses_one_request_and_the_backlog_goes_on(holdfast: Cluster, till: hf.Entity[Till]) -> None:
    slow = till.send_request(Till.sell, "slow")
    backlog = [(till.send_request(Till.add), till.send_request(Till.divide, 0)) for _ in range(5)]
    holdfast.advance(1)
    till.cancel()
    assert (code_of(slow), effects) == ("CANCELLED", ["slow", "undo slow"])
    assert [(add.result(), code_of(bug)) for add, bug in backlog] == [(101 + nth, "HANDLER_BUG") for nth in range(5)]
    assert till.state() == Till(105)


@pytest.mark.parametrize(
    ("how", "code"),
    [
        ("type", "STATE_TYPE"),
        ("subclass", "STATE_TYPE"),
        ("attribute", "STATE_TYPE"),
        ("size", "STATE_TOO_LARGE"),
        ("reply", "REPLY_TYPE"),
        ("long reply", "REPLY_TOO_LARGE"),
    ],
)
def test_a_request_whose_result_cannot_be_stored_is_undone(till: hf.Entity[Till], how: str, code: str) -> None:
    assert code_of(till.send_request(Till.spoil, how)) == code
    assert (till.state(), till.request(Till.add), effects) == (Till(100), 101, [how, f"undo {how}"])


def test_an_input_of_another_type_and_a_name_without_a_handler_are_refused(till: hf.Entity[Till]) -> None:
    assert code_of(till.send_request(hf.Request[str, int]("add"), "one")) == "INPUT_TYPE"
    assert code_of(till.send_request(hf.Request[None, int]("rob"))) == "NO_HANDLER"


def test_a_uuid_or_an_integer_as_an_id_is_its_text(holdfast: Cluster, till: hf.Entity[Till]) -> None:
    id = uuid.uuid4()
    ids: list[hf.Id] = [id, str(id), 0, "0"]
    assert [till.request(Till.add, id=one) for one in ids] == [101, 101, 102, 102]
    assert till.sent_request(id, Till.add).result() == holdfast.run("till", request=id).request(Till.add) == 101
    assert holdfast.entity(Till, id).request(Till.close, id=7) == "7"
    with pytest.raises(TypeError, match="not of type float"):
        till.request(Till.add, id=1.5)  # type: ignore[call-overload]


def test_a_repeat_gets_its_outcome_for_weeks_and_after_the_end(holdfast: Cluster, till: hf.Entity[Till]) -> None:
    till.request(Till.add, id="once")
    holdfast.advance(20 * DAY)
    assert till.request(Till.add, id="once") == 101
    till.request(Till.close)
    assert (till.request(Till.add, id="once"), till.state(), till.request(Till.add)) == (101, Till(), 1)


def test_a_subclass_inherits_handlers_and_has_its_own_times(holdfast: Cluster, till: hf.Entity[Till]) -> None:
    @hf.entity(idle_timeout=10 * DAY, remember_ids=2 * DAY)
    @dataclass(slots=True)
    class Stall(Till): ...

    holdfast.serve(Stall, queue="market")
    stall = holdfast.entity(Stall, "stall")
    for count in (1, 2):
        stall.request(Stall.add, 0)  # a new outcome deletes the old ones
        assert stall.request(Stall.add, id="again") == count
        holdfast.advance(9 * DAY)
    assert stall.state() == Stall(2)
    holdfast.advance(2 * DAY)
    assert (stall.state(), till.state()) == (Stall(), Till(100))
    with pytest.raises(TypeError, match="cannot be sent to an entity till"):
        till.request(Stall.add)


def test_a_terminated_entity_keeps_its_state_for_a_restart(till: hf.Entity[Till]) -> None:
    till.terminate()
    with pytest.raises(hf.ClientError):
        till.request(Till.add)
    till.restart()
    assert till.request(Till.add) == 101


def test_the_journal_keeps_the_last_requests_with_their_steps(till: hf.Entity[Till]) -> None:
    for nth in range(160):
        till.request(Till.sell, str(nth))
    assert 50 <= sum(intent.name == "book" for row in till.journal() for intent in row.intents) < 160
    assert till.state().lines == [Line(str(nth)) for nth in range(160)]


def test_the_key_of_a_step_follows_from_its_request_in_any_order() -> None:
    def keys(*names: str) -> dict[str, str]:
        with Cluster() as holdfast:
            holdfast.serve(Till, book, unbook)
            return {name: holdfast.entity(Till, "till").request(Till.sell, name, id=name) for name in names}

    first = keys("gym", "tax")
    assert first == keys("tax", "gym") and first["gym"] != first["tax"]


@hf.entity
class Wallet(BaseModel):
    amount: Decimal = Field(Decimal(0), ge=0)
    changes: dict[uuid.UUID, datetime] = {}

    @hf.handler
    async def change(self, cx: hf.Cx, amount: Decimal) -> "Wallet":
        self.amount += amount
        self.changes[cx.uuid()] = cx.now()
        return self.model_copy(update={"amount": abs(self.amount)})


def test_a_model_stores_only_what_its_validators_accept(holdfast: Cluster) -> None:
    async def main() -> None:
        wallet = holdfast.async_client().entity(Wallet, "wallet")
        replies = [await wallet.request(Wallet.change, Decimal("0.10")) for _ in range(8)]
        with pytest.raises(hf.RequestRefused, match=r"STATE_TYPE.*amount is refused"):
            await wallet.request(Wallet.change, Decimal(-1))
        state = await wallet.state()
        assert str(state.amount) == "0.80"
        assert list(state.changes.items()) == [reply.changes.popitem() for reply in replies]

    holdfast.serve(Wallet)
    asyncio.run(main())


def test_a_state_that_would_come_back_changed_is_refused(holdfast: Cluster) -> None:
    @hf.entity
    @dataclass
    class Debts:
        by_user: Any = None

        @hf.handler
        async def lend(self, cx: hf.Cx) -> None:
            self.by_user = {7: 300}  # the key would become a string

    @hf.entity
    @dataclass
    class Visits:
        def __post_init__(self) -> None:
            self.seen: list[int] = []

        @hf.handler
        async def visit(self, cx: hf.Cx) -> None:
            self.seen.append(7)

    holdfast.serve(Debts, Visits)
    with pytest.raises(hf.RequestRefused, match=r"STATE_TYPE.*by_user"):
        holdfast.entity(Debts, "debts").request(Debts.lend)
    with pytest.raises(hf.RequestRefused, match=r"STATE_TYPE.*seen"):
        holdfast.entity(Visits, "visits").request(Visits.visit)


def test_each_change_of_a_state_is_stored_exactly(holdfast: Cluster) -> None:
    @hf.entity
    @dataclass
    class Box:
        content: Any = None

        @hf.handler
        async def swap(self, cx: hf.Cx, content: Any) -> Any:
            earlier, self.content = self.content, content
            return earlier

    holdfast.serve(Box)
    box, earlier = holdfast.entity(Box, "box"), None
    contents: list[Any] = [[], [1], [12], [12, "é,]"], ["é,]", 2**80], [2**80 + 1], 1, 1.0, {"b": 1, "a": 2}, None]
    for content in contents:
        assert repr((box.request(Box.swap, content), box.state().content)) == repr((earlier, content))
        earlier = content


def test_a_replayed_handler_keeps_its_values_and_sends_once(monkeypatch: pytest.MonkeyPatch) -> None:
    @hf.entity
    @dataclass
    class Lottery:
        @hf.handler
        async def draw(self, cx: hf.Cx) -> bool:
            number = cx.random()
            cx.send("till", Till.add, 10)
            cx.end_entity()
            first = await cx.step(echo, number)
            await cx.request("till", Till.add, 1)
            return cx.patched("twice") and first == await cx.step(echo, number) == number

    def scenario(holdfast: Cluster) -> None:
        holdfast.serve(Lottery, Till, echo)
        assert holdfast.entity(Lottery, "lottery").request(Lottery.draw, timeout=DAY)
        holdfast.advance(DAY)
        assert holdfast.entity(Till, "till").state().cents == 11

    change_guesses(monkeypatch, *CHANGES)
    crash_everywhere(scenario)


def test_a_handler_can_neither_fold_nor_receive_nor_read_the_clock(holdfast: Cluster) -> None:
    @hf.entity
    @dataclass
    class Wrong:
        @hf.handler
        async def use(self, cx: hf.Cx, what: str) -> None:
            if what == "fold":
                cx.fold(None)
            if what == "receive":
                await cx.receive(hf.Request[None, None]("other"))
            datetime.now().astimezone()

    holdfast.serve(Wrong)
    for what in ("fold", "receive", "clock"):
        wrong = holdfast.entity(Wrong, what)
        assert code_of(wrong.send_request(Wrong.use, what)) == "HANDLER_BUG"
        assert what in str(wrong.describe().warnings)


def test_a_workflow_cannot_end_an_entity(holdfast: Cluster) -> None:
    @hf.workflow
    async def wrong(cx: hf.Cx) -> None:
        cx.end_entity()

    assert "only for the handlers of an entity" in reason_of(holdfast, wrong)


def test_a_named_key_is_the_same_until_its_step_is_undone(holdfast: Cluster) -> None:
    @hf.workflow
    async def bookings(cx: hf.Cx) -> list[str]:
        with pytest.raises(ValueError, match="key_name is empty"):
            await cx.step(book, "", key_name="")
        start = await cx.mark()
        keys = [
            await cx.step(book, "", key_name=0, undo=unbook),
            await cx.run("book", lambda _, attempt: attempt.idempotency_key, key_name="0"),
            await cx.step(book, "", key_name=1),
        ]
        await cx.undo_to(start)
        return [*keys, await cx.step(book, "", key_name=0)]

    first, inline, other, after_undo = output_of(holdfast, bookings, book, unbook)
    assert first == inline and len({first, other, after_undo}) == 3
