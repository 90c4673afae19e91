//! `Advance`: a driver moves its run, with step results and the next operations in one atomic command.
//!
//! The driver's fence is checked first, then whether the Advance is a repeat. After that, each
//! result counts if its own lease is live, operations count unless the run was interrupted, and the
//! run ends only if the driver has seen all deliveries: the journal decides, not what the driver
//! assumed.

pub(super) mod check;
mod deliveries;
mod open_operations;
mod operations;
mod outcomes;
mod repeat;
mod withdraw;

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;

use self::{
    deliveries::unseen_deliveries,
    repeat::{remember, repeat_reply},
};
use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{
        deploys::{builds, diverged_runs, pause_workflow, upgrade_at_fold::upgrade},
        entities,
        leases::{grant_lease::grant_local_step_leases, lost_lease::lose_driver_lease, room},
        limits::limited_undos,
        requests::open_requests::rename_receives,
        runs::{
            ending::{begin_ending, store_or_finish},
            fold_journal::fold_journal,
        },
        steps::{
            attempt_outcome::finish_attempt, failed_attempts, maps::advance_maps,
            undos::continue_requested_undos,
        },
        waits::reopen_waits::reopen_waits,
    },
    effect::Effect,
    entry::{
        Advance, AttemptOutcome, Operation, OperationKind, StateChange, Work, WorkflowFailure,
    },
    ids::{DeliveryNo, FeatureLevel, OperationNo, Ticket},
    levels, losses,
    reply::{AdvanceOutcome, Advanced, End, JournalRow, Outcome, Rejected, Reply},
    rows::{Fault, Key, Row, Rows, TypedRows},
    time::Timestamp,
    values::{
        reason::{Divergence, Reason},
        run::{DriverLease, LastAdvance, Mode, Run},
        step::truncated,
        warning::add_warnings,
    },
};

/// After this many panics in a row, a run is quarantined.
const PANICS_IN_A_ROW_MAX: u32 = 3;

pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    advance: &Advance,
) -> Result<Reply, Fault> {
    let Some(run) = context.run(&advance.run)? else {
        return reply_of_ended_run(context, advance);
    };
    let stale = || Ok(Reply::from(Rejected::StaleFence(advance.fence)));
    if run.driver.newest_fence != Some(advance.fence) {
        return stale(); // another driver got the run, so not even a repeat gets its reply
    }
    let last = run.driver.last_advance.as_ref();
    if let Some(reply) = repeat_reply(context, advance, run.generation, last, Some(&run))? {
        return Ok(reply);
    }
    let Some(drive) = run
        .driver
        .lease
        .filter(|drive| drive.fence == advance.fence)
    else {
        if run.is_ending() && has_late_warnings(context, advance, last) {
            let mut run = Arc::unwrap_or_clone(run);
            run.add_warnings(&advance.warnings);
            context.store_run(run);
            return Ok(Reply::Done); // the worker learns that its lease is over
        }
        return stale();
    };
    if let Some(rejected) = check::find_problem(context, &run, &drive, advance)? {
        return Ok(rejected.into());
    }
    let was_idle = run.local_steps_in_flight() == 0;
    let mut row = run;
    let run = Arc::make_mut(&mut row); // a run is too large to be moved several times
    let reply = advance_run(context, run, advance)?;
    run.driver
        .remember(remember(advance, &reply, context.level));
    let in_flight = run.local_steps_in_flight();
    if was_idle || in_flight == 0 {
        context.emit(Effect::DriveAdvanced {
            run: run.id.clone(),
            fence: advance.fence,
            in_flight,
        });
    }
    store_or_finish(context, row)?;
    Ok(Reply::Advanced(reply))
}

/// Whether the function has learned from the end of its run that some operations do not happen any more.
fn has_late_warnings<R: Rows>(
    context: &ApplyContext<'_, R>,
    advance: &Advance,
    last: Option<&LastAdvance>,
) -> bool {
    let is_next =
        |last: &LastAdvance| (last.fence, last.number.0 + 1) == (advance.fence, advance.number.0);
    context.level >= levels::WARNINGS_WHILE_ENDING
        && !advance.warnings.is_empty()
        && last.is_some_and(is_next)
}

/// A run that has ended still repeats the reply to its last Advance.
fn reply_of_ended_run<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    advance: &Advance,
) -> Result<Reply, Fault> {
    let Some(run) = context.finished(&advance.run)? else {
        return Ok(Rejected::NoSuchRun(advance.run.clone()).into());
    };
    let last = run.last_advance.as_ref();
    let repeated = repeat_reply(context, advance, run.generation, last, None)?;
    if repeated.is_none() && !run.forgotten && has_late_warnings(context, advance, last) {
        losses::add_warnings(context, (&*run).into(), &run.warnings, &advance.warnings)?;
        let mut run = Arc::unwrap_or_clone(run);
        add_warnings(&mut run.warnings, &advance.warnings);
        context.put(Key::Finished(run.id.clone()), Row::Finished(Arc::new(run)));
        return Ok(Reply::Done); // the worker learns that its lease is over
    }
    Ok(repeated.unwrap_or_else(|| Rejected::StaleFence(advance.fence).into()))
}

