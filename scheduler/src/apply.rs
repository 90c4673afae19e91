//! `apply`: applies one log entry, and is the only function that changes replicated state.

use crate::{
    apply_context::ApplyContext,
    audit_log,
    commands::{
        advance,
        calls::{
            idempotency::{self, CallIdentity},
            store_part,
        },
        cluster::{become_leader, change_keys, jump_clock, set_setting},
        deploys::{deploy, diverged_runs, move_run, pause_workflow, ramp_version, retire_version},
        entities,
        history::{mark_cause, record_durations},
        leases::{attach, expire_leases, grant_lease, return_leases, room},
        limits::{admit_waiters, set_limit},
        requests::{dead_letters, outgoing, request},
        restarts::restart_run,
        runs::{change_run, collect_expired_runs, fire_due, repair},
        starts::{change_schedule, run_schedule, start},
        steps::{complete_step, emit, progress, report, retry_now, save_value},
        waits::{answer_wait, signal},
    },
    effect::Effect,
    entry::{Body, ClientCommand, Command, Entry, LeaderCommand},
    ids::{LogIndex, RunId, Slot},
    levels, limit_families,
    memory_indexes::MemoryIndexes,
    reply::Reply,
    rows::{Fault, Key, Row, Rows, TypedRows},
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Applied {
    /// One for each command, in order.
    pub replies: Vec<Reply>,
    /// Hints for the leader, in order.
    pub effects: Vec<Effect>,
}

/// Applies an entry. On every replica, the same rows and the same entry give the same result.
///
/// After a `Fault` this replica has to stop, and the others continue. A refused command is not a
/// fault.
pub fn apply<R: Rows>(
    rows: &mut R,
    indexes: &mut MemoryIndexes,
    log_index: LogIndex,
    entry: &Entry,
) -> Result<Applied, Fault> {
    if entry.level > levels::NEWEST {
        let (level, known) = (entry.level, levels::NEWEST);
        return Err(Fault(format!(
            "entry {log_index} needs feature level {level}, this release knows {known}; start the newer release again"
        )));
    }
    let stored = rows.partition()?.unwrap_or_default();
    let mut partition = stored.clone();
    partition.level = partition.level.max(entry.level);
    if stored.level < levels::DELAYED_REQUEST_INDEX
        && partition.level >= levels::DELAYED_REQUEST_INDEX
    {
        outgoing::delayed::begin_to_index(rows)?;
    }
    match &entry.body {
        Body::BecomeLeader(command) => {
            Ok(become_leader::apply(rows, partition, log_index, command))
        }
        Body::Batch {
            epoch,
            proposed_at,
            commands,
        } => {
            let is_current_epoch = epoch.0 == partition.epoch;
            partition.clock = partition.clock.max(*proposed_at);
            if partition != stored {
                rows.put(Key::Partition, Row::Partition(partition.clone()));
            }
            let mut context = ApplyContext::begin_entry(rows, indexes, log_index, &partition);
            context.expect_commands(commands.len());
            if partition.level > stored.level {
                diverged_runs::quarantine_refused_runs(&mut context)?; // release 0.2.0 has left them ready
                entities::versions::remind_leader(&mut context)?;
            }
            let mut replies = Vec::with_capacity(commands.len());
            for (slot, command) in (0..).zip(commands) {
                context.slot = Slot(slot);
                replies.push(apply_command(&mut context, is_current_epoch, command)?);
            }
            Ok(Applied {
                replies,
                effects: context.finish_entry(),
            })
        }
    }
}

/// Many test programs apply entries to rows in memory. Because of this reference, `apply` is compiled for them once,
/// with this crate.
#[cfg(all(debug_assertions, not(any(test, holdfast_sim))))]
static _IN_MEMORY: fn(
    &mut crate::rows::MemRows,
    &mut MemoryIndexes,
    LogIndex,
    &Entry,
) -> Result<Applied, Fault> = apply;

fn apply_command<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    is_current_epoch: bool,
    command: &Command,
) -> Result<Reply, Fault> {
    match command {
        // Client commands in the same entry still count.
        Command::Leader(_) if !is_current_epoch => Ok(Reply::WrongEpoch),
        Command::Leader(command) => apply_leader_command(context, command),
        Command::Client(command) => apply_client_command(context, command),
        Command::Audited(audited) => {
            audit_log::apply_audited(context, audited, apply_client_command)
        }
    }
}

