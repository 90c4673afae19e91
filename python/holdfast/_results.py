"""What a client reads: runs, attempts, waits, requests, streams, schedules and previews."""

# Generated from `client/src/host/guest_types/results.toml` by:
# UPDATE=1 cargo test -p holdfast --features host --lib guest_types

from __future__ import annotations

from datetime import datetime
from typing import Any, ClassVar, Literal

# Pickles of earlier releases name this module for all of these.
from ._resource import Explanation, Intent, Outcome, Resource, Status, StreamBatch, StreamToken  # noqa: F401


class Failure(Resource):
    """Why a run has failed, or why a request was refused.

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
        rule: The name of the rule.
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
        id: The ID of the run.
        workflow: The name of its workflow.
        version: The version of its workflow.
        generation: It starts at 1, and grows with each restart.
        status: Its status.
        retrying: Whether a step or an undo has failed and is retried.
        diverged: Whether the run is quarantined because the code does not fit its journal.
        queue_full: Whether its queue is full of requests that its function does not receive.
        parent: The ID of the run that has started this one as its child.
        attributes: Its attributes.
        serial_key: Its serial key.
        priority: Its priority.
        tenant: Its tenant.
        overlap: The rule for starts that overlap. It is None if the run was started without one, or with "wait".
        start_count: How many starts or items the run stands for, including its own.
        started: When the run started. While it is scheduled, this is the time of the request.
        starts: When a scheduled run will start. It is None after that.
        ended: When it has ended.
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
        all: The number of its items.
        done: The number of items that have succeeded.
        failed: The number of items that have failed.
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
        state: Such as "scheduled", "leased", "backoff" or "held" for a step, or "timer", "wait", "receive" or "map". A
            request to another run is "sent".
        attempt: The number of attempts so far.
        due: When the next attempt starts, the timer fires, or the wait or the running attempt times out.
        last_error: The error of the last attempt.
        queue: The queue of the step.
        limits: The limits that its attempts have to pass.
        item_counts: The progress of a map. Its key in the dictionary is "items".
        saved: The value that the step has saved with `Attempt.save`.
        saved_bytes: The size of that value.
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
        last_error: The error of the last attempt.
        saved: The value that the undo has saved, or else the one that its step has saved.
        saved_bytes: The size of that value.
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
    """Something that a run has left out, such as a view that is too large.

    Attributes:
        left_out: What was left out.
        reason: Why it was left out.
    """

    left_out: str
    reason: str


class GivenAnswer(Resource):
    """Who has answered a question of a run, and when.

    Attributes:
        signal: The name of the signal.
        by: Who has answered.
        at: When the answer was given.
    """

    signal: str
    by: str | None
    at: datetime


class AuditRecord(Resource):
    """A change that a person or a program has made to a run.

    Attributes:
        action: The kind of change, such as "cancel".
        at: When it was made.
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
        name: Their name.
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
        inheritance: What the same call gets in the second try: the earlier "result", the "same_key", a "second_try" of
            the request or the child run, or a "pause" until a person decides.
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
        run_id: The ID of the entity.
        id: The ID of the request.
        name: The name of its handler.
        input: Its input, as plain JSON.
        sender: The run that has sent it. It is None for a client.
        workflow: The name of the entity.
        version: The version that has refused it.
        code: The code of the refusal.
        message: The message of the refusal.
        traceback: Where the handler has thrown, if it has a bug.
        cause: The key of all dead letters with this workflow, name and code.
        arrived: When it arrived first.
        refused: When it was refused last.
        mistake: Whether a program is wrong. Otherwise a handler or a person has refused it.
        automatic_retry: Whether it is retried without a person once the code changes.
        lasting_steps: What its handler has done, and no undo has taken back.
        leftovers: Up to 20 operations that a retry inherits. It repeats everything else.
        target_run_id: The run that has not taken what a handler has sent or started. A retry sends it again. It is None
            if the entity has refused the request.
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
        code: The code of the refusal, or one such as `UNREAD_SIGNAL`.
        message: The newest message.
        cause: The key with which `Client.runs` lists all runs with this loss.
        since: When it happened first.
        dead_letters: How many requests are kept.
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
    """A request that the run `sender` has sent to the run `target` for later.

    Attributes:
        name: Its name.
        sender: The ID of the run that has sent it.
        target: The ID of the run that gets it.
        due: When it is delivered.
    """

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
        input_bytes: The size of the input.
        output: The output, as plain JSON. It is None until the run has completed.
        output_bytes: The size of the output.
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
        has_failed_attempts: Whether `Run.failed_attempts` has something to show.
        earlier_generation: The generation before the last restart, if it can still be read.
        journal_rows: The number of rows in its journal.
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
    """An attempt that has ended with an error, has timed out or was lost. `Run.failed_attempts` returns them.

    Attributes:
        entry: The number of the step in the journal.
        kind: What was attempted.
        name: The name of the step, the probe or the undo.
        attempt: The number of the attempt, from 1.
        started: When it started.
        ended: When it ended.
        duration_ms: How long it took.
        wait_ms: The planned delay until the next attempt, if there is one.
        worker: The name of its worker.
        code: The code of a `Fail`, or `RETRYABLE`, `THROTTLED`, `PANICKED`, `UNSURE`, `TIMED_OUT` or `LOST`.
        message: The message of its error.
        text: The message without its details, if it has any.
        details: The details of a `Fail`, as JSON.
        traceback: Where the attempt has failed. Only the newest 100 attempts have one.
        build: The build of its worker, if that has one.
        logs_link: The setting `logs.link` with the values of this attempt. None without that setting.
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
    build: str | None
    logs_link: str | None


class ItemOutcomes(Resource):
    """The outcomes of some items of a map.

    Attributes:
        entry: The number of the map in the journal. Its first item has the next number.
        done: The number of completed items that `outcomes` leaves out.
        outcomes: The outcomes of the other items.
    """

    entry: int
    done: int
    outcomes: list[Outcome]


class JournalRow(Resource):
    """What a run has recorded at one time. `Run.journal` returns the rows.

    Attributes:
        seq: The number of the row.
        at: When it was recorded.
        intents: The operations that the workflow has requested.
        outcomes: The operations that have ended.
        item_outcomes: The items of a map that have ended. Its key in the dictionary is "items".
        cancel: The reason of a cancellation.
        note: What else has happened, such as a pause, a retry or a lost lease.
        delivery: The number under which its outcomes are delivered to the workflow.
        seen: The last delivery that the workflow had seen when it requested these operations.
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
        run_id: The ID of the run.
        workflow: The name of its workflow.
        signal: The name of the signal that it waits for.
        ask: The question.
        token: What `Client.resolve`, `Client.approve` and `Client.reject` take. It is None if only a signal can answer
            the wait.
        since: When the wait began.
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
        code: A short name of the cause for programs.
        message: A description of the cause for people.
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
        run_id: The ID of its run.
        id: The ID of the request.
        name: Its name. It is None if the request was withdrawn before it had arrived.
        state: Only "queued" and "received" can still change, and the refusal of a dead letter.
        reply: The reply, as plain JSON.
        refusal: Why the workflow has refused it.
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
        name: The name of the stream.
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


