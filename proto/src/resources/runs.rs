//! Runs, their open steps, undos and waits.

use serde::{Deserialize, Deserializer, Serialize, de::Error};
use utoipa::ToSchema;

use super::{
    access::AuditRecord,
    attributes::{self, Attributes},
    dead_letters::{DelayedRequest, Loss},
    entities::Entity,
    failure::{details_of, text_of},
    format,
    leftovers::{Leftover, UnmatchedCall},
    payload::Payload,
    requests::OpenRequests,
    start_overlap::StartOverlap,
};
use crate::{forms, v1};

/// A run in a list.
#[derive(Debug, Serialize, ToSchema)]
pub struct RunSummary {
    /// Run ID.
    pub id: String,
    /// Starts at 1 and increases each time the run is started again.
    generation: u32,
    workflow: String,
    /// 0 for a child run that waits for the first worker of its workflow.
    version: u32,
    status: Status,
    /// Whether a step or an undo has failed and is retried. That includes the time of its next attempt.
    retrying: bool,
    /// Whether the run is quarantined because the code of its workers does not fit its journal.
    diverged: bool,
    /// Whether its queue is full of requests that its function does not receive.
    queue_full: bool,
    /// Start time.
    #[schema(format = DateTime)]
    started: String,
    /// When a scheduled run starts. `null` after that. Until then, `started` is the time of the request.
    #[schema(format = DateTime)]
    starts: Option<String>,
    /// End time.
    #[schema(format = DateTime)]
    ended: Option<String>,
    /// Values to search by.
    attributes: Attributes,
    /// ID of the run that started this one as its child.
    parent: Option<String>,
    /// Runs with the same serial key run one after the other.
    serial_key: Option<String>,
    /// From -100 to 100. The highest comes first.
    priority: i32,
    /// The customer or team that the run works for.
    tenant: Option<String>,
    /// The rule for starts that overlap. `null` if the run was started without one.
    overlap: Option<StartOverlap>,
    /// How many starts the run stands for, including its own.
    start_count: u64,
    /// The error that the run has now, or has failed with. Of several, it is one that the filters select.
    error: Option<RunError>,
    /// Why the run is in this state, if requested with `explain=true`.
    pub sentence: Option<String>,
}

impl From<v1::RunSummary> for RunSummary {
    fn from(run: v1::RunSummary) -> Self {
        Self {
            status: run.status().into(),
            id: run.run_id,
            generation: run.generation,
            workflow: run.workflow,
            version: run.version,
            started: format::time(run.started_unix_ms),
            starts: format::optional_time(run.starts_unix_ms),
            ended: format::optional_time(run.ended_unix_ms),
            attributes: attributes::from_wire(run.attributes),
            parent: format::optional_text(run.parent_run_id),
            serial_key: format::optional_text(run.serial_key),
            priority: run.priority,
            tenant: format::optional_text(run.tenant),
            overlap: run.overlap.map(StartOverlap::from),
            start_count: run.merged_starts + 1,
            retrying: run.retrying,
            diverged: run.diverged,
            queue_full: run.queue_full,
            error: run.error.map(RunError::from),
            sentence: None,
        }
    }
}

/// The error of a run in a list.
#[derive(Debug, Serialize, ToSchema)]
pub struct RunError {
    /// The step or undo. `null` if the workflow function itself failed, or if the run is quarantined.
    step: Option<String>,
    /// `null` until a step has failed for good.
    code: Option<String>,
    /// The first 300 bytes.
    message: String,
    /// Opaque key for the filter `cause`, which lists the runs with the same cause.
    cause: String,
    /// When the first attempt failed.
    #[schema(format = DateTime)]
    since: String,
    /// `null` unless a retry waits for its time.
    #[schema(format = DateTime)]
    next_try: Option<String>,
}

impl From<v1::RunError> for RunError {
    fn from(error: v1::RunError) -> Self {
        Self {
            step: format::optional_text(error.step),
            code: format::optional_text(error.code),
            message: error.message,
            cause: error.cause,
            since: format::time(error.since_unix_ms),
            next_try: format::optional_time(error.next_try_unix_ms),
        }
    }
}

