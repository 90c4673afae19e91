"""Durable execution: crashes happen, your workflow keeps going.

A *workflow* is an async function that survives crashes. It calls *steps*, which do the work, and waits for timers and
signals. Holdfast records the result of each step. If a worker dies, another one continues exactly where it stopped.
"""

# isort: skip_file
from ._attempt import Attempt
from ._client import Batch, Client, Codec, Run, RunFilter, Schedule
from ._cx import Cx, Mark, OpenWait
from ._errors import Cancelled, ChildFailed, ClientError, Fail, HostError, NotYet, RunFailed, StepFailed, Stopped
from ._errors import Throttled, TryAgain, WaitFailed, WaitTimedOut
from ._names import Found, Limit, Probe, Retry, Signal, Step, Undo, View, Workflow, step, workflow
from ._worker import Worker, serve

# fmt: off
__all__ = [
    "Attempt", "Batch", "Cancelled", "ChildFailed", "Client", "ClientError", "Codec", "Cx", "Fail", "Found",
    "HostError", "Limit", "Mark", "NotYet", "OpenWait", "Probe", "Retry", "Run", "RunFailed", "RunFilter", "Schedule",
    "Signal", "Step", "StepFailed", "Stopped", "Throttled", "TryAgain", "Undo", "View", "WaitFailed", "WaitTimedOut",
    "Worker", "Workflow", "serve", "step", "workflow",
]
