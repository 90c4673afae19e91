"""Orders that stay in an at-most-once step while a test causes faults."""

from deployment import PATIENCE_S, Deployment, wait_until
from ledger_worker import STAGES, TICK_S, order

LONGER_THAN_A_LEASE_S = 6
# A worker also renews its leases when it attaches to a new leader. The other renewals need answered heartbeats.
RENEWALS = 3


class Orders:
    def __init__(self, deployment: Deployment, name: str = "order") -> None:
        self._deployment = deployment
        self._gate = deployment.folder / f"{name}.gate"
        client = deployment.client()
        self.runs = [client.start(order, f"{name}-{number}", str(self._gate)) for number in range(16)]
        wait_until("all steps run", lambda: all(deployment.attempts(run, "tick") for run in self.runs))
        assert [int(partition["open_runs"]) > 0 for partition in deployment.partitions()] == [True] * 3

    def see_steps_continue(self) -> None:
        """Returns when each step has continued for so long that its lease must have been renewed."""
        self._wait_for_more("tick", round(LONGER_THAN_A_LEASE_S / TICK_S))

    def see_leases_renewed(self) -> None:
        """Returns when each step has seen its lease grow. This takes a few heartbeats, and not a whole term."""
        self._wait_for_more("renewal", RENEWALS)

    def complete_with_each_effect_once(self) -> None:
        self._gate.touch()
        for run in self.runs:
            run.result(PATIENCE_S, unless_held=True)
            effects = {effect: self._deployment.attempts(run, effect) for effect in ["reserve", "hold", "ship"]}
            assert effects == {"reserve": [1], "hold": [1], "ship": [1]}, f"{run.id}: {effects}"
            stages = [piece for batch in run.read(STAGES) for piece in batch.pieces]
            assert stages == ["reserved", "shipped"], f"{run.id}: {stages}"

    def _wait_for_more(self, effect: str, times: int) -> None:
        goals = [count + times for count in self._counts(effect)]
        wait_until(
            f"the first attempt of each step has recorded {times} more {effect}s",
            lambda: all(count >= goal for count, goal in zip(self._counts(effect), goals, strict=True)),
        )

    def _counts(self, effect: str) -> list[int]:
        ledger = self._deployment.ledger.read_text()
        return [ledger.count(f"{run.id} {effect} 1\n") for run in self.runs]
