//! Limits: how a step waits for a place, how it is admitted, and how it frees the place again.

use std::collections::BTreeSet;

use crate::{
    apply_context::ApplyContext,
    commands::{
        leases::room,
        limits::{
            limit_calls::{call_step, is_admission_left},
            limit_turns,
        },
    },
    effect::Effect,
    ids::{LimitName, OperationNo},
    levels, limit_families,
    rows::{Fault, Key, Row, Rows, TypedRows},
    time::Millis,
    values::{
        limit::Limit,
        run::Run,
        step::{AttemptState, Step},
    },
};

/// Whether a step may be admitted before others in the queue.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum QueueOrder {
    FirstComeFirstServed,
    /// The leader has chosen the step, or it is called. Steps before it have no worker or no room.
    ChosenByLeader,
}

/// Lets a step wait for its next attempt: first for its limits, then for a worker. A local step of
/// a run with a driver is admitted or called at once if its limits allow.
pub fn schedule_step<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
) -> Result<(), Fault> {
    schedule_unadmitted_step(context, run, operation)?;
    let may_pass_now = run
        .step(operation)
        .is_some_and(|step| step.is_local() && step.is_limited(context.level));
    let Some(drive) = run.driver.lease.filter(|_| may_pass_now) else {
        return Ok(());
    };
    if room::has_capacity(context, drive.session)? {
        call_step(context, run, operation, QueueOrder::FirstComeFirstServed)?;
    } else {
        admit_step(context, run, operation, QueueOrder::FirstComeFirstServed)?;
    }
    Ok(())
}

/// Works like `schedule_step`, but only the leader may admit the step. A step that has just lost
/// its worker must not keep a place from others.
pub fn schedule_unadmitted_step<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
) -> Result<(), Fault> {
    release_limits(context, run, operation)?;
    let ticket = context.next_ticket();
    let now = context.now;
    let Some(step) = run.step_mut(operation) else {
        return Ok(());
    };
    step.leave_queues();
    if context.level >= levels::PROBES_AFTER_FAILURES {
        step.probe_after_failure();
    }
    if step.is_limited(context.level) {
        step.attempts.wait_for_limit(ticket, now);
        // Not the limits of all steps of the run, because an Advance may open many steps.
        for limit in step.limits.clone() {
            context.emit(Effect::LimitWaits { limit, at: now });
        }
        return limit_turns::assign(context, run, operation);
    }
    step.attempts.schedule(now);
    if step.is_local() {
        run.wake(now);
    }
    Ok(())
}

/// Admits a step that waits for limits if all of them allow it. Returns whether it was admitted.
pub fn admit_step<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    order: QueueOrder,
) -> Result<bool, Fault> {
    let Some(limits) = open_limits(context, run, operation, order)? else {
        return Ok(false);
    };
    let now = context.now;
    for (name, mut limit) in limits {
        limit.take(now);
        if let Some(place) = run
            .step(operation)
            .and_then(|step| run.queue_place(step, &name))
        {
            limit_turns::record_admission(&mut limit, place);
        }
        context.put(Key::Limit(name), Row::Limit(limit));
    }
    if let Some(step) = run.step_mut(operation) {
        step.leave_queues();
        step.admitted = true;
        step.attempts.state = AttemptState::Scheduled { since: now };
    }
    if run.step(operation).is_some_and(Step::is_local) {
        run.wake(now);
    }
    Ok(true)
}

/// The limits of a waiting step, if all of them would admit it now.
pub fn open_limits<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    operation: OperationNo,
    order: QueueOrder,
) -> Result<Option<Vec<(LimitName, Limit)>>, Fault> {
    let Some(step) = run.step(operation).filter(|_| run.is_live()) else {
        return Ok(None); // a paused run takes no place
    };
    if step.is_local() && run.is_drive_interrupted() && context.level >= levels::UNUSED_PLACES_FREED
    {
        return Ok(None); // neither does a step that this driver does not get any more
    }
    if step.arrival().is_none() {
        return Ok(None);
    }
    if context.level >= levels::LIMIT_FAMILIES {
        limit_families::tidy(context, &step.limits)?; // their families may have changed a moment ago
    }
    let now = context.now;
    let mut limits = Vec::with_capacity(step.limits.len());
    for name in &step.limits {
        let limit = limit_families::current(context, name, now)?;
        let limit = limit.unwrap_or_else(|| Limit::undeclared(now));
        let has_to_wait = order == QueueOrder::FirstComeFirstServed
            && others_come_first(context, run, step, name, limit.admissions(now));
        if has_to_wait || !limit.admits(now) {
            let at = limit.next_admission(now).unwrap_or(now);
            context.emit(Effect::LimitWaits {
                limit: name.clone(),
                at,
            });
            return Ok(None);
        }
        limits.push((name.clone(), limit));
    }
    Ok(Some(limits))
}

