"""Streams: pieces arrive in their order and before the result of their step, and readers end with the run."""

import asyncio
import re
import threading
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from typing import Any

import httpx
import pytest

import holdfast as hf
from holdfast._host.answers import Answer
from holdfast._step import emitter
from holdfast.testing import Cluster, crash_everywhere
from support import PATIENCE_S, Node, output_of, until

NUMBERS = hf.Stream[int]("numbers")
TEXTS = hf.Stream[str]("texts")
LEVEL = hf.View[int | None]("level")
SET = hf.Request[int | None, None]("set")


def pieces_of(run: hf.Run[Any], stream: hf.Stream[Any], **options: Any) -> list[Any]:
    return [piece for batch in run.read(stream, **options) for piece in batch.pieces]


@hf.step
def count(first: int, end: int, attempt: hf.Attempt) -> None:
    for number in range(first, end):
        attempt.emit(NUMBERS, number)


@hf.step
async def count_async(first: int, end: int, attempt: hf.Attempt) -> None:
    for number in range(first, end):
        await attempt.emit_async(NUMBERS, number)


@hf.workflow
async def gauge(cx: hf.Cx) -> None:
    while (request := await cx.receive(SET)).input != -1:
        cx.publish(LEVEL, request.input)
        cx.emit(NUMBERS, request.input or 0)
        request.reply(None)
    request.reply(None)


@pytest.mark.quick
def test_the_pieces_of_steps_closures_and_the_function_keep_their_order(holdfast: Cluster) -> None:
    def closure(attempt: hf.Attempt) -> None:
        attempt.emit(TEXTS, "other")
        attempt.emit(NUMBERS, 7)

    @hf.workflow
    async def counting(cx: hf.Cx) -> None:
        cx.emit(NUMBERS, 0)
        await cx.step(count, 1, 4)
        await cx.step(count_async, 4, 7)
        await cx.run("closure", closure)
        cx.emit(NUMBERS, 8)

    output_of(holdfast, counting, count, count_async)
    run = holdfast.run("run")
    batches = list(run.read(NUMBERS))
    assert [piece for batch in batches for piece in batch.pieces] == list(range(9))
    assert list(dict.fromkeys(batch.step for batch in batches)) == [None, "count", "count_async", "closure"]
    assert len({batch.entry for batch in batches}) == 4
    assert not any(batch.is_retry or batch.is_truncated for batch in batches)
    assert batches[0].at.date() == date(2026, 1, 1)
    assert list(run.read(NUMBERS, after=batches[0].position)) == batches[1:]
    assert [(stream.name, stream.batches) for stream in run.streams()] == [("numbers", len(batches)), ("texts", 1)]


@pytest.mark.parametrize("step", [count, count_async])
def test_10_000_pieces_need_few_batches(holdfast: Cluster, step: hf.Step[hf.Inputs[int, int], None]) -> None:
    @hf.workflow
    async def counting(cx: hf.Cx) -> None:
        await cx.step(step, 0, 10_000)

    output_of(holdfast, counting, step)
    assert pieces_of(holdfast.run("run"), NUMBERS) == list(range(10_000))
    assert holdfast.run("run").streams()[0].batches < 100


def test_the_pieces_of_a_failed_attempt_are_stored_and_the_next_attempt_is_marked(holdfast: Cluster) -> None:
    @hf.step
    def stumble(attempt: hf.Attempt) -> None:
        for number in range(100):
            attempt.emit(NUMBERS, 100 * attempt.number + number)
        raise hf.TryAgain if attempt.number == 1 else hf.Fail("ENOUGH")

    @hf.workflow
    async def stumbling(cx: hf.Cx) -> None:
        await cx.step(stumble)

    holdfast.serve(stumbling, stumble)
    batches = list(holdfast.start(stumbling, "run").read(NUMBERS))
    assert [piece for batch in batches for piece in batch.pieces] == list(range(100, 300))
    assert [batch.pieces[0] for batch in batches if batch.is_retry] == [200]


def test_a_reader_that_follows_the_marks_sees_each_piece_once_wherever_the_worker_dies() -> None:
    @hf.workflow
    async def counting(cx: hf.Cx) -> None:
        cx.emit(NUMBERS, 0)
        await cx.step(count, 1, 2)
        cx.emit(NUMBERS, 2)

    def scenario(holdfast: Cluster) -> None:
        holdfast.serve(counting, count)
        kept: list[hf.StreamBatch[int]] = []
        for batch in holdfast.start(counting, "run").read(NUMBERS):
            kept = [earlier for earlier in kept if not (batch.is_retry and earlier.entry == batch.entry)] + [batch]
        assert [piece for batch in kept for piece in batch.pieces] == [0, 1, 2]

    crash_everywhere(scenario)


@dataclass
class Day:
    on: date
    hours: tuple[int, int]


