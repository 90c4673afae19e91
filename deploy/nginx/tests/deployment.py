"""Three nodes, nginx and workers, in the two networks that `scripts/test/nginx` creates."""

import json
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import holdfast as hf

ROOT = Path(__file__).parents[3]
HOLDFAST = os.environ["HOLDFAST_BIN"]
NGINX_HOME = Path(os.environ["NGINX_HOME"])
HOST = "holdfast.example.com"
NODES = {1: "10.0.0.1", 2: "10.0.0.2", 3: "10.0.0.3"}
NODE_ENDPOINTS = ",".join(f"{address}:7100" for address in NODES.values())
# A command with this prefix reaches the nodes. All others, and the tests themselves, reach only nginx.
NEXT_TO_NODES = ["ip", "netns", "exec", "cluster", "env", f"HOLDFAST_ENDPOINTS={NODE_ENDPOINTS}"]
WORKERS = {
    "python": [sys.executable, f"{ROOT}/deploy/nginx/tests/ledger_worker.py"],
    "typescript": ["env", "-C", f"{ROOT}/typescript", "node", "test/faults/ledger-worker.ts"],
}
PATIENCE_S = 60


def wait_until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while not condition():
        assert time.monotonic() < deadline, f"waited in vain until {what}"
        time.sleep(0.1)


class Process:
    """A program and its children."""

    def __init__(self, command: Sequence[str], variables: Mapping[str, str], log: Path) -> None:
        self.log = log
        with log.open("a") as output:
            self._child = subprocess.Popen(command, env=variables, stdout=output, stderr=output, process_group=0)

    def exit_code(self) -> int:
        return self._child.wait(PATIENCE_S)

    def freeze(self) -> None:
        os.killpg(self._child.pid, signal.SIGSTOP)

    def thaw(self) -> None:
        os.killpg(self._child.pid, signal.SIGCONT)

    def kill(self) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self._child.pid, signal.SIGKILL)
        self._child.wait()