/// A run with all its details.
#[derive(Debug, Serialize, ToSchema)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a field of the JSON format"
)]
pub struct Run {
    /// Run ID.
    id: String,
    /// Starts at 1 and increases each time the run is started again.
    generation: u32,
    workflow: String,
    /// 0 for a child run that waits for the first worker of its workflow.
    version: u32,
    status: Status,
    /// Whether a step or an undo has failed and is retried. That includes the time of its next attempt.
    retrying: bool,
    /// Whether the run is quarantined because the code of its workers does not fit its journal.
    diverged: bool,
    /// Whether its queue is full of requests that its function does not receive.
    queue_full: bool,
    /// Start time.
    #[schema(format = DateTime)]
    started: String,
    /// When a scheduled run starts. `null` after that. Until then, `started` is the time of the request.
    #[schema(format = DateTime)]
    starts: Option<String>,
    /// End time.
    #[schema(format = DateTime)]
    pub ended: Option<String>,
    /// Time limit of the whole run.
    timeout: Option<String>,
    /// Values to search by.
    attributes: Attributes,
    /// ID of the run that started this one as its child.
    parent: Option<String>,
    /// Runs with the same serial key run one after the other.
    serial_key: Option<String>,
    /// From -100 to 100. The highest comes first.
    priority: i32,
    /// The customer or team that the run works for.
    tenant: Option<String>,
    /// The rule for starts that overlap. `null` if the run was started without one.
    overlap: Option<StartOverlap>,
    /// How many starts the run stands for, including its own.
    start_count: u64,
    /// Input of the workflow function, if requested with `input=true`.
    #[schema(value_type = Value)]
    input: Payload,
    /// Size of the input in bytes, if requested with `input=true`.
    input_bytes: u32,
    /// Output of the workflow function.
    #[schema(value_type = Value)]
    output: Payload,
    /// Size of the output in bytes. 0 if there is none.
    output_bytes: u32,
    /// Why the run failed, or why it is undoing its steps.
    failure: Option<Failure>,
    /// Why the run is paused, quarantined, cancelled, terminated or timed out.
    reason: Option<String>,
    /// Name of the worker that executes the workflow code.
    worker: Option<String>,
    /// Fence of that worker's lease.
    driver_fence: Option<String>,
    /// Number of rows in the journal.
    journal_rows: u32,
    /// The generation before the last restart, which can still be read. `null` if none is kept.
    earlier_generation: Option<u32>,
    /// If this is `false`, the list of the run's failed attempts is empty.
    has_failed_attempts: bool,
    /// Workers that crashed while they executed the run, since its last progress.
    crashes: u32,
    /// Signals that the run has not read yet.
    signals_buffered: u32,
    /// Names of these signals, at most 8.
    unread_signals: Vec<String>,
    /// Requests that have no outcome yet, for at most 16 names.
    open_requests: Vec<OpenRequests>,
    /// What it has dropped or keeps as dead letters, the newest first.
    losses: Vec<Loss>,
    /// The next 20 requests for later that it has sent, or will get.
    delayed_requests: Vec<DelayedRequest>,
    /// Up to 20 operations of earlier tries that this one has not requested again. With `unmatched`, those that this call may repeat. Only in the response of `GET /runs/{id}`.
    leftovers: Vec<Leftover>,
    /// The call for which a second try is paused. Resume the run with `same_as` or `as_new`. Only in the response of `GET /runs/{id}`.
    unmatched: Option<UnmatchedCall>,
    /// Open steps, timers and waits.
    open: Vec<OpenStep>,
    /// Undos that have to run before the run ends.
    undos: Vec<OwedUndo>,
    /// Completed steps that a termination left without their undo.
    not_undone: Vec<String>,
    /// Answers to waits, newest last.
    answers: Vec<GivenAnswer>,
    /// First 20 changes that were made with API keys or client certificates, oldest first. Only in the response of `GET /runs/{id}`.
    changes: Vec<AuditRecord>,
    /// Attributes and views that cannot be stored, and signals that the workflow code cannot read. The first 8, oldest first.
    warnings: Vec<Warning>,
    /// `null` unless the run is an entity with handlers.
    entity: Option<Entity>,
}