def test_pieces_arrive_as_they_were_when_they_were_emitted(holdfast: Cluster) -> None:
    days = hf.Stream[Day]("days")

    @hf.step
    def plan(attempt: hf.Attempt) -> None:
        day = Day(date(2027, 1, 1), (9, 17))
        for day.hours in ((9, 17), (8, 12), (1, 2)):
            attempt.emit(days, day)

    @hf.workflow
    async def planning(cx: hf.Cx) -> None:
        await cx.step(plan)

    output_of(holdfast, planning, plan)
    expected = [Day(date(2027, 1, 1), hours) for hours in ((9, 17), (8, 12), (1, 2))]
    assert pieces_of(holdfast.run("run"), days) == expected
    with pytest.raises(hf.BadValue, match="is an object"):
        pieces_of(holdfast.run("run"), hf.Stream[int]("days"))


def test_a_piece_that_cannot_be_stored_fails_its_step_and_is_left_out_by_a_function(holdfast: Cluster) -> None:
    @hf.step
    def spoil(how: str, attempt: hf.Attempt) -> None:
        if how == "names":
            for nth in range(65):
                attempt.emit(hf.Stream[int](f"stream-{nth}"), nth)
        else:
            attempt.emit(TEXTS, "x" * 256 * 1024 if how == "size" else 7)  # type: ignore[misc]

    @hf.workflow
    async def spoiling(cx: hf.Cx) -> list[str]:
        cx.emit(TEXTS, 7)  # type: ignore[misc]
        return [str(outcome) for outcome in await cx.map_settled(spoil, ["type", "size", "names"], max_in_flight=1)]

    of_type, of_size, of_names = output_of(holdfast, spoiling, spoil)
    assert "[NOT_EMITTED] spoil: item 0: a piece of stream texts" in of_type
    assert "[NOT_EMITTED]" in of_size
    assert "maximum of 64" in of_names
    [warning] = holdfast.run("run").describe().warnings
    assert "texts" in warning.left_out


class SlowHost:
    """Stands for the host, and answers only when the test does."""

    def __init__(self) -> None:
        self.questions: list[tuple[list[str], Answer]] = []
        self.emitter = emitter.Emitter(self.ask)

    def ask(self, call: Any) -> Answer:
        self.questions.append((call["emit"]["pieces"], answer := Answer(0)))
        return answer

    def answer(self) -> None:
        self.questions[-1][1].set_result(None)


def test_pieces_gather_while_a_question_is_open_and_a_step_waits_once_1_mib_is_unsent() -> None:
    host, ended = SlowHost(), threading.Event()
    assert all(host.emitter.add("texts", "1", 1024) is None for _ in range(1023))
    room = host.emitter.add("texts", "1", 1024)
    host.emitter.close(ended.set)
    assert room
    assert (len(host.questions), room.done()) == (1, False)
    host.answer()
    assert (room.done(), ended.is_set()) == (True, False)
    host.answer()
    assert ([len(pieces) for pieces, _ in host.questions], ended.is_set()) == ([1, 1023], True)


@pytest.mark.parametrize("is_stopped", [True, False])
def test_a_stop_or_a_refusal_reaches_a_step_that_waits_and_one_that_emits_later(is_stopped: bool) -> None:
    host, expected = SlowHost(), hf.Stopped if is_stopped else hf.Fail
    room = host.emitter.add("texts", "1", 1024 * 1024)
    if is_stopped:
        host.emitter.stop()
    else:
        host.questions[0][1].set_exception(hf.Fail("NO"))
    assert room
    assert isinstance(room.exception(0), expected)
    with pytest.raises(expected):
        host.emitter.add("texts", "1", 1)


def test_a_reader_learns_that_the_beginning_is_deleted_or_that_its_position_is_gone(holdfast: Cluster) -> None:
    @hf.workflow
    async def flooding(cx: hf.Cx) -> None:
        cx.emit(TEXTS, "first")
        await cx.sleep(1)
        await cx.run("flood", flood)

    def flood(attempt: hf.Attempt) -> None:
        for _ in range(70):
            attempt.emit(TEXTS, "x" * 250 * 1024)

    holdfast.serve(flooding)
    run = holdfast.start(flooding, "run")
    first = next(run.read(TEXTS))
    run.result()
    with pytest.raises(hf.PositionGone, match="HF2012"):
        next(run.read(TEXTS, after=first.position))
    marks = [batch.is_truncated for batch in run.read(TEXTS)]
    assert (first.is_truncated, marks[0], any(marks[1:]), run.streams()[0].truncated) == (False, True, False, True)


@pytest.mark.parametrize("end", ["cancel", "terminate"])
def test_a_reader_starts_at_the_position_of_a_request_and_ends_with_its_run(holdfast: Cluster, end: str) -> None:
    holdfast.serve(gauge)
    run = holdfast.entity(gauge, "run")
    run.request(SET, 1)
    run.request(SET, 2, id="second")
    position = run.sent_request("second").stream_position()
    assert pieces_of(run, NUMBERS, follow=False) == [1, 2]
    assert pieces_of(run, TEXTS, follow=False) == []
    reader = run.read(NUMBERS, after=position)
    assert next(reader).pieces == [2]
    sent = run.send_request(SET, 3)
    assert next(reader).pieces == [3]
    assert pieces_of(run, NUMBERS, after=sent.stream_position(), follow=False) == [3]
    getattr(run, end)()
    assert list(reader) == []


