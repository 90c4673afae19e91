"""What a client reads: runs, attempts, waits, schedules and previews."""

from __future__ import annotations

from datetime import datetime
from enum import StrEnum
from functools import cache
from typing import TYPE_CHECKING, Any, ClassVar, Literal, Self, get_args, get_origin, get_type_hints


class Status(StrEnum):
    """The status of a run. Each member equals its value as a string."""

    SCHEDULED = "scheduled"
    """It waits for its start time, or for an earlier run with its serial key."""
    READY = "ready"
    """It waits for a worker."""
    RUNNING = "running"
    """A worker executes its function or one of its steps."""
    WAITING = "waiting"
    """It waits for a timer, a signal, a child run or the next attempt of a step."""
    PAUSED = "paused"
    """It waits until a person resumes it."""
    QUARANTINED = "quarantined"
    """Its code has a bug or does not fit its journal. It continues with corrected code."""
    UNDOING = "undoing"
    """It undoes its steps before it ends."""
    COMPLETED = "completed"
    """It has ended with an output."""
    FAILED = "failed"
    """It has ended with a failure."""
    CANCELLED = "cancelled"
    """It was cancelled, and has undone its steps."""
    TERMINATED = "terminated"
    """It was ended at once, without its undos."""
    TIMED_OUT = "timed_out"
    """It has exceeded its timeout, and has undone its steps."""

    @property
    def has_ended(self) -> bool:
        """Whether the run is over."""
        return self in (Status.COMPLETED, Status.FAILED, Status.CANCELLED, Status.TERMINATED, Status.TIMED_OUT)


class Explanation(str):
    """A sentence that says what a run is doing, or why it does not continue.

    Attributes:
        evidence: The facts from which the sentence follows.
    """

    evidence: list[str]

    @classmethod
    def _read(cls, answer: dict[str, Any]) -> Self:
        explanation = cls(answer["sentence"])
        explanation.evidence = answer["evidence"]
        return explanation


class Resource(dict[str, Any]):
    """An object of the HTTP API. As a dictionary it has the JSON, and its attributes have the types of Python."""

    _keys: ClassVar[dict[str, str]] = {}
    """The keys of the attributes that cannot have the same name."""

    if not TYPE_CHECKING:  # a type checker would accept every attribute

        def __getattr__(self, name: str) -> Any:
            hints = _hints_of(type(self))
            if name not in hints:
                raise AttributeError(f"{type(self).__name__} has no attribute {name}")
            return _typed(self.get(self._keys.get(name, name)), hints[name])

    def __dir__(self) -> list[str]:
        return [*super().__dir__(), *_hints_of(type(self))]


@cache
def _hints_of(cls: type) -> dict[str, Any]:
    return {name: hint for name, hint in get_type_hints(cls).items() if not name.startswith("_")}


def _typed(plain: Any, hint: Any) -> Any:
    if plain is None:
        return None
    if get_origin(hint) is list:
        return [_typed(item, get_args(hint)[0]) for item in plain]
    if type(None) in get_args(hint):
        return _typed(plain, get_args(hint)[0])
    if hint is datetime:
        return datetime.fromisoformat(plain)
    return hint(plain) if isinstance(hint, type) and issubclass(hint, Resource | Status) else plain


class Failure(Resource):
    """Why a run has failed: a `code` for programs, and a `message` for people."""

    code: str
    message: str


class RunError(Resource):
    """The error of a run in a list. Runs with the same `cause` fail in the same way, and `RunFilter` takes this key."""

    cause: str
    code: str | None
    message: str
    step: str | None
    since: datetime
    next_try: datetime | None


class _RunFields(Resource):
    id: str
    workflow: str
    version: int
    generation: int
    status: Status
    retrying: bool
    diverged: bool
    parent: str | None
    attributes: dict[str, str | int | bool]
    serial_key: str | None
    priority: int
    started: datetime
    starts: datetime | None
    ended: datetime | None


class RunSummary(_RunFields):
    """A run in the list of `Client.runs`. `starts` is the time for which its start was scheduled."""

    error: RunError | None
    sentence: str | None


class ItemCounts(Resource):
    """How far a map has got."""

    all: int
    done: int
    failed: int
    in_flight: int
    stuck_entry: int | None


class OpenStep(Resource):
    """A step, a timer, a wait, a map or a child run that has no outcome yet."""

    _keys: ClassVar = {"item_counts": "items"}

    entry: int
    name: str
    state: str
    attempt: int
    due: datetime | None
    last_error: str | None
    queue: str | None
    limits: list[str]
    item_counts: ItemCounts | None
    saved: Any
    saved_bytes: int
    schema: Any
    fence: str | None
    session: str | None


class OwedUndo(Resource):
    """An undo that runs if its run does not complete."""

    entry: int
    step: str
    undo: str
    state: str
    attempt: int
    last_error: str | None
    saved: Any
    saved_bytes: int