/// What the results and the operations of one Advance change.
#[derive(Default)]
struct Changes {
    /// Outputs that the driver sent and has continued with. The journal row of the Advance records
    /// them.
    outputs: Vec<(OperationNo, Outcome)>,
    /// Outcomes that the driver does not know yet. They are delivered to it.
    undelivered_outcomes: Vec<(OperationNo, Outcome)>,
    /// The places that the signals among them had in the buffer, by their waits.
    signal_tickets: BTreeMap<OperationNo, Ticket>,
    accepted_operations: Vec<Operation>,
    end: Option<End>,
    /// The driver has continued with an output that does not count, or with another ID of a child than the journal has.
    is_superseded: bool,
    /// The state with which the workflow function begins again, with another journal.
    folded: Option<Bytes>,

    /// What an entity has committed.
    state: Option<StateChange>,
    /// Why an entity is held instead of refusing its request.
    quarantine: Option<Box<Reason>>,
}

impl Changes {
    fn fails_run(&self) -> bool {
        self.quarantine.is_some() || matches!(self.end, Some(End::Failed { .. }))
    }
}

/// Records what the driver sends, decides whether it keeps its lease, and grants it the next steps.
fn advance_run<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    advance: &Advance,
) -> Result<Advanced, Fault> {
    let lease = run.driver.lease;
    let has_unseen_deliveries = lease.is_some_and(|lease| lease.delivery > advance.seen);
    let changes = record_changes(context, run, advance, has_unseen_deliveries)?;
    let deliveries = unseen_deliveries(context, run, advance.seen)?;
    let mut outcome = decide_outcome(context, run, advance, changes, has_unseen_deliveries)?;
    let grants = match (&outcome, run.driver.lease) {
        (AdvanceOutcome::GoesOn | AdvanceOutcome::DeliveriesWait, Some(drive)) => {
            let grants = grant_local_step_leases(context, run, drive.session, advance.free_slots)?;
            room::move_waiting_steps(context, run, &advance.operations);
            grants
        }
        _ => Vec::new(),
    };
    let has_more = advance.more && context.level >= levels::DRIVE_WHILE_MORE;
    let only_waits = outcome == AdvanceOutcome::GoesOn && !has_more && deliveries.is_empty();
    if only_waits && !must_keep_driver(context, run, advance)? {
        limited_undos::follow_run(context, run)?; // a limit may be all that the run waits for
        suspend(run, context.now);
        outcome = AdvanceOutcome::Suspended;
    }
    Ok(Advanced {
        number: advance.number,
        outcome,
        grants,
        deliveries,
    })
}

/// Steps that follow each other stay on one worker, because they may share its files. But a run that finds no room for
/// its first step there can as well go to another one.
fn must_keep_driver<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    advance: &Advance,
) -> Result<bool, Fault> {
    let last = run.driver.last_advance.as_ref();
    let is_first =
        last.is_none_or(|last| last.fence != advance.fence) && advance.results.is_empty();
    if is_first && room::waits_for_room(context, run)? {
        return Ok(false);
    }
    Ok(run.has_local_work())
}

/// Records the results and the operations, and moves what follows from them: maps, waits and undos. These may
/// deliver outcomes, which belong to the reply as well.
fn record_changes<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    advance: &Advance,
    has_unseen_deliveries: bool,
) -> Result<Changes, Fault> {
    let was_interrupted = is_interrupted(context, run, advance);
    let mut changes = record_results(context, run, advance)?;
    changes.is_superseded |=
        run.entity.is_some() && entities::commit::is_outdated(context, run, advance)?;
    let accepts_operations =
        !was_interrupted && !changes.is_superseded && advance.failure.is_none();
    if accepts_operations {
        operations::accept(context, run, advance, has_unseen_deliveries, &mut changes)?;
    } else if run.is_ending() && context.level >= levels::WARNINGS_WHILE_ENDING {
        run.add_warnings(&advance.warnings);
    }
    let row = run.journal.next_seq;
    write_journal(context, run, advance, &mut changes);
    outcomes::deliver(context, run, &mut changes)?;
    if let Some(state) = &changes.folded {
        fold_journal(context, run, row)?;
        upgrade(context, run, advance, state)?;
        // A loop that has become an entity cleans up as a request does.
        if run.entity.is_some() {
            changes.end = Some(entities::completed());
        }
    }
    if let Some(state) = &changes.state {
        entities::state::change(context, run, state)?;
    }
    if changes.end.is_none() {
        advance_maps(context, run)?;
    }
    if accepts_operations && changes.folded.is_none() {
        reopen_waits(context, run, advance)?;
        rename_receives(context, run, &advance.receives)?;
    }
    if advance.failure.is_some() || changes.fails_run() {
        builds::record_failed_function(context, run);
    } else if accepts_operations && run.step_failures.function.is_some() {
        run.step_failures.set_function(None);
    }
    if let Some(failure) = &advance.failure {
        record_workflow_failure(context, run, failure, advance)?;
    }
    if let Some(reason) = &changes.quarantine {
        run.quarantine(Reason::clone(reason));
    }
    pause_if_journal_is_full(run, context.level);
    if changes.end.is_none() {
        continue_requested_undos(context, run)?;
    }
    Ok(changes)
}

