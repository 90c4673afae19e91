"""A folder is an endpoint: clients start its node or join it, and `holdfast serve` takes it to production."""

import gzip
import os
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
import pytest

import holdfast as hf
from folder_shop import SHOP, Shop
from support import PACKAGE, PATIENCE_S, Node, Process, free_ports, is_listening, run_python, until

NOBODY = 65534
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="it becomes another user, or mounts a disk")


def test_a_program_starts_a_node_that_outlives_it_and_prints_the_address_of_its_console(shop: Shop) -> None:
    worker = shop.begin_orders("o1")
    [node] = shop.nodes()
    console = f"http://{shop.announced('api')}"
    assert f"started a node on {shop.data} (process {node}); its console is at {console}\n" in worker.log()
    worker.kill()  # with its whole group, as a terminal does
    assert "<title>Holdfast" in httpx.get(console, trust_env=False).text
    assert f"using the node on {shop.data} (process {node})" in shop.serve(shop.write(SHOP)).log()
    assert shop.command("run", "list", "-o", "id").stdout == "o1\n"
    assert shop.nodes() == [node]


def test_a_reply_and_a_stream_are_still_there_after_the_node_was_killed(shop: Shop) -> None:
    add, added = hf.Request[str, str]("add"), hf.Stream[str]("added")

    @hf.workflow
    async def cart(cx: hf.Cx) -> None:
        while request := await cx.receive(add):
            cx.emit(added, request.reply(request.input))

    with hf.Worker(cart, queue="shop", client=shop.client):
        run = shop.client.entity(cart, "cart")
        reader = run.read(added)
        assert (run.request(add, "tea", id="first"), next(reader).pieces) == ("tea", ["tea"])
        shop.kill_nodes()
        assert [run.request(add, "tea", id="first"), run.request(add, "milk")] == ["tea", "milk"]
        assert next(reader).pieces == ["milk"]


def test_everything_is_synced_whatever_the_environment_says(shop: Shop) -> None:
    bundle = shop.folder / "bundle.tar.gz"
    assert shop.command("debug", "bundle", "--to", str(bundle), HOLDFAST_TESTING__UNSYNCED="true").returncode == 0
    assert re.findall(r"unsynced\W+(true|false)", gzip.decompress(bundle.read_bytes()).decode()) == ["false"]


def test_after_all_processes_were_killed_the_next_start_continues_all_runs_with_the_same_console(shop: Shop) -> None:
    shop.begin_orders("o1", "o2").kill()
    console = shop.announced("api")
    shop.client.close()
    shop.kill_nodes()
    shop.serve(shop.write(SHOP))
    shop.finish_orders(shop.client, "o1", "o2")
    assert shop.announced("api") == console


def test_programs_start_a_killed_node_again_and_avoid_its_port_if_another_program_has_taken_it(shop: Shop) -> None:
    worker = shop.begin_orders("o1")
    shop.client.close()
    port = int(shop.announced("api").rpartition(":")[2])
    os.killpg(worker.process.pid, signal.SIGSTOP)
    shop.kill_nodes()
    until(lambda: not is_listening(port))
    with socket.create_server(("127.0.0.1", port)) as other_program:
        os.killpg(worker.process.pid, signal.SIGCONT)
        worker.wait_for("started a node", 2)
        shop.finish_orders(shop.client, "o1")
        other_program.setblocking(False)
        with pytest.raises(BlockingIOError):
            other_program.accept()


def test_a_node_that_is_killed_during_its_first_start_leaves_a_folder_that_works(tmp_path: Path) -> None:
    times = random.Random(20)
    for nth in range(8):
        shop = Shop(tmp_path / str(nth))
        with ThreadPoolExecutor() as threads:
            threads.submit(shop.command, "run", "list")
            until(shop.nodes)
            time.sleep(times.uniform(0, 0.25))  # This chooses the moment of the crash, and waits for nothing.
            shop.kill_nodes()
        created = shop.command("limit", "set", "bank", "--concurrency", "1")
        shop.kill_nodes()
        assert created.returncode == 0, created.stderr