/// A step may pass only called ones, and only if the limit admits them as well.
fn others_come_first<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    step: &Step,
    limit: &LimitName,
    admissions: u32,
) -> bool {
    let Some(place) = run.queue_place(step, limit) else {
        return false;
    };
    // The memory indexes do not know yet what this command has changed in the run.
    let queue = context.indexes().limit_queues.get(limit).into_iter();
    let in_other_runs = queue
        .flat_map(|queue| queue.waiters().range(..place))
        .filter(|(_, waiter)| waiter.work.run() != &run.id)
        .map(|(_, waiter)| waiter.called_at.is_some());
    let in_this_run = run.places_at(limit).filter(|(other, _)| *other < place);
    let ahead = in_this_run
        .map(|(_, step)| step.is_called())
        .chain(in_other_runs);
    ahead
        .zip(1..)
        .any(|(is_called, calls)| !is_called || !is_admission_left(admissions, calls))
}

/// Closes a limit for all runs, because a called service is overloaded.
pub fn close_limit<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    name: &LimitName,
    after: Millis,
) -> Result<(), Fault> {
    let now = context.now;
    let limit = limit_families::current(context, name, now)?;
    let mut limit = limit.unwrap_or_else(|| Limit::undeclared(now));
    limit.close(now, after);
    if context.level >= levels::SLOW_LIMITS_SKIP_STAGES {
        limit.skip_stages_if_slow();
    }
    let at = limit.next_admission(now).unwrap_or(now);
    context.put(Key::Limit(name.clone()), Row::Limit(limit));
    context.emit(Effect::LimitWaits {
        limit: name.clone(),
        at,
    });
    Ok(())
}

/// Frees the places that a step holds at its limits.
pub fn release_limits<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
) -> Result<(), Fault> {
    let Some(step) = run.step(operation).filter(|step| step.admitted) else {
        return Ok(());
    };
    let names = step.limits.clone();
    if let Some(step) = run.step_mut(operation) {
        step.admitted = false;
    }
    free_places(context, names)
}

/// Frees one place at each of these limits.
pub fn free_places<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    limits: Vec<LimitName>,
) -> Result<(), Fault> {
    for name in limits {
        let Some(mut limit) = context.limit(&name)? else {
            return Err(Fault(format!("limit {name} is in use and has no row")));
        };
        limit.release();
        context.store_limit(name.clone(), limit);
        if context.indexes().limit_queues.contains_key(&name) {
            context.emit(Effect::LimitWaits {
                limit: name,
                at: context.now,
            });
        }
    }
    Ok(())
}

/// Frees the places of steps that no worker can begin now: those of a paused run, and local ones that have to wait for
/// the next driver. They wait for their limits again, and so do called ones.
pub fn free_unused_places<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
) -> Result<(), Fault> {
    let is_held = run.is_paused_or_quarantined();
    if !is_held && !run.is_drive_interrupted() {
        return Ok(());
    }
    free_places_of(context, run, |step| is_held || step.is_local())
}

/// Lets the chosen steps wait for their limits again if they have passed them, and have no lease yet.
pub fn free_places_of<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    is_chosen: impl Fn(&Step) -> bool,
) -> Result<(), Fault> {
    let unused = run
        .steps()
        .filter(|(_, step)| step.has_unused_place() && is_chosen(step));
    let unused: Vec<OperationNo> = unused.map(|(operation, _)| operation).collect();
    for operation in unused {
        match run.step_mut(operation).filter(|step| step.is_called()) {
            Some(step) => step.end_call(),
            None => schedule_unadmitted_step(context, run, operation)?,
        }
    }
    Ok(())
}

/// Lets the leader check every limit for which a step or an undo of the run waits.
pub fn check_limits_again<R: Rows>(context: &mut ApplyContext<'_, R>, run: &Run) {
    let at = context.now;
    let limits: BTreeSet<&LimitName> = run.limit_waits().map(|(limit, _, _)| limit).collect();
    for limit in limits.into_iter().cloned() {
        context.emit(Effect::LimitWaits { limit, at });
    }
}
