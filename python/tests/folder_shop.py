"""`Shop`: the programs of the tests whose endpoint is a folder."""

import json
import os
import signal
from contextlib import suppress
from pathlib import Path

import holdfast as hf
from support import PATIENCE_S, Node, Process, files_of_processes, until

SHOP = """
    @hf.step
    def charge(order: str) -> None:
        with open(Path(os.environ["FOLDER"], "charges"), "a") as charges:
            charges.write(order + "\\n")

    @hf.workflow
    async def order(cx: hf.Cx, id: str) -> str:
        await cx.step(charge, id)
        return await cx.wait(hf.Signal[str]("answer"))

    hf.serve(order, charge, queue="shop")
"""


class Shop(Node):
    """Programs whose endpoint is the folder `data`."""

    def __init__(self, folder: Path) -> None:
        self.data = folder / "shop data"
        super().__init__(folder, f"file:{self.data}")

    def announced(self, name: str) -> str:
        return dict(line.split("=") for line in (self.data / "node.address").read_text().splitlines())[name]

    def nodes(self) -> list[int]:
        """The processes that clients have started on the folder."""
        found = []
        for arguments in files_of_processes("cmdline"):
            with suppress(OSError):
                if arguments.read_bytes().endswith(f"\0serve-folder\0{self.data}\0".encode()):
                    found.append(int(arguments.parent.name))
        return found

    def kill_nodes(self) -> None:
        killed = set(self.nodes())
        for process in killed:
            with suppress(ProcessLookupError):
                os.kill(process, signal.SIGKILL)
        until(lambda: killed.isdisjoint(self.nodes()))

    def begin_orders(self, *ids: str) -> Process:
        """Returns the worker, once each run has charged and waits for its answer."""
        worker = self.serve(self.write(SHOP))
        runs = [self.run("order", id, id) for id in ids]
        until(lambda: all(run.status() == "waiting" for run in runs))
        return worker

    def finish_orders(self, client: hf.Client, *ids: str) -> None:
        for id in ids:
            client.run(id).signal("answer", f"shipped {id}")
            assert client.run(id).result(PATIENCE_S) == f"shipped {id}"
        assert sorted((self.folder / "charges").read_text().split()) == sorted(ids)

    def start_dev(self, data: Path, port: int, **variables: str) -> Process:
        command = [os.environ["HOLDFAST_BIN"], "dev", f"--data={data}", f"--port={port}"]
        self.processes.append(Process(command, self.folder / f"{len(self.processes)}.log", **variables))
        self.processes[-1].wait_for("export HOLDFAST_ENDPOINTS")
        return self.processes[-1]

    def setting(self, name: str = "retention.completed", **variables: str) -> str:
        """The value that applies, as soon as it is known."""

        def read() -> str:
            listed = self.command("cluster", "settings", "-o", "jsonl", **variables)
            assert listed.returncode == 0, listed.stderr
            [value] = [row["value"] for row in map(json.loads, listed.stdout.splitlines()) if row["name"] == name]
            return str(value or "")

        return until(read)

    def refusal(self, *arguments: str, **variables: str) -> str:
        listed = self.command("run", "list", *arguments, **variables)
        assert listed.returncode != 0
        return listed.stderr
