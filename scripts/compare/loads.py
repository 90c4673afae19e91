"""What the callers do during a measurement."""

import re
from dataclasses import dataclass
from enum import StrEnum

from .processes import Failure

# The lines of the first order of a run cost this much. The second order has twice their quantities, and so on.
ORDER_CENTS = 2190
BACKLOG_WORKERS = 4
BACKLOG_RUNS_MIN = 1000


class Kind(StrEnum):
    STEPS = "steps"
    ORDERS = "orders"
    PAYLOAD = "payload"
    CHILDREN = "children"
    COUNTER = "counter"
    BACKLOG = "backlog"


@dataclass(frozen=True)
class Load:
    kind: Kind
    size: int
    """The steps or the children of a run, or the number of counters or of waiting runs."""
    callers: int

    @staticmethod
    def parse(name: str) -> "Load":
        match = re.fullmatch(rf"({'|'.join(Kind)})([1-9]\d*)x([1-9]\d*)", name)
        if not match:
            raise Failure(f"{name} is no load; write its kind ({', '.join(Kind)}), size and callers: steps10x64")
        load = Load(Kind(match[1]), int(match[2]), int(match[3]))
        if load.kind is Kind.CHILDREN and load.callers != 1:
            raise Failure(f"runs with children have one caller; write children{load.size}x1")
        if load.kind is Kind.BACKLOG and (load.callers != BACKLOG_WORKERS or load.size < BACKLOG_RUNS_MIN):
            rule = f"a backlog has at least {BACKLOG_RUNS_MIN} runs, and {BACKLOG_WORKERS} workers"
            raise Failure(f"{rule}; write backlog100000x{BACKLOG_WORKERS}")
        return load

    def __str__(self) -> str:
        return f"{self.kind}{self.size}x{self.callers}"

    @property
    def unit(self) -> str:
        units = {Kind.CHILDREN: "children/s", Kind.COUNTER: "requests/s", Kind.BACKLOG: "runs/s"}
        return units.get(self.kind, "steps/s")

    @property
    def units_per_run(self) -> int:
        return 1 if self.kind in (Kind.COUNTER, Kind.BACKLOG) else self.size

    @property
    def setup_secs_max(self) -> int:
        """How long it may take to create the counters or the backlog, and to remove them."""
        return self.size // 100

    @property
    def output(self) -> int:
        """What each run has to return. The replies of counters differ from each other."""
        if self.kind is Kind.ORDERS:
            return ORDER_CENTS * sum(range(1, self.size + 1))
        return sum(range(self.size)) if self.kind is Kind.STEPS else self.size
