"""An order on three real nodes, whose leader or worker is killed in the middle of a step."""

import json
import re
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from support import PATIENCE_S, Node, Process, free_ports, until

# Each attempt prints its effect with its key. The charge lasts until the file `go` exists.
WORKER = """
    @hf.step
    def act(effect: str, attempt: hf.Attempt) -> str:
        print(f"effect {effect} {attempt.idempotency_key}")
        while effect == "charge" and not Path(os.environ["FOLDER"], "go").exists():
            attempt.sleep(0.02)
        return effect

    @hf.workflow
    async def order(cx: hf.Cx) -> list[str]:
        return [await cx.step(act, effect) for effect in ("reserve", "charge", "ship")]

    hf.serve(order, act, queue="orders")
"""
ALL_EFFECTS = ["reserve", "charge", "ship"]


class ThreeNodes(Node):
    def __init__(self, folder: Path) -> None:
        self._ports = {id: free_ports() for id in (1, 2, 3)}
        self._servers: dict[int, Process] = {}
        super().__init__(folder, ",".join(f"127.0.0.1:{port}" for port in self._ports.values()))

    def form(self) -> None:
        for id, port in self._ports.items():
            self._servers[id], _ = self.serve_node(id, self.folder / f"n{id}", port=port)
        self.messages("cluster", "init", "--peers", ",".join(f"127.0.0.1:{port + 1}" for port in self._ports.values()))

    def kill_leader(self) -> None:
        leader = until(lambda: json.loads(self.command("cluster", "status", "-ojson").stdout)["groups"][0]["leader"])
        self._servers[int(leader)].kill()


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[ThreeNodes]:
    with closing(ThreeNodes(tmp_path)) as cluster:
        cluster.form()
        yield cluster


def effects_of(worker: Process) -> list[str]:
    return re.findall(r"^effect (\w+)", worker.log(), re.MULTILINE)


def key_of_charge(worker: Process) -> str:
    [key] = re.findall(r"^effect charge (\S+)", worker.log(), re.MULTILINE)
    return str(key)


def test_no_step_is_repeated_if_the_leader_is_killed(cluster: ThreeNodes) -> None:
    worker = cluster.serve(cluster.write(WORKER))
    run = cluster.run("order", "order-1")
    worker.wait_for("effect charge")

    cluster.kill_leader()
    (cluster.folder / "go").touch()

    assert run.result(PATIENCE_S) == ALL_EFFECTS
    assert effects_of(worker) == ALL_EFFECTS


def test_only_the_running_step_of_a_killed_worker_is_repeated_and_it_keeps_its_key(cluster: ThreeNodes) -> None:
    first = cluster.serve(cluster.write(WORKER))
    run = cluster.run("order", "order-1")
    first.wait_for("effect charge")

    first.kill()
    (cluster.folder / "go").touch()
    second = cluster.serve(cluster.write(WORKER))

    assert run.result(PATIENCE_S) == ALL_EFFECTS
    assert (effects_of(first), effects_of(second)) == (["reserve", "charge"], ["charge", "ship"])
    assert key_of_charge(second) == key_of_charge(first)