def test_eight_workers_of_gunicorn_that_start_at_once_get_one_node(shop: Shop) -> None:
    shop.write(
        """
        hf.Client().runs()
        print("has a node", file=sys.stderr)

        def app(environment, start_response):
            start_response("200 OK", [])
            return [hf.Client().runs()[0].id.encode()]
        """,
        "web",
    )
    port = free_ports()
    gunicorn = Path(sys.executable).with_name("gunicorn")
    options = ["--workers=8", f"--bind=127.0.0.1:{port}", f"--chdir={shop.folder}", "--no-control-socket"]
    web = shop.start(gunicorn, *options, "web:app")
    web.wait_for("has a node", 8)
    assert (web.log().count("started a node"), len(shop.nodes())) == (1, 1)
    shop.begin_orders("o1")
    assert httpx.get(f"http://127.0.0.1:{port}", trust_env=False, timeout=PATIENCE_S).text == "o1"


def test_a_node_stays_while_it_has_a_client_and_ends_some_time_after_the_last_one(shop: Shop) -> None:
    worker = shop.serve(shop.write(SHOP), HOLDFAST_FOLDER_IDLE="1s")
    [node] = shop.nodes()
    assert shop.command("cluster", "status").returncode == 0
    # A node that has never had a client serves as the clock.
    other = Shop(shop.folder / "other")
    assert other.command("run", "list", HOLDFAST_FOLDER_IDLE="2s").returncode == 0
    until(lambda: not other.nodes())
    assert shop.nodes() == [node]
    worker.kill()
    until(lambda: not shop.nodes())


def test_a_node_ends_when_its_folder_is_deleted_and_the_next_program_begins_anew(shop: Shop) -> None:
    shop.begin_orders("o1").kill()
    shop.client.close()

    def delete() -> bool:
        shutil.rmtree(shop.data, ignore_errors=True)  # the node can write a file until it notices
        return not shop.data.exists()

    until(delete)
    until(lambda: not shop.nodes())
    assert shop.client.runs() == []


@needs_root
def test_other_users_can_neither_connect_to_a_port_of_the_node_nor_read_its_folder(shop: Shop) -> None:
    shop.client.runs()
    [node] = shop.nodes()
    sockets = {file.readlink().name for file in Path(f"/proc/{node}/fd").iterdir()}
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()]
    ports = [int(row[1][-4:], 16) for row in rows if row[3] == "0A" and f"socket:[{row[9]}]" in sockets]
    assert len(ports) == 3
    # Each of the ports answers the greeting of HTTP/2.
    program = f"""
        import os, socket, encodings.idna
        os.setuid(int(os.environ["AS_USER"]))
        for port in {ports}:
            with socket.create_connection(("127.0.0.1", port), {PATIENCE_S}) as connection:
                try:
                    connection.sendall(b"PRI * HTTP/2.0\\r\\n\\r\\nSM\\r\\n\\r\\n")
                    print("answered" if connection.recv(1) else "closed")
                except ConnectionError:
                    print("closed")
    """
    assert run_python(program, AS_USER="0").stdout.split() == ["answered"] * 3
    assert run_python(program, AS_USER=str(NOBODY)).stdout.split() == ["closed"] * 3
    assert shop.data.stat().st_mode & 0o777 == 0o700


def test_serve_takes_a_folder_with_open_runs_and_grows_it_to_three_nodes(shop: Shop) -> None:
    worker = shop.begin_orders("o1", "o2")
    first, port = shop.serve_node(1, shop.data)
    until(lambda: not shop.nodes() and (shop.data / "node.address").exists())
    assert (shop.announced("api"), shop.client.run("o1").status()) == (f"127.0.0.1:{port}", "waiting")
    ports = [port, *(shop.serve_node(id, shop.folder / f"n{id}")[1] for id in (2, 3))]
    for new in ports[1:]:
        added = shop.command("cluster", "add", "--peer", f"127.0.0.1:{new + 1}")
        assert added.returncode == 0, added.stderr

    assert f'"127.0.0.1:{port + 1}"' in shop.command("cluster", "status", "-o", "json").stdout
    worker.kill()
    shop.client.close()
    first.kill()
    endpoints = [f"127.0.0.1:{port}" for port in ports]
    shop.serve(shop.write(SHOP), HOLDFAST_ENDPOINTS=",".join(endpoints))
    with hf.Client(*endpoints) as client:
        shop.finish_orders(client, "o1", "o2")
    (shop.data / "regular-node.toml").unlink()  # This saves the wait for a restart.
    assert "it belongs to a cluster of 3 nodes; start its node with `holdfast serve`" in shop.refusal()


