"""A program stays with its store when its folder is moved, and when it changes its working directory."""

import shutil

import pytest

import holdfast as hf
from folder_shop import SHOP, Shop
from support import PATIENCE_S, free_ports, until, warnings_in


@hf.workflow
async def greet(cx: hf.Cx) -> str:
    return "hello"


@pytest.fixture(autouse=True)
def as_new_program(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("holdfast._client.connection._used_stores", {})
    monkeypatch.setenv("HOLDFAST_FOLDER_IDLE", "3s")
    monkeypatch.chdir(shop.folder)
    (shop.folder / "elsewhere").mkdir()


def test_only_the_command_that_creates_a_store_says_so(shop: Shop) -> None:
    assert f"created an empty store in {shop.data}\n" in shop.messages("run", "list")
    shop.kill_nodes()
    assert "created" not in shop.messages("run", "list")


def test_a_worker_does_not_join_the_store_in_the_place_of_its_own_and_continues_once_that_is_back(shop: Shop) -> None:
    worker = shop.begin_orders("o1")
    moved = shop.data.rename(shop.folder / "moved")
    until(lambda: not shop.nodes())
    shop.messages("run", "list")
    until(lambda: "it was moved or deleted" in worker.log() or worker.log().count("connected to") > 1)
    with (
        pytest.raises(hf.ClientError, match="another store is in its place; move it back"),
        hf.Worker(greet, queue="shop", client=shop.client),
    ):
        pass
    assert shop.command("worker", "list", "-o", "id").stdout == ""
    shop.kill_nodes()
    shutil.rmtree(shop.data)
    moved.rename(shop.data)
    shop.finish_orders(shop.client, "o1")


def test_a_worker_does_not_join_the_node_of_another_folder_on_the_port_of_its_own(shop: Shop) -> None:
    port = free_ports()
    dev = shop.start_dev(shop.data, port)
    shop.serve(shop.write(SHOP))
    shop.client.runs()
    dev.kill()
    other = shop.start_dev(shop.folder / "other", port)
    shop.run("order", "o1", "o1")
    shop.finish_orders(shop.client, "o1")
    assert shop.command("run", "list", "-o", "id").stdout == "o1\n"
    assert "created an empty store" in other.log()


def test_a_worker_has_the_store_of_its_client_in_another_directory(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    with hf.Client("file:./shop data") as client:
        client.runs()
        monkeypatch.chdir("elsewhere")
        with hf.Worker(greet, queue="shop", client=client):
            assert list((shop.folder / "elsewhere").iterdir()) == []
            assert client.start(greet, "first").result(PATIENCE_S) == "hello"


def test_a_worker_and_a_client_share_the_folder_in_the_environment(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOLDFAST_ENDPOINTS", "file:./shop data")
    with hf.Client() as client:
        client.runs()
        monkeypatch.chdir("elsewhere")
        with hf.Worker(greet, queue="shop"), hf.Client() as later:
            later.start(greet, "first")
            assert list((shop.folder / "elsewhere").iterdir()) == []
            assert client.run("first").result(PATIENCE_S) == "hello"


def test_tests_in_different_directories_have_different_stores(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOLDFAST_ENDPOINTS", "file:./shop data")
    with hf.Client() as first, hf.Client() as second:
        for directory, client in [(".", first), ("elsewhere", second)]:
            monkeypatch.chdir(directory)
            with hf.Worker(greet, queue="shop"):
                assert list(client.runs()) == []
                assert client.start(greet, "first").result(PATIENCE_S) == "hello"
    Shop(shop.folder / "elsewhere").kill_nodes()


def test_a_new_client_warns_if_its_endpoint_has_led_to_another_store(
    shop: Shop, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    for directory in [".", ".", "elsewhere"]:
        assert "another store" not in warnings_in(caplog)
        monkeypatch.chdir(directory)
        with hf.Client("file:./shop data") as client:
            client.runs()
    assert f"another store than earlier in this program, with other runs: it was {shop.data}," in warnings_in(caplog)
    Shop(shop.folder / "elsewhere").kill_nodes()