class Deployment:
    """A cluster with TLS, three partitions and limited keys. `cleanup` ends its processes."""

    def __init__(self, folder: Path, settings: Mapping[str, str], cleanup: ExitStack) -> None:
        self.folder = folder
        self.certificates = folder / "holdfast"
        self.ca = self.certificates / "ca.pem"
        self.client_certificate = self.certificates / "shop.pem"
        self.ledger = folder / "ledger"
        self.nodes: dict[int, Process] = {}
        self._settings = settings
        self._cleanup = cleanup
        # The data is in memory, because a busy disk causes elections that no test has asked for.
        self._data = cleanup.enter_context(TemporaryDirectory(dir="/run"))
        self._keys = {"admin": ""}

    def form_cluster(self) -> None:
        self.ledger.touch()
        self.certificates.mkdir()
        names = [f"{address},{HOST}" for address in NODES.values()]
        for arguments in (["ca"], ["issue", *names, HOST, "--client=shop"]):
            subprocess.run([HOLDFAST, "cert", *arguments], cwd=self.certificates, check=True, capture_output=True)
        for node in NODES:
            self.start_node(node)
        peers = ",".join(f"{address}:7101" for address in NODES.values())
        self.administer("cluster", "init", "--partitions=3", f"--peers={peers}")
        self.administer("cluster", "set", "leaders.spread_after=1h")  # the tests choose the leaders
        self.create_key("admin", "--role=admin")
        self.create_key("worker", "--role=worker", "--workflow=order,repeatable,echo", "--queue=orders")
        self.create_key("shop", "--role=starter", "--workflow=order,repeatable,echo")

    def start_node(self, node: int, tls_clients: str = "any") -> None:
        address = NODES[node]
        settings = {
            "node.id": node,
            "node.data": f"{self._data}/{node}",
            "listen.api": f"{address}:7100",
            "listen.peer": f"{address}:7101",
            "listen.admin": f"{address}:7102",
            "listen.hosts": HOST,
            "tls.mode": "require",
            "tls.clients": tls_clients,
            "tls.ca": self.ca,
            "tls.certificate": self.certificates / f"{address}.pem",
            "disk.soft": 0,
            "disk.hard": 0,
            **self._settings,
        }
        options = [f"--set={name}={value}" for name, value in settings.items()]
        self.nodes[node] = self.spawn(f"node-{node}", [*NEXT_TO_NODES, HOLDFAST, "serve", *options])
        listeners = [*NEXT_TO_NODES, "ss", "--no-header", "--listening", "--tcp", "src", f"{address}:7100"]
        wait_until(f"node {node} listens", lambda: self.run(listeners))

    def create_key(self, name: str, *options: str) -> None:
        file = self.folder / f"{name}.key"
        self.administer("key", "create", name, f"--to={file}", *options)
        self._keys[name] = file.read_text().strip()

    def key(self, name: str) -> str:
        return self._keys[name]

    def partitions(self) -> Any:
        return json.loads(self.administer("cluster", "status", "-o", "json"))["groups"]

    def let_lead(self, *nodes: int) -> None:
        """Makes these nodes the leaders of the first, the second and the third partition."""
        wait_until(
            "all replicas are up",
            lambda: all(replica["up"] for partition in self.partitions() for replica in partition["replicas"]),
        )
        for partition, node in enumerate(nodes, start=1):
            self.administer("cluster", "transfer-leader", f"--partition={partition}", f"--to={node}")

    def start_worker(self, language: str = "python") -> Process:
        worker = self.spawn("worker", WORKERS[language], "worker")
        curl = [*NEXT_TO_NODES, "curl", "--silent", "--cacert", str(self.ca), "--oauth2-bearer", self.key("admin")]
        curl += ["--cert", str(self.client_certificate), "--key", str(self.client_certificate.with_suffix(".key"))]
        url = f"https://{NODES[1]}:7100/api/v1/workflows/order"
        wait_until(
            "the worker has registered in all partitions",
            lambda: len(json.loads(self.run([*curl, url])).get("workflows", [])) == 3,
        )
        return worker

    def start_worker_next_to_nodes(self) -> None:
        self.spawn("worker-next-to-nodes", [*NEXT_TO_NODES, *WORKERS["python"]], "worker")

    def client(self, key: str = "shop") -> hf.Client:
        client = hf.Client(
            f"{HOST}:443", api_key=self.key(key), ca_certificate=self.ca, client_certificate=self.client_certificate
        )
        return self._cleanup.enter_context(client)

    def command(self, *arguments: str) -> str:
        """Calls the command line through nginx."""
        return self.run([HOLDFAST, *arguments])

    def administer(self, *arguments: str) -> str:
        """Calls the command line next to the nodes."""
        return self.run([*NEXT_TO_NODES, HOLDFAST, *arguments])

    def run(self, command: Sequence[str]) -> str:
        variables = self._variables("admin")
        done = subprocess.run(command, env=variables, capture_output=True, text=True, timeout=PATIENCE_S, check=False)
        assert done.returncode == 0, f"{' '.join(command)}\n{done.stdout}{done.stderr}"
        return done.stdout

    def spawn(self, name: str, command: Sequence[str], key: str = "admin") -> Process:
        process = Process(command, self._variables(key), self.folder / f"{name}.log")
        self._cleanup.callback(process.kill)
        return process

    def attempts(self, run: hf.Run[Any], effect: str) -> list[int]:
        """The number of the attempt for each time that the run had this effect, in the order of time."""
        prefix = f"{run.id} {effect} "
        whole_lines = self.ledger.read_text().split("\n")[:-1]
        return [int(line.removeprefix(prefix)) for line in whole_lines if line.startswith(prefix)]

    def _variables(self, key: str) -> dict[str, str]:
        return {
            "PATH": os.environ["PATH"],
            "PYTHONPATH": str(ROOT / "python"),
            "HOLDFAST_HOST": os.environ["HOLDFAST_HOST"],
            "HOLDFAST_ENDPOINTS": f"{HOST}:443",
            "HOLDFAST_CA": str(self.ca),
            "HOLDFAST_CERTIFICATE": str(self.client_certificate),
            "HOLDFAST_KEY": self.key(key),
            "LEDGER": str(self.ledger),
        }


class Nginx:
    """Runs a shipped configuration. `changes` replaces strings in it."""

    def __init__(self, deployment: Deployment, proxy: str, changes: Mapping[str, str] | None = None) -> None:
        folder = deployment.folder
        self._deployment = deployment
        self._shipped = (ROOT / f"deploy/nginx/{proxy}.conf").read_text()
        self._file = folder / "nginx.conf"
        self._command = [*NEXT_TO_NODES, f"{NGINX_HOME}/usr/sbin/nginx", "-p", str(folder), "-c", str(self._file)]
        (folder / "modules").symlink_to(NGINX_HOME / "usr/lib/nginx/modules")
        self._configure(changes or {})
        self.process = deployment.spawn("nginx", [*self._command, "-g", "daemon off; error_log stderr notice;"])
        wait_until("nginx listens", self._listens)

    def reload(self, changes: Mapping[str, str] | None = None) -> None:
        self._configure(changes or {})
        before = self._count_in_log("gracefully shutting down")
        self._deployment.run([*self._command, "-s", "reload"])
        wait_until("nginx has reloaded", lambda: self._count_in_log("gracefully shutting down") > before)

    def _count_in_log(self, text: str) -> int:
        return self.process.log.read_text().count(text)

    def _configure(self, changes: Mapping[str, str]) -> None:
        text = self._shipped
        for old, new in changes.items():
            assert old in text, f"the configuration has no {old}"
            text = text.replace(old, new)
        # The default folders exist only where the package is installed.
        kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        paths = "".join(f"{kind}_temp_path /run/{kind}; " for kind in kinds)
        self._file.write_text(text.replace("\nhttp {", f"\nhttp {{ access_log access.log; {paths}"))

    @staticmethod
    def _listens() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex((HOST, 443)) == 0
