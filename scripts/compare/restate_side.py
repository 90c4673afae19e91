"""Measures three servers of Restate."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from string import Template

from .install import RESTATE, TYPESCRIPT
from .loads import Kind, Load
from .node_callers import call_counters
from .processes import NODES, Command, Conditions, Processes, http, new_processes
from .turns import Measurement

VARIABLES = {
    "AWS_EC2_METADATA_DISABLED": "true",  # for the server's client of AWS Lambda
    "NODE_ENV": "production",
    "RESTATE_LOGGING": "WARN",  # The SDK for TypeScript would log each invocation.
}


@dataclass(frozen=True)
class Node:
    peer: str
    ingress: str
    admin: str


@dataclass(frozen=True)
class Restate:
    conditions: Conditions
    server: Path
    bench: Path
    service: Command
    """Starts the service. Its port is added."""

    def measure(self, load: Load, partitions: int) -> Measurement:
        with self._cluster(partitions) as (processes, nodes):
            options = ["--size", load.size, "--callers", load.callers, *self.conditions.options()]
            ingresses = [f"--ingress={node.ingress}" for node in nodes]
            return Measurement.parse(processes.run([self.bench, "load", load.kind, *options, *ingresses]).stdout)

    def measure_typescript(self, load: Load, partitions: int) -> Measurement:
        if load.kind is not Kind.COUNTER:
            return self.measure(load, partitions)
        with self._cluster(partitions) as (processes, nodes):
            processes.environment["RESTATE_INGRESSES"] = ",".join(node.ingress for node in nodes)
            return call_counters(processes, TYPESCRIPT / "call-restate.ts", load, self.conditions)

    @contextmanager
    def _cluster(self, partitions: int) -> Iterator[tuple[Processes, list[Node]]]:
        with new_processes(self.conditions, VARIABLES) as processes:
            nodes = self._start_servers(processes, partitions)
            port = processes.port()
            processes.start("service", [*self.service, port])
            deployment = {"uri": f"http://127.0.0.1:{port}"}
            processes.wait_until("Restate knows the service", lambda: http(nodes[0].admin, "/deployments", deployment))
            # Each call goes to a random partition.
            probes = nodes * 2 * partitions
            processes.wait_until("it answers", lambda: all(http(node.ingress, "/Bench/steps", 2) for node in probes))
            yield processes, nodes

    def _start_servers(self, processes: Processes, partitions: int) -> list[Node]:
        nodes = [Node(processes.address(), processes.address(), processes.address()) for _ in range(NODES)]
        template = Template((RESTATE / "server.toml.in").read_text())
        peers = json.dumps([f"http://{node.peer}" for node in nodes])
        for number, node in enumerate(nodes, 1):
            is_first = json.dumps(number == 1)
            text = template.substitute(vars(node), number=number, is_first=is_first, partitions=partitions, peers=peers)
            settings = processes.folder / f"node-{number}.toml"
            settings.write_text(text)
            processes.start(settings.stem, [self.server, "--config-file", settings])
        return nodes
