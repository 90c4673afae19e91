//! How a run ends: its open operations are withdrawn, its steps are undone, then it is final.

use std::{collections::BTreeSet, sync::Arc};

use holdfast_formats::once;

use crate::{
    apply_context::ApplyContext,
    commands::{
        deploys::diverged_runs::quarantine_if_refused,
        entities,
        leases::room::release_paused_run,
        limits::{
            limit_queue::{free_unused_places, release_limits},
            limited_undos,
            stopping_attempts::keep_places,
        },
        requests::outgoing,
        runs::{
            children::deliver_result_to_parent, collect_expired_runs::delete_earlier_generations,
            completed_children::newest_child,
        },
        steps::{
            maps::advance_maps,
            undos::{continue_requested_undos, schedule_next_undo},
        },
    },
    effect::Effect,
    entry::Work,
    ids::{Generation, OperationNo},
    journal::Delivery,
    levels,
    reply::End,
    rows::{Fault, Rows},
    values::step::Step,
    values::{
        child::reason_for_withdrawn,
        run::{Mode, OpenKind, Run},
    },
};

/// Stores a run after a command. A run that is ending and has nothing left to do becomes final.
pub fn store_or_finish<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: impl Into<Arc<Run>>,
) -> Result<(), Fault> {
    let mut row = run.into();
    let run = Arc::make_mut(&mut row);
    run.lift_pause_for_stops();
    release_paused_run(context, run)?;
    if context.level >= levels::UNUSED_PLACES_FREED {
        free_unused_places(context, run)?;
    }
    advance_maps(context, run)?;
    continue_requested_undos(context, run)?;
    undo_needless_completion(context, run)?;
    if quarantine_if_refused(context, run)? {
        free_unused_places(context, run)?;
    }
    if let Mode::Undoing { end } = &run.mode {
        let end = end.clone();
        if run.local_steps_in_flight() == 0 {
            run.driver.end_lease(); // steps on other workers are reported without a driver
        }
        schedule_next_undo(context, run)?;
        if context.level >= levels::SLOW_STOPS_PAUSE {
            run.watch_stops(context.now);
        }
        let undo_is_left = run.undos.iter().any(|undo| run.must_undo(undo));
        let work_is_left =
            undo_is_left || run.children.open > 0 || run.sent_requests().next().is_some();
        if !work_is_left && run.driver.lease.is_none() && !run.has_leased_step() {
            if !entities::goes_on(run, &end) {
                return finish(context, Arc::unwrap_or_clone(row), end);
            }
            entities::end_request(context, run, &end)?;
        }
    }
    limited_undos::follow_run(context, run)?;
    context.store_run(row);
    Ok(())
}

/// A child that completes although its parent has stopped awaiting it undoes its steps, as if it had been cancelled in
/// time.
fn undo_needless_completion<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &mut Run,
) -> Result<(), Fault> {
    let completes = matches!(&run.mode, Mode::Undoing { end } if matches!(end, End::Completed(_)));
    if !completes || context.level < levels::COMPLETED_CHILDREN_UNDONE {
        return Ok(());
    }
    let all = OperationNo(0)..OperationNo(u32::MAX);
    let newest = newest_child(context, run, &all)?;
    run.children.set_undoable(newest.is_some());
    let link = run.parent_run.as_ref();
    let link = link.filter(|link| !link.detached && link.withdrawn.is_some());
    if let Some(link) = link.filter(|_| run.can_be_undone()) {
        let end = End::Cancelled(reason_for_withdrawn(&link.run));
        run.mode = Mode::Undoing { end };
    }
    Ok(())
}

/// Ends a run, and gives its result to the run that waits for it.
pub fn finish<R: Rows>(context: &mut ApplyContext<'_, R>, run: Run, end: End) -> Result<(), Fault> {
    if run.generation > Generation(1) && context.level >= levels::OLD_GENERATIONS_DELETED {
        delete_earlier_generations(context, &run)?;
    }
    let parent = run.parent_run.clone().filter(|parent| !parent.detached);
    let Some(parent) = parent else {
        return context.finish_run(run, end);
    };
    let id = run.id.clone();
    context.finish_run(run, end.clone())?;
    deliver_result_to_parent(context, (&id, &parent), &end)
}

