"""Tests of `security_guide.py`. They use a real node, because the in-memory cluster has no TLS and encodes nothing."""

import os
import socket
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

import holdfast as hf
from security_guide import connect_with_codec, connect_with_tls

PROGRAM = os.environ.get("HOLDFAST_BIN", "holdfast")


class Inverted:
    """Stands in for AES-SIV, which the standard library lacks. This is not encryption."""

    def encrypt(self, data: bytes, associated_data: None, /) -> bytes:
        return bytes(255 - byte for byte in data)

    decrypt = encrypt


@hf.workflow
async def greet(cx: hf.Cx, name: str) -> str:
    return f"hello, {name}"


def command(*arguments: str | Path) -> str:
    return subprocess.run([PROGRAM, *arguments], check=True, stdout=subprocess.PIPE, text=True, timeout=60).stdout


def free_addresses(count: int) -> list[str]:
    with ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"127.0.0.1:{listener.getsockname()[1]}" for listener in sockets]


@pytest.fixture
def endpoint(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """Starts a node that requires client certificates. They are in `tmp_path`, and the environment names them."""
    command("cert", "ca", "--dir", tmp_path)
    command("cert", "issue", "127.0.0.1", "--client", "shop", "--dir", tmp_path)
    api, peer, admin = free_addresses(3)
    settings = ["tls.mode=require", "tls.clients=certificate", "tls.certificate=127.0.0.1.pem", "tls.ca=ca.pem"]
    settings += ["disk.soft=0", "disk.hard=0", "testing.unsynced=true"]
    serve = [PROGRAM, "serve", "--node-id", "1", "--data", "data", "--api", api, "--peer", peer, "--admin", admin]
    serve += [f"--set={setting}" for setting in settings]
    monkeypatch.setenv("HOLDFAST_ENDPOINTS", api)
    monkeypatch.setenv("HOLDFAST_CA", str(tmp_path / "ca.pem"))
    monkeypatch.setenv("HOLDFAST_CERTIFICATE", str(tmp_path / "shop.pem"))
    with subprocess.Popen(serve, cwd=tmp_path, stderr=subprocess.PIPE, text=True) as node:
        try:
            assert node.stderr is not None
            assert any(api in line for line in node.stderr), "the node has ended before it listened"
            command("cluster", "init")
            yield api
        finally:
            node.kill()


def test_a_client_with_certificates_reaches_a_node_that_requires_them(endpoint: str, tmp_path: Path) -> None:
    with connect_with_tls(endpoint, tmp_path) as client, hf.Worker(greet, queue="greetings", client=client):
        assert client.start(greet, "greet-1", "Ada").result() == "hello, Ada"


def test_a_client_with_endpoints_in_its_code_ignores_the_certificates_of_the_environment(endpoint: str) -> None:
    with hf.Client(endpoint) as client, pytest.raises(hf.ClientError, match="accepts only encrypted connections"):
        client.start(greet, "greet-1", "Ada")


@pytest.mark.usefixtures("endpoint")
def test_with_the_codec_the_cluster_stores_no_readable_payload() -> None:
    with connect_with_codec(Inverted()) as client, hf.Worker(greet, queue="greetings", client=client):
        assert client.start(greet, "greet-1", "Ada Lovelace").result() == "hello, Ada Lovelace"
    exported = command("run", "export", "greet-1")
    assert "greet-1" in exported
    assert "Lovelace" not in exported