def test_a_watcher_gets_each_new_value_of_a_view_until_the_run_ends(holdfast: Cluster) -> None:
    holdfast.serve(gauge)
    run = holdfast.start(gauge, "run")
    levels = run.watch(LEVEL)
    for level in (1, None, 2):
        run.send_request(SET, level)
        assert next(levels) == level
    run.send_request(SET, 2)
    run.send_request(SET, -1)
    assert (list(levels), list(run.watch(LEVEL)), list(run.watch(hf.View[int]("other")))) == ([], [2], [])


def test_async_readers_that_break_or_are_cancelled_leave_no_call_open(node: Node) -> None:
    async def program() -> None:
        async with hf.AsyncClient(node.address, timeout=30) as client, hf.Worker(gauge, queue="q", client=client):
            run = client.entity(gauge, "run")
            await run.request(SET, 1)
            seen = asyncio.Queue[object]()

            async def read() -> None:
                async for batch in run.read(NUMBERS):
                    seen.put_nowait(batch.pieces[0])

            async def watch() -> None:
                async for level in run.watch(LEVEL):
                    seen.put_nowait(level)

            readers = asyncio.gather(read(), watch())
            assert [await seen.get(), await seen.get()] == [1, 1]
            await run.request(SET, 2)
            assert [await seen.get(), await seen.get()] == [2, 2]
            async for _ in run.read(NUMBERS):
                break
            readers.cancel()
            await asyncio.wait([readers])
            assert isinstance(readers.exception(), asyncio.CancelledError)
            pipe = client._connection._open_pipe()
            until(lambda: pipe and not pipe._calls)

    asyncio.run(program())


class Inverted:
    def encode(self, payload: bytes) -> bytes:
        return bytes(255 - byte for byte in payload)

    decode = encode


def test_a_codec_hides_inputs_replies_and_pieces(node: Node) -> None:
    ask = hf.Request[str, str]("ask")

    @hf.step
    def whisper(text: str, attempt: hf.Attempt) -> str:
        attempt.emit(TEXTS, text)
        return text

    @hf.workflow
    async def whispering(cx: hf.Cx) -> None:
        request = await cx.receive(ask)
        cx.emit(TEXTS, request.reply(await cx.step(whisper, request.input)))

    with hf.Client(node.address, codec=Inverted()) as client, hf.Worker(whispering, whisper, queue="q", client=client):
        run = client.entity(whispering, "run")
        assert [run.request(ask, "secret", id="a") for _ in range(2)] == ["secret"] * 2
        assert pieces_of(run, TEXTS) == ["secret"] * 2
        assert run.sent_request("a").describe().reply == "secret"
    for path in ("streams/texts", "replies/a", "journal?payloads=true"):
        assert "secret" not in httpx.get(f"http://{node.address}/api/v1/runs/run/{path}").raise_for_status().text


def test_a_starter_sends_requests_and_gets_a_token_for_one_stream(node: Node) -> None:
    def create_key(role: str, **variables: str) -> str:
        return str(re.findall(r"hf_\w+", node.command("key", "create", role, "--role", role, **variables).stdout)[0])

    admin = hf.Client(node.address, api_key=(key := create_key("admin")))
    starter = hf.Client(node.address, api_key=create_key("starter", HOLDFAST_KEY=key))
    with admin, starter, hf.Worker(gauge, queue="q", client=admin):
        run = starter.entity(gauge, "run")
        run.request(SET, 7)
        assert pieces_of(run, NUMBERS, follow=False) == [7]
        token = run.stream_token(NUMBERS, valid_for=timedelta(minutes=10))
    assert timedelta(minutes=5) < token.expires - datetime.now(UTC) < timedelta(minutes=15)
    streams, query = f"http://{node.address}/api/v1/runs/run/streams", {"token": token.token}
    assert httpx.get(f"{streams}/numbers", params=query).json()[0]["pieces"] == [7]
    assert httpx.get(f"{streams}/texts", params=query).is_client_error


def test_a_reader_sees_one_mark_and_then_the_whole_text_if_the_worker_is_killed_in_mid_stream(node: Node) -> None:
    program = node.write("""
        @hf.step
        async def count(attempt: hf.Attempt) -> None:
            for number in range(50):
                await attempt.emit_async(hf.Stream[int]("numbers"), number)
                await asyncio.sleep(600 if number == 19 and attempt.number == 1 else 0.001)

        @hf.workflow
        async def counting(cx: hf.Cx) -> None:
            await cx.step(count)

        hf.serve(counting, count, queue="q")
    """)
    worker = node.serve(program)
    run = node.run("counting", "run")
    attempts: list[list[int]] = [[]]
    for batch in run.read(NUMBERS):
        if batch.is_retry:
            attempts.append([])
        attempts[-1] += batch.pieces
        if attempts == [list(range(20))]:
            worker.kill()
            node.serve(program)
    assert (attempts, run.result(PATIENCE_S)) == ([list(range(20)), list(range(50))], None)
