"""The results as a table in Markdown."""

from collections.abc import Iterable, Sequence
from statistics import median

from .loads import Load
from .turns import Series

HEAD = """\
| Load | System | Partitions | Throughput | p50 in ms | p99 in ms | Holdfast is … times as fast |
|---|---|---|---|---|---|---|"""


def rows(load: Load, best: Sequence[Series]) -> list[str]:
    """The first series is that of Holdfast."""
    return [row(load, series, best[0]) for series in best]


def row(load: Load, series: Series, holdfast: Series) -> str:
    rates = [measurement.runs_per_s * load.units_per_run for measurement in series.measurements]
    node_mib = median_if_known((measurement.node_mib for measurement in series.measurements), ",.0f")
    memory = f", {node_mib} MiB in a node" if node_mib else ""
    cells = [
        str(load),
        series.side.name,
        str(series.partitions),
        f"{with_range(median(rates), rates, ',.0f')} {load.unit}{memory}",
        median_if_known((measurement.p50_ms for measurement in series.measurements), ",.1f"),
        median_if_known((measurement.p99_ms for measurement in series.measurements), ",.1f"),
        "" if series is holdfast else ratio(holdfast, series),
    ]
    return f"| {' | '.join(cells)} |"


def median_if_known(values: Iterable[float | None], style: str) -> str:
    known = [value for value in values if value is not None]
    return format(median(known), style) if known else ""


def ratio(holdfast: Series, peer: Series) -> str:
    """The ratio of the medians, with the lowest and the highest ratio of a round."""
    rounds = zip(holdfast.measurements, peer.measurements, strict=True)
    ratios = [ours.runs_per_s / theirs.runs_per_s for ours, theirs in rounds]
    return with_range(holdfast.speed() / peer.speed(), ratios, ".2f")


def with_range(middle: float, values: Sequence[float], style: str) -> str:
    return f"{middle:{style}} ({min(values):{style}}\N{EN DASH}{max(values):{style}})"