/// Decides whether the driver keeps its lease, and ends the lease otherwise.
fn decide_outcome<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    advance: &Advance,
    changes: Changes,
    has_unseen_deliveries: bool,
) -> Result<AdvanceOutcome, Fault> {
    if let Some(end) = changes.end {
        begin_ending(context, run, end)?;
        return Ok(outcome_of_ending_run(run));
    }
    // Below level `STEPS_OUTLAST_EXPIRED_ATTEMPT`, an output that does not count ends the leases on all other steps.
    let drops_steps =
        changes.is_superseded && context.level < levels::STEPS_OUTLAST_EXPIRED_ATTEMPT;
    let must_replay =
        changes.is_superseded || advance.failure.is_some() || changes.quarantine.is_some();
    // An entity has nothing to wait for between two requests.
    let has_done_nothing = run.is_between_requests() && run.is_live();
    if changes.folded.is_some()
        || drops_steps
        || has_done_nothing
        || (must_replay && !executes_steps(run))
    {
        lose_driver_lease(context, run, "the function is replayed")?;
        return Ok(AdvanceOutcome::Superseded);
    }
    if must_replay || is_interrupted(context, run, advance) {
        return interrupt(context, run);
    }
    if has_unseen_deliveries && advance.operations.last().is_some_and(Operation::is_ending) {
        return Ok(AdvanceOutcome::DeliveriesWait);
    }
    Ok(AdvanceOutcome::GoesOn)
}

/// Whether the run accepts no operations of this driver. An interrupted drive stays interrupted, even if the
/// run was resumed since. Some of its operations were refused, so the next driver has to replay the journal.
fn is_interrupted<R: Rows>(context: &ApplyContext<'_, R>, run: &Run, advance: &Advance) -> bool {
    let last = run.driver.last_advance.as_ref();
    let was_interrupted = last.is_some_and(|last| {
        last.fence == advance.fence && last.reply.outcome == AdvanceOutcome::Interrupted
    });
    was_interrupted || !run.is_live() || pause_workflow::interrupts(context, run, advance)
}

fn record_results<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    advance: &Advance,
) -> Result<Changes, Fault> {
    let mut changes = Changes::default();
    for result in &advance.results {
        let is_done = matches!(result.outcome, AttemptOutcome::Done(_));
        let step = run.step(result.operation);
        if !step.is_some_and(|step| step.attempts.is_leased_under(result.fence)) {
            // The workflow does not continue with the output of an item before its map is over.
            changes.is_superseded |= is_done && !run.is_item(result.operation);
            continue;
        }
        let work = Work::Step(run.id.clone(), result.operation);
        let failure = failed_attempts::reported(context, run, &work, result)?;
        entities::lasting::note_result(context, run, result);
        let outcome = finish_attempt(context, run, result.operation, &result.outcome)?;
        failed_attempts::store(context, run, failure);
        let list = if is_done {
            &mut changes.outputs
        } else {
            &mut changes.undelivered_outcomes
        };
        list.extend(outcome.map(|outcome| (result.operation, outcome)));
    }
    Ok(changes)
}

/// Writes one journal row for the whole Advance.
fn write_journal<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    advance: &Advance,
    changes: &mut Changes,
) {
    if !changes.outputs.is_empty() || !changes.accepted_operations.is_empty() {
        if context.level >= levels::PROTOCOLS_RECORDED {
            run.journal.require(advance.protocol);
        }
        let seen = last_seen(run, advance);
        context.append_journal(run, |row| {
            row.seen = Some(seen);
            row.outcomes = std::mem::take(&mut changes.outputs);
            row.operations = std::mem::take(&mut changes.accepted_operations);
        });
    }
}

/// A driver that got no delivery yet has seen all those to earlier drivers, because it has replayed them.
fn last_seen(run: &Run, advance: &Advance) -> DeliveryNo {
    let is_new = |drive: DriverLease| drive.delivery == DeliveryNo(0);
    if run.driver.lease.is_some_and(is_new) {
        run.journal.last_delivery
    } else {
        advance.seen
    }
}

