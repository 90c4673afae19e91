//! The names of all variants that rows can have, so that no variant lacks a sample.

use holdfast_scheduler::{
    reply::{AdvanceOutcome, End, Outcome, Status},
    rows::{Key, Row, StatusClass},
    values::{
        failed_attempt::AttemptKind,
        run::{Mode, OpenKind, ResumeState},
        step::{AttemptState, Phase},
    },
};

use super::{
    access, cluster_calls, limit_families,
    log_names::{CERTAINTIES, GIVE_UPS, OPERATIONS, certainty, give_up, operation_names},
    named, requests_and_streams, schedules,
};

named!(KINDS, kind(Key),
    Key::Partition => "group",
    Key::Run(_) => "run",
    Key::Finished(_) => "finished",
    Key::Input(..) => "input",
    Key::Journal(..) => "journal",
    Key::Signal(..) => "signal",
    Key::ReceivedSignal(..) => "seen",
    Key::View(..) => "view",
    Key::Session(_) => "session",
    Key::Limit(_) => "limit",
    Key::Workflow(_) => "workflow",
    Key::Version(..) => "version",
    Key::ByClass(..) => "by-class",
    Key::ByWorkflow(..) => "by-workflow",
    Key::ByTime(..) => "by-time",
    Key::ByEnd(..) => "ended",
    Key::ByWorkflowEnd(..) => "by-workflow-end",
    Key::Deleted(_) => "deleted",
    Key::Token(_) => "token",
    Key::OpenQuestion(..) => "asked",
    Key::ByAttribute(..) => "by-attribute",
    Key::Call(..) => "call",
    Key::Setting(_) => "setting",
    Key::ApiKeys => "api-keys",
    Key::Audit(..) => "audit",
    Key::AuditOfRun(..) => "audit-of-run",
    Key::Schedule(_) => "schedule",
    Key::ByParent(..) => "by-parent",
    Key::UndoableChild(..) => "undoable-child",
    Key::LargePayload(..) => "large-payload",
    Key::Part(..) => "part",
    Key::EarlyParts(..) => "early-parts",
    Key::ClusterCall(..) => "cluster-call",
    Key::ClusterCallCount(..) => "cluster-call-count",
    Key::CallNumbers(_) => "call-numbers",
    Key::NumberedCall(..) => "numbered-call",
    Key::FailedAttempt(..) => "failed-attempt",
    Key::EarlierGeneration(_) => "earlier-generation",
    Key::RecentSignal(..) => "recent-signal",
    Key::SignalNumbers(_) => "signal-numbers",
    Key::NumberedSignal(..) => "numbered-signal",
    Key::StoppingAttempt(_) => "stopping-attempt",
    Key::EndedRuns(..) => "ended-runs",
    Key::Request(..) => "request",
    Key::OpenRequest(..) => "open-request",
    Key::RequestNumbers(_) => "request-numbers",
    Key::SettledRequest(..) => "settled-request",
    Key::Streams(_) => "streams",
    Key::Batch(..) => "batch",
    Key::State(..) => "state",
    Key::Sweeps => "sweeps",
    Key::Outgoing(_) => "outgoing",
    Key::KeyRound(..) => "key-round",
    Key::Item(..) => "item",
    Key::MergedStart(_) => "merged-start",
    Key::NumberedStart(..) => "numbered-start",
    Key::Notice(..) => "notice",
    Key::NoticePace(_) => "notice-pace",
    Key::DeadLetter(..) => "dead-letter",
    Key::LetterSender(..) => "letter-sender",
    Key::RetrySweep => "retry-sweep",
    Key::Losses(_) => "losses",
    Key::LossCounts(_) => "loss-counts",
    Key::LetterExpiry(..) => "letter-expiry",
    Key::LossExpiry(..) => "loss-expiry",
    Key::Delayed(..) => "delayed",
    Key::UnindexedFrom => "unindexed-from",
    Key::Leftover(..) => "leftover",
    Key::Build(..) => "build",
    Key::Rollouts(_) => "rollouts",
    Key::CauseMarks(_) => "cause-marks",
    Key::Durations(..) => "durations",
    Key::DurationsUpTo => "durations-up-to",
    Key::PartitionCount => "partition-count",
);
named!(MODES, mode(Mode),
    Mode::Scheduled { .. } => "mode scheduled",
    Mode::Live => "mode live",
    Mode::Undoing { .. } => "mode undoing",
    Mode::Paused { .. } => "mode paused",
    Mode::Quarantined { .. } => "mode quarantined",
);
named!(RESUME_STATES, resume_state(ResumeState),
    ResumeState::Scheduled { .. } => "resume state scheduled",
    ResumeState::Live => "resume state live",
    ResumeState::Undoing { .. } => "resume state undoing",
);
named!(ENDS, end(End),
    End::Completed(_) => "end completed",
    End::Failed { .. } => "end failed",
    End::Cancelled(_) => "end cancelled",
    End::Terminated { .. } => "end terminated",
    End::TimedOut(_) => "end timed out",
);
named!(OUTCOMES, outcome(Outcome),
    Outcome::Done(_) => "outcome done",
    Outcome::Failed { .. } => "outcome failed",
    Outcome::Request { .. } => "outcome request",
    Outcome::Fired => "outcome fired",
    Outcome::TimedOut => "outcome timed out",
    Outcome::Cancelled(_) => "outcome cancelled",
);
named!(ADVANCES, advance_outcome(AdvanceOutcome),
    AdvanceOutcome::GoesOn => "advance goes on",
    AdvanceOutcome::Suspended => "advance suspended",
    AdvanceOutcome::Finished => "advance finished",
    AdvanceOutcome::DeliveriesWait => "advance deliveries wait",
    AdvanceOutcome::Interrupted => "advance interrupted",
    AdvanceOutcome::Superseded => "advance superseded",
);
named!(OPENS, open_kind(OpenKind),
    OpenKind::Step(_) => "open step",
    OpenKind::Timer { .. } => "open timer",
    OpenKind::Wait { .. } => "open wait",
    OpenKind::Receive { .. } => "open receive",
    OpenKind::UndoTo(_) => "open undo to",
);
named!(ATTEMPT_STATES, attempt_state(AttemptState),
    AttemptState::WaitingForLimit { .. } => "attempt waiting for limit",
    AttemptState::Scheduled { .. } => "attempt scheduled",
    AttemptState::Leased(_) => "attempt leased",
    AttemptState::Backoff { .. } => "attempt backoff",
    AttemptState::Held => "attempt held",
    AttemptState::Sent(_) => "attempt sent",
);
named!(PHASES, phase(Phase),
    Phase::Body => "phase body",
    Phase::Probe => "phase probe",
);
named!(ATTEMPT_KINDS, attempt_kind(AttemptKind),
    AttemptKind::Step => "attempt at a step",
    AttemptKind::Probe => "attempt at a probe",
    AttemptKind::Undo => "attempt at an undo",
);
named!(STATUSES, status(Status),
    Status::Scheduled => "status scheduled",
    Status::Ready => "status ready",
    Status::Running => "status running",
    Status::Waiting => "status waiting",
    Status::Paused => "status paused",
    Status::Quarantined => "status quarantined",
    Status::Undoing => "status undoing",
    Status::Completed => "status completed",
    Status::Failed => "status failed",
    Status::Cancelled => "status cancelled",
    Status::Terminated => "status terminated",
    Status::TimedOut => "status timed out",
);
named!(CLASSES, class(StatusClass),
    StatusClass::Live => "class live",
    StatusClass::Paused => "class paused",
    StatusClass::Quarantined => "class quarantined",
    StatusClass::Undoing => "class undoing",
    StatusClass::Completed => "class completed",
    StatusClass::Failed => "class failed",
    StatusClass::Cancelled => "class cancelled",
    StatusClass::Terminated => "class terminated",
    StatusClass::TimedOut => "class timed out",
    StatusClass::Retrying => "class retrying",
    StatusClass::DeadLetters => "class dead letters",
    StatusClass::Losses => "class losses",
);

