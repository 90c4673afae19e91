//! Describes the commands of a log entry for the tap.

use std::collections::BTreeMap;

use serde::Serialize;

use holdfast_codec::wire;
use holdfast_proto::codes;
use holdfast_scheduler::{
    apply::Applied,
    command_table::{CommandInfo, Target},
    effect::Effect,
    entry::{
        AttemptOutcome, Audited, BecomeLeader, ClientCommand, Command, Deploy, ExpireLeases,
        LeaderCommand, LimitSpec, MoveRun, Operation, OperationKind, Progress, RampVersion,
        RequestReply, RetireVersion, SaveValue, SetShare, StepResult, Work,
    },
    ids::{Fence, Generation, LimitName, OperationNo, RunId},
    reply::{Reply, Reported},
    rows::{self, ReadRows, TypedRows},
};

use super::line::TapWork;

#[derive(Debug, Default, Serialize)]
pub(super) struct AppliedCommand {
    slot: u32,
    kind: &'static str,
    answer: &'static str,
    run: Option<String>,
    /// The run that has taken a start. No run has the ID of that start.
    #[serde(skip_serializing_if = "Option::is_none")]
    merged_into: Option<String>,
    generation: Option<u32>,
    session: Option<u64>,
    fence: Option<u64>,
    request: Option<String>,
    name: Option<String>,
    number: Option<u64>,
    results: Vec<TapResult>,
    admitted: Vec<(String, u32)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    limits: Vec<TapLimit>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    operations: Vec<TapOperation>,
}

impl AppliedCommand {
    fn new(kind: &'static str) -> Self {
        Self {
            kind,
            ..Self::default()
        }
    }

    fn of_run(kind: &'static str, run: &RunId) -> Self {
        Self {
            run: Some(run.to_string()),
            ..Self::new(kind)
        }
    }

    pub(super) fn become_leader(claim: &BecomeLeader) -> Self {
        Self {
            answer: "ok",
            name: Some(claim.boot.to_string()),
            number: Some(claim.node.0),
            ..Self::new("become-leader")
        }
    }
}

/// A limit that a command sets.
#[derive(Debug, Serialize)]
pub(super) struct TapLimit {
    name: String,
    rate_count: Option<u32>,
    rate_per_ms: u64,
    burst: u32,
    concurrency: Option<u32>,
    /// Set if the numbers are for this many partitions together.
    #[serde(skip_serializing_if = "Option::is_none")]
    partitions: Option<u32>,
}

impl TapLimit {
    fn new(name: &LimitName, spec: &LimitSpec) -> Self {
        Self {
            name: name.to_string(),
            rate_count: spec.rate.map(|(count, _)| count),
            rate_per_ms: spec.rate.map_or(0, |(_, per)| per.0),
            burst: spec.burst,
            concurrency: spec.concurrency,
            partitions: spec.share.map(|share| share.partitions),
        }
    }
}

/// An operation about requests or streams, in an Advance that the cluster has not refused.
#[derive(Debug, Serialize)]
#[serde(tag = "operation", rename_all = "kebab-case")]
pub(super) enum TapOperation {
    Receive {
        entry: u32,
        names: Vec<String>,
    },
    Reply {
        entry: u32,
        request: String,
    },
    Refuse {
        entry: u32,
        request: String,
    },
    Emit {
        entry: u32,
        stream: String,
    },
    Handle {
        entry: u32,
        request: String,
    },
    Commit {
        entry: u32,
        replied: Vec<String>,
        refused: Vec<String>,
    },
    Request {
        entry: u32,
        run: String,
        name: String,
    },
}

impl TapOperation {
    fn of(operation: &Operation) -> Option<Self> {
        let entry = operation.number.0;
        Some(match &operation.kind {
            OperationKind::Receive { names, .. } => {
                let names = names.iter().map(ToString::to_string).collect();
                Self::Receive { entry, names }
            }
            OperationKind::Reply { id, reply } => {
                let request = id.to_string();
                match reply {
                    RequestReply::Value(_) => Self::Reply { entry, request },
                    RequestReply::Refusal { .. } => Self::Refuse { entry, request },
                }
            }
            OperationKind::Emit { stream, .. } => {
                let stream = stream.to_string();
                Self::Emit { entry, stream }
            }
            OperationKind::Handle(request) => {
                let request = request.id.to_string();
                Self::Handle { entry, request }
            }
            OperationKind::Commit(commit) => {
                let (mut replied, mut refused) = (Vec::new(), Vec::new());
                for request in &commit.requests {
                    match request.reply {
                        Some(RequestReply::Value(_)) => replied.push(request.id.to_string()),
                        Some(RequestReply::Refusal { .. }) => refused.push(request.id.to_string()),
                        None => {}
                    }
                }
                Self::Commit {
                    entry,
                    replied,
                    refused,
                }
            }
            OperationKind::Step(step) => {
                let request = step.request.as_ref()?;
                let (run, name) = (request.run.to_string(), request.name.to_string());
                Self::Request { entry, run, name }
            }
            _ => return None,
        })
    }
}