impl From<v1::RunDescription> for Run {
    fn from(run: v1::RunDescription) -> Self {
        let summary = RunSummary::from(run.summary.unwrap_or_default());
        Self {
            id: summary.id,
            generation: summary.generation,
            workflow: summary.workflow,
            version: summary.version,
            status: summary.status,
            retrying: summary.retrying,
            diverged: summary.diverged,
            queue_full: summary.queue_full,
            started: summary.started,
            starts: summary.starts,
            ended: summary.ended,
            timeout: format::optional_duration(run.timeout_ms),
            attributes: summary.attributes,
            parent: summary.parent,
            serial_key: summary.serial_key,
            priority: summary.priority,
            tenant: summary.tenant,
            overlap: summary.overlap,
            start_count: summary.start_count,
            input: Payload::from_stored(&run.input),
            input_bytes: run.input_bytes,
            output: Payload::from_stored(&run.output),
            output_bytes: run.output_bytes,
            failure: run.failure.map(|failure| Failure {
                code: failure.code,
                text: text_of(&failure.message),
                details: details_of(&failure.message),
                message: failure.message,
            }),
            reason: format::optional_text(run.reason),
            worker: format::optional_text(run.worker),
            driver_fence: format::optional_id(run.driver_fence),
            journal_rows: run.journal_rows,
            earlier_generation: Some(run.earlier_generation).filter(|generation| *generation > 0),
            has_failed_attempts: run.has_failed_attempts,
            crashes: run.crashes,
            signals_buffered: run.signals_buffered,
            unread_signals: run.unread_signals,
            losses: run.losses.into_iter().map(Into::into).collect(),
            delayed_requests: run.delayed_requests.into_iter().map(Into::into).collect(),
            leftovers: run.leftovers.into_iter().map(Into::into).collect(),
            unmatched: run.unmatched.map(Into::into),
            open_requests: run.open_requests.into_iter().map(Into::into).collect(),
            open: run.open.into_iter().map(OpenStep::from).collect(),
            undos: run.undos.into_iter().map(OwedUndo::from).collect(),
            not_undone: run.not_undone,
            entity: run.entity.map(Into::into),
            answers: run.answers.into_iter().map(GivenAnswer::from).collect(),
            changes: run.changes.into_iter().map(AuditRecord::from).collect(),
            warnings: run.warnings.into_iter().map(Warning::from).collect(),
        }
    }
}

/// An answer to a wait, given with its token.
#[derive(Debug, Serialize, ToSchema)]
pub struct GivenAnswer {
    signal: String,
    /// Who answered. `null` if the answer did not say.
    by: Option<String>,
    #[schema(format = DateTime)]
    at: String,
}

impl From<v1::Answer> for GivenAnswer {
    fn from(answer: v1::Answer) -> Self {
        Self {
            signal: answer.signal,
            by: format::optional_text(answer.by),
            at: format::time(answer.at_unix_ms),
        }
    }
}

/// An attribute, a view or a signal that a run goes on without.
#[derive(Debug, Serialize, ToSchema)]
pub struct Warning {
    /// What was left out, such as `attribute coupon`.
    left_out: String,
    reason: String,
}

impl From<v1::Warning> for Warning {
    fn from(warning: v1::Warning) -> Self {
        Self {
            left_out: warning.left_out,
            reason: warning.reason,
        }
    }
}

/// Why a run or a step failed.
#[derive(Debug, Serialize, ToSchema)]
pub struct Failure {
    /// Code from the workflow, or a code of Holdfast.
    code: String,
    message: String,
    /// The message without its last line, which has the details. Left out if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
    /// The value that the code has given the failure, for programs. Left out if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    details: Option<Payload>,
}

/// An open step, timer or wait.
#[derive(Debug, Serialize, ToSchema)]
pub struct OpenStep {
    /// Number in the run.
    entry: u32,
    /// Name of the step or signal. `sleep` for a timer.
    name: String,
    /// `scheduled`, `leased`, `backoff`, `polling`, `waits_for_limit` or `held` for a step, `sent` for a request to another run, `timer`, `wait`, `receive`, or `map`.
    state: String,
    /// Attempts so far.
    attempt: u32,
    /// When the next attempt starts, the timer fires, or the wait or the running attempt times out.
    #[schema(format = DateTime)]
    due: Option<String>,
    last_error: Option<String>,
    limits: Vec<String>,
    queue: Option<String>,
    /// Fence of the worker's lease.
    fence: Option<String>,
    /// Session of the worker that holds the lease.
    session: Option<String>,
    /// JSON Schema of the answer to a wait. `null` if unknown.
    #[schema(value_type = Value)]
    schema: Payload,
    /// Size of the value that the step has saved for its next attempts. 0 if there is none.
    saved_bytes: u32,
    /// That value. `null` in lists of steps, and if the run has more than 1 MiB of them.
    #[schema(value_type = Value)]
    saved: Payload,
    /// Progress of a map.
    items: Option<ItemCounts>,
    /// In the state `sent`, the run whose reply it waits for. `null` in lists of steps.
    target_run_id: Option<String>,
}

/// Items of a map.
#[derive(Debug, Serialize, ToSchema)]
pub struct ItemCounts {
    all: u32,
    done: u32,
    failed: u32,
    /// Number of items that have begun and not ended.
    in_flight: u32,
    /// Number in the journal of the first item that is stuck.
    stuck_entry: Option<u32>,
}

