"""Requests: each outcome reaches its caller as what it is, and each request is handled once."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Any

import pydantic
import pytest

import holdfast as hf
from holdfast.testing import Cluster, crash_everywhere
from support import PATIENCE_S, Node, echo, here, reason_of, until

ADD = hf.Request[int, int]("add")
DO = hf.Request[str, str]("do")
STOP = hf.Request[None, None]("stop")


@hf.workflow
async def counter(cx: hf.Cx, folds_after: int = 100) -> int:
    total = cx.folded(int) or 0
    for _ in range(folds_after):
        try:
            request = await cx.receive(ADD, DO, STOP, timeout=timedelta(days=1))
        except TimeoutError:
            return total
        if add := request.of(ADD):
            total = add.reply(total + add.input)
        elif stop := request.of(STOP):
            stop.reply(None)
            return total
        elif request.input == "refuse":
            request.refuse("NO", "as requested")
        elif request.input == "return":
            return total
        elif request.input == "fold":
            break
        else:
            await cx.sleep(3600 if request.input == "sleep long" else 10)
            request.reply(request.id)
    cx.fold(total)


@pytest.fixture
def run(holdfast: Cluster) -> hf.Run[int]:
    holdfast.serve(counter)
    return holdfast.start(counter, "counter")


@pytest.fixture
def busy(holdfast: Cluster, run: hf.Run[int]) -> hf.SentRequest[str]:
    """A request that the counter is working on."""
    sent = run.send_request(DO, "sleep", id="busy")
    holdfast.advance()
    return sent


@pytest.mark.quick
def test_a_caller_gets_the_reply_or_the_refusal(run: hf.Run[int]) -> None:
    assert [run.request(ADD, 2), run.request(ADD, 3), run.request(DO, "sleep", id="mine")] == [2, 5, "mine"]
    with pytest.raises(hf.RequestRefused) as refused:
        run.request(DO, "refuse", id="bad")
    error = refused.value
    assert (error.code, error.message, error.id, error.run_id) == ("NO", "as requested", "bad", "counter")
    assert run.request(STOP) is None
    assert run.result() == 5


def test_a_repeat_gets_the_first_reply_after_a_fold_the_end_and_a_new_generation(holdfast: Cluster) -> None:
    holdfast.serve(counter)
    entity = holdfast.entity(counter, "counter", 1)  # it folds in the commit of each reply
    assert [entity.request(ADD, 1, id=id) for id in "aba"] == [1, 2, 1]
    entity.request(STOP)
    assert (entity.result(), entity.request(ADD, 1, id="b"), entity.describe().generation) == (2, 2, 1)
    assert (entity.request(ADD, 7, id="c"), entity.describe().generation) == (7, 2)
    assert [entity.request(ADD, 1, id="a"), entity.sent_request("b", ADD).result(), entity.request(ADD, 0)] == [1, 2, 7]


def test_an_id_with_another_name_or_input_is_refused(run: hf.Run[int]) -> None:
    run.request(ADD, 1, id="a")
    with pytest.raises(hf.RequestIdReused, match="HF2007"):
        run.request(ADD, 2, id="a")
    with pytest.raises(hf.RequestIdReused):
        run.send_request(STOP, id="a")
    assert run.request(ADD, 0) == 1


def test_a_request_that_outlasts_its_timeout_is_pending_and_is_handled_later(
    holdfast: Cluster, run: hf.Run[int]
) -> None:
    holdfast.advance()
    run.pause()
    with pytest.raises(hf.RequestPending, match="paused") as pending:
        run.request(ADD, 4, timeout=0.1)
    assert isinstance(pending.value, TimeoutError)
    assert "paused" in pending.value.explanation
    run.send_request(ADD, 1)
    run.send_request(ADD, 1)
    assert [(one.name, one.queued, one.received) for one in run.describe().open_requests] == [("add", 2, 1)]
    run.resume()
    assert run.sent_request(pending.value.id, ADD).result() == 4
    assert run.sent_request(pending.value.id).describe().state == "replied"


def test_only_a_queued_request_can_be_withdrawn(run: hf.Run[int], busy: hf.SentRequest[str]) -> None:
    queued = run.send_request(ADD, 5)
    assert (queued.withdraw(), queued.withdraw(), busy.withdraw()) == (True, True, False)
    assert run.sent_request("on-its-way").withdraw()
    for id in (queued.id, "on-its-way"):
        with pytest.raises(hf.RequestWithdrawn):
            run.request(ADD, 5, id=id)
    assert (busy.result(), run.request(ADD, 0)) == ("busy", 0)


def test_the_end_of_a_run_tells_callers_whether_it_had_received_their_requests(
    run: hf.Run[int], busy: hf.SentRequest[str]
) -> None:
    queued = run.send_request(ADD, 1)
    run.cancel()
    with pytest.raises(hf.RequestUnanswered) as unanswered:
        busy.result()
    with pytest.raises(hf.RequestNotReceived) as not_received:
        queued.result()
    assert unanswered.value.run_status is not_received.value.run_status is hf.Status.CANCELLED
    with pytest.raises(hf.RequestNotReceived):
        run.request(ADD, 1)


@pytest.mark.parametrize(("end", "status"), [("return", hf.Status.COMPLETED), ("fold", None)])
def test_a_function_that_ends_without_a_reply_leaves_a_warning(
    run: hf.Run[int], end: str, status: hf.Status | None
) -> None:
    with pytest.raises(hf.RequestUnanswered) as unanswered:
        run.request(DO, end)
    assert unanswered.value.run_status == status
    assert len(run.describe().warnings) == 1


def test_a_full_run_an_unknown_run_and_a_large_input_are_refused(run: hf.Run[int], holdfast: Cluster) -> None:
    run.pause()
    for _ in range(16):
        run.send_request(DO, "x" * (256 * 1024 - 2))
    with pytest.raises(hf.TooManyRequests, match="HF2003"):
        run.request(ADD, 1)
    with pytest.raises(hf.ClientError, match="HF3001"):
        run.request(DO, "x" * 256 * 1024)
    for call in (lambda: holdfast.run("other").request(ADD, 1), run.sent_request("unknown").result):
        with pytest.raises(hf.ClientError) as missing:
            call()
        assert missing.value.kind == hf.ErrorKind.NOT_FOUND


def test_a_request_that_meets_the_end_of_an_entity_goes_to_its_next_generation(holdfast: Cluster) -> None:
    holdfast.serve(counter)
    entity = holdfast.entity(counter, "counter")
    entity.send_request(DO, "sleep")
    entity.send_request(STOP)
    sent = entity.send_request(ADD, 2)
    assert (sent.result(), entity.request(ADD, 3), entity.describe().generation) == (2, 5, 2)
    entity.send_request(DO, "sleep")
    entity.send_request(STOP)
    assert (entity.request(ADD, 1), entity.describe().generation) == (1, 3)


def test_an_entity_has_the_options_of_a_start(holdfast: Cluster) -> None:
    holdfast.serve(counter)
    entity = holdfast.entity(counter, "counter", 7, if_ended="return_result", attributes={"shop": "east"})
    entity.request(STOP)
    assert (entity.describe().attributes, entity.describe().input) == ({"shop": "east"}, 7)
    with pytest.raises(hf.RequestNotReceived):
        entity.request(ADD, 1)


def test_a_counter_replies_1_to_n_wherever_its_worker_dies() -> None:
    def scenario(holdfast: Cluster) -> None:
        holdfast.serve(counter)
        entity = holdfast.entity(counter, "counter", 2)
        queued = [entity.send_request(ADD, 1) for _ in range(3)]
        assert [*(sent.result() for sent in queued), entity.request(ADD, 1)] == [1, 2, 3, 4]

    assert crash_everywhere(scenario) >= 8


def test_an_input_of_another_type_is_refused_and_the_function_gets_the_next_request(run: hf.Run[int]) -> None:
    with pytest.raises(hf.BadValue, match="the input of request add"):
        run.request(ADD, "one")  # type: ignore[misc]
    with pytest.raises(hf.RequestRefused, match="is a string") as refused:
        run.request(hf.Request[str, int]("add"), "one")
    assert (refused.value.code, run.request(ADD, 1)) == ("INPUT_TYPE", 1)
    with pytest.raises(hf.BadValue):
        run.request(hf.Request[int, str]("add"), 1)


class Order(pydantic.BaseModel):
    price: Decimal
    at: datetime


@dataclass
class Quote:
    order: Order
    tags: frozenset[str]


def test_inputs_and_replies_arrive_as_they_were_sent(holdfast: Cluster) -> None:
    ask = hf.Request[Order, Quote]("quote")

    @hf.workflow
    async def quoting(cx: hf.Cx) -> Quote:
        request = await cx.receive(ask)
        return request.reply(Quote(request.input, frozenset({request.name})))

    holdfast.serve(quoting)
    order = Order(price=Decimal("19.90"), at=datetime(2027, 1, 1, tzinfo=UTC))
    quote = holdfast.entity(quoting, "run").request(ask, order)
    assert (quote, str(quote.order.price)) == (Quote(order, frozenset({"quote"})), "19.90")


def test_a_large_reply_and_one_of_another_type_become_refusals_and_a_second_one_is_a_bug(holdfast: Cluster) -> None:
    @hf.workflow
    async def careless(cx: hf.Cx) -> None:
        (await cx.receive(DO)).reply("x" * 256 * 1024)
        (await cx.receive(ADD)).reply("one")  # type: ignore[arg-type]
        request = await cx.receive(ADD)
        request.reply(1)
        await cx.sleep(1)
        request.refuse("LATE")  # here

    holdfast.serve(careless)
    entity = holdfast.entity(careless, "run")
    with pytest.raises(hf.RequestRefused, match="REPLY_TOO_LARGE"):
        entity.request(DO, "")
    with pytest.raises(hf.RequestRefused, match="REPLY_TYPE"):
        entity.request(ADD, 1)
    assert len(entity.describe().warnings) == 2
    assert entity.request(ADD, 1, id="a") == 1
    with pytest.raises(hf.ClientError, match="request add with the ID a has its reply or refusal already") as held:
        entity.result()
    assert here(careless) in held.value.message


def test_a_function_without_an_output_may_end_by_returning_its_reply(holdfast: Cluster) -> None:
    @hf.workflow
    async def once(cx: hf.Cx) -> None:
        request = await cx.receive(DO)
        reply = request.reply(request.input)
        return reply if reply == "same" else "other"  # type: ignore[return-value]

    holdfast.serve(once)
    entity = holdfast.entity(once, "run")
    assert (entity.request(DO, "same"), entity.result()) == ("same", None)
    entity.send_request(DO, "different")
    with pytest.raises(hf.BadValue, match="not of type NoneType"):
        entity.result()
    assert holdfast.run("run").result() == "other"


def test_the_idempotency_key_of_a_handle_is_the_id_of_its_request(holdfast: Cluster, run: hf.Run[int]) -> None:
    assert [holdfast.run(run.id, request="click").request(ADD, 1) for _ in range(2)] == [1, 1]


def test_the_caller_of_an_entity_with_a_bug_learns_of_it(holdfast: Cluster) -> None:
    @hf.workflow
    async def dividing(cx: hf.Cx) -> None:
        request = await cx.receive(ADD)
        request.reply(1 // request.input)

    holdfast.serve(dividing)
    sent = holdfast.entity(dividing, "run").send_request(ADD, 0)
    holdfast.advance(timedelta(hours=1))
    with pytest.raises(hf.RequestPending, match="ZeroDivisionError"):
        sent.result(timeout=0)


@pytest.mark.parametrize(
    ("kinds", "advice"),
    [
        (["add"], "cx.receive needs objects of the class Request"),
        ([hf.Request[int, int](f"r{nth}") for nth in range(17)], "at most 16"),
        ([ADD, hf.Request[str, str]("add")], "two requests with the name add"),
    ],
)
def test_a_wrong_receive_says_what_it_needs(holdfast: Cluster, kinds: list[Any], advice: str) -> None:
    @hf.workflow
    async def wrong(cx: hf.Cx) -> None:
        await cx.receive(*kinds)

    assert advice in reason_of(holdfast, wrong)


async def by_cancel(cx: hf.Cx) -> None:
    task = asyncio.create_task(cx.receive(ADD))
    await asyncio.sleep(0)
    task.cancel()


async def by_race(cx: hf.Cx) -> None:
    await cx.race(cx.receive(ADD), asyncio.sleep(0))


async def by_task_group(cx: hf.Cx) -> None:
    try:
        async with asyncio.TaskGroup() as group:
            group.create_task(cx.receive(ADD))
            await asyncio.sleep(0)
            raise hf.Fail("ENOUGH")
    except* hf.Fail:
        pass


async def by_fold(cx: hf.Cx) -> None:
    if cx.folded(bool) is None:
        waiting = asyncio.create_task(cx.receive(ADD))
        await asyncio.sleep(0)
        cx.fold(not waiting.done())


@pytest.mark.quick
@pytest.mark.parametrize("give_up", [by_cancel, by_race, by_task_group, by_fold])
def test_a_request_that_the_function_has_not_seen_keeps_its_place_in_the_queue(holdfast: Cluster, give_up: Any) -> None:
    @hf.workflow
    async def fickle(cx: hf.Cx) -> None:
        await cx.sleep(1)
        await give_up(cx)
        for place in range(2):
            (await cx.receive(ADD)).reply(place)

    holdfast.serve(fickle)
    entity = holdfast.entity(fickle, "run")
    assert [sent.result() for sent in [entity.send_request(ADD, 0) for _ in range(2)]] == [0, 1]
    assert (entity.result(), entity.describe().warnings) == (None, [])


def test_a_request_for_which_only_a_task_waits_at_the_end_was_not_received(holdfast: Cluster) -> None:
    @hf.workflow
    async def leaving(cx: hf.Cx) -> bool:
        await cx.sleep(1)
        waiting = asyncio.create_task(cx.receive(ADD))
        await asyncio.sleep(0)
        return waiting.done()

    holdfast.serve(leaving)
    with pytest.raises(hf.RequestNotReceived):
        holdfast.start(leaving, "run").request(ADD, 1)


@pytest.mark.quick
def test_receives_work_with_the_timeouts_and_tasks_of_asyncio(holdfast: Cluster) -> None:
    async def handle(cx: hf.Cx, request: hf.Received[int, int]) -> None:
        await cx.sleep(request.input)
        request.reply(await cx.step(echo, cx.now().minute))

    @hf.workflow
    async def concurrent(cx: hf.Cx) -> None:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(cx.receive(DO), 60)
        with pytest.raises(hf.WaitTimedOut, match="wait for do or stop"):
            await cx.receive(DO, STOP, timeout=0)
        never, first = asyncio.create_task(cx.receive(DO)), asyncio.create_task(cx.receive(ADD))
        await asyncio.wait([never, first], return_when=asyncio.FIRST_COMPLETED)
        never.cancel()
        async with asyncio.TaskGroup() as group:
            group.create_task(handle(cx, first.result()))
            group.create_task(handle(cx, await asyncio.wait_for(cx.receive(ADD), 60)))

    holdfast.serve(concurrent, echo)
    entity = holdfast.entity(concurrent, "run")
    slow, quick = entity.send_request(ADD, 600), entity.send_request(ADD, 120)
    assert (slow.result(timeout=None), quick.result(), entity.result()) == (11, 3, None)


def test_a_step_sends_requests_to_other_runs_but_not_to_its_own(holdfast: Cluster, run: hf.Run[int]) -> None:
    @hf.step(retry=hf.Retry.never())
    async def ask(run_id: str, what: str) -> str:
        return await hf.AsyncClient().run(run_id).request(DO, what)

    @hf.workflow
    async def asking(cx: hf.Cx) -> list[str]:
        outcomes = await cx.map_settled(ask, [("counter", "refuse"), (cx.run_id, "")])
        return [str(outcome) for outcome in outcomes]

    holdfast.serve(asking, ask, queue="asking")
    refused, own = holdfast.start(asking, "asking").result()
    assert refused.startswith("[NO] ")
    assert "own run" in own


def test_steady_async_callers_get_1_to_n_over_folds_and_cancelled_ones_leave_no_call_open(node: Node) -> None:
    async def program() -> None:
        async with hf.AsyncClient(node.address) as client, hf.Worker(counter, queue="q", client=client):
            entity = client.entity(counter, "counter", 10)

            async def call() -> list[int]:
                return [await entity.request(ADD, 1) for _ in range(3)]

            replies = await asyncio.gather(*(call() for _ in range(32)))
            assert sorted(reply for own in replies for reply in own) == list(range(1, 97))
            assert all(own == sorted(own) for own in replies)
            sent = await entity.send_request(DO, "sleep long")
            with pytest.raises(hf.RequestPending):
                await sent.result(timeout=0.05)
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(entity.request(ADD, 1, id="cancelled"), 0.05)
            assert await entity.sent_request("cancelled").withdraw()
            pipe = client._connection._open_pipe()
            until(lambda: pipe and not pipe._calls)

    asyncio.run(program())


def test_a_thread_that_waits_for_a_reply_learns_that_the_run_was_terminated(node: Node) -> None:
    with hf.Worker(counter, queue="q", client=node.client), ThreadPoolExecutor() as threads:
        run = node.client.start(counter, "counter")
        reply = threads.submit(run.request, DO, "sleep long", timeout=PATIENCE_S)
        until(lambda: any(one.received for one in run.describe().open_requests))
        run.terminate()
        assert isinstance(error := reply.exception(), hf.RequestUnanswered)
        assert error.run_status is hf.Status.TERMINATED
