//! Replies and refusals to commands, journal rows, and how runs and steps end.

use std::fmt;

use bytes::Bytes;

use crate::{
    bounds,
    entry::{AttemptOutcome, Operation},
    ids::{
        AdvanceNo, DeliveryNo, Fence, Generation, Name, OperationNo, PayloadId, RequestId, RunId,
        Seq, SessionId, Ticket, Version,
    },
    shell,
    time::{Millis, Timestamp, format_span},
    values::{
        cluster_call::CallTarget, limit::LimitSpec, note::Note, outgoing::FailureOrigin,
        run::KeySource,
    },
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    Done,
    /// A leader command of another epoch. Nothing changed.
    WrongEpoch,
    /// The command found nothing to do. Nothing changed.
    NothingToDo,
    Started {
        generation: Generation,
        version: Version,
        /// False if the start attached to a run that existed before.
        created: bool,
    },
    /// Another run has taken the start, now or when it was sent first.
    Merged {
        run: RunId,
        generation: Generation,
        version: Version,
        status: Status,
    },
    /// The status of the run after the command.
    Changed(Status),
    Attached {
        session: SessionId,
        /// Shown to the operator of the worker.
        warnings: Vec<String>,
    },
    Advanced(Advanced),
    Reported(Reported),
    /// The reply to a command that changes several runs.
    Processed {
        count: u32,
        /// Whether the same command would find more to do.
        has_more: bool,
    },
    /// The version that was current before the deploy or the ramp.
    Deployed {
        previous: Option<Version>,
    },
    /// The spec of the limit before the change.
    LimitSet {
        previous: Option<LimitSpec>,
    },
    /// Nothing changed.
    Rejected(Rejected),
    /// The command panicked. Its run is quarantined, and nothing else changed.
    Quarantined,
}

impl From<Rejected> for Reply {
    fn from(rejected: Rejected) -> Self {
        Self::Rejected(rejected)
    }
}

/// The reply to an Advance. The run's row keeps it, so that a repeat gets the same reply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Advanced {
    pub number: AdvanceNo,
    pub outcome: AdvanceOutcome,
    /// Local steps that the driver may begin. A repeat contains those whose lease is still live.
    pub grants: Vec<StepGrant>,
    /// The journal rows of all deliveries that the driver had not seen when it sent the Advance.
    pub deliveries: Vec<JournalRow>,
}

/// What happens to the driver's lease after an Advance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AdvanceOutcome {
    /// The lease continues.
    GoesOn,
    /// The lease is over. The run continues when something wakes it.
    Suspended,
    /// The run is final or undoes its steps. There is nothing left to drive.
    Finished,
    /// The run cannot end yet, because the driver has not seen all deliveries. Everything else
    /// counts.
    DeliveriesWait,
    /// The run was cancelled, terminated or paused before. Results count, operations do not.
    Interrupted,
    /// The lease is over, and the next driver replays the journal.
    Superseded,
}

/// The right to make one attempt at a step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StepGrant {
    pub operation: OperationNo,
    pub fence: Fence,
    /// Counted from 1.
    pub attempt: u32,
    pub timeout: Option<Millis>,
    /// The newest progress that an earlier attempt recorded.
    pub progress: Option<Bytes>,
    /// The newest value that an earlier attempt saved.
    pub saved: Option<Bytes>,
    /// Set if a restart has kept the idempotency key of the step.
    pub key_source: Option<KeySource>,
}

/// The reply to a `Report`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reported {
    Accepted,
    /// The report was accepted before. Nothing changed.
    Duplicate,
    /// The lease had ended before. Nothing changed. Below level `REPORTS_REMEMBERED`, this is also the reply to a
    /// repeated report.
    Stale,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Status {
    /// Starts later.
    Scheduled,
    /// Waits for a worker.
    Ready,
    /// A worker drives it.
    Running,
    /// Waits for a step, a timer or a signal.
    Waiting,
    Paused,
    /// Its workers died, its code diverged from the journal, or a command on it panicked.
    Quarantined,
    /// Undoes its completed steps before it ends.
    Undoing,
    Completed,
    Failed,
    Cancelled,
    Terminated,
    TimedOut,
}

impl Status {
    pub const fn is_final(self) -> bool {
        matches!(
            self,
            Self::Completed | Self::Failed | Self::Cancelled | Self::Terminated | Self::TimedOut
        )
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TimedOut => f.write_str("timed out"),
            other => f.write_str(&format!("{other:?}").to_lowercase()),
        }
    }
}