impl From<v1::OpenStep> for OpenStep {
    fn from(step: v1::OpenStep) -> Self {
        let limits = step.limit.split(", ").filter(|name| !name.is_empty());
        Self {
            entry: step.entry,
            limits: limits.map(str::to_owned).collect(),
            name: step.name,
            state: format::snake_case(&step.state),
            attempt: step.attempt,
            due: format::optional_time(step.due_unix_ms),
            last_error: format::optional_text(step.last_error),
            queue: format::optional_text(step.queue),
            fence: format::optional_id(step.fence),
            session: format::optional_id(step.session),
            schema: Payload::from_stored(step.shape.as_bytes()),
            target_run_id: format::optional_text(step.target_run_id),
            saved_bytes: step.saved_bytes,
            saved: Payload::from_stored(&step.saved),
            items: step.items.map(|items| ItemCounts {
                all: items.all,
                done: items.done,
                failed: items.failed,
                in_flight: items.in_flight,
                stuck_entry: Some(items.stuck_entry).filter(|entry| *entry > 0),
            }),
        }
    }
}

/// An undo that has to run.
#[derive(Debug, Serialize, ToSchema)]
pub struct OwedUndo {
    /// Number of the step to undo.
    entry: u32,
    /// Name of the step to undo.
    step: String,
    /// Name of the undo.
    undo: String,
    /// `owed` (not started), `withdrawn` (runs whenever the run ends), `waits_for_step`, `scheduled`, `leased`, `backoff`, `polling`, `waits_for_limit`, `sent` or `held`.
    state: String,
    /// Attempts so far.
    attempt: u32,
    last_error: Option<String>,
    /// Size of the value that the undo has saved, or else of the one that its step had saved. 0 if there is none.
    saved_bytes: u32,
    /// That value. `null` if the run has more than 1 MiB of them.
    #[schema(value_type = Value)]
    saved: Payload,
    /// In the state `sent`, the run whose reply it waits for. `null` in lists of steps.
    target_run_id: Option<String>,
}

impl From<v1::OwedUndo> for OwedUndo {
    fn from(undo: v1::OwedUndo) -> Self {
        Self {
            entry: undo.entry,
            step: undo.step,
            undo: undo.undo,
            state: format::snake_case(&undo.state),
            attempt: undo.attempt,
            last_error: format::optional_text(undo.last_error),
            target_run_id: format::optional_text(undo.target_run_id),
            saved_bytes: undo.saved_bytes,
            saved: Payload::from_stored(&undo.saved),
        }
    }
}

/// An open step or undo.
#[derive(Debug, Serialize, ToSchema)]
pub struct StepInFlight {
    run_id: String,
    workflow: String,
    version: u32,
    /// The step that this undo undoes. `null` if this is not an undo.
    undoes: Option<String>,
    /// When the step entered its state. `null` if the step is held for a decision by a person.
    #[schema(format = DateTime)]
    since: Option<String>,
    /// Name of the worker that executes the step.
    worker: Option<String>,
    /// Build of that worker.
    build: Option<String>,
    /// If a map executes the step for one of its items: the position of the item, from 0.
    item: Option<u32>,
    #[serde(flatten)]
    step: OpenStep,
}

impl From<v1::StepInfo> for StepInFlight {
    fn from(step: v1::StepInfo) -> Self {
        Self {
            run_id: step.run_id,
            workflow: step.workflow,
            version: step.version,
            undoes: format::optional_text(step.undoes),
            since: format::optional_time(step.since_unix_ms),
            worker: format::optional_text(step.worker),
            build: format::optional_text(step.build),
            item: step.item,
            step: step.step.unwrap_or_default().into(),
        }
    }
}

/// An attempt that has ended with an error, has timed out or was lost.
#[derive(Debug, Serialize, ToSchema)]
pub struct FailedAttempt {
    /// Number of the step in the journal.
    entry: u32,
    /// `step`, `probe` or `undo`.
    kind: String,
    /// Name of that step, probe or undo.
    name: String,
    /// Counts from 1. A probe continues the count of its step, and an undo has its own.
    attempt: u32,
    #[schema(format = DateTime)]
    started: String,
    #[schema(format = DateTime)]
    ended: String,
    duration_ms: u64,
    /// Planned time until the next attempt. `null` if none was planned.
    wait_ms: Option<u64>,
    /// Name of the worker that executed the attempt.
    worker: Option<String>,
    /// Build of that worker.
    build: Option<String>,
    /// The setting `logs.link` with the values of this attempt. `null` without that setting.
    logs_link: Option<String>,
    /// Code of a terminal error, or `RETRYABLE`, `THROTTLED`, `PANICKED`, `UNSURE`, `TIMED_OUT` or `LOST`.
    code: String,
    message: String,
    /// The message without its last line, which has the details. Left out if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
    /// The value that the code has given the failure, for programs. Left out if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    details: Option<Payload>,
    /// Where the attempt has failed, as its language prints it. Only the newest 100 attempts have one, and viewers who may not see payloads get none.
    traceback: Option<String>,
}