/// Begins to end a run. Steps that a worker executes have to stop, and stay open until then.
/// All other operations are withdrawn. Attached children end next, before any undo begins.
pub fn begin_ending<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    end: End,
) -> Result<(), Fault> {
    let completes = matches!(end, End::Completed(_));
    run.mode = Mode::Undoing { end };
    run.driver.stop_waiting();
    run.tries.forget_unmatched();
    run.children.end_all(context.now);
    let open_steps: BTreeSet<OperationNo> = run.steps().map(|(operation, _)| operation).collect();
    for undo in &mut run.undos {
        undo.withdrawn |= completes && open_steps.contains(&undo.operation);
        // The workflow had requested this undo, and it got stuck.
        let attempts = undo.attempts.as_mut();
        if let Some(attempts) = attempts.filter(|attempts| attempts.is_held()) {
            attempts.reset_retries();
            attempts.schedule(context.now);
        }
    }
    for operation in open_steps {
        stop_step(context, run, operation, "the run is ending")?;
    }
    run.open
        .retain(|_, open| matches!(open.kind, OpenKind::Step(_)));
    Ok(())
}

/// Delivers a cancellation, also to a function that has no driver. It may still request steps, for example in a `finally`
/// block. They do not happen, and its worker reports warnings about them.
pub fn cancel_function<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    cancellation: Delivery,
    why: &'static str,
) {
    if let (None, Some(cached), Some(fence)) =
        (run.driver.lease, run.driver.cached, run.driver.newest_fence)
    {
        context.emit(Effect::Stop {
            work: Work::Run(run.id.clone()),
            session: cached.session,
            fence,
            why,
        });
    }
    context.deliver(run, cancellation);
    let is_missed = run.driver.lease.is_none() || run.driver_waits_for_grant();
    if is_missed && run.driver.last_advance.is_some() && run.entity.is_none() {
        context.emit(Effect::MissedCancel(Arc::new(run.clone())));
    }
}

/// Ends a step whose result the workflow does not need any more, while the run goes on.
pub fn withdraw_step<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
) -> Result<(), Fault> {
    stop_step(context, run, operation, "its result is not needed any more")?;
    if let Some(step) = run.step_mut(operation) {
        step.withdrawn = true;
    }
    Ok(())
}

/// Asks the worker that executes a step to stop. The step stays open until then. Without such a
/// worker it is removed at once.
fn stop_step<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    why: &'static str,
) -> Result<(), Fault> {
    if outgoing::withdraw(context, run, operation)? {
        return Ok(()); // it may have been received, so the step stays open until it has its outcome
    }
    let has_driver = run.driver.lease.is_some();
    let lease = run
        .step(operation)
        .filter(|step| has_driver || !step.is_local()) // only a driver reports local steps
        .and_then(|step| step.attempts.lease().copied());
    let Some(lease) = lease else {
        note_unreported(context, run, operation);
        keep_places(context, run, operation)?; // a quarantine may have told it to stop
        return close_step(context, run, operation);
    };
    context.emit(Effect::Stop {
        work: Work::Step(run.id.clone(), operation),
        session: lease.session,
        fence: lease.fence,
        why,
    });
    Ok(())
}

/// Call it before a lease ends without a report, because the attempt may have read its key.
pub fn note_unreported<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
) {
    let is_leased = |step: &Step| step.attempts.lease().is_some();
    if context.level >= levels::SECOND_TRIES && run.step(operation).is_some_and(is_leased) {
        run.note_keyed_step(operation);
    }
}

/// Removes a withdrawn step whose last attempt has ended. If the run waits for nothing else, it becomes
/// ready.
pub fn close_withdrawn_step<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
) -> Result<(), Fault> {
    close_step(context, run, operation)?;
    if run.is_live() && run.awaits_nothing() {
        run.wake(context.now);
    }
    Ok(())
}

/// Removes a step that has its outcome or is not needed any more. If it ended without an output, its
/// undo keeps the value that it had saved. The mark of `once` is kept in any case.
pub fn close_step<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
) -> Result<(), Fault> {
    release_limits(context, run, operation)?;
    let step = run.step(operation);
    let saved = step.and_then(|step| step.attempts.saved_value().cloned());
    run.open.remove(&operation);
    let keeps_mark =
        saved.as_deref() == Some(once::MARK) && context.level >= levels::MARK_OF_ONCE_KEPT;
    if saved.is_some()
        && let Some(undo) = run.undo_mut(operation)
        && (undo.output_seq.is_none() || keeps_mark)
    {
        undo.saved_by_step = saved;
    }
    Ok(())
}