fn apply_client_command<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &ClientCommand,
) -> Result<Reply, Fault> {
    match command {
        ClientCommand::Start(start) => on_run(context, &start.run, start, start::apply),
        ClientCommand::Signal(signal) => on_run(context, &signal.run, signal, signal::apply),
        ClientCommand::SendRequest(send) => on_run(context, &send.run, send, request::send),
        ClientCommand::WithdrawRequest(sent) => on_run(context, &sent.run, sent, request::withdraw),
        ClientCommand::Emit(emit) => on_run(context, &emit.run, emit, emit::apply),
        ClientCommand::AnswerWait(wait) => on_run(context, &wait.run, wait, answer_wait::apply),
        ClientCommand::ChangeRun(action, change) => on_run_once(
            context,
            command,
            &change.run,
            change,
            change_run::of(*action),
        ),
        ClientCommand::RetryNow(retry) => {
            on_run_once(context, command, &retry.run, retry, retry_now::apply)
        }
        ClientCommand::RepairEntity(fix) => {
            on_run_once(context, command, &fix.run, fix, entities::repair::apply)
        }
        ClientCommand::ChangeDeadLetters(change) => {
            on_run(context, &change.run, change, dead_letters::by_hand::apply)
        }
        ClientCommand::SettleOutgoing(sent) => {
            on_run(context, &sent.sender, sent, outgoing::settle)
        }
        ClientCommand::Attach(attach) => attach::apply(context, attach),
        ClientCommand::Advance(advance) => on_run(context, &advance.run, advance, advance::apply),
        ClientCommand::Report(report) => on_run(context, &report.run, report, report::apply),
        ClientCommand::Progress(progress) => {
            on_run(context, &progress.run, progress, progress::apply)
        }
        ClientCommand::SaveValue(save) => on_run(context, &save.run, save, save_value::apply),
        ClientCommand::ReturnLeases(leases) => return_leases::apply(context, leases),
        ClientCommand::SetShare(set) => {
            context.with_savepoint(|context| room::set_share(context, set))
        }
        ClientCommand::Detach(session) => expire_leases::detach(context, *session),
        ClientCommand::Deploy(deploy) => on_cluster(context, command, deploy, deploy::apply),
        ClientCommand::SetLimit(limit) => on_cluster(context, command, limit, set_limit::apply),
        ClientCommand::Noop(_) | ClientCommand::RecordChange(_) => Ok(Reply::Done),
        ClientCommand::CompleteStep(step) => {
            on_run_once(context, command, &step.run, step, complete_step::apply)
        }
        ClientCommand::SetSetting(set) => on_cluster(context, command, set, set_setting::apply),
        ClientCommand::RampVersion(ramp) => on_cluster(context, command, ramp, ramp_version::apply),
        ClientCommand::PauseWorkflow(pause) => {
            on_cluster(context, command, pause, pause_workflow::apply)
        }
        ClientCommand::MarkCause(mark) => on_cluster(context, command, mark, mark_cause::apply),
        ClientCommand::RetireVersion(retire) => {
            on_cluster(context, command, retire, retire_version::apply)
        }
        ClientCommand::MoveRun(run) => {
            on_run_once(context, command, &run.run, run, move_run::apply)
        }
        ClientCommand::RestartRun(run) => {
            on_run_once(context, command, &run.run, run, restart_run::apply)
        }
        ClientCommand::ChangeKeys(change) => {
            on_cluster(context, command, change, change_keys::apply)
        }
        ClientCommand::ChangeSchedule(change) => {
            on_cluster(context, command, &change.change, change_schedule::apply)
        }
        ClientCommand::StorePart(part) => on_run(context, &part.run, part, store_part::apply),
        ClientCommand::RememberCall(call) => {
            on_cluster(context, command, call, |_, _| Ok(Reply::Done))
        }
    }
}

fn apply_leader_command<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &LeaderCommand,
) -> Result<Reply, Fault> {
    match command {
        LeaderCommand::GrantLease(grant) => {
            on_run(context, grant.work.run(), grant, grant_lease::apply)
        }
        LeaderCommand::AdmitWaiters(waiters) => admit_waiters::apply(context, waiters),
        LeaderCommand::ExpireLeases(leases) => expire_leases::apply(context, leases),
        LeaderCommand::FireDue { up_to, max_runs } => fire_due::apply(context, *up_to, *max_runs),
        LeaderCommand::CollectExpiredRuns(runs) => collect_expired_runs::apply(context, runs),
        LeaderCommand::Repair(run) => on_run(context, run, run, repair::apply),
        LeaderCommand::RunSchedule(schedule) => run_schedule::apply(context, schedule),
        LeaderCommand::TidyLimits(names) => context.with_savepoint(|context| {
            limit_families::tidy(context, names)?;
            Ok(Reply::Done)
        }),
        LeaderCommand::JumpClock(to) => context.with_savepoint(|c| jump_clock::apply(c, *to)),
        LeaderCommand::RecordDurations(record) => {
            context.with_savepoint(|context| record_durations::apply(context, record))
        }
    }
}

/// Applies a command that changes one run. Commands that change several runs use one savepoint
/// each.
fn on_run<R: Rows, C>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
    command: &C,
    apply: fn(&mut ApplyContext<'_, R>, &C) -> Result<Reply, Fault>,
) -> Result<Reply, Fault> {
    context.with_run_savepoint(run, |context| apply(context, command))
}

/// As `on_run`, for a command of which a repeated call has no effect.
fn on_run_once<R: Rows, C>(
    context: &mut ApplyContext<'_, R>,
    command: &ClientCommand,
    run: &RunId,
    change: &C,
    apply: fn(&mut ApplyContext<'_, R>, &C, CallIdentity) -> Result<Reply, Fault>,
) -> Result<Reply, Fault> {
    let call = CallIdentity::of(command, run);
    context.with_run_savepoint(run, |context| apply(context, change, call))
}

/// Applies a command that changes a part of the cluster. `change` is its content. A repeated call has no
/// effect.
fn on_cluster<R: Rows, C>(
    context: &mut ApplyContext<'_, R>,
    command: &ClientCommand,
    change: &C,
    apply: fn(&mut ApplyContext<'_, R>, &C) -> Result<Reply, Fault>,
) -> Result<Reply, Fault> {
    context.with_savepoint(|context| {
        idempotency::change_cluster_once(context, command, |context| apply(context, change))
    })
}