def test_a_client_joins_the_node_of_holdfast_dev(node: Node) -> None:
    assert node.command("limit", "set", "bank", "--concurrency", "1").returncode == 0
    listed = node.command("limit", "list", "-o", "id", "--endpoints", f"file:{node.folder}/data")
    assert (listed.stdout, listed.stderr) == ("bank\n", "")


def test_a_folder_of_a_newer_release_is_named(shop: Shop) -> None:
    assert shop.command("run", "list").returncode == 0
    shop.kill_nodes()
    (shop.data / "release.toml").write_text('feature_level = 999\nrelease = "9.0.0"\n')
    with pytest.raises(hf.ClientError, match=r"on the folder .*shop data: .*start release 9\.0\.0 or a newer one$"):
        shop.client.runs()


def test_a_missing_program_or_one_without_the_server_is_named(shop: Shop) -> None:
    host = str(shutil.copy(os.environ["HOLDFAST_HOST"], shop.folder))  # so that no program is beside it
    variables = {"HOLDFAST_ENDPOINTS": shop.address, "HOLDFAST_HOST": host, "HOLDFAST_BIN": "", "PATH": ""}
    missing = run_python("import holdfast; holdfast.Client().runs()", **variables).stderr
    assert "the program holdfast is not on the PATH; install it (for Python, the wheel holdfast_server;" in missing
    assert "the program /gone cannot be started: No such file" in shop.refusal(HOLDFAST_BIN="/gone")
    client_only = shop.folder / "client-only"
    client_only.write_text("#!/bin/sh\necho \"error: unrecognized subcommand '$1'\" >&2\nexit 2\n")
    client_only.chmod(0o755)
    refusal = shop.refusal(HOLDFAST_BIN=str(client_only))
    assert f"the program {client_only} " in refusal and "was built without the server" in refusal


def test_a_folder_with_other_files_is_named_and_stays_as_it_is(shop: Shop) -> None:
    shop.data.mkdir()
    (shop.data / "thesis.txt").touch()
    assert "it has other files, such as thesis.txt; choose a new or an empty folder" in shop.refusal()
    assert [file.name for file in shop.data.iterdir()] == ["thesis.txt"]
    assert "thesis.txt: it is a file" in shop.refusal("--endpoints", f"{shop.address}/thesis.txt")


def test_a_folder_without_write_permission_is_named(shop: Shop) -> None:
    # Root may write everywhere, unless it gives this right up.
    as_user = ["setpriv", "--bounding-set=-dac_override"] if os.geteuid() == 0 else []

    def refusal(folder: Path) -> str:
        command = [*as_user, os.environ["HOLDFAST_BIN"], "run", "list", "--endpoints", f"file:{folder}"]
        return subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S, check=False).stderr

    assert shop.command("run", "list").returncode == 0
    shop.kill_nodes()
    shop.data.chmod(0o500)
    assert f"{shop.data}: it cannot be written: Permission denied" in refusal(shop.data)
    assert "new: it cannot be created: Permission denied" in refusal(shop.data / "new")


@needs_root
def test_root_starts_no_node_on_the_folder_of_another_user(shop: Shop) -> None:
    assert shop.command("run", "list").returncode == 0
    shop.kill_nodes()
    for file in shop.data.iterdir():
        os.chown(file, NOBODY, NOBODY)
    assert f"it belongs to the user with the ID {NOBODY}" in shop.refusal()


@needs_root
def test_a_disk_that_gets_full_is_named_and_loses_nothing(shop: Shop) -> None:
    program = shop.write(
        """
        import subprocess
        data = Path(os.environ["HOLDFAST_ENDPOINTS"].removeprefix("file:"))
        data.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=200m", "tmpfs", data], check=True)

        @hf.workflow
        async def order(cx: hf.Cx, text: str) -> None: ...

        with hf.Worker(order, queue="q"):
            client = hf.Client()
        started = [client.start(order, "first", "").id]
        subprocess.run(["dd", "if=/dev/zero", f"of={data}/other", "bs=1M"], check=False)
        try:
            for nth in range(1000):
                started.append(client.start(order, f"o{nth}", os.urandom(200_000).hex()).id)
        except hf.ClientError as error:
            print(error)
        (data / "other").unlink()
        print("lost:", set(started) - {run.id for run in client.runs(limit=2000)})
        """
    )
    variables = {"HOLDFAST_ENDPOINTS": shop.address, "PYTHONPATH": str(PACKAGE)}
    filling = Process(["unshare", "--mount", sys.executable, str(program)], shop.folder / "log", **variables)
    shop.processes.append(filling)
    assert filling.exit_code() == 0
    assert "its disk is full: 0 MiB are free, and a node needs 16" in filling.log()
    assert "lost: set()" in filling.log()