/// The result of an attempt that the cluster accepted.
#[derive(Debug, Serialize)]
pub(super) struct TapResult {
    work: TapWork,
    fence: u64,
    outcome: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    limit: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    closed_ms: Option<u64>,
}

/// The leases that have ended in the entry. Each command removes those that it ended itself.
type EndedLeases = BTreeMap<Fence, Work>;

pub(super) fn describe(
    rows: &dyn ReadRows,
    commands: &[Command],
    applied: &Applied,
    admitted: &[(RunId, OperationNo)],
) -> Result<Vec<AppliedCommand>, rows::Fault> {
    let mut described = describe_each(commands, applied);
    set_generations(rows, commands, applied, &mut described)?;
    for (run, operation) in admitted {
        let admitted_by = commands
            .iter()
            .position(|command| may_admit(command, run, *operation));
        if let Some(command) = admitted_by.and_then(|nth| described.get_mut(nth)) {
            command.admitted.push((run.to_string(), operation.0));
        }
    }
    Ok(described)
}

fn describe_each(commands: &[Command], applied: &Applied) -> Vec<AppliedCommand> {
    let ended = |effect: &Effect| match effect {
        Effect::LeaseEnded { work, fence, .. } => Some((*fence, work.clone())),
        _ => None,
    };
    let mut ended: EndedLeases = applied.effects.iter().filter_map(ended).collect();
    let mut granted: Vec<(&Work, Fence)> = granted(&applied.effects).collect();
    let replies = (0..).zip(commands.iter().zip(&applied.replies));
    replies
        .map(|(slot, (command, reply))| {
            let mut described = match command {
                Command::Client(command) | Command::Audited(Audited { command, .. }) => {
                    describe_client_command(command, reply, &mut ended)
                }
                Command::Leader(command) => describe_leader_command(command, &mut ended),
            };
            if let (Command::Leader(LeaderCommand::GrantLease(grant)), Reply::Done) =
                (command, reply)
                && let Some(nth) = granted.iter().position(|(work, _)| **work == grant.work)
            {
                described.fence = Some(granted.remove(nth).1.number());
            }
            if let Reply::Merged { run, .. } = reply {
                described.merged_into = Some(run.to_string());
            }
            described.slot = slot;
            described.answer = answer(reply);
            described
        })
        .collect()
}

fn granted(effects: &[Effect]) -> impl Iterator<Item = (&Work, Fence)> {
    effects.iter().filter_map(|effect| match effect {
        Effect::Granted { work, fence, .. } => Some((work, *fence)),
        _ => None,
    })
}