fn record_workflow_failure<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    failure: &WorkflowFailure,
    advance: &Advance,
) -> Result<(), Fault> {
    match failure {
        WorkflowFailure::Diverged { got, .. } if run.is_between_requests() => {
            let got = truncated(got);
            diverged_runs::record_refusal(context, run, Divergence::State { got })?;
        }
        WorkflowFailure::Diverged { key, expected, got } => {
            let divergence = Divergence::Operation {
                key: key.to_string(),
                expected: truncated(expected),
                got: truncated(got),
            };
            diverged_runs::record_refusal(context, run, divergence)?;
        }
        WorkflowFailure::Panicked(text)
            if advance.has_had_effect && context.level >= levels::EFFECT_QUARANTINES_AT_ONCE =>
        {
            let error = truncated(text);
            run.quarantine(Reason::EffectOutsideOfStep { error });
        }
        WorkflowFailure::Panicked(text) => {
            let (times, error) = (run.worker_failures.count_panic(), truncated(text));
            if times >= PANICS_IN_A_ROW_MAX {
                run.quarantine(Reason::Panicked { times, error });
            } else if let Mode::Paused {
                reason,
                by_system: true,
                ..
            } = &mut run.mode
                && !advance.results.is_empty()
                && !matches!(**reason, Reason::PanickedBeside { .. })
                && context.level >= levels::SECOND_TRIES
            {
                // A panic stops the steps beside it, and one that is at most once then pauses the run, after each resume.
                let pause = reason.clone();
                **reason = Reason::PanickedBeside { pause, error };
            }
        }
    }
    Ok(())
}

/// A person who resumes the run allows it the same amount again. Below level `RESUME_EXTENDS_JOURNAL`, its next Advance
/// pauses it again.
fn pause_if_journal_is_full(run: &mut Run, level: FeatureLevel) {
    let (rows, bytes) = (
        run.journal.next_seq.0 - run.first_replayed_row().0,
        run.journal.bytes,
    );
    let reason = if rows - run.journal.folded.rows_at_pause >= bounds::JOURNAL_ROWS_MAX {
        Reason::TooManyRows { rows }
    } else if bytes - run.journal.folded.bytes_at_pause >= bounds::JOURNAL_BYTES_MAX {
        Reason::TooManyBytes {
            mebibytes: bytes >> 20,
        }
    } else {
        return;
    };
    if !run.is_live() {
        return;
    }
    if level >= levels::RESUME_EXTENDS_JOURNAL {
        run.journal.note_pause_for_size(rows);
    }
    run.pause_by_system(reason);
}

/// Whether the driver has local steps in progress, which only it can report.
fn executes_steps(run: &Run) -> bool {
    run.driver.lease.is_some() && run.local_steps_in_flight() > 0
}

fn outcome_of_ending_run(run: &Run) -> AdvanceOutcome {
    if run.local_steps_in_flight() > 0 {
        // The worker may not know all of these steps yet, because retries are not granted in
        // replies.
        AdvanceOutcome::Interrupted
    } else {
        AdvanceOutcome::Finished
    }
}

/// The drive continues only until its local steps are reported.
fn interrupt<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
) -> Result<AdvanceOutcome, Fault> {
    if run.local_steps_in_flight() > 0 {
        return Ok(AdvanceOutcome::Interrupted);
    }
    lose_driver_lease(context, run, "the run was interrupted")?;
    Ok(AdvanceOutcome::Finished)
}

/// Ends the drive until something wakes the run. The worker keeps the workflow in memory.
fn suspend(run: &mut Run, now: Timestamp) {
    run.driver.suspend(run.journal.next_seq);
    if run.has_local_work() {
        run.wake(now);
    }
    if run.wake_source().is_none() {
        run.pause_by_system(Reason::AwaitsNothing);
    }
}

/// The input of a step, from the journal row that contains its operation.
pub fn step_input(row: &JournalRow, operation: OperationNo) -> Option<Bytes> {
    let operation = row
        .operations
        .iter()
        .find(|found| found.number == operation)?;
    match &operation.kind {
        OperationKind::Step(spec) => Some(spec.input.clone()),
        OperationKind::Child(_)
        | OperationKind::Map(_)
        | OperationKind::Timer(_)
        | OperationKind::Wait { .. }
        | OperationKind::Record(_)
        | OperationKind::Publish { .. }
        | OperationKind::Receive { .. }
        | OperationKind::Reply { .. }
        | OperationKind::Emit { .. }
        | OperationKind::SetAttribute { .. }
        | OperationKind::Withdraw(_)
        | OperationKind::UndoTo(_)
        | OperationKind::Fold(_)
        | OperationKind::Complete(_)
        | OperationKind::Handle(_)
        | OperationKind::Commit(_)
        | OperationKind::Fail { .. } => None,
    }
}
