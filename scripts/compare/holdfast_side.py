"""Measures three nodes of Holdfast."""

import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .install import ROOT
from .loads import Kind, Load
from .node_callers import call_counters
from .processes import NODES, Command, Conditions, Failure, Processes, http, new_processes
from .python.callers import command_of
from .turns import Measurement

CHECKED_RUNS = 200
WORKFLOWS = {
    Kind.STEPS: "bench-steps",
    Kind.ORDERS: "bench-steps",
    Kind.PAYLOAD: "bench-carries",
    Kind.CHILDREN: "bench-children",
}


@dataclass(frozen=True)
class Holdfast:
    conditions: Conditions
    programs: Path
    name: str = "Holdfast"
    sources: Path = ROOT
    """The packages for Python and TypeScript come from this folder."""

    @property
    def program(self) -> Path:
        return self.programs / "holdfast"

    def measure(self, load: Load, partitions: int, worker: str | None = None) -> Measurement:
        """The callers are in Rust. So is the worker, unless a shell command starts another one."""
        command = [self.program, "bench", *benchmark(load), *self.conditions.options(), "--json"]
        if load.kind is Kind.BACKLOG:
            return self._measure_backlog(command, load, partitions)
        if worker:
            command += ["--worker", worker]
        with self._cluster(partitions) as processes:
            measurement = Measurement.parse(processes.run(command, extra_secs=load.setup_secs_max).stdout)
            if load.kind in WORKFLOWS:
                self._verify_outputs(processes, load)
            return measurement

    def measure_python(self, load: Load, partitions: int, python: Path) -> Measurement:
        with self._cluster(partitions) as processes:
            return Measurement.parse(
                processes.run([python, *command_of("with_holdfast", load, self.conditions)]).stdout
            )

    def measure_typescript(self, load: Load, partitions: int, project: Path) -> Measurement:
        worker = ["node", str(project / ("bench.ts" if load.kind is Kind.STEPS else "worker.ts"))]
        if load.kind is not Kind.COUNTER:
            return self.measure(load, partitions, shlex.join(worker))
        with self._cluster(partitions) as processes:
            processes.start("worker", worker)
            processes.wait_until("each partition has the worker", lambda: count_sessions(processes) >= partitions)
            return call_counters(processes, project / "call-holdfast.ts", load, self.conditions)

    def _measure_backlog(self, command: Command, load: Load, partitions: int) -> Measurement:
        """This benchmark starts its own nodes, because it reads their memory."""
        with new_processes(self.conditions, self._variables()) as processes:
            nodes = ["--local", NODES, "--partitions", partitions]
            return Measurement.parse_backlog(processes.run([*command, *nodes], extra_secs=load.setup_secs_max).stdout)

    def _variables(self) -> dict[str, str]:
        return {
            "HOLDFAST_HOST": str(self.programs / "holdfast-host"),
            "HOLDFAST_TELEMETRY__LOG": "warn",
            "HOLDFAST_DISK__SOFT": "0",
            "HOLDFAST_DISK__HARD": "0",
            "NODE_ENV": "production",
            "PYTHONPATH": f"{self.sources / 'python'}:{ROOT / 'scripts'}",
        }

    @contextmanager
    def _cluster(self, partitions: int) -> Iterator[Processes]:
        with new_processes(self.conditions, self._variables()) as processes:
            apis = [processes.address() for _ in range(NODES)]
            peers = [processes.address() for _ in range(NODES)]
            for number, (api, peer) in enumerate(zip(apis, peers, strict=True), 1):
                name = f"node-{number}"
                addresses = ["--api", api, "--peer", peer, "--admin", processes.address()]
                processes.start(name, [self.program, "serve", "--node-id", number, "--data", name, *addresses])
            processes.environment["HOLDFAST_ENDPOINTS"] = ",".join(apis)
            init = [self.program, "cluster", "init", "--partitions", partitions, "--peers", ",".join(peers)]
            processes.wait_until("the cluster is formed", lambda: processes.run(init))
            processes.wait_until("it has leaders", lambda: processes.run([self.program, "cluster", "status"]))
            yield processes

    def _verify_outputs(self, processes: Processes, load: Load) -> None:
        """`holdfast bench` checks the replies of counters, but of runs only that they complete."""
        newest = ["--workflow", WORKFLOWS[load.kind], "--limit", CHECKED_RUNS]
        runs = processes.run([self.program, "run", "list", *newest, "--output", "id"]).stdout.split()
        outputs = {get(processes, f"/api/v1/runs/{run}/result").get("output") for run in runs}
        if outputs != {load.output}:
            raise Failure(f"the runs of {self.name} have returned {outputs} instead of {load.output}")


def get(processes: Processes, path: str) -> Any:
    return http(processes.environment["HOLDFAST_ENDPOINTS"].split(",")[0], path)


def count_sessions(processes: Processes) -> int:
    return len(get(processes, "/api/v1/workers")["workers"])


def benchmark(load: Load) -> Command:
    match load.kind:
        case Kind.STEPS | Kind.ORDERS:
            return ["steps", "--steps", load.size, "--conc", load.callers]
        case Kind.PAYLOAD:
            return ["payload", "--steps", load.size, "--conc", load.callers]
        case Kind.BACKLOG:
            # The parts with slow steps come first, and are not compared.
            return ["backlog", "--runs", load.size, "--slow-runs", 1, "--step-ms", 50]
        case Kind.CHILDREN:
            return ["children", "--children", load.size]
        case Kind.COUNTER:
            return ["requests", "--handlers", "--entities", load.size, "--conc", load.callers]