/// Adds what the table of commands does not contain.
#[expect(clippy::too_many_lines, reason = "one arm for each command")]
fn describe_client_command(
    command: &ClientCommand,
    reply: &Reply,
    ended: &mut EndedLeases,
) -> AppliedCommand {
    let text = |value: &dyn ToString| Some(value.to_string());
    let CommandInfo {
        name, target, key, ..
    } = command.info();
    let described = AppliedCommand {
        request: key.map(|key| key.request.to_string()),
        ..AppliedCommand::new(name)
    };
    let described = match target {
        Target::Run(run) => AppliedCommand {
            run: text(run),
            ..described
        },
        Target::Part(part) => AppliedCommand {
            name: text(&part.name()),
            ..described
        },
        Target::Other => described,
    };
    match command {
        ClientCommand::Start(start) => AppliedCommand {
            name: text(&start.workflow),
            request: start.signal.as_ref().and_then(|(_, id, _)| text(id)),
            ..described
        },
        ClientCommand::Signal(signal) => AppliedCommand {
            name: text(&signal.name),
            request: text(&signal.id),
            ..described
        },
        ClientCommand::SendRequest(send) => AppliedCommand {
            name: text(&send.name),
            request: text(&send.id),
            ..described
        },
        ClientCommand::WithdrawRequest(withdrawal) => AppliedCommand {
            request: text(&withdrawal.id),
            ..described
        },
        ClientCommand::Emit(emit) => AppliedCommand {
            name: text(&emit.stream),
            fence: Some(emit.fence.number()),
            number: Some(u64::from(emit.number)),
            ..described
        },
        ClientCommand::RetryNow(retry) => AppliedCommand {
            name: retry.step.as_ref().and_then(|step| text(step)),
            ..described
        },
        ClientCommand::CompleteStep(completion) => AppliedCommand {
            name: text(&completion.step),
            ..described
        },
        ClientCommand::RestartRun(restart) => AppliedCommand {
            name: text(&restart.from).filter(|from| !from.is_empty()),
            ..described
        },
        ClientCommand::Attach(attach) => AppliedCommand {
            session: match reply {
                Reply::Attached { session, .. } => Some(session.0),
                _ => attach.session.map(|session| session.0),
            },
            name: text(&attach.worker),
            limits: declared_limits(&attach.limits),
            ..described
        },
        ClientCommand::Advance(advance) => {
            let is_accepted = matches!(reply, Reply::Advanced(_));
            let results = advance.results.iter().filter(|_| is_accepted);
            let operations = advance.operations.iter().filter(|_| is_accepted);
            AppliedCommand {
                operations: operations.filter_map(TapOperation::of).collect(),
                fence: Some(advance.fence.number()),
                number: Some(u64::from(advance.number.0)),
                results: results
                    .filter_map(|result| accepted_result(result, ended))
                    .collect(),
                ..described
            }
        }
        ClientCommand::Report(report) => {
            let is_accepted = matches!(reply, Reply::Reported(Reported::Accepted));
            let result = is_accepted.then(|| accepted_result(&report.result, ended));
            AppliedCommand {
                fence: Some(report.result.fence.number()),
                results: result.flatten().into_iter().collect(),
                ..described
            }
        }
        ClientCommand::Progress(Progress { fence, .. })
        | ClientCommand::SaveValue(SaveValue { fence, .. }) => AppliedCommand {
            fence: Some(fence.number()),
            ..described
        },
        ClientCommand::ReturnLeases(returned) => {
            let runs = returned.runs.iter().map(|(_, fence)| fence);
            for fence in runs.chain(returned.steps.iter().map(|(_, _, fence)| fence)) {
                ended.remove(fence);
            }
            described
        }
        ClientCommand::Detach(session) | ClientCommand::SetShare(SetShare { session, .. }) => {
            AppliedCommand {
                session: Some(session.0),
                ..described
            }
        }
        ClientCommand::Deploy(Deploy { version, .. })
        | ClientCommand::RampVersion(RampVersion { version, .. })
        | ClientCommand::RetireVersion(RetireVersion { version, .. })
        | ClientCommand::MoveRun(MoveRun { version, .. }) => AppliedCommand {
            number: Some(u64::from(version.0)),
            ..described
        },
        ClientCommand::SetLimit(set) => AppliedCommand {
            limits: vec![TapLimit::new(&set.name, &set.spec)],
            ..described
        },
        _ => described,
    }
}

fn declared_limits(limits: &[(LimitName, LimitSpec)]) -> Vec<TapLimit> {
    let limits = limits.iter();
    limits
        .map(|(name, spec)| TapLimit::new(name, spec))
        .collect()
}

fn describe_leader_command(command: &LeaderCommand, ended: &mut EndedLeases) -> AppliedCommand {
    match command {
        LeaderCommand::GrantLease(grant) => AppliedCommand {
            session: Some(grant.session.0),
            ..AppliedCommand::of_run("grant", grant.work.run())
        },
        LeaderCommand::AdmitWaiters(admit) => AppliedCommand {
            name: Some(admit.limit.to_string()),
            ..AppliedCommand::new("admit")
        },
        LeaderCommand::ExpireLeases(ExpireLeases::Session { session, .. }) => AppliedCommand {
            session: Some(session.0),
            ..AppliedCommand::new("expire")
        },
        LeaderCommand::ExpireLeases(ExpireLeases::Attempt { work, fence }) => {
            ended.remove(fence);
            AppliedCommand {
                fence: Some(fence.number()),
                ..AppliedCommand::of_run("expire", work.run())
            }
        }
        LeaderCommand::ExpireLeases(ExpireLeases::Drive { run, fence }) => {
            ended.remove(fence);
            AppliedCommand {
                fence: Some(fence.number()),
                ..AppliedCommand::of_run("expire", run)
            }
        }
        LeaderCommand::FireDue { .. } => AppliedCommand::new("fire"),
        LeaderCommand::CollectExpiredRuns(_) => AppliedCommand::new("collect"),
        LeaderCommand::Repair(run) => AppliedCommand::of_run("repair", run),
        LeaderCommand::RunSchedule(run) => AppliedCommand {
            name: Some(run.schedule.to_string()),
            ..AppliedCommand::new("run-schedule")
        },
        LeaderCommand::TidyLimits(_) => AppliedCommand::new("tidy-limits"),
        LeaderCommand::RecordDurations(_) => AppliedCommand::new("record-durations"),
        LeaderCommand::JumpClock(_) => AppliedCommand::new("jump-clock"),
    }
}

