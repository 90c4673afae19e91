"""`Client.execute` starts a run and waits for its output."""

import asyncio
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

import pytest

import holdfast as hf
from holdfast._host.pipe import Pipe
from holdfast.testing import Cluster
from support import Node, free_ports, running_node, until

GO = hf.Signal[int]("go")


@dataclass
class Total:
    cents: int


@hf.workflow
async def total(cx: hf.Cx, cents: int) -> Total:
    if cents < 0:
        raise hf.Fail("NEGATIVE", "no refunds")
    return Total(cents or await cx.wait(GO))


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with running_node(tmp_path_factory.mktemp("node")) as node, hf.Worker(total, queue="q", client=node.client):
        yield node


def test_one_call_starts_the_run_and_returns_its_typed_output(served: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    names: list[str] = []
    original = Pipe.call

    def call(pipe: Pipe, fields: Any) -> object:
        names.extend(fields["client"]["call"] if "client" in fields else [])
        return original(pipe, fields)

    monkeypatch.setattr(Pipe, "call", call)
    assert served.client.execute(total, "once", 2**70) == Total(2**70)
    assert names == ["execute"]


def test_it_has_the_options_and_the_errors_of_a_start_and_a_result(served: Node) -> None:
    client = served.client
    assert client.execute(total, "again", 1) == client.execute(total, "again", 1)
    with pytest.raises(hf.ClientError) as conflict:
        client.execute(total, "again", 2)
    assert conflict.value.kind is hf.ErrorKind.ID_CONFLICT
    assert client.execute(total, "again", 0, if_ended="new_generation", signal=(GO, 3)) == Total(3)
    with pytest.raises(hf.RunFailed, match="no refunds"):
        client.execute(total, "failing", -1)


def test_the_run_continues_if_its_caller_is_cancelled(served: Node) -> None:
    async def main() -> None:
        async with hf.AsyncClient(served.address) as client:
            waiting = asyncio.create_task(client.execute(total, "left", 0))
            await asyncio.to_thread(until, lambda: any(run.id == "left" for run in served.client.runs()))
            waiting.cancel()
            await client.run("left").signal(GO, 4)
            assert await client.execute(total, "left", 0) == Total(4)
            assert waiting.cancelled()

    asyncio.run(main())


def test_the_timeout_of_the_client_applies_to_the_start() -> None:
    with hf.Client(f"127.0.0.1:{free_ports()}", timeout=0.1) as client, pytest.raises(hf.ClientError) as error:
        client.execute(total, "nowhere", 1)
    assert "within 0.1 s" in error.value.message


def test_a_test_cluster_skips_time_and_reports_a_run_that_is_held(holdfast: Cluster) -> None:
    @hf.workflow
    async def divide(cx: hf.Cx, divisor: int) -> int:
        await cx.sleep(timedelta(days=30))
        return 6 // divisor

    holdfast.serve(divide)
    assert holdfast.execute(divide, "right", 2) == 3
    with pytest.raises(hf.ClientError) as held:
        holdfast.execute(divide, "wrong", 0)
    assert held.value.kind is hf.ErrorKind.HELD
