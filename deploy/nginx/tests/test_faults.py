"""Nodes and nginx fail while steps run behind nginx."""

import pytest

from deployment import HOLDFAST, NEXT_TO_NODES, NODES, PATIENCE_S, Deployment, Nginx, wait_until
from ledger_worker import repeatable
from orders import Orders

ONLY_NODE_2 = {f"{NODES[node]}:7100": f"{NODES[node]}:7100 down" for node in [1, 3]}


# CI runs this on a busy machine, which alone can end a lease. The other tests have the default term.
@pytest.mark.parametrize("settings", [{"lease.term": "30s"}], ids=["30s"])
@pytest.mark.parametrize(
    ("proxy", "language"),
    [
        ("tcp", "python"),
        ("grpc", "typescript"),
        pytest.param("tcp", "typescript", marks=pytest.mark.long),
        pytest.param("grpc", "python", marks=pytest.mark.long),
    ],
)
def test_steps_outlast_a_killed_leader(deployment: Deployment, proxy: str, language: str) -> None:
    deployment.let_lead(1, 2, 3)
    Nginx(deployment, proxy)
    deployment.start_worker(language)
    orders = Orders(deployment)

    deployment.nodes[1].kill()

    Orders(deployment, "later").complete_with_each_effect_once()
    orders.see_leases_renewed()
    orders.complete_with_each_effect_once()


@pytest.mark.long
def test_steps_outlast_the_death_of_each_leader_in_turn(deployment: Deployment, proxy: str) -> None:
    Nginx(deployment, proxy)
    deployment.start_worker()
    orders = Orders(deployment)

    for node in NODES:
        deployment.let_lead(node, node, node)
        deployment.nodes[node].kill()
        Orders(deployment, f"without-{node}").complete_with_each_effect_once()
        deployment.start_node(node)

    orders.see_steps_continue()
    orders.complete_with_each_effect_once()


@pytest.mark.long
@pytest.mark.parametrize("frozen", [1, 2], ids=["leader", "follower"])
def test_steps_outlast_a_frozen_node(deployment: Deployment, proxy: str, frozen: int) -> None:
    deployment.let_lead(1, 1, 1)
    nginx = Nginx(deployment, proxy, ONLY_NODE_2)
    deployment.start_worker()
    orders = Orders(deployment)
    nginx.reload()  # the streams of the worker stay on node 2, and new ones go to any node

    deployment.nodes[frozen].freeze()

    orders.see_steps_continue()
    orders.complete_with_each_effect_once()


@pytest.mark.long
def test_those_who_wait_at_a_frozen_node_continue_at_another(deployment: Deployment, proxy: str) -> None:
    deployment.let_lead(1, 1, 1)
    # The end of the old processes of nginx would also end the waits.
    nginx = Nginx(deployment, proxy, {**ONLY_NODE_2, "worker_shutdown_timeout 1m;": ""})
    deployment.start_worker()
    orders = Orders(deployment)
    run = orders.runs[0].id
    result = deployment.spawn("result", [HOLDFAST, "run", "result", run, "--within=1h"])
    watch = deployment.spawn("watch", [HOLDFAST, "run", "watch", run])
    follow = deployment.spawn("follow", [HOLDFAST, "run", "follow", run, "stages"])
    wait_until("the commands wait", lambda: "reserved" in follow.log.read_text() and watch.log.read_text())
    nginx.reload()

    deployment.nodes[2].freeze()

    orders.complete_with_each_effect_once()
    for command in [result, follow, watch]:
        assert command.exit_code() == 0


@pytest.mark.long
def test_steps_outlast_a_machine_that_vanishes(deployment: Deployment, proxy: str) -> None:
    deployment.let_lead(1, 2, 3)
    Nginx(deployment, proxy)
    deployment.start_worker()
    orders = Orders(deployment)
    rule = ["INPUT", "-d", NODES[1], "-j", "DROP"]

    deployment.nodes[1].freeze()
    deployment.run([*NEXT_TO_NODES, "iptables", "-A", *rule])
    try:
        orders.see_steps_continue()
        orders.complete_with_each_effect_once()
        Orders(deployment, "later").complete_with_each_effect_once()
    finally:
        deployment.run([*NEXT_TO_NODES, "iptables", "-D", *rule])


@pytest.mark.long
@pytest.mark.parametrize("frozen", ["follower", "nginx"])
def test_attempts_never_overlap_if_the_only_way_freezes(deployment: Deployment, proxy: str, frozen: str) -> None:
    deployment.let_lead(1, 1, 1)
    nginx = Nginx(deployment, proxy, ONLY_NODE_2)
    deployment.start_worker()
    client, gate = deployment.client(), deployment.folder / "gate"
    runs = [client.start(repeatable, f"run-{number}", str(gate)) for number in range(9)]

    def have_ticked(attempt: int, times: int) -> bool:
        return all(deployment.attempts(run, "tick").count(attempt) >= times for run in runs)

    wait_until("the first attempts run", lambda: have_ticked(attempt=1, times=1))
    deployment.start_worker_next_to_nodes()
    process = nginx.process if frozen == "nginx" else deployment.nodes[2]
    process.freeze()
    wait_until("the other worker has taken over", lambda: have_ticked(attempt=2, times=10))
    process.thaw()  # it now delivers outdated messages
    wait_until("the second attempts have continued", lambda: have_ticked(attempt=2, times=40))
    gate.touch()

    for run in runs:
        run.result(PATIENCE_S)
        ticks = deployment.attempts(run, "tick")
        assert ticks == sorted(ticks)
        assert deployment.attempts(run, "hold") == [1, 2]


@pytest.mark.long
def test_steps_outlast_a_reload_and_the_end_of_the_old_processes(deployment: Deployment, proxy: str) -> None:
    changes = {
        "worker_shutdown_timeout 1m": "worker_shutdown_timeout 5s",
        "worker_processes auto": "worker_processes 1",
    }
    nginx = Nginx(deployment, proxy, changes)
    deployment.start_worker()
    orders = Orders(deployment)

    nginx.reload()

    Orders(deployment, "later").complete_with_each_effect_once()
    wait_until("the old process has ended", lambda: "exited with code 0" in nginx.process.log.read_text())
    orders.see_steps_continue()
    orders.complete_with_each_effect_once()