/// Returns a result if it ended the lease under which it was made. Otherwise it did not count.
fn accepted_result(result: &StepResult, ended: &mut EndedLeases) -> Option<TapResult> {
    let work = ended.remove(&result.fence)?;
    let closed = match &result.outcome {
        AttemptOutcome::Throttled { limit, after, .. } => Some((limit.to_string(), after.0)),
        _ => None,
    };
    let (limit, closed_ms) = closed.unzip();
    Some(TapResult {
        work: TapWork::from(&work),
        fence: result.fence.number(),
        outcome: result.outcome.name(),
        limit,
        closed_ms,
    })
}

fn answer(reply: &Reply) -> &'static str {
    match reply {
        Reply::WrongEpoch => "void",
        Reply::NothingToDo => "unchanged",
        Reply::Quarantined => "quarantined",
        Reply::Rejected(rejected) => wire::error_code(rejected).id,
        // A worker learns this from a field of its answer, and not from an error code.
        Reply::Reported(Reported::Stale | Reported::Duplicate) => codes::STALE_FENCE.id,
        _ => "ok",
    }
}

/// Sets the generation of the run after each command. It goes from the last command to the first, because only a start
/// that created a run changes its generation.
fn set_generations(
    rows: &dyn ReadRows,
    commands: &[Command],
    applied: &Applied,
    described: &mut [AppliedCommand],
) -> Result<(), rows::Fault> {
    let mut generations: BTreeMap<&RunId, Option<u32>> = BTreeMap::new();
    let replies = commands.iter().zip(&applied.replies);
    for ((command, reply), described) in replies.zip(described).rev() {
        let Some(run) = run_of(command) else { continue };
        if !generations.contains_key(run) {
            let latest = generation_of(rows, run)?;
            generations.insert(run, latest.map(|generation| generation.0));
        }
        let current = generations.entry(run).or_default();
        described.generation = *current;
        if let Reply::Started {
            generation,
            created,
            ..
        } = reply
        {
            described.generation = Some(generation.0);
            let before = generation.0.checked_sub(u32::from(*created));
            *current = before.filter(|generation| *generation > 0);
        }
    }
    Ok(())
}

fn generation_of(rows: &dyn ReadRows, run: &RunId) -> Result<Option<Generation>, rows::Fault> {
    if let Some(run) = rows.run(run)? {
        return Ok(Some(run.generation));
    }
    Ok(rows.finished(run)?.map(|run| run.generation))
}

fn run_of(command: &Command) -> Option<&RunId> {
    match command {
        Command::Client(command) | Command::Audited(Audited { command, .. }) => command.run(),
        Command::Leader(command) => match command {
            LeaderCommand::GrantLease(grant) => Some(grant.work.run()),
            LeaderCommand::ExpireLeases(ExpireLeases::Attempt { work, .. }) => Some(work.run()),
            LeaderCommand::ExpireLeases(ExpireLeases::Drive { run, .. })
            | LeaderCommand::Repair(run) => Some(run),
            LeaderCommand::AdmitWaiters(_)
            | LeaderCommand::ExpireLeases(ExpireLeases::Session { .. })
            | LeaderCommand::FireDue { .. }
            | LeaderCommand::CollectExpiredRuns(_)
            | LeaderCommand::RunSchedule(_)
            | LeaderCommand::TidyLimits(_)
            | LeaderCommand::RecordDurations(_)
            | LeaderCommand::JumpClock(_) => None,
        },
    }
}

/// Whether a command can admit this step at its limits: as one of the waiting steps, or as a step of its own run.
fn may_admit(command: &Command, run: &RunId, operation: OperationNo) -> bool {
    match command {
        Command::Leader(LeaderCommand::AdmitWaiters(admit)) => {
            let is_named = |work: &Work| match work {
                Work::Step(other, number) => other == run && *number == operation,
                Work::Run(_) | Work::Undo(..) => false,
            };
            admit.waiters.is_empty() || admit.waiters.iter().any(is_named)
        }
        Command::Leader(LeaderCommand::FireDue { .. }) => true,
        _ => run_of(command) == Some(run),
    }
}
