//! Undos: when the undo of each step begins, and what follows when an attempt at it ends.
//!
//! They begin one after the other. The reason is either that the run ends (`ending`), or that the workflow
//! has requested them and goes on afterwards (`UndoTo`).

use std::ops::Range;

use bytes::Bytes;

use crate::{
    apply_context::ApplyContext,
    commands::{
        limits::{limit_queue::close_limit, limited_undos},
        requests::outgoing,
        runs::{
            children::withdraw_children_before_fold,
            completed_children::{newest_child, reopen_next},
            ending::withdraw_step,
        },
        steps::named_keys,
    },
    entry::{AttemptOutcome, Operation},
    ids::OperationNo,
    journal::Delivery,
    levels,
    reply::Outcome,
    rows::{Fault, Rows},
    time::Timestamp,
    values::{
        note::Note,
        reason::Reason,
        retry_policy::{DelayInputs, Jitter, RetryDecision, RetryPolicy},
        run::{OpenKind, OpenOperation, Run},
        step::{AttemptState, Attempts, Phase, failure_of, poll_delay},
    },
};

/// Requests the undos of all steps since `mark`. Steps and maps that have no outcome yet are withdrawn.
/// So are child runs, which the workflow names in a `Withdraw` of their own if it has started them since
/// its last fold.
pub fn undo_to<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: &Operation,
    mark: OperationNo,
) -> Result<(), Fault> {
    let undone = mark..operation.number;
    let steps = run.steps().map(|(step, _)| step);
    let steps = steps.filter(|step| undone.contains(step) && !run.is_item(*step));
    let steps: Vec<OperationNo> = steps.collect();
    for step in steps {
        withdraw_step(context, run, step)?;
    }
    for map in &mut run.maps {
        if undone.contains(&map.operation) {
            map.withdraw();
        }
    }
    for undo in &mut run.undos {
        undo.requested |= undone.contains(&undo.operation);
    }
    run.add_open_operation(
        operation.number,
        operation.key.clone(),
        OpenKind::UndoTo(mark),
    );
    withdraw_children_before_fold(context, run, mark)
}

/// Lets the next requested undo of a live run begin. After the last one, the workflow continues.
pub fn continue_requested_undos<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
) -> Result<(), Fault> {
    let requests_undos = |open: &OpenOperation| matches!(open.kind, OpenKind::UndoTo(_));
    let has_undos = !run.undos.is_empty() || run.open.values().any(requests_undos);
    if !run.is_live() || !has_undos {
        return Ok(());
    }
    let requests = run
        .open
        .iter()
        .filter_map(|(operation, open)| match open.kind {
            OpenKind::UndoTo(mark) => Some((*operation, mark..*operation)),
            OpenKind::Step(_)
            | OpenKind::Timer { .. }
            | OpenKind::Wait { .. }
            | OpenKind::Receive { .. } => None,
        });
    let mut outcomes = Vec::new();
    for (operation, undone) in requests {
        if !is_undoing(context, run, &undone)? {
            outcomes.push((operation, Outcome::Done(Bytes::from_static(b"null"))));
        }
    }
    if !outcomes.is_empty() {
        for (operation, _) in &outcomes {
            run.open.remove(operation);
        }
        context.deliver(run, Delivery::outcomes(outcomes));
    }
    schedule_next_undo(context, run)
}

/// Whether steps, maps, undos or child runs since a mark are not undone yet. Undos begin after the withdrawn
/// child runs have ended, as at the end of a run.
fn is_undoing<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    undone: &Range<OperationNo>,
) -> Result<bool, Fault> {
    let mut undos = run.undos.iter().filter(|undo| undo.requested);
    let is_undoing = undos.any(|undo| undone.contains(&undo.operation))
        || run
            .steps()
            .any(|(step, _)| undone.contains(&step) && !run.is_item(step))
        || run.maps.iter().any(|map| undone.contains(&map.operation))
        || run.children.withdrawn > 0
        || run.children.to_end.is_some();
    Ok(is_undoing || newest_child(context, run, undone)?.is_some())
}

/// Begins the next undo, unless it has begun already. It then waits for a worker. If the newest operation is a child
/// that has completed, this one begins to undo its own steps.
pub fn schedule_next_undo<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
) -> Result<(), Fault> {
    if let Some(child) = reopen_next(context, run)? {
        return undo_child(context, child);
    }
    let Some(operation) = run.next_undo().map(|undo| undo.operation) else {
        return Ok(());
    };
    if let Some(undo) = run.undo_mut(operation) {
        let since = context.now;
        let attempts = undo
            .attempts
            .get_or_insert_with(|| Attempts::new(AttemptState::Scheduled { since }));
        if undo.is_request && matches!(attempts.state, AttemptState::Scheduled { .. }) {
            outgoing::send_undo(context, run, operation)?;
        }
    }
    Ok(())
}

