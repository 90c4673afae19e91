"""Starts the callers in TypeScript, which both sides have for the load `counter`."""

from pathlib import Path

from .loads import Load
from .processes import Conditions, Processes
from .turns import Measurement


def call_counters(processes: Processes, program: Path, load: Load, conditions: Conditions) -> Measurement:
    command = ["node", program, load.size, load.callers, conditions.warm_up_secs, conditions.secs]
    return Measurement.parse(processes.run(command).stdout)
