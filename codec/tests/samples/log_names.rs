//! The names of all variants that log entries can have, so that no variant lacks a sample.

use holdfast_scheduler::entry::*;

use super::{access, entities, named, schedules};

named!(COMMANDS, command(Command),
    Command::Client(ClientCommand::Start(_)) => "start",
    Command::Client(ClientCommand::Signal(_)) => "signal",
    Command::Client(ClientCommand::ChangeRun(..)) => "change-run",
    Command::Client(ClientCommand::RetryNow(_)) => "retry",
    Command::Client(ClientCommand::Attach(_)) => "attach",
    Command::Client(ClientCommand::Advance(_)) => "advance",
    Command::Client(ClientCommand::Report(_)) => "report",
    Command::Client(ClientCommand::Progress(_)) => "progress",
    Command::Client(ClientCommand::SaveValue(_)) => "save",
    Command::Client(ClientCommand::StorePart(_)) => "store-part",
    Command::Client(ClientCommand::ReturnLeases(_)) => "return",
    Command::Client(ClientCommand::Detach(_)) => "detach",
    Command::Client(ClientCommand::SetShare(_)) => "set-share",
    Command::Client(ClientCommand::Deploy(_)) => "deploy",
    Command::Client(ClientCommand::MoveRun(_)) => "move",
    Command::Client(ClientCommand::RestartRun(_)) => "restart",
    Command::Client(ClientCommand::RampVersion(_)) => "ramp-version",
    Command::Client(ClientCommand::PauseWorkflow(_)) => "pause-workflow",
    Command::Client(ClientCommand::MarkCause(_)) => "mark-cause",
    Command::Client(ClientCommand::RetireVersion(_)) => "retire-version",
    Command::Client(ClientCommand::SetLimit(_)) => "set-limit",
    Command::Client(ClientCommand::Noop(_)) => "noop",
    Command::Client(ClientCommand::AnswerWait(_)) => "resolve",
    Command::Client(ClientCommand::CompleteStep(_)) => "settle",
    Command::Client(ClientCommand::SetSetting(_)) => "set-setting",
    Command::Client(ClientCommand::ChangeKeys(_)) => "change-keys",
    Command::Client(ClientCommand::RecordChange(_)) => "record-change",
    Command::Client(ClientCommand::ChangeSchedule(_)) => "change-schedule",
    Command::Client(ClientCommand::RememberCall(_)) => "remember-call",
    Command::Client(ClientCommand::SendRequest(_)) => "send-request",
    Command::Client(ClientCommand::WithdrawRequest(_)) => "withdraw-request",
    Command::Client(ClientCommand::Emit(_)) => "emit",
    Command::Client(ClientCommand::RepairEntity(_)) => "repair-entity",
    Command::Client(ClientCommand::SettleOutgoing(_)) => "settle-outgoing",
    Command::Client(ClientCommand::ChangeDeadLetters(_)) => "change-dead-letters",
    Command::Audited(_) => "audited",
    Command::Leader(LeaderCommand::GrantLease(_)) => "grant",
    Command::Leader(LeaderCommand::AdmitWaiters(_)) => "admit",
    Command::Leader(LeaderCommand::ExpireLeases(ExpireLeases::Session { .. })) => "expire-session",
    Command::Leader(LeaderCommand::ExpireLeases(ExpireLeases::Attempt { .. })) => "expire-attempt",
    Command::Leader(LeaderCommand::ExpireLeases(ExpireLeases::Drive { .. })) => "expire-drive",
    Command::Leader(LeaderCommand::FireDue { .. }) => "fire-due",
    Command::Leader(LeaderCommand::CollectExpiredRuns(_)) => "collect",
    Command::Leader(LeaderCommand::Repair(_)) => "repair",
    Command::Leader(LeaderCommand::RunSchedule(_)) => "run-schedule",
    Command::Leader(LeaderCommand::TidyLimits(_)) => "tidy-limits",
    Command::Leader(LeaderCommand::JumpClock(_)) => "jump-clock",
    Command::Leader(LeaderCommand::RecordDurations(_)) => "record-durations",
);
named!(BODIES, body(Body),
    Body::BecomeLeader(_) => "become-leader",
    Body::Batch { .. } => "batch",
);
named!(ATTEMPT_OUTCOMES, attempt_outcome(AttemptOutcome),
    AttemptOutcome::Done(_) => "attempt done",
    AttemptOutcome::Retryable { .. } => "attempt retryable",
    AttemptOutcome::Terminal { .. } => "attempt terminal",
    AttemptOutcome::Throttled { .. } => "attempt throttled",
    AttemptOutcome::Panicked(_) => "attempt panicked",
    AttemptOutcome::Stopped => "attempt stopped",
    AttemptOutcome::Absent => "attempt absent",
    AttemptOutcome::Unsure(_) => "attempt unsure",
);
named!(OPERATIONS, operation_kind(OperationKind),
    OperationKind::Step(_) => "intent step",
    OperationKind::Child(_) => "intent child",
    OperationKind::Map(_) => "intent map",
    OperationKind::Fold(_) => "intent fold",
    OperationKind::Timer(TimerSpec::After(_)) => "intent timer after",
    OperationKind::Timer(TimerSpec::At(_)) => "intent timer at",
    OperationKind::Wait { .. } => "intent wait",
    OperationKind::Receive { .. } => "intent receive",
    OperationKind::Reply { reply: RequestReply::Value(_), .. } => "intent reply",
    OperationKind::Reply { reply: RequestReply::Refusal { .. }, .. } => "intent refusal",
    OperationKind::Emit { .. } => "intent emit",
    OperationKind::Record(_) => "intent record",
    OperationKind::Publish { .. } => "intent publish",
    OperationKind::SetAttribute { .. } => "intent set attribute",
    OperationKind::Withdraw(_) => "intent withdraw",
    OperationKind::UndoTo(_) => "intent undo to",
    OperationKind::Handle(_) => "intent handle",
    OperationKind::Commit(_) => "intent commit",
    OperationKind::Complete(_) => "intent complete",
    OperationKind::Fail { .. } => "intent fail",
);
named!(CERTAINTIES, certainty(Certainty),
    Certainty::AtLeastOnce => "at least once",
    Certainty::AtMostOnce => "at most once",
    Certainty::Reconcile(_) => "reconcile",
);
named!(GIVE_UPS, give_up(GiveUp),
    GiveUp::Pause => "give up: pause",
    GiveUp::Fail => "give up: fail",
    GiveUp::Compensate => "give up: compensate",
);
named!(WORKFLOW_FAILURES, workflow_failure(WorkflowFailure),
    WorkflowFailure::Diverged { .. } => "diverged",
    WorkflowFailure::Panicked(_) => "panicked",
);
named!(IF_ENDED, if_ended(IfEnded),
    IfEnded::ReturnResult => "if ended: return result",
    IfEnded::Reject => "if ended: reject",
    IfEnded::NewGeneration => "if ended: new generation",
    IfEnded::RetryFailed => "if ended: retry failed",
);
named!(WORKS, work(Work),
    Work::Run(_) => "work: run",
    Work::Step(..) => "work: step",
    Work::Undo(..) => "work: undo",
);

