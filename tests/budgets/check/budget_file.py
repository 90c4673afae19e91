"""Reads and writes budgets.toml, and finds the budgets that do not fit what was measured."""

import tomllib
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import groupby, takewhile
from pathlib import Path

MARGINS = {"allocations": 0.03, "allocated_bytes": 0.05, "memory_bytes": 0.05, "instructions": 0.03}
"""How far a count may be above or below its budget. All other counts are exact."""
SHORT_REPLAY_SIZE = 100
SHORT_REPLAY_MARGIN = 0.1
"""Two measurements of a replica can differ by two million instructions, which is much for a short load."""


@dataclass(frozen=True, order=True)
class Count:
    load: str
    part: str
    name: str
    size: int

    def __str__(self) -> str:
        return f"[{self.load}.{self.part}] {self.name} at size {self.size}"

    @property
    def margin(self) -> float:
        if self.part == "node" and self.name == "instructions" and self.size <= SHORT_REPLAY_SIZE:
            return SHORT_REPLAY_MARGIN
        return MARGINS.get(self.name, 0)

    def per_unit(self, total: int) -> float:
        """Exact counts keep enough digits to show a difference of 1 in the total."""
        value = total / self.size
        return float(f"{value:.4g}") if self.margin else round(value, len(str(self.size)))


Values = dict[Count, float]


@dataclass(frozen=True)
class Misfit:
    count: Count
    budget: float | None
    measured: float | None

    def __str__(self) -> str:
        if self.measured is None:
            return f"{self.count} is not measured any more. Remove its budget."
        found = f"{self.count} is {_number(self.measured)}"
        if self.budget is None:
            return f"{found}, and has no budget. Add one."
        budget = _number(self.budget) + (f" ± {self.count.margin:.0%}" if self.count.margin else "")
        if self.measured < self.budget:
            return f"{found}, below its budget of {budget}. Lower the budget to keep the gain."
        return f"{found}, ABOVE its budget of {budget}. Remove the cost, or raise the budget and say why in the commit."


def find_misfits(budgets: Values, measured: Values) -> Iterator[Misfit]:
    for count in sorted(budgets.keys() | measured.keys()):
        budget, value = budgets.get(count), measured.get(count)
        if budget is None or value is None or abs(value - budget) > budget * count.margin:
            yield Misfit(count, budget, value)


def read(file: Path) -> Values:
    return {
        Count(load, part, name, int(size)): budget
        for load, parts in tomllib.loads(file.read_text()).items()
        for part, names in parts.items()
        for name, sizes in names.items()
        for size, budget in sizes.items()
    }


def update(file: Path, misfits: list[Misfit]) -> None:
    """Leaves the budgets that fit as they are, so that small increases add up until they are noticed."""
    budgets = read(file)
    for misfit in misfits:
        if misfit.measured is None:
            del budgets[misfit.count]
        else:
            budgets[misfit.count] = misfit.measured
    lines = list(takewhile(lambda line: line.startswith("#"), file.read_text().splitlines()))
    for table, of_table in groupby(sorted(budgets), lambda count: f"[{count.load}.{count.part}]"):
        lines += ["", table]
        for name, counts in groupby(of_table, lambda count: count.name):
            sizes = ", ".join(f"{count.size} = {_number(budgets[count])}" for count in counts)
            lines.append(f"{name:15} = {{ {sizes} }}")
    file.write_text("\n".join(lines) + "\n")


def _number(value: float) -> str:
    return f"{value:_}".removesuffix(".0")
