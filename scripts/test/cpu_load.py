"""How busy the processors of the machine are. Only Linux is supported."""

import time
from dataclasses import dataclass
from pathlib import Path

COUNTERS = Path("/proc/stat")
MEASURE_FOR_S = 1
# With a smaller share of spare time, another process only slows down the others.
SPARE_MIN = 0.1


@dataclass(frozen=True)
class CpuTime:
    """Clock ticks of all processors together."""

    total: int = 0
    # Idle, or used at a low priority, as by the background parts of CI.
    spare: int = 0
    # Withheld by the host of a virtual machine.
    stolen: int = 0

    @classmethod
    def since_boot(cls) -> "CpuTime":
        if not COUNTERS.exists():
            return cls()
        ticks = [int(word) for word in COUNTERS.read_text().split()[1:9]]
        _user, nice, _system, idle, iowait, _irq, _softirq, steal = ticks
        return cls(total=sum(ticks), spare=nice + idle + iowait, stolen=steal)

    def __sub__(self, earlier: "CpuTime") -> "CpuTime":
        return CpuTime(self.total - earlier.total, self.spare - earlier.spare, self.stolen - earlier.stolen)

    def __str__(self) -> str:
        if self.total == 0:
            return "CPU load unknown"
        return f"CPU {self.spare / self.total:.0%} spare, {self.stolen / self.total:.0%} stolen"


class CpuLoad:
    """Measures again and again, as long as it is polled. Without counters, it finds no saturation."""

    def __init__(self) -> None:
        self._began = time.monotonic()
        self._at_beginning = CpuTime.since_boot()
        self._is_saturated = True  # until the first measurement

    def is_saturated(self) -> bool:
        if time.monotonic() >= self._began + MEASURE_FOR_S:
            now = CpuTime.since_boot()
            measured = now - self._at_beginning
            self._is_saturated = measured.spare < SPARE_MIN * measured.total
            self._began, self._at_beginning = time.monotonic(), now
        return self._is_saturated
