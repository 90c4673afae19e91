"""What the tests share: a real node, programs as processes of their own, and runs in a test cluster."""

import inspect
import logging
import os
import random
import signal
import socket
import subprocess
import sys
import textwrap
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, TypeVar

import pytest

import holdfast as hf
from holdfast import _values
from holdfast.testing import Cluster

T = TypeVar("T")
PACKAGE = Path(hf.__file__).parents[1]
PATIENCE_S = 60


@hf.step
def echo(value: Any) -> Any:
    return value


@hf.step
def refuse(code: str) -> None:
    raise hf.Fail(code, "as requested")


def output_of(cluster: Cluster, workflow: hf.Workflow[None, T], *steps: hf.Step[Any, Any]) -> T:
    cluster.serve(workflow, echo, refuse, *steps)
    return cluster.start(workflow, "run").result()


def reason_of(cluster: Cluster, workflow: hf.Workflow[None, Any], *steps: hf.Step[Any, Any]) -> str:
    """Why the run waits for a person."""
    cluster.serve(workflow, echo, refuse, *steps)
    run = cluster.start(workflow, "run")
    cluster.advance()  # a wait for the result notices only after a second that the run is held
    with pytest.raises(hf.ClientError) as held:
        run.result()
    assert held.value.kind == "held", held.value
    return held.value.message


def warnings_in(caplog: pytest.LogCaptureFixture) -> str:
    return "\n".join(record.getMessage() for record in caplog.records if record.levelno == logging.WARNING)


def encode(value: object, hint: Any = Any, *, has_codec: bool = False) -> str:
    """Without a hint, the sender does not know the type of the receiver."""
    return _values.encode(value, _values.sender_for("the value", hint), has_codec=has_codec).text


def decode(text: str, hint: Any) -> Any:
    return _values.decode(text, _values.converter_for(hint))


def here(code: hf.Workflow[Any, Any] | hf.Step[Any, Any] | Callable[..., Any]) -> str:
    """The file and the line in a function that has the comment `here`."""
    function: Any = getattr(code, "function", code)
    lines, first = inspect.getsourcelines(function)
    [line] = [first + nth for nth, text in enumerate(lines) if "# here" in text]
    return f"{inspect.getsourcefile(function)}:{line}"


def run_python(program: str, **variables: str) -> subprocess.CompletedProcess[str]:
    environment = os.environ | {"PYTHONPATH": str(PACKAGE), **variables}
    command = [sys.executable, "-c", textwrap.dedent(program)]
    return subprocess.run(command, capture_output=True, text=True, env=environment, timeout=PATIENCE_S, check=False)


def until(check: Callable[[], T | None]) -> T:
    """A check may start a program, so a long wait checks less often."""
    began = time.monotonic()
    while not (found := check()):
        waited_s = time.monotonic() - began
        assert waited_s < PATIENCE_S, f"this never became true: {inspect.getsource(check)}"
        time.sleep(min(0.02 + waited_s / 10, 0.25))
    return found


def files_of_processes(name: str) -> Iterator[Path]:
    """The file with this name of each process in `/proc`."""
    assert Path("/proc/self/stat").exists(), "this test needs the /proc of Linux"
    return Path("/proc").glob(f"[0-9]*/{name}")


class Process:
    """A process in a group of its own, whose output goes to a file."""

    def __init__(self, command: list[str], log: Path, **variables: str) -> None:
        self._log = log
        with log.open("wb") as file:
            environment = os.environ | variables
            self.process = subprocess.Popen(command, stdout=file, stderr=file, env=environment, start_new_session=True)

    def log(self) -> str:
        return self._log.read_text(errors="replace")

    def wait_for(self, text: str, times: int = 1) -> None:
        until(lambda: self.process.poll() is not None or self.log().count(text) >= times)
        assert self.log().count(text) >= times, self.log()

    def exit_code(self) -> int:
        with suppress(subprocess.TimeoutExpired):
            return self.process.wait(PATIENCE_S)
        tasks = [task for pid in [self.process.pid, *self.hosts()] for task in Path(f"/proc/{pid}/task").iterdir()]
        waits = [f"{(task / 'comm').read_text().strip()}: {(task / 'wchan').read_text()}" for task in tasks]
        self.process.send_signal(signal.SIGINT)  # so that Python prints where it waits
        with suppress(subprocess.TimeoutExpired):
            self.process.wait(5)
        pytest.fail(f"{self.process.args!r} has not ended; its threads wait in {waits}\n{self.log()}")

    def hosts(self) -> list[int]:
        found = []
        for stat in files_of_processes("stat"):
            with suppress(OSError):
                name, _, rest = stat.read_text().rpartition(") ")
                state, _, group = rest.split()[:3]
                if name.endswith("(holdfast-host") and state != "Z" and int(group) == self.process.pid:
                    found.append(int(stat.parent.name))
        return found

    def kill(self) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()


