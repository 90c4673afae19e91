"""What a client reads: runs, attempts, waits, requests, streams, schedules and previews."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from functools import cache
from typing import TYPE_CHECKING, Any, ClassVar, Generic, Literal, Self, get_args, get_origin, get_type_hints

from ._inputs import T


class Status(StrEnum):
    """The status of a run. Each member equals its value as a string."""

    SCHEDULED = "scheduled"
    """It waits for its start time, for further starts or items, or for an earlier run with its serial key."""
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
    """Why a run has failed.

    Attributes:
        code: A short name of the cause for programs.
        message: A description of the cause for people.
        text: The message without its details, if it has any.
        details: The details of a `Fail`, as JSON.
    """

    code: str
    message: str
    text: str | None
    details: Any


class RunError(Resource):
    """The error of a run in a list.

    Attributes:
        cause: A key that all runs have which fail in the same way. `RunFilter` takes it as `cause`.
        code: It is None until a step has failed for good.
        message: The first 300 bytes of the message.
        step: The step or undo. It is None if the workflow function itself has failed, or if the run is quarantined.
        since: When the first attempt failed.
        next_try: When the next attempt starts, if one is planned.
    """

    cause: str
    code: str | None
    message: str
    step: str | None
    since: datetime
    next_try: datetime | None


class StartOverlap(Resource):
    """The rule for overlaps with which a run was started. Durations are strings such as "30s".

    Attributes:
        quiet: With "debounce", the run begins once no start has come for this time.
        max_wait: With "debounce" and "collect", the longest wait for further starts.
        max_items: With "collect", the length of a full list.
    """

    rule: Literal["wait", "skip", "latest", "cancel", "debounce", "collect"]
    quiet: str | None
    max_wait: str | None
    max_items: int | None


class _RunFields(Resource):
    """What lists and descriptions of runs have in common.

    Attributes:
        generation: It starts at 1, and grows with each restart.
        retrying: Whether a step or an undo has failed and is retried.
        diverged: Whether the run is quarantined because the code does not fit its journal.
        queue_full: Whether its queue is full of requests that its function does not receive.
        parent: The ID of the run that has started this one as its child.
        overlap: The rule for starts that overlap. It is None if the run was started without one, or with "wait".
        start_count: How many starts or items the run stands for, including its own.
        started: When the run started. While it is scheduled, this is the time of the request.
        starts: When a scheduled run will start. It is None after that.
    """

    id: str
    workflow: str
    version: int
    generation: int
    status: Status
    retrying: bool
    diverged: bool
    queue_full: bool
    parent: str | None
    attributes: dict[str, str | int | bool]
    serial_key: str | None
    priority: int
    tenant: str | None
    overlap: StartOverlap | None
    start_count: int
    started: datetime
    starts: datetime | None
    ended: datetime | None


class RunSummary(_RunFields):
    """A run in the list of `Client.runs`.

    Attributes:
        error: The error that the run has now, or has failed with.
        sentence: Why the run is in this state, if the list has explanations. Otherwise use `Run.explain`.
    """

    error: RunError | None
    sentence: str | None


class ItemCounts(Resource):
    """The progress of a map.

    Attributes:
        in_flight: The number of items that have started and not ended.
        stuck_entry: The number in the journal of the first item that is stuck.
    """

    all: int
    done: int
    failed: int
    in_flight: int
    stuck_entry: int | None


class OpenStep(Resource):
    """A step, a timer, a wait, a map or a child run that has no outcome yet.

    Attributes:
        entry: Its number in the journal.
        name: The name of the step or the signal, or "sleep" for a timer.
        state: Such as "scheduled", "leased", "backoff" or "held" for a step, or "timer", "wait", "receive" or
            "map". A request to another run is "sent".
        attempt: The number of attempts so far.
        due: When the next attempt starts, the timer fires, or the wait or the running attempt times out.
        item_counts: The progress of a map. Its key in the dictionary is "items".
        saved: The value that the step has saved with `Attempt.save`.
        schema: The JSON Schema of the answer to a wait, if it is known.
        fence: The fence of the lease.
        session: The session of the worker that holds the lease.
        target_run_id: The ID of the run whose reply a request waits for.
    """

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
    target_run_id: str | None


class OwedUndo(Resource):
    """An undo that runs if its run does not complete.

    Attributes:
        entry: The number of the step in the journal.
        step: The name of the step to undo.
        undo: The name of the undo.
        state: It is "owed" until the undo starts.
        attempt: The number of attempts so far.
        saved: The value that the undo has saved, or else the one that its step has saved.
        target_run_id: The ID of the run that gets the undo of a request.
    """

    entry: int
    step: str
    undo: str
    state: str
    attempt: int
    last_error: str | None
    saved: Any
    saved_bytes: int
    target_run_id: str | None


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
    """A change that a person or a program has made to a run.

    Attributes:
        action: The kind of change, such as "cancel".
        by: The name of the API key, or the subject of the client certificate.
        address: The network address of the client. Its key in the dictionary is "from".
        subject: The run that was changed.
        detail: A reason, a new value or other details.
    """

    _keys: ClassVar = {"address": "from"}

    action: str
    at: datetime
    by: str
    address: str | None
    subject: str | None
    detail: str | None


class OpenRequests(Resource):
    """The requests with one name that have no outcome yet.

    Attributes:
        queued: The number of those that wait for the workflow.
        received: The number of those that it has received.
    """

    name: str
    queued: int
    received: int


class Leftover(Resource):
    """An operation of an earlier try. A second try recognizes it by its key name, or by its name and its input.

    Attributes:
        number: The number that `Run.resume` takes as `same_as`.
        operation: What it is, such as "step wire" or "request pay to account-ada".
        state: What is known about its effect.
        inheritance: What the same call gets in the second try: the earlier "result", the "same_key", a "second_try"
            of the request or the child run, or a "pause" until a person decides.
        input: Its input, as plain JSON. It is None if it has more than 4 KiB, and in the preview of a restart.
    """

    number: int
    operation: str
    state: Literal["done", "unclear", "failed", "undone"]
    inheritance: Literal["result", "same_key", "second_try", "pause"]
    input: Any


class UnmatchedCall(Resource):
    """A call of a second try that has the name of a `Leftover`, but another input.

    Attributes:
        operation: What it is, such as "step wire".
        input: Its input, as plain JSON. It is None if it has more than 4 KiB.
    """

    operation: str
    input: Any


class DeadLetter(Resource):
    """A request that an entity has refused or could not deliver, and keeps until it is retried or discarded.

    Attributes:
        id: The ID of the request.
        input: Its input, as plain JSON.
        sender: The run that has sent it. It is None for a client.
        version: The version that has refused it.
        cause: The key of all dead letters with this workflow, name and code.
        mistake: Whether a program is wrong. Otherwise a handler or a person has refused it.
        automatic_retry: Whether it is retried without a person once the code changes.
        lasting_steps: What its handler has done, and no undo has taken back.
        leftovers: Up to 20 operations that a retry inherits. It repeats everything else.
        target_run_id: The run that has not taken what a handler has sent or started. A retry sends it again. It is
            None if the entity has refused the request.
    """

    run_id: str
    id: str
    name: str
    input: Any
    sender: str | None
    workflow: str
    version: int
    code: str
    message: str
    traceback: str | None
    cause: str
    arrived: datetime
    refused: datetime
    mistake: bool
    automatic_retry: bool
    lasting_steps: list[str]
    leftovers: list[Leftover]
    target_run_id: str | None


class Loss(Resource):
    """What a run has dropped for one cause, or keeps as dead letters.

    Attributes:
        request: The name of the request, if one was refused.
        message: The newest message.
        cause: The key with which `Client.runs` lists all runs with this loss.
        dropped: How often something was not kept.
    """

    request: str | None
    code: str
    message: str
    cause: str
    since: datetime
    dead_letters: int
    dropped: int


class DelayedRequest(Resource):
    """A request that the run `sender` has sent to the run `target` for later."""

    name: str
    sender: str
    target: str
    due: datetime


class EntityDescription(Resource):
    """What the description of a run has besides if it is an entity.

    Attributes:
        handlers: The names of the requests that its version handles.
        revision: It changes whenever the state does.
        request_in_progress: The ID of the request whose handler has begun an operation.
        lasting_steps: What that request has done that no undo takes back.
    """

    handlers: list[str]
    revision: str
    request_in_progress: str | None
    lasting_steps: list[str]


class RunDescription(_RunFields):
    """All that the cluster knows about a run, except for its journal. `Run.describe` returns it.

    Attributes:
        input: The input, as plain JSON.
        output: The output, as plain JSON.
        failure: Why the run has failed, or why it is undoing its steps.
        reason: Why the run is paused, quarantined, cancelled, terminated or timed out.
        timeout: The timeout of the whole run, such as "3d".
        open: The operations that have no outcome yet.
        undos: The undos that run if the run does not complete.
        not_undone: The completed steps that were not undone because the run was terminated.
        warnings: The first eight attributes, views and signals that were left out.
        answers: The answers to its waits, the newest last.
        changes: The first 20 changes that were made with API keys or client certificates.
        signals_buffered: The number of signals that the run has not read yet.
        unread_signals: Up to eight names of these signals.
        open_requests: The requests that have no outcome yet, for at most 16 names.
        losses: What it has dropped or keeps as dead letters, the newest first.
        delayed_requests: The next 20 requests for later that it has sent, or will get.
        leftovers: Up to 20 operations of earlier tries that this one has not repeated yet. With `unmatched`, they are
            those that this call may repeat.
        unmatched: The call for which a second try is paused. `Run.resume` then needs `same_as` or `as_new`.
        earlier_generation: The generation before the last restart, if it can still be read.
        crashes: The number of workers that have crashed while they executed the run, since its last progress.
        worker: The name of the worker that executes the workflow function.
        driver_fence: The fence of the lease of that worker.
        entity: It is None unless the run is an entity with handlers.
    """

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
    open_requests: list[OpenRequests]
    losses: list[Loss]
    delayed_requests: list[DelayedRequest]
    leftovers: list[Leftover]
    unmatched: UnmatchedCall | None
    has_failed_attempts: bool
    earlier_generation: int | None
    journal_rows: int
    crashes: int
    worker: str | None
    driver_fence: str | None
    entity: EntityDescription | None


class FailedAttempt(Resource):
    """An attempt that has raised an exception, has timed out or was lost. `Run.failed_attempts` returns them.

    Attributes:
        entry: The number of the step in the journal.
        attempt: The number of the attempt, from 1.
        wait_ms: The planned delay until the next attempt, if there is one.
        code: The code of a `Fail`, or `RETRYABLE`, `THROTTLED`, `PANICKED`, `UNSURE`, `TIMED_OUT` or `LOST`.
        text: The message without its details, if it has any.
        details: The details of a `Fail`, as JSON.
        traceback: Where the attempt has failed. Only the newest 100 attempts have one.
    """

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
    text: str | None
    details: Any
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
    kind: Literal["done", "failed", "fired", "timed_out", "cancelled", "request"]
    value: Any
    code: str | None
    message: str | None
    attempts: int | None


class ItemOutcomes(Resource):
    """The outcomes of some items of a map.

    Attributes:
        entry: The number of the map in the journal. Its first item has the next number.
        done: The number of completed items that `outcomes` leaves out.
    """

    entry: int
    done: int
    outcomes: list[Outcome]


class JournalRow(Resource):
    """What a run has recorded at one time. `Run.journal` returns the rows.

    Attributes:
        intents: The operations that the workflow has requested.
        outcomes: The operations that have ended.
        item_outcomes: The items of a map that have ended. Its key in the dictionary is "items".
        cancel: The reason of a cancellation.
        note: What else has happened, such as a pause, a retry or a lost lease.
        position: The position in the log of the cluster.
    """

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
    """An open wait that asks a person. `Client.waits` returns them.

    Attributes:
        ask: The question.
        token: What `Client.resolve`, `Client.approve` and `Client.reject` take. It is None if only a signal can answer
            the wait.
        due: When the wait times out.
        yes_or_no: Whether a plain yes or no is a valid answer.
        fallible: Whether a failure with a code is a valid answer.
        schema: The JSON Schema of the answer, if it is known.
    """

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


class Refusal(Resource):
    """Why a workflow has refused a request.

    Attributes:
        text: The message without its details, if it has any.
        details: The details of a `Fail`, as JSON.
    """

    code: str
    message: str
    text: str | None
    details: Any


class RequestStatus(Resource):
    """What has become of a request. `SentRequest.describe` returns it.

    Attributes:
        name: It is None if the request was withdrawn before it had arrived.
        state: Only "queued" and "received" can still change, and the refusal of a dead letter.
        reply: The reply, as plain JSON.
        dead_letter: Whether the refused request is kept for a retry.
        mistake: Whether it was refused because a program is wrong, and not by a handler or a person.
        run_status: How the run has ended, if that has left the request without a reply.
        explanation: What the run waits for, while the request has no outcome.
        generation: The generation of the run that has got the request.
        stream_position: All that the run has emitted since the request arrived comes after this position.
    """

    run_id: str
    id: str
    name: str | None
    state: Literal["queued", "received", "replied", "refused", "withdrawn", "not_received", "unanswered"]
    reply: Any
    refusal: Refusal | None
    dead_letter: bool
    mistake: bool
    run_status: Status | None
    explanation: str | None
    generation: int
    stream_position: str


class StreamInfo(Resource):
    """A stream to which a run has emitted. `Run.streams` returns them.

    Attributes:
        batches: The number of the batches that are kept.
        bytes: The size of these batches.
        last: The position of the newest batch.
        truncated: Whether the first batches are deleted.
    """

    name: str
    batches: int
    bytes: int
    last: str
    truncated: bool


@dataclass(frozen=True, kw_only=True)
class StreamBatch(Generic[T]):
    """Pieces that were emitted together. `Run.read` yields them.

    Attributes:
        pieces: The pieces, in their order.
        position: Pass it as `after` to continue after this batch. The positions of a run sort as strings.
        at: When the cluster has stored the batch.
        step: The name of the step or undo that has emitted it. It is None if the workflow function has.
        entry: The number of that step in the journal, which differs between two calls of one step.
        is_retry: Another attempt at the step begins with this batch, so the earlier batches of this `entry` are void.
        is_truncated: The batches before this one are deleted. Only the first batch of a read without `after` has this.
    """

    pieces: list[T]
    position: str
    at: datetime
    step: str | None
    entry: int | None
    is_retry: bool
    is_truncated: bool


@dataclass(frozen=True)
class StreamToken:
    """Lets a web page read one stream. `Run.stream_token` returns it.

    Attributes:
        token: The value of the parameter `token` in the URL of the stream.
        expires: When the token stops working.
    """

    token: str
    expires: datetime


class PastTime(Resource):
    """What has happened at one time of a schedule.

    Attributes:
        run: The ID of the run that belongs to this time.
        last_missed: The last of the times that were missed together with this one.
        superseded: Whether the time was within `catch_up`, but a newer one has counted instead.
    """

    time: datetime
    run: str
    outcome: Literal["started", "overlapped", "missed", "paused", "refused"]
    last_missed: datetime | None
    superseded: bool


class ScheduleDescription(Resource):
    """The settings and the state of a schedule. Durations are strings such as "30s".

    Attributes:
        input: The input of the runs, as plain JSON. It is None in the list of `Client.schedules`.
        starting: The first time of an interval. Its key in the dictionary is "from".
        next: The next ten times, or only the next one in a list. A paused schedule has none.
        recent: The last ten times, the newest first.
        waiting: The number of runs that have not started, because an earlier one is open.
        blocking_run: The ID of the open run because of which the next one is overdue.
        overdue_since: Since when a run should have started.
    """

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
    tenant: str | None
    created: datetime
    paused: bool
    pause_reason: str | None
    next: list[datetime]
    recent: list[PastTime]
    waiting: int
    blocking_run: str | None
    overdue_since: datetime | None


class RepeatedEffect(Resource):
    """Calls of one step or workflow that a restart repeats.

    Attributes:
        name: The name of the step, or of the workflow of a child run.
        state: What is known about their first effect.
        entry: The number of the first call in the journal.
        child_run: The ID of the first child run. It is None for steps.
        failed_items: For a map, the positions of up to ten items that have failed.
    """

    name: str
    state: Literal["done", "unclear", "failed", "undone"]
    entry: int
    count: int
    child_run: str | None
    failed_items: list[int]


class RestartPreview(Resource):
    """What happens again if a run is restarted. `Run.preview_restart` returns it.

    Attributes:
        kept_child_runs: Up to ten child runs that do not run again, because they were repaired, or are detached and
            still open.
        open_child_runs: Up to ten child runs that cannot start again, because they are still open.
        leftovers: Up to 20 operations that inherit from the earlier generation if they have the same input or key name.
            With another input they get a new idempotency key, although the old effect may stand.
        incomplete: Whether parts of the journal are deleted, so that other effects may happen again as well.
        earlier_version: The version of the workflow that the run had.
        version: The version that it gets.
    """

    repeated: list[RepeatedEffect]
    kept_child_runs: list[str]
    open_child_runs: list[str]
    leftovers: list[Leftover]
    incomplete: bool
    earlier_version: int
    version: int


class ExistingRun(Resource):
    """A run that a backfill does not start again."""

    id: str
    status: Status


class BackfillPreview(Resource):
    """What `Schedule.backfill` would start.

    Attributes:
        runs: The IDs of all runs, in the order of their times.
        existing: Those of the runs that exist already, and are not started again.
    """

    runs: list[str]
    existing: list[ExistingRun]
