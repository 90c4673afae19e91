"""`TroubleNotice`: what a workflow learns about a run that is in trouble."""

from dataclasses import dataclass
from datetime import datetime, timedelta

from ._time import EPOCH


@dataclass(frozen=True, kw_only=True)
class TroubleNotice:
    """Says that a run has failed, has timed out, or was paused or quarantined by the system.

    The workflow that the cluster setting `trouble.workflow` names gets a `list[TroubleNotice]`, all about the same
    workflow. Fields that a later release adds are ignored.

    Attributes:
        run_id: The ID of the run.
        generation: It starts at 1, and grows with each restart.
        workflow: The name of its workflow.
        version: The version of its workflow.
        status: "failed", "timed_out", "paused" or "quarantined", which equal the members of `Status`. The run may have
            continued since. A workflow in the setting `trouble.losses` also gets "dead_letter" and "dropped".
        at_unix_ms: When the run got this status, in milliseconds since 1970.
        step: The step, undo or refused request that is the cause, if there is one.
        code: The code of the error with which the run has failed.
        message: The first 300 bytes of the cause. It ends before the first quotation mark, after which it may quote a
            payload.
        attributes: The attributes of the run.
    """

    run_id: str
    generation: int
    workflow: str
    version: int
    status: str  # with `Status`, one status of a later release would make the whole list unreadable
    at_unix_ms: int
    step: str | None
    code: str | None
    message: str
    attributes: dict[str, str | int | bool]

    @property
    def at(self) -> datetime:
        """When the run got its status."""
        return EPOCH + timedelta(milliseconds=self.at_unix_ms)