/// One row of a run's journal. It is never rewritten.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JournalRow {
    pub seq: Seq,
    pub at: Timestamp,
    /// Log index and slot of the command that wrote the row.
    pub position: (u64, u32),
    /// The place that the signal in this row had in the buffer. Zero if there is none, and below level `ORDER_OF_ARRIVAL`.
    pub signal_ticket: Ticket,
    /// The number of the delivery. `None` for an Advance, and for rows written without a driver.
    pub delivery: Option<DeliveryNo>,
    /// Set for an Advance: the last delivery that the driver had seen. Replay reads later
    /// deliveries after this row.
    pub seen: Option<DeliveryNo>,
    /// The outcomes of earlier operations.
    pub outcomes: Vec<(OperationNo, Outcome)>,
    pub items: Option<ItemOutcomes>,
    pub operations: Vec<Operation>,
    /// The reason of a cancel request. The workflow sees it at every operation from here on.
    pub cancel: Option<String>,
    /// For people, for example that the run was paused.
    pub note: Option<Box<Note>>,
}

/// How some items of a map ended, in the order in which they did.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ItemOutcomes {
    pub map: OperationNo,
    pub outcomes: Vec<(OperationNo, Outcome)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The output of a step, or the payload of a signal.
    Done(Bytes),
    /// What a `Receive` has waited for.
    Request {
        name: Name,
        id: RequestId,
        input: Bytes,
    },
    /// A step failed, and is not retried.
    Failed {
        code: String,
        message: String,
        attempts: u32,
        origin: FailureOrigin,
    },
    Fired,
    TimedOut,
    /// The run was cancelled before the operation ended.
    Cancelled(String),
}

impl Outcome {
    pub fn failed(code: &str, message: impl Into<String>, attempts: u32) -> Self {
        Self::Failed {
            code: code.to_owned(),
            message: message.into(),
            attempts,
            origin: FailureOrigin::Decision,
        }
    }

    pub fn is_done(&self) -> bool {
        matches!(self, Self::Done(_))
    }

    /// Says where a failure comes from. Any other outcome stays as it is.
    #[must_use]
    pub fn with_origin(mut self, new: FailureOrigin) -> Self {
        if let Self::Failed { origin, .. } = &mut self {
            *origin = new;
        }
        self
    }
}

/// Why a command was refused. Callers react differently to each variant.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Rejected {
    #[error(
        "no worker has registered workflow {name}; {}",
        known_workflows(name, registered)
    )]
    UnknownWorkflow {
        name: Name,
        /// Some registered names, the most similar first. `…` stands for the others.
        registered: Vec<String>,
    },
    #[error(
        "no worker has registered {name}@v{version}{}",
        if *was_retired {
            " since it was retired; restart a worker that has it".to_owned()
        } else {
            format!("; {}", known("versions", registered))
        }
    )]
    UnknownVersion {
        name: Name,
        version: Version,
        registered: Vec<String>,
        /// Whether a connected worker has the version.
        was_retired: bool,
    },
    /// New or open runs use the version, so it cannot be retired.
    #[error("{name}@v{version} cannot be retired: {why}")]
    VersionInUse {
        name: Name,
        version: Version,
        why: String,
    },
    #[error(
        "run {0} already exists with a different input or workflow; if this start repeats it, use that run, because another id would do its work twice"
    )]
    IdConflict(RunId),
    #[error("run {run} has ended as {status}")]
    RunEnded { run: RunId, status: Status },
    #[error(
        "run {0} has ended and was deleted; another id would do its work again, so use one only for other work"
    )]
    RunDeleted(RunId),
    #[error("no run {0}")]
    NoSuchRun(RunId),
    /// The run's status does not permit the change.
    #[error("run {run} is {status}: {why}")]
    NotNow {
        run: RunId,
        status: Status,
        why: String,
    },
    #[error("the lease with fence {0} has ended; discard the work that it was for")]
    StaleFence(Fence),
    #[error("session {0} has ended; attach with a new one")]
    SessionEnded(SessionId),
    #[error(
        "run {run} has {signals} unread signals with {bytes} bytes; retry after it has read some"
    )]
    SignalOverflow {
        run: RunId,
        signals: u32,
        bytes: u64,
    },
    #[error(
        "run {run} has {requests} requests without a reply, with {bytes} bytes; retry after it has replied to some"
    )]
    RequestOverflow {
        run: RunId,
        requests: u32,
        bytes: u64,
    },
    #[error("no approval or question has this token; `holdfast wait list` shows the open ones")]
    NoSuchToken,
    /// The wait of this token was answered or is over.
    #[error(
        "run {run} {why}; `holdfast run explain {}` shows its state",
        shell::operand(run.as_str())
    )]
    TokenSpent { run: RunId, why: String },
    /// The idempotency key was used for another call of the same kind.
    #[error(
        "key {request} was already used for another request about {target}; if this is a repeat, the first one counts, and a new key would do it twice"
    )]
    KeyReused {
        target: CallTarget,
        request: RequestId,
    },
    #[error(
        "{target} was changed too often within 24 hours; retry in {}",
        format_span(*retry_after)
    )]
    TooManyCalls {
        target: CallTarget,
        retry_after: Millis,
    },
    #[error("there is no API key {0}; `holdfast key list` lists them")]
    NoSuchKey(Name),
    #[error("there is no schedule {0}; `holdfast schedule list` lists them")]
    NoSuchSchedule(Name),
    #[error("there is a schedule {0} with another definition; update it, or choose another name")]
    ScheduleExists(Name),
    /// Something exceeds a maximum of `bounds`.
    #[error("{what}: {size} exceeds the maximum of {max}; {advice}")]
    TooLarge {
        what: String,
        size: u64,
        max: u64,
        /// What the caller can do instead.
        advice: String,
    },
    /// The command refers to this payload. Its parts have to be stored first, and then the same command is
    /// accepted.
    #[error("a payload of {} bytes is not stored completely; send it again", .0.bytes)]
    PayloadMissing(PayloadId),
    /// The command contradicts itself or the state of the run.
    #[error("{0}")]
    Invalid(String),
}