/// The samples of the log must have all of these names.
pub const LOG_NAMES: &[&[&str]] = &[
    COMMANDS,
    BODIES,
    ATTEMPT_OUTCOMES,
    OPERATIONS,
    CERTAINTIES,
    GIVE_UPS,
    WORKFLOW_FAILURES,
    IF_ENDED,
    WORKS,
    access::KEY_CHANGES,
    access::ROLES,
    entities::REPAIRS,
    entities::STATE_CHANGES,
    schedules::SCHEDULE_CHANGES,
    schedules::TIMINGS,
    schedules::OVERLAPS,
];

/// Returns the names of all variants in one entry.
pub fn log_names(entry: &Entry) -> Vec<&'static str> {
    let mut names = vec![body(&entry.body)];
    let Body::Batch { commands, .. } = &entry.body else {
        return names;
    };
    for sample in commands {
        if let Command::Client(ClientCommand::ChangeRun(action, _)) = sample {
            names.push(action.name());
        }
        names.push(command(sample));
        match sample {
            Command::Client(ClientCommand::Start(start)) => names.push(if_ended(&start.if_ended)),
            Command::Client(ClientCommand::Report(report)) => {
                names.push(attempt_outcome(&report.result.outcome));
            }
            Command::Client(ClientCommand::Advance(advance)) => {
                let outcomes = advance.results.iter().map(|result| &result.outcome);
                names.extend(outcomes.map(attempt_outcome));
                names.extend(advance.failure.iter().map(workflow_failure));
                for operation in &advance.operations {
                    names.extend(operation_names(operation));
                    if let OperationKind::Commit(commit) = &operation.kind {
                        names.extend(commit.state.iter().map(entities::state_change));
                    }
                }
            }
            Command::Client(ClientCommand::ChangeKeys(change)) => {
                names.push(access::key_change(change));
                if let KeyChange::Create(new) = change {
                    names.push(access::role(&new.role));
                }
            }
            Command::Client(ClientCommand::ChangeSchedule(command)) => {
                names.push(schedules::schedule_change(&command.change));
                if let ScheduleChange::Create(new) = &command.change {
                    names.push(schedules::timing(&new.spec.timing));
                    names.push(schedules::overlap(&new.spec.overlap));
                }
            }
            Command::Client(ClientCommand::RepairEntity(command)) => {
                names.push(entities::repair(&command.repair));
            }
            Command::Leader(LeaderCommand::GrantLease(grant)) => names.push(work(&grant.work)),
            _ => {}
        }
    }
    names
}

pub fn operation_names(operation: &Operation) -> Vec<&'static str> {
    let mut names = vec![operation_kind(&operation.kind)];
    if let OperationKind::Step(spec) = &operation.kind {
        names.extend([certainty(&spec.certainty), give_up(&spec.retry.give_up)]);
    }
    names
}