def test_a_running_program_follows_the_steps_to_production_and_a_restart_of_the_regular_node(shop: Shop) -> None:
    files = shop.folder
    worker = shop.begin_orders("o1", "o2", "o3")
    shop.messages("run", "list", HOLDFAST_RETENTION__COMPLETED="30d")
    shop.client.close()

    def access(name: str) -> dict[str, str]:
        paths = {"CA": "ca.pem", "CERTIFICATE": f"{name}.pem", "KEY_FILE": f"{name}.api-key"}
        return {f"HOLDFAST_{variable}": str(files / path) for variable, path in paths.items()}

    def finish(id: str, endpoint: str = shop.address) -> None:
        key, ca, own = (files / "admin.api-key").read_text().strip(), files / "ca.pem", files / "admin.pem"
        with hf.Client(endpoint, api_key=key, ca_certificate=ca, client_certificate=own) as client:
            client.run(id).signal("answer", "shipped")
            assert client.run(id).result(PATIENCE_S) == "shipped"

    admin = access("admin")
    shop.messages("cert", "ca", f"--dir={files}")
    shop.messages("cert", "issue", "127.0.0.1", "--client=admin", "--client=shop", f"--dir={files}")
    shop.messages("key", "create", "admin", "--role=admin", "--grace=1h", f"--to={files}/admin.api-key")
    shop.messages("key", "create", "shop", "--role=worker", f"--to={files}/shop.api-key", **admin)

    worker.kill()
    worker = shop.serve(shop.write(SHOP), **access("shop"))

    tls = ["mode=require", "clients=certificate", f"certificate={files}/127.0.0.1.pem", f"ca={files}/ca.pem"]
    tls = [f"tls.{setting}" for setting in tls]
    first, _ = shop.serve_node(1, shop.data, *tls)
    finish("o1")

    first.process.terminate()
    assert first.exit_code() == 0
    late = shop.start(shop.write(SHOP), **access("shop"))
    until(lambda: "it belongs to a node of `holdfast serve`" in late.log() or shop.nodes())
    assert shop.nodes() == []
    first, port = shop.serve_node(1, shop.data, *tls)  # It has other ports now.
    late.wait_for("connected to")
    late.kill()
    finish("o2")

    ports = [shop.serve_node(id, files / f"n{id}", *tls)[1] for id in (2, 3)]
    for new in ports:
        shop.messages("cluster", "add", "--peer", f"127.0.0.1:{new + 1}", **admin)
    assert "started a node" not in worker.log()

    endpoints = ",".join(f"127.0.0.1:{port}" for port in [*ports, port])
    worker.kill()
    shop.serve(shop.write(SHOP), HOLDFAST_ENDPOINTS=endpoints, **access("shop"))
    first.kill()
    finish("o3", endpoints)
    assert sorted((files / "charges").read_text().split()) == ["o1", "o2", "o3"]
    shop.messages("cluster", "remove", "1", HOLDFAST_ENDPOINTS=endpoints, **admin)
    assert shop.setting(HOLDFAST_ENDPOINTS=endpoints, **admin) == "30d"


def test_a_regular_node_that_cannot_start_leaves_the_folder_to_its_programs(shop: Shop) -> None:
    shop.begin_orders("o1")
    with socket.create_server(("127.0.0.1", 0)) as taken:
        addresses = [f"--api=127.0.0.1:{taken.getsockname()[1]}", "--peer=127.0.0.1:0", "--admin=127.0.0.1:0"]
        assert "cannot listen" in shop.command("serve", "--node-id=1", f"--data={shop.data}", *addresses).stderr
    shop.finish_orders(shop.client, "o1")