/// Stores a child that is open again, and begins to undo its steps.
pub fn undo_child<R: Rows>(context: &mut ApplyContext<'_, R>, mut child: Run) -> Result<(), Fault> {
    schedule_next_undo(context, &mut child)?;
    limited_undos::follow_run(context, &mut child)?;
    context.store_run(child);
    Ok(())
}

/// Lets the undos whose retry is due wait for a worker again.
pub fn retry_undos(run: &mut Run, now: Timestamp) {
    let undos = run.undos.iter_mut();
    for attempts in undos.filter_map(|undo| undo.attempts.as_mut()) {
        if attempts.retry_at().is_some_and(|at| at <= now) {
            attempts.schedule(now);
        }
    }
}

/// Ends an attempt at an undo. No undo is ever skipped: after its retries the run is paused.
pub fn finish_undo_attempt<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    outcome: &AttemptOutcome,
) -> Result<(), Fault> {
    if matches!(outcome, AttemptOutcome::Done(_)) {
        named_keys::retire_undone(context, run, operation)?;
    }
    if let Some(undo) = run.undo_mut(operation) {
        limited_undos::release(context, undo)?;
        if let AttemptOutcome::Throttled {
            limit,
            after,
            message,
        } = outcome
            && undo.limit_names().contains(limit)
            && let Some(attempts) = &mut undo.attempts
        {
            attempts.set_error(&format!("throttled by {limit}: {message}"));
            attempts.schedule(context.now);
            return close_limit(context, limit, *after);
        }
    }
    decide_undo(context, run, operation, outcome);
    Ok(())
}

fn decide_undo<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    outcome: &AttemptOutcome,
) {
    let (id, now) = (run.id.clone(), context.now);
    let Some(undo) = run.undo_mut(operation) else {
        return;
    };
    let Some(attempts) = &mut undo.attempts else {
        return;
    };
    if let Some(after) = poll_delay(outcome, context.level) {
        return attempts.poll_again(after, now);
    }
    let requested = match outcome {
        AttemptOutcome::Done(_) => return complete_undo(context, run, operation),
        AttemptOutcome::Stopped => {
            if context.level >= levels::LATE_REPORTS {
                attempts.lose_lease(Phase::Body, false);
            }
            return attempts.schedule(now);
        }
        AttemptOutcome::Terminal { code, message } => {
            attempts.hold(&format!("[{code}] {message}"), now);
            return pause_for_undo(run, operation);
        }
        // The undo may have happened, and repeating it may repeat its effect.
        AttemptOutcome::Unsure(message) if context.level >= levels::UNSURE_ATTEMPTS_HELD => {
            attempts.hold(message, now);
            return pause_for_undo(run, operation);
        }
        AttemptOutcome::Retryable { after, .. } => *after,
        AttemptOutcome::Throttled { after, .. } => Some(*after),
        AttemptOutcome::Panicked(_) | AttemptOutcome::Absent | AttemptOutcome::Unsure(_) => None,
    };
    let delay = DelayInputs {
        run: &id,
        operation,
        requested,
        jitter: Jitter::at(context.level),
    };
    let (_, message) = failure_of(outcome);
    let decision = attempts.record_failure(&RetryPolicy::default(), delay, &message, now);
    if matches!(decision, RetryDecision::GiveUp(_)) {
        pause_for_undo(run, operation);
    }
}

/// Removes an undo that is done. This wakes the workflow only if it waits for nothing else.
fn complete_undo<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
) {
    let Some(undo) = run.undo(operation) else {
        return;
    };
    let note = Note::Undone {
        undo: undo.undo.clone(),
        operation,
    };
    run.remove_undo(operation);
    run.worker_failures.forget_suspects();
    let was_ready = run.driver.ready_since.is_some();
    context.deliver(run, Delivery::note(note));
    if !was_ready && !run.is_ending() && !run.awaits_nothing() {
        run.driver.stop_waiting();
    }
}

/// Pauses the run until a person decides about an undo that cannot finish by itself.
fn pause_for_undo(run: &mut Run, operation: OperationNo) {
    if let Some(undo) = run.undo(operation)
        && let Some(attempts) = &undo.attempts
    {
        let (undo, error) = (undo.undo.clone(), attempts.last_error.clone());
        run.pause_by_system(Reason::UndoStuck { undo, error });
    }
}