impl Rejected {
    /// Refuses a payload above `INLINE_PAYLOAD_BYTES_MAX`.
    pub fn payload_too_large(what: &str, bytes: usize) -> Self {
        Self::TooLarge {
            what: what.to_owned(),
            size: bytes as u64,
            max: bounds::INLINE_PAYLOAD_BYTES_MAX as u64,
            advice: "store it elsewhere and pass a reference".to_owned(),
        }
    }

    /// Refuses what belongs to `levels::REQUESTS_AND_STREAMS` below that level.
    pub fn needs_requests_and_streams() -> Self {
        Self::Invalid("not all nodes support requests and streams".to_owned())
    }

    pub fn too_many_attributes(count: usize) -> Self {
        Self::TooLarge {
            what: "attributes of the run".to_owned(),
            size: count as u64,
            max: bounds::ATTRIBUTES_PER_RUN_MAX as u64,
            advice: "keep those by which people search for runs, and publish the others as views"
                .to_owned(),
        }
    }
}

/// Lists the registered workflows, or says that the name has a version, as in the output of `holdfast deploy list`.
fn known_workflows(name: &Name, registered: &[String]) -> String {
    let version = name.as_str().rsplit_once("@v").map(|(_, version)| version);
    match version.filter(|version| version.parse::<u32>().is_ok()) {
        Some(version) => format!("leave out @v{version}: new runs take the default version"),
        None => known("workflows", registered),
    }
}

/// Lists the registered names, or says what to do if there are none.
fn known(kind: &str, registered: &[String]) -> String {
    if registered.is_empty() {
        return "start a worker that registers it".to_owned();
    }
    format!("registered {kind}: {}", registered.join(", "))
}

/// How a run ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum End {
    /// The workflow returned this output.
    Completed(Bytes),
    Failed {
        code: String,
        message: String,
    },
    /// The run was cancelled for this reason.
    Cancelled(String),
    Terminated {
        reason: String,
        /// Completed steps that have an undo.
        not_undone: Vec<String>,
    },
    /// What the run was doing. Empty for runs of the first release.
    TimedOut(String),
}

impl End {
    pub const fn status(&self) -> Status {
        match self {
            Self::Completed(_) => Status::Completed,
            Self::Failed { .. } => Status::Failed,
            Self::Cancelled(_) => Status::Cancelled,
            Self::Terminated { .. } => Status::Terminated,
            Self::TimedOut(_) => Status::TimedOut,
        }
    }
}

impl AttemptOutcome {
    /// The name in what a node writes for `--chaos-tap`.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Done(_) => "done",
            Self::Retryable { .. } => "retryable",
            Self::Terminal { .. } => "terminal",
            Self::Throttled { .. } => "throttled",
            Self::Panicked(_) => "panicked",
            Self::Stopped => "stopped",
            Self::Absent => "absent",
            Self::Unsure(_) => "unsure",
        }
    }
}
