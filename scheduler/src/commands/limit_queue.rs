//! Limits: how a step waits for a place, how it is admitted, and how it frees the place again.

use std::collections::BTreeSet;

use crate::{
    apply_context::ApplyContext,
    effect::Effect,
    ids::{LimitName, OperationNo},
    levels, limit_families,
    rows::{Fault, Key, Row, Rows, TypedRows},
    values::{
        limit::Limit,
        run::{LimitWaiter, Run},
        run_order::QueuePlace,
        step::{AttemptState, Step},
    },
};

/// Whether a step may be admitted before others in the queue.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum QueueOrder {
    FirstComeFirstServed,
    /// The leader has chosen the step. Steps before it have no worker.
    ChosenByLeader,
}

/// Lets a step wait for its next attempt: first for its limits, then for a worker. A local step of
/// a run with a driver is admitted at once if its limits allow.
pub fn schedule_step<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
) -> Result<(), Fault> {
    schedule_unadmitted_step(context, run, operation)?;
    if run.drive.is_some() && run.step(operation).is_some_and(Step::is_local) {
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
    if step.is_limited() {
        step.attempts.wait_for_limit(ticket, now);
        // Not the limits of all steps of the run, because an Advance may open many steps.
        for limit in step.limits.clone() {
            context.emit(Effect::LimitWaits { limit, at: now });
        }
        return Ok(());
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
    let Some(step) = run.step(operation).filter(|_| run.is_live()) else {
        return Ok(false); // a paused run takes no place
    };
    if step.is_local() && run.is_drive_interrupted() && context.level >= levels::RELEASE_0_1_1 {
        return Ok(false); // neither does a step that this driver does not get any more
    }
    let AttemptState::WaitingForLimit { ticket, .. } = step.attempts.state else {
        return Ok(false);
    };
    let place = QueuePlace::new(run.order.priority, ticket);
    let names = step.limits.clone();
    if context.level >= levels::RELEASE_0_1_1 {
        limit_families::tidy(context, &names)?; // their families may have changed a moment ago
    }
    let now = context.now;
    let mut limits = Vec::with_capacity(names.len());
    for name in &names {
        let limit = limit_families::current(context, name, now)?;
        let limit = limit.unwrap_or_else(|| Limit::undeclared(now));
        let has_to_wait = order == QueueOrder::FirstComeFirstServed
            && others_come_first(context, run, name, place);
        if has_to_wait || !limit.admits(now) {
            let at = limit.next_admission(now).unwrap_or(now);
            context.emit(Effect::LimitWaits {
                limit: name.clone(),
                at,
            });
            return Ok(false);
        }
        limits.push(limit);
    }
    for (name, mut limit) in names.into_iter().zip(limits) {
        limit.take(now);
        context.put(Key::Limit(name), Row::Limit(limit));
    }
    if let Some(step) = run.step_mut(operation) {
        step.admitted = true;
        step.attempts.state = AttemptState::Scheduled { since: now };
    }
    if run.step(operation).is_some_and(Step::is_local) {
        run.wake(now);
    }
    Ok(true)
}

fn others_come_first<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    limit: &LimitName,
    place: QueuePlace,
) -> bool {
    // The memory indexes do not know yet what this command has changed in the run.
    let is_other_run = |waiter: &LimitWaiter| waiter.work.run() != &run.id;
    let queue = context.indexes().limit_queues.get(limit);
    let in_other_runs =
        queue.is_some_and(|queue| queue.range(..place).any(|(_, waiter)| is_other_run(waiter)));
    let mut steps = run.steps_at_limits();
    in_other_runs || steps.any(|(_, step, other)| other < place && step.limits.contains(limit))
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
/// the next driver. They wait for their limits again.
pub fn free_unused_places<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
) -> Result<(), Fault> {
    let is_held = run.is_paused_or_quarantined();
    if !is_held && !run.is_drive_interrupted() {
        return Ok(());
    }
    let is_unused = |step: &Step| {
        let is_scheduled = matches!(step.attempts.state, AttemptState::Scheduled { .. });
        step.admitted && is_scheduled && (is_held || step.is_local())
    };
    let unused = run.steps().filter(|(_, step)| is_unused(step));
    let unused: Vec<OperationNo> = unused.map(|(operation, _)| operation).collect();
    for operation in unused {
        schedule_unadmitted_step(context, run, operation)?;
    }
    Ok(())
}

/// Lets the leader check every limit for which a step of the run waits.
pub fn check_limits_again<R: Rows>(context: &mut ApplyContext<'_, R>, run: &Run) {
    let at = context.now;
    let limits: BTreeSet<&LimitName> = run.limit_waits().map(|(limit, _, _)| limit).collect();
    for limit in limits.into_iter().cloned() {
        context.emit(Effect::LimitWaits { limit, at });
    }
}
