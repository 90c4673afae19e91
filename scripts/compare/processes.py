"""Starts the processes of one measurement, and removes them and their data afterwards."""

import json
import os
import pwd
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Command = Sequence[object]
NODES = 3
WAIT_SECS = 120
STOP_SECS = 10
# Below the ports that the system gives to outgoing connections.
PORTS = range(27100, 32000)


class Failure(Exception):
    """The comparison cannot continue."""


@dataclass(frozen=True)
class Conditions:
    """What is the same for all sides."""

    folder: Path
    secs: int
    warm_up_secs: int

    def options(self) -> Command:
        return ["--secs", self.secs, "--warm-up", self.warm_up_secs]


class Processes:
    def __init__(self, folder: Path, load_secs: int, cleanup: ExitStack) -> None:
        self.folder = folder
        # The user's settings, profiles and proxies reach neither side.
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(folder), "TMPDIR": str(folder)}
        self._timeout_secs = load_secs + WAIT_SECS
        self._cleanup = cleanup
        self._servers: dict[str, subprocess.Popen[str]] = {}
        self._ports = filter(is_free, PORTS)

    def port(self) -> int:
        return next(self._ports)

    def address(self) -> str:
        return f"127.0.0.1:{self.port()}"

    def start(self, name: str, command: Command, *, user: str | None = None, stop_with: int = signal.SIGKILL) -> None:
        with (self.folder / f"{name}.log").open("w") as log:
            self._servers[name] = self._spawn(command, log.fileno(), user)
        self._cleanup.callback(stop, self._servers[name], stop_with)

    def run(
        self, command: Command, *, user: str | None = None, extra_secs: int = 0
    ) -> subprocess.CompletedProcess[str]:
        process = self._spawn(command, subprocess.PIPE, user)
        name = " ".join(map(str, command))
        timeout_secs = self._timeout_secs + extra_secs
        try:
            output, errors = process.communicate(timeout=timeout_secs)
        except subprocess.TimeoutExpired:
            raise Failure(f"`{name}` has not ended within {timeout_secs} s") from None
        finally:
            stop(process, signal.SIGINT)
        if process.returncode != 0:
            raise Failure(f"`{name}` has failed:\n{errors[-2000:]}")
        return subprocess.CompletedProcess(name, 0, output, errors)

    def wait_until(self, what: str, condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + WAIT_SECS
        cause = ""
        while time.monotonic() < deadline:
            self.verify_running()
            try:
                if condition():
                    return
            except (OSError, Failure) as error:
                cause = f": {error}"
            time.sleep(0.2)
        raise Failure(f"waited {WAIT_SECS} s in vain until {what}{cause}")

    def verify_running(self) -> None:
        for name, server in self._servers.items():
            if server.poll() is not None:
                raise Failure(f"{name} has exited with status {server.returncode}")

    def _spawn(self, command: Command, output: int, user: str | None) -> subprocess.Popen[str]:
        return subprocess.Popen(
            [str(word) for word in command],
            cwd=self.folder,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            text=True,
            process_group=0,
            user=user,
            group=pwd.getpwnam(user).pw_gid if user else None,
            extra_groups=[] if user else None,
        )


@contextmanager
def new_processes(conditions: Conditions, variables: Mapping[str, str]) -> Iterator[Processes]:
    os.sync()  # so that this side does not wait for the writes of the last one
    with tempfile.TemporaryDirectory(dir=conditions.folder) as folder, ExitStack() as cleanup:
        processes = Processes(Path(folder), conditions.secs + conditions.warm_up_secs, cleanup)
        processes.environment.update(variables)
        try:
            yield processes
            processes.verify_running()  # Two nodes would still answer, and have more of the machine.
        except Failure as failure:
            logs = sorted(processes.folder.glob("*.log"))
            ends = [f"{log.stem}: {line}" for log in logs for line in log.read_text().splitlines()[-8:]]
            raise Failure("\n".join([str(failure), *ends])) from None


def stop(process: subprocess.Popen[str], first_signal: int) -> None:
    """Also stops the children of the process."""
    if process.poll() is not None:
        return
    with suppress(ProcessLookupError):
        os.killpg(process.pid, first_signal)
        with suppress(subprocess.TimeoutExpired):
            process.wait(STOP_SECS)
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def run_main(name: str, main: Callable[[], None]) -> None:
    """Turns signals into exceptions, so that the processes are stopped, and prints a failure without a traceback."""
    for ending in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(ending) != signal.SIG_IGN:
            signal.signal(ending, signal.default_int_handler)
    try:
        main()
    except Failure as failure:
        sys.exit(f"{name}: {failure}")
    except KeyboardInterrupt:
        sys.exit(130)


def is_free(port: int) -> bool:
    with socket.socket() as listener, suppress(OSError):
        listener.bind(("127.0.0.1", port))
        return True
    return False


def http(address: str, path: str, body: object = None) -> Any:
    """Sends GET, or POST if there is a body. Returns the JSON of the response."""
    data = None if body is None else json.dumps(body).encode()
    headers = {"content-type": "application/json", "accept": "application/json"}
    request = urllib.request.Request(f"http://{address}{path}", data, headers)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=10) as response:
        return json.load(response)