impl From<v1::FailedAttempt> for FailedAttempt {
    fn from(attempt: v1::FailedAttempt) -> Self {
        let (started, ended) = (attempt.started_unix_ms, attempt.ended_unix_ms);
        Self {
            entry: attempt.entry,
            kind: attempt.kind,
            name: attempt.name,
            attempt: attempt.attempt,
            started: format::time(started),
            ended: format::time(ended),
            duration_ms: ended.saturating_sub(started),
            wait_ms: attempt.wait_ms,
            worker: format::optional_text(attempt.worker),
            build: format::optional_text(attempt.build),
            logs_link: format::optional_text(attempt.logs_link),
            code: attempt.code,
            text: text_of(&attempt.message),
            details: details_of(&attempt.message),
            message: attempt.message,
            traceback: format::optional_text(attempt.traceback),
        }
    }
}

/// An approval or a question that waits for an answer.
#[derive(Debug, Serialize, ToSchema)]
pub struct Wait {
    run_id: String,
    workflow: String,
    signal: String,
    /// Question to answer.
    ask: String,
    #[schema(format = DateTime)]
    since: String,
    /// When the wait times out. `null` if it never does.
    #[schema(format = DateTime)]
    due: Option<String>,
    /// Needed to answer. `null` if only a signal can answer this wait.
    token: Option<String>,
    /// Whether a plain yes or no is enough.
    yes_or_no: bool,
    /// Whether a failure with a code is a valid answer.
    fallible: bool,
    /// JSON Schema of the answer. `null` if unknown.
    #[schema(value_type = Value)]
    schema: Payload,
}

impl From<v1::OpenWait> for Wait {
    fn from(wait: v1::OpenWait) -> Self {
        Self {
            run_id: wait.run_id,
            workflow: wait.workflow,
            signal: wait.signal,
            ask: wait.question,
            since: format::time(wait.since_unix_ms),
            due: format::optional_time(wait.due_unix_ms),
            token: format::optional_text(wait.token),
            yes_or_no: wait.yes_or_no,
            fallible: wait.fallible,
            schema: Payload::from_stored(wait.shape.as_bytes()),
        }
    }
}

/// Status of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// Starts later.
    Scheduled,
    /// Queued for a worker.
    Ready,
    /// A worker executes the workflow code.
    Running,
    /// Waits for a step, a timer or a signal.
    Waiting,
    /// Held until it is resumed.
    Paused,
    /// Held until it is resumed, because it crashed its workers, diverged from its journal or violated an invariant.
    Quarantined,
    /// Undoes completed steps before it ends.
    Undoing,
    /// Final.
    Completed,
    /// Final.
    Failed,
    /// Final.
    Cancelled,
    /// Final.
    Terminated,
    /// Final.
    TimedOut,
}

/// Each status with its wire form.
pub const STATUSES: [(Status, v1::RunStatus); 12] = [
    (Status::Scheduled, v1::RunStatus::Scheduled),
    (Status::Ready, v1::RunStatus::Ready),
    (Status::Running, v1::RunStatus::Running),
    (Status::Waiting, v1::RunStatus::Waiting),
    (Status::Paused, v1::RunStatus::Paused),
    (Status::Quarantined, v1::RunStatus::Quarantined),
    (Status::Undoing, v1::RunStatus::Undoing),
    (Status::Completed, v1::RunStatus::Completed),
    (Status::Failed, v1::RunStatus::Failed),
    (Status::Cancelled, v1::RunStatus::Cancelled),
    (Status::Terminated, v1::RunStatus::Terminated),
    (Status::TimedOut, v1::RunStatus::TimedOut),
];

impl<'de> Deserialize<'de> for Status {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let status = forms::status(&String::deserialize(deserializer)?);
        status.map(Self::from).map_err(D::Error::custom)
    }
}

impl From<v1::RunStatus> for Status {
    fn from(status: v1::RunStatus) -> Self {
        let known = STATUSES.iter().find(|(_, wire)| *wire == status);
        known.map_or(Self::Scheduled, |(known, _)| *known) // only a newer release has others
    }
}

impl From<Status> for v1::RunStatus {
    fn from(status: Status) -> Self {
        let known = STATUSES.iter().find(|(known, _)| *known == status);
        known.map_or(Self::Unspecified, |(_, wire)| *wire)
    }
}