class PastTime(Resource):
    """What has happened at one time of a schedule.

    Attributes:
        time: The time.
        run: The ID of the run that belongs to this time.
        outcome: Whether the run was started, or why it was not.
        last_missed: The last of the times that were missed together with this one.
        superseded: Whether the time was within `catch_up`, but a newer one has counted instead.
        run_status: Status of the run that this time has started, unless that is deleted. None in lists.
    """

    time: datetime
    run: str
    outcome: Literal["started", "overlapped", "missed", "paused", "refused"]
    last_missed: datetime | None
    superseded: bool
    run_status: Status | None


class ScheduleDescription(Resource):
    """The settings and the state of a schedule. Durations are strings such as "30s".

    Attributes:
        name: The name of the schedule.
        workflow: The name of the workflow of its runs.
        input: The input of the runs, as plain JSON. It is None in the list of `Client.schedules`.
        input_is_template: Whether placeholders in the input are replaced by the time of each run.
        cron: The times as a cron expression.
        every: The times as an interval.
        starting: The first time of an interval. Its key in the dictionary is "from".
        zone: The time zone of `cron` or `starting`.
        overlap: What happens to a time that comes while an earlier run is open.
        catch_up: How late a run may start.
        jitter: Each run starts up to this much later than its time.
        timeout: How long each run may take.
        attributes: The attributes of each run.
        serial_key: The serial key of each run.
        priority: The priority of each run.
        tenant: The tenant of each run.
        created: When the schedule was created.
        paused: Whether it is paused.
        pause_reason: Why it is paused.
        next: The next ten times, or only the next one in a list. A paused schedule has none.
        recent: The last ten times, the newest first.
        waiting: The number of runs that have not started, because an earlier one is open.
        blocking_run: The ID of the open run because of which the next one is overdue.
        overdue_since: Since when a run should have started.
        last_run: The run that it has started last, without its error. None if there is none, or if it is deleted.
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
    last_run: RunSummary | None


class RepeatedEffect(Resource):
    """Calls of one step or workflow that a restart repeats.

    Attributes:
        name: The name of the step, or of the workflow of a child run.
        state: What is known about their first effect.
        entry: The number of the first call in the journal.
        count: The number of calls.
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
        repeated: The steps and child runs that are executed again.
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
    """A run that a backfill does not start again.

    Attributes:
        id: The ID of the run.
        status: Its status.
    """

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