class Node:
    """`holdfast dev` with the programs that use it. A program is the text of its code, after the usual imports."""

    def __init__(self, folder: Path, address: str) -> None:
        self.folder, self.address, self.client = folder, address, hf.Client(address)
        self.processes: list[Process] = []

    def write(self, code: str, name: str = "program") -> Path:
        imports = "import asyncio, os, sys, time\nfrom pathlib import Path\nimport holdfast as hf\n"
        (file := self.folder / f"{name}.py").write_text(imports + textwrap.dedent(code))
        return file

    def start(self, program: Path, *arguments: str, **variables: str) -> Process:
        log = self.folder / f"{len(self.processes)}.log"
        defaults = {"HOLDFAST_ENDPOINTS": self.address, "PYTHONPATH": str(PACKAGE), "FOLDER": str(self.folder)}
        variables = defaults | variables
        self.processes.append(Process([sys.executable, "-u", str(program), *arguments], log, **variables))
        return self.processes[-1]

    def serve(self, program: Path, **variables: str) -> Process:
        (worker := self.start(program, **variables)).wait_for("connected to")
        return worker

    def run(self, workflow: str, id: str, input: object = None) -> hf.Run[Any]:
        return self.client.start(hf.Workflow[Any, Any](workflow), id, input)

    def run_many(self, workflow: str, ids: list[str]) -> list[hf.Run[Any]]:
        """Starts that arrive together share their writes to the disk."""
        with ThreadPoolExecutor(50) as threads:
            return list(threads.map(partial(self.run, workflow), ids))

    def command(self, *arguments: str, **variables: str) -> subprocess.CompletedProcess[str]:
        environment = os.environ | {"HOLDFAST_ENDPOINTS": self.address, "PYTHONPATH": str(PACKAGE), **variables}
        command = [os.environ["HOLDFAST_BIN"], *arguments]
        return subprocess.run(command, capture_output=True, text=True, env=environment, timeout=PATIENCE_S, check=False)

    def serve_node(self, id: int, data: Path, *settings: str, port: int | None = None) -> tuple[Process, int]:
        """Starts `holdfast serve`. Returns it with its port for clients, after which comes that for other nodes."""
        port = port or free_ports()
        addresses = [f"--{name}=127.0.0.1:{port + nth}" for nth, name in enumerate(["api", "peer", "admin"])]
        options = [f"--node-id={id}", f"--data={data}", "--set=disk.soft=0", "--set=disk.hard=0", *addresses]
        options += [f"--set={setting}" for setting in settings]
        self.processes.append(Process([os.environ["HOLDFAST_BIN"], "serve", *options], self.folder / f"n{id}.log"))
        until(lambda: is_listening(port))
        return self.processes[-1], port

    def messages(self, *arguments: str, **variables: str) -> str:
        """Runs a command that has to succeed."""
        ended = self.command(*arguments, **variables)
        assert ended.returncode == 0, ended.stderr
        return ended.stderr

    def close(self) -> None:
        self.client.close()
        for process in self.processes:
            process.kill()
        print(*(process.log()[-3000:] for process in self.processes), sep="\n---\n")  # for a test that has failed


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def marked_line(program: Path) -> str:
    [line] = [nth for nth, text in enumerate(program.read_text().splitlines(), 1) if "# here" in text]
    return f"{program}:{line}"


_CLAIMS_MAX = 16
_claims: list[int] = []


def _claim(port: int) -> None:
    """Keeps other test processes from choosing the same ports before a node listens on them."""
    _claims.append(socket.create_server(("127.0.0.1", port)).detach())
    if len(_claims) > _CLAIMS_MAX:
        socket.close(_claims.pop(0))


def _has_free_ports(first: int) -> bool:
    try:
        _claim(first + 9)
        for port in range(first, first + 3):
            socket.create_server(("127.0.0.1", port)).close()
    except OSError:
        return False
    return True


def free_ports() -> int:
    """The first of three free ports. They are below those that the system gives to outgoing connections."""
    return next(filter(_has_free_ports, random.sample(range(27100, 32000, 10), 100)))


@contextmanager
def running_node(folder: Path, port: int | None = None) -> Iterator[Node]:
    port = port or free_ports()
    ready = folder / "ready"
    options = ["--port", str(port), "--data", str(folder / "data"), "--ready-file", str(ready)]
    server = Process([os.environ["HOLDFAST_BIN"], "dev", *options], folder / "node.log")
    node = Node(folder, f"127.0.0.1:{port}")
    try:
        until(lambda: ready.exists() or server.process.poll() is not None)
        assert ready.exists(), server.log()
        yield node
    finally:
        node.close()
        server.kill()
