//! What follows when a worker loses or returns its lease on a run or on a step.

use crate::{
    apply_context::ApplyContext,
    commands::runs::ending::note_unreported,
    commands::{
        limits::{
            limit_queue::{check_limits_again, release_limits, schedule_unadmitted_step},
            stopping_attempts::keep_places,
        },
        runs::ending::close_withdrawn_step,
        steps::{
            attempt_outcome::{fail_step, hold_step},
            failed_attempts::{self, LOST},
            undos::finish_undo_attempt,
        },
    },
    effect::Effect,
    entry::{AttemptOutcome, Work},
    ids::{OperationNo, ProcessId},
    journal::Delivery,
    levels,
    reply::Outcome,
    rows::{Fault, Rows},
    values::{ended_operations::OUTCOME_UNKNOWN, reason::Reason},
    values::{
        retry_policy::GiveUp,
        run::{LOSSES_BEFORE_QUARANTINE, Run},
        step::{AfterLostLease, Phase, Step, StepLease, truncated},
    },
};

/// Ends the lease on a step that may have begun. Its certainty decides what follows.
pub fn lose_step_lease<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    why: &str,
) -> Result<(), Fault> {
    let work = Work::Step(run.id.clone(), operation);
    let failure = failed_attempts::describe(context, run, &work, (LOST, why))?;
    end_step_lease(context, run, operation, why)?;
    failed_attempts::store(context, run, failure);
    Ok(())
}

/// Ends the lease on an undo that may have begun. Another worker executes it.
pub fn lose_undo_lease<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    why: &str,
) -> Result<(), Fault> {
    let work = Work::Undo(run.id.clone(), operation);
    let failure = failed_attempts::describe(context, run, &work, (LOST, why))?;
    finish_undo_attempt(context, run, operation, &AttemptOutcome::Stopped)?;
    failed_attempts::store(context, run, failure);
    Ok(())
}

/// Works like `lose_step_lease`, but leaves it to the caller to store the failed attempt.
pub fn end_step_lease<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    why: &str,
) -> Result<(), Fault> {
    note_unreported(context, run, operation);
    let failed = decide_lost_step(context, run, operation, why)?;
    if let Some(failed) = failed.filter(|_| !run.is_ending()) {
        context.deliver(run, Delivery::outcomes(vec![(operation, failed)]));
    }
    Ok(())
}

/// Works like `end_step_lease`, but returns the failure that the workflow sees, if the step is over.
pub fn decide_lost_step<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    why: &str,
) -> Result<Option<Outcome>, Fault> {
    if run.is_withdrawn(operation) {
        close_withdrawn_step(context, run, operation)?;
        return Ok(None);
    }
    let Some(step) = run.step_mut(operation) else {
        return Ok(None);
    };
    if context.level >= levels::LATE_REPORTS {
        step.attempts.lose_lease(step.phase, false);
    }
    step.attempts.set_error(why);
    match step.after_lost_lease() {
        AfterLostLease::Retry => schedule_unadmitted_step(context, run, operation)?,
        AfterLostLease::Probe => {
            step.phase = Phase::Probe;
            schedule_unadmitted_step(context, run, operation)?;
        }
        AfterLostLease::PauseRun => {
            let attempt = step.attempts.count;
            let why =
                format!("attempt {attempt} may have happened and must not be repeated: {why}");
            if step.retry.give_up != GiveUp::Pause && context.level >= levels::LOST_STEPS_MAY_FAIL {
                step.attempts.failures = step.attempts.failures.saturating_add(1);
                let why = truncated(&why);
                return fail_step(context, run, operation, OUTCOME_UNKNOWN, why).map(Some);
            }
            release_limits(context, run, operation)?;
            hold_step(context, run, operation, &why);
        }
    }
    Ok(None)
}

/// Ends the lease on a step that has never begun. Another worker executes it, whatever its certainty is.
pub fn return_unbegun_step<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
) -> Result<(), Fault> {
    if run.is_withdrawn(operation) {
        return close_withdrawn_step(context, run, operation);
    }
    schedule_unadmitted_step(context, run, operation)
}

/// Ends the driver's lease. The run waits for another driver, which replays the journal.
pub fn lose_driver_lease<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    why: &'static str,
) -> Result<(), Fault> {
    run.driver.end_lease();
    lose_local_step_leases(context, run, why)?;
    if !run.is_ending() {
        run.wake(context.now);
    }
    check_limits_again(context, run); // steps may have waited for the next driver
    Ok(())
}

/// Ends the leases on local steps of a run without a driver, because only the driver reports them.
pub fn lose_local_step_leases<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    why: &'static str,
) -> Result<(), Fault> {
    if run.driver.lease.is_some() {
        return Ok(());
    }
    for (operation, lease) in local_step_leases(run) {
        context.emit(Effect::Stop {
            work: Work::Step(run.id.clone(), operation),
            session: lease.session,
            fence: lease.fence,
            why,
        });
        keep_places(context, run, operation)?;
        lose_step_lease(context, run, operation, why)?;
    }
    Ok(())
}

/// The leases on steps that the driver of a run executes.
pub fn local_step_leases(run: &Run) -> Vec<(OperationNo, StepLease)> {
    let lease_of = |step: &Step| step.attempts.lease().copied().filter(|_| step.is_local());
    let steps = run.steps();
    let leases = steps.filter_map(|(operation, step)| Some((operation, lease_of(step)?)));
    leases.collect()
}

/// Remembers that a worker process was lost while it had this run. It may have died, or it may only have been silent.
pub fn record_lost_worker<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    process: &ProcessId,
) {
    run.worker_failures.suspect(process);
    if run.worker_failures.suspects.len() >= LOSSES_BEFORE_QUARANTINE {
        let processes = run.worker_failures.suspects.clone();
        context.quarantine(run, Reason::LostWorkers { processes });
    }
}
