"""The order of the measurements, and the choice of each side's number of partitions."""

import json
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field
from statistics import median

from .loads import Kind, Load
from .processes import Failure

PARTITIONS = (1, 3, 8, 24)
# One measurement can be unlucky, so the second best number of partitions stays in all rounds.
FINALISTS = 2


@dataclass(frozen=True)
class Measurement:
    runs_per_s: float
    p50_ms: float | None = None
    p99_ms: float | None = None
    node_mib: int | None = None
    """The memory of the largest node. A backlog has this figure, and no latencies."""

    @staticmethod
    def parse(output: str) -> "Measurement":
        """Reads the format of `holdfast bench --json`. The other callers exit at their first error."""
        fields = json.loads(output)
        if fields.get("errors") or not fields["runs_per_s"]:
            raise Failure(f"runs have failed, or none has ended: {output}")
        return Measurement(fields["runs_per_s"], fields["p50_ms"], fields["p99_ms"])

    @staticmethod
    def parse_backlog(output: str) -> "Measurement":
        """Reads the lines of `holdfast bench backlog --json`."""
        parts = {part["bench"]: part for part in map(json.loads, output.splitlines())}
        if not parts["draining"]["runs_per_s"]:
            raise Failure(f"no run of the backlog has ended: {output}")
        return Measurement(parts["draining"]["runs_per_s"], node_mib=max(parts["backlog"]["rss_mib"]))


@dataclass(frozen=True)
class Side:
    name: str
    measure: Callable[[Load, int], Measurement]
    """Measures a load on a new cluster with this number of partitions."""
    partitions: Sequence[int] = PARTITIONS
    lacks: Collection[Kind] = ()


@dataclass
class Series:
    """The measurements of one side with one number of partitions, one for each round."""

    side: Side
    partitions: int
    measurements: list[Measurement] = field(default_factory=list)

    def speed(self) -> float:
        return median(measurement.runs_per_s for measurement in self.measurements)


def take_turns(sides: Sequence[Side], load: Load, rounds: int, report: Callable[[Load, Series], None]) -> list[Series]:
    """Returns the best series of each side that has the load. Calls `report` after each measurement."""
    sides = [side for side in sides if load.kind not in side.lacks]

    def measure(series: Series) -> None:
        series.measurements.append(series.side.measure(load, series.partitions))
        report(load, series)

    finalists = [sorted(tried, key=Series.speed, reverse=True)[:FINALISTS] for tried in first_round(sides, measure)]
    order = [own[rank] for rank in range(FINALISTS) for own in finalists if rank < len(own)]
    for _ in range(rounds - 1):
        order.reverse()  # so that no side is always the first on a machine that slows down
        for series in order:
            measure(series)
    return [max(own, key=Series.speed) for own in finalists]


def first_round(sides: Sequence[Side], measure: Callable[[Series], None]) -> list[list[Series]]:
    """Gives each side more partitions for as long as that makes it faster."""
    tried: list[list[Series]] = [[] for _ in sides]
    for turn in range(max(len(side.partitions) for side in sides)):
        for side, own in zip(sides, tried, strict=True):
            has_peaked = len(own) >= 2 and own[-1].speed() <= own[-2].speed()
            if turn < len(side.partitions) and not has_peaked:
                own.append(Series(side, side.partitions[turn]))
                measure(own[-1])
    return tried
