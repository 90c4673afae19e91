"""Async programs: a client that does not block their event loop, and a worker whose steps run on it."""

import asyncio
import logging
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

import holdfast as hf
from holdfast.testing import Cluster
from support import Node, echo, free_ports, running_node, until


@hf.workflow
async def waiting(cx: hf.Cx) -> object:
    return await cx.step(echo, await cx.wait("go"))


@pytest.fixture
def silent_node() -> Iterator[str]:
    """The address of a server that never answers."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield f"127.0.0.1:{server.getsockname()[1]}"


def test_the_async_steps_of_a_worker_run_on_the_loop_of_the_program(node: Node) -> None:
    async def program() -> None:
        connection = asyncio.get_running_loop().create_future()  # it belongs to this loop, as a pool does

        @hf.step(retry=hf.Retry.never())
        async def query() -> int:
            asyncio.get_running_loop().call_soon(connection.set_result, 7)
            return int(await connection)

        @hf.workflow
        async def querying(cx: hf.Cx) -> int:
            return await cx.step(query)

        async with hf.AsyncClient(node.address) as client, hf.Worker(querying, query, queue="q", client=client):
            assert await (await client.start(querying, "run")).result(60) == 7

    asyncio.run(program())


def test_a_plain_with_in_an_async_program_names_async_with(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    async def query() -> None: ...

    async def program() -> None:
        with hf.Worker(hf.step(query), queue="q", client=node.client):
            pass

    asyncio.run(program())
    assert "write `async with`" in caplog.text


def test_the_block_of_a_worker_begins_once_the_worker_is_registered(node: Node) -> None:
    async def nothing(cx: hf.Cx) -> None: ...

    for number in range(10):
        workflow = hf.Workflow[None, None](f"new-{number}", nothing)
        with hf.Worker(workflow, queue="q", client=node.client, grace=0):
            node.client.start(workflow, workflow.name)


def test_a_worker_that_the_cluster_refuses_raises_before_its_block(node: Node) -> None:
    with pytest.raises(hf.ClientError), hf.Worker(echo, queue="", client=node.client):
        pytest.fail("the block has begun")


def test_without_a_cluster_the_block_begins_with_a_warning(
    silent_node: str, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("holdfast._worker.worker.REGISTERED_WITHIN_S", 0.1)
    with caplog.at_level(logging.WARNING), hf.Worker(echo, queue="q", client=hf.Client(silent_node)):
        assert "no cluster has registered the worker" in caplog.text


def test_a_worker_in_the_background_tries_until_there_is_a_cluster(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("holdfast._worker.worker.REGISTERED_WITHIN_S", 0.1)
    port = free_ports()
    worker = hf.Worker(echo, queue="q", client=hf.Client(f"127.0.0.1:{port}"), grace=0)
    with caplog.at_level(logging.INFO):
        worker.start()
        try:
            until(lambda: "tries again" in caplog.text)
            with running_node(tmp_path, port):
                until(lambda: "connected to" in caplog.text)
        finally:
            worker.stop()
            worker.wait()


def test_a_call_gives_up_at_the_timeout_of_its_client_and_the_async_one_blocks_nothing(silent_node: str) -> None:
    too_late = r"no node has answered within 0\.2 s"
    with hf.Client(silent_node, timeout=0.2) as client, pytest.raises(hf.ClientError, match=too_late) as error:
        client.start(waiting, "run")
    assert error.value.kind is hf.ErrorKind.UNAVAILABLE

    async def program() -> None:
        async with hf.AsyncClient(silent_node, timeout=0.2) as client:
            start = asyncio.create_task(client.start(waiting, "run"))
            rounds_meanwhile = 0
            while not start.done():
                await asyncio.sleep(0)
                rounds_meanwhile += 1
            assert rounds_meanwhile > 2
            with pytest.raises(hf.ClientError, match=too_late):
                start.result()

    asyncio.run(program())


def test_a_wait_for_a_result_that_is_cancelled_ends_in_the_host_too(holdfast: Cluster) -> None:
    async def program() -> None:
        client = holdfast.async_client()
        run = await client.start(waiting, "run")
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(run, 0.05)
        while len(holdfast._host._calls) > 0:
            await asyncio.sleep(0.01)
        await run.signal("go", 7)
        assert await run.result() == 7

    holdfast.serve(waiting, echo)
    asyncio.run(asyncio.wait_for(program(), 60))


def test_closing_an_async_client_of_a_test_cluster_does_not_end_the_cluster(holdfast: Cluster) -> None:
    @hf.workflow
    async def echo(cx: hf.Cx, word: str) -> str:
        return word

    async def start() -> None:
        async with holdfast.async_client() as client:
            await client.start(echo, "run", "hello")

    holdfast.serve(echo)
    asyncio.run(start())
    assert holdfast.run("run", echo).result() == "hello"


def test_a_worker_with_the_client_of_a_test_cluster_says_what_to_call_instead(holdfast: Cluster) -> None:
    @hf.workflow
    async def idle(cx: hf.Cx) -> None: ...

    with pytest.raises(hf.HostError, match="call `serve` of the cluster"):
        hf.Worker(idle, queue="q", client=holdfast.async_client()).start()