/// The samples of rows must have all of these names.
pub const ROW_NAMES: &[&[&str]] = &[
    KINDS,
    MODES,
    RESUME_STATES,
    ENDS,
    OUTCOMES,
    ADVANCES,
    OPENS,
    ATTEMPT_STATES,
    PHASES,
    ATTEMPT_KINDS,
    STATUSES,
    CLASSES,
    OPERATIONS,
    CERTAINTIES,
    GIVE_UPS,
    access::ROLES,
    schedules::TIME_OUTCOMES,
    limit_families::SCOPES,
    cluster_calls::PARTS,
    cluster_calls::FIRST_REPLIES,
    requests_and_streams::REQUEST_OUTCOMES,
];

/// Returns the names of all variants in one row.
#[expect(clippy::too_many_lines, reason = "one arm per kind")]
pub fn row_names(key: &Key, row: &Row) -> Vec<&'static str> {
    let mut names = vec![kind(key)];
    if let Key::ByClass(indexed, ..) = key {
        names.push(class(indexed));
    }
    if let Key::ClusterCall(_, part, ..) = key {
        names.push(cluster_calls::part(part));
    }
    match row {
        Row::Run(run) => {
            names.push(mode(&run.mode));
            let resumed = run.resume_state();
            names.push(resume_state(&resumed));
            if let ResumeState::Undoing { end: ending } = &resumed {
                names.push(end(ending));
            }
            for open in run.open.values() {
                names.push(open_kind(&open.kind));
                if let OpenKind::Step(step) = &open.kind {
                    names.extend([phase(&step.phase), attempt_state(&step.attempts.state)]);
                    names.extend([certainty(&step.certainty), give_up(&step.retry.give_up)]);
                }
            }
        }
        Row::Finished(run) => {
            names.push(end(&run.end));
            let last = run.last_advance.iter().map(|last| &last.reply.outcome);
            names.extend(last.map(advance_outcome));
        }
        Row::Journal(row) => {
            names.extend(row.outcomes.iter().map(|(_, done)| outcome(done)));
            names.extend(row.operations.iter().flat_map(operation_names));
        }
        Row::FailedAttempt(attempt) => names.push(attempt_kind(&attempt.kind)),
        Row::Deleted(ended) => names.push(status(ended)),
        Row::Version(row) => names.extend(row.open.keys().map(status)),
        Row::ApiKeys(keys) => {
            let keys = keys.by_name.values();
            names.extend(keys.map(|key| access::role(&key.role)));
        }
        Row::Schedule(schedule) => {
            let history = schedule.history.iter();
            names.extend(history.map(|past| schedules::time_outcome(&past.outcome)));
        }
        Row::Limit(limit) => names.push(limit_families::scope(&limit.scope)),
        Row::ClusterCall(call) => names.push(cluster_calls::first_reply(&call.reply)),
        Row::Request(record) => {
            names.extend(record.outcome.iter().map(requests_and_streams::outcome));
        }
        Row::Partition(_)
        | Row::OpenRequest(_)
        | Row::RequestNumbers(_)
        | Row::SettledRequest(_)
        | Row::Streams(_)
        | Row::Batch(_)
        | Row::Sweeps(_)
        | Row::Outgoing(_)
        | Row::MergedStart(_)
        | Row::NumberedStart(_)
        | Row::NoticePace(_)
        | Row::DeadLetter(_)
        | Row::LetterSender(_)
        | Row::RetrySweep(_)
        | Row::Losses(_)
        | Row::LossCounts(_)
        | Row::UnindexedFrom(_)
        | Row::Leftover(_)
        | Row::Build(_)
        | Row::Rollouts(_)
        | Row::CauseMarks(_)
        | Row::Durations(_)
        | Row::DurationsUpTo(_)
        | Row::Bytes(_)
        | Row::Signal(_)
        | Row::UndoableChild(_)
        | Row::Mark
        | Row::Session(_)
        | Row::Workflow(_)
        | Row::Question(_)
        | Row::Call(_)
        | Row::SignalDigest(_)
        | Row::Count(_)
        | Row::CallNumbers(_)
        | Row::NumberedCall(_)
        | Row::EarlierGeneration(_)
        | Row::SignalNumbers(_)
        | Row::NumberedSignal(_)
        | Row::StoppingAttempt(_)
        | Row::EndedRuns(_)
        | Row::Audit(_) => {}
    }
    names
}
