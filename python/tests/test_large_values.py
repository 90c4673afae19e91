"""Large values take shortcuts, which must not change what a function gets or what is refused."""

import gc
import threading
import time
import weakref
from dataclasses import dataclass
from typing import Any, Self

import pytest

import holdfast as hf
from holdfast import BadValue
from holdfast._values import converter_for, decode, dumps
from holdfast.testing import Cluster
from support import output_of, reason_of

MANY = 100


@pytest.mark.parametrize(
    ("hint", "usual", "unusual"),
    [
        (int, 1, 2.0),
        (float, 1.5, 2),
        (list[float], [1.5], [2]),
        (tuple[int, ...], [1], []),
        (dict[str, float], {"a": 1.5}, {"a": 2}),
        (dict[int, int], {}, {"1": 2}),
        (dict[str, Any], {"a": 1}, {"a": 1, "$unset": ["b"]}),
        (Any, {"a": 1}, {"a": {"$zones": {}}}),
    ],
)
def test_an_item_is_read_in_a_long_list_as_it_is_alone(hint: Any, usual: object, unusual: object) -> None:
    alone = [decode(dumps(item), converter_for(hint)) for item in (usual, unusual)]
    read = decode(dumps([usual] * MANY + [unusual]), converter_for(list[hint]))
    assert repr(read[-2:]) == repr(alone)


@pytest.mark.parametrize("wrong", [{"n": True}, {"n": "1"}, {"n": None}, [1], "n"])
def test_a_wrong_item_of_a_long_list_is_named(wrong: object) -> None:
    with pytest.raises(BadValue, match=rf"\[{MANY}\]"):
        decode(dumps([{"n": 1}] * MANY + [wrong]), converter_for(list[dict[str, int]]))


@dataclass
class Slow:
    """Reading it computes for about this many seconds."""

    seconds: float

    def to_json(self) -> float:
        return self.seconds

    @classmethod
    def from_json(cls, seconds: float) -> Self:
        for _ in range(int(seconds * 10_000_000)):
            pass
        return cls(seconds)


def reading(seconds: list[float]) -> tuple[hf.Workflow[None, int], hf.Step[None, list[float]]]:
    @hf.step(name="produce")
    def produce() -> list[float]:
        return seconds

    @hf.workflow
    async def read(cx: hf.Cx) -> int:
        return len(await cx.step(hf.Step[None, list[Slow]]("produce")))

    return read, produce


def test_the_time_to_read_many_items_does_not_count_as_blocking(holdfast: Cluster) -> None:
    holdfast.serve(*reading([0.002] * 700), blocked_after=0.2)
    assert holdfast.start(hf.Workflow[None, int]("read"), "run").result() == 700


def test_the_time_to_read_one_item_counts_as_blocking(holdfast: Cluster) -> None:
    holdfast.serve(*reading([1e6]), blocked_after=0.2)
    with pytest.raises(hf.ClientError, match=r"it has blocked for 0.2 s at .*test_large_values.py"):
        holdfast.start(hf.Workflow[None, int]("read"), "run").result()


def test_a_class_that_reads_the_clock_is_found_in_a_large_value(holdfast: Cluster) -> None:
    @dataclass
    class Stamped:
        text: str

        def __post_init__(self) -> None:
            time.time()

    @hf.step
    def produce() -> list[Stamped]:
        return [Stamped("x" * 100)] * 1000

    @hf.workflow
    async def read(cx: hf.Cx) -> None:
        await cx.step(produce)

    assert "it uses the clock" in reason_of(holdfast, read, produce)


def test_frames_that_exceed_the_pipe_arrive_whole(holdfast: Cluster) -> None:
    @hf.step
    def produce(size: int) -> str:
        return "x" * size

    @hf.workflow
    async def measure(cx: hf.Cx) -> list[int]:
        return [len(await cx.step(produce, size)) for size in (300_000, 1, 70_000)]

    assert output_of(holdfast, measure, produce) == [300_000, 1, 70_000]


@pytest.mark.parametrize("kind", ["def", "async def"])
def test_the_input_of_a_step_is_freed_without_the_garbage_collector(holdfast: Cluster, kind: str) -> None:
    @dataclass
    class Document:
        text: str

    freed = threading.Event()

    def read(document: Document) -> None:
        weakref.finalize(document, freed.set)

    async def read_async(document: Document) -> None:
        read(document)

    step = hf.step(read if kind == "def" else read_async)

    @hf.workflow
    async def process(cx: hf.Cx) -> None:
        await cx.step(step, Document("large"))

    gc.disable()
    try:
        output_of(holdfast, process, step)
        assert freed.wait(10)
    finally:
        gc.enable()