class RunWarning(Resource):
    """Something that a run has left out, such as a view that is too large."""

    left_out: str
    reason: str


class GivenAnswer(Resource):
    """Who has answered a question of a run, and when."""

    signal: str
    by: str | None
    at: datetime


class AuditRecord(Resource):
    """A change that a person or a program has made to a run. `address` is where the call came from."""

    _keys: ClassVar = {"address": "from"}

    action: str
    at: datetime
    by: str
    address: str | None
    subject: str | None
    detail: str | None


class RunDescription(_RunFields):
    """All that the cluster knows about a run, except for its journal. `input` and `output` are plain JSON."""

    input: Any
    input_bytes: int
    output: Any
    output_bytes: int
    failure: Failure | None
    reason: str | None
    timeout: str | None
    open: list[OpenStep]
    undos: list[OwedUndo]
    not_undone: list[str]
    warnings: list[RunWarning]
    answers: list[GivenAnswer]
    changes: list[AuditRecord]
    signals_buffered: int
    unread_signals: list[str]
    has_failed_attempts: bool
    earlier_generation: int | None
    journal_rows: int
    crashes: int
    worker: str | None
    driver_fence: str | None


class FailedAttempt(Resource):
    """An attempt that has raised, has timed out or was lost. `traceback` says where it has raised."""

    entry: int
    kind: Literal["step", "probe", "undo"]
    name: str
    attempt: int
    started: datetime
    ended: datetime
    duration_ms: int
    wait_ms: int | None
    worker: str | None
    code: str
    message: str
    traceback: str | None


class Intent(Resource):
    """An operation that a workflow has requested. Its other keys depend on its `kind`, as in the HTTP API."""

    entry: int
    kind: str
    name: str
    occurrence: int
    scope: str
    digest: str | None


class Outcome(Resource):
    """How the operation with the number `entry` has ended. It has a `value`, or a `code` and a `message`."""

    entry: int
    kind: Literal["done", "failed", "fired", "timed_out", "cancelled"]
    value: Any
    code: str | None
    message: str | None
    attempts: int | None


class ItemOutcomes(Resource):
    """The outcomes of some items of the map with the number `entry`."""

    entry: int
    done: int
    outcomes: list[Outcome]


class JournalRow(Resource):
    """What a run has recorded at one time."""

    _keys: ClassVar = {"item_outcomes": "items"}

    seq: int
    at: datetime
    intents: list[Intent]
    outcomes: list[Outcome]
    item_outcomes: ItemOutcomes | None
    cancel: str | None
    note: str | None
    delivery: int | None
    seen: int | None
    position: str | None


class Question(Resource):
    """An open wait that asks a person. `Client.resolve`, `approve` and `reject` take its `token`."""

    run_id: str
    workflow: str
    signal: str
    ask: str
    token: str | None
    since: datetime
    due: datetime | None
    yes_or_no: bool
    fallible: bool
    schema: Any


class PastTime(Resource):
    """What has become of one time of a schedule."""

    time: datetime
    run: str
    outcome: Literal["started", "overlapped", "missed", "paused", "refused"]
    last_missed: datetime | None
    superseded: bool


class ScheduleDescription(Resource):
    """The settings of a schedule, its `next` times and its `recent` ones. Durations are strings such as "30s"."""

    _keys: ClassVar = {"starting": "from"}

    name: str
    workflow: str
    input: Any
    input_is_template: bool
    cron: str | None
    every: str | None
    starting: str | None
    zone: str | None
    overlap: Literal["skip", "queue", "allow", "cancel"]
    catch_up: str
    jitter: str | None
    timeout: str | None
    attributes: dict[str, str | int | bool]
    serial_key: str | None
    priority: int
    created: datetime
    paused: bool
    pause_reason: str | None
    next: list[datetime]
    recent: list[PastTime]
    waiting: int
    blocking_run: str | None
    overdue_since: datetime | None


class RepeatedEffect(Resource):
    """Calls of one step or workflow that a restart repeats. `state` says what is known about their first effect."""

    name: str
    state: Literal["done", "unclear", "failed", "undone"]
    entry: int
    count: int
    child_run: str | None
    failed_items: list[int]


class RestartPreview(Resource):
    """What happens again if a run is restarted. If it is `incomplete`, parts of the journal are deleted."""

    repeated: list[RepeatedEffect]
    kept_child_runs: list[str]
    open_child_runs: list[str]
    incomplete: bool
    earlier_version: int
    version: int


class ExistingRun(Resource):
    """A run that a backfill does not start again."""

    id: str
    status: Status


class BackfillPreview(Resource):
    """The IDs of all `runs` of a backfill, and those of them that are `existing` already."""

    runs: list[str]
    existing: list[ExistingRun]
