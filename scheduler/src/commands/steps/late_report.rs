//! Reports about leases that were lost, because their workers were frozen, cut off, or too busy to send heartbeats.
//!
//! Such a report counts as long as no other attempt has begun. So work whose result is known is not repeated.

use crate::{
    apply_context::ApplyContext,
    entry::{AttemptOutcome, StepResult, Work},
    ids::{Fence, OperationNo},
    rows::Rows,
    values::run::Run,
};

/// The step or undo that a late report is about, if the report still counts.
pub fn work_of_lost_lease<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    result: &StepResult,
) -> Option<Work> {
    let is_stop = result.outcome == AttemptOutcome::Stopped; // says no more than the loss
    work_that_may_report(context, run, result.operation, result.fence).filter(|_| !is_stop)
}

/// The step or undo whose last attempt has lost the lease with this fence, and has not reported yet.
pub fn work_that_may_report<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    operation: OperationNo,
    fence: Fence,
) -> Option<Work> {
    // Log entries that are lost may have granted another lease.
    if run.recent.reports.contains(&fence) || !context.knows_leases_since(fence) {
        return None;
    }
    let step = run.step(operation);
    if step.is_some_and(|step| step.attempts.has_lost(fence)) {
        return Some(Work::Step(run.id.clone(), operation));
    }
    let undo = run.undo(operation)?.attempts.as_ref()?;
    undo.has_lost(fence)
        .then(|| Work::Undo(run.id.clone(), operation))
}

/// Takes back what has followed from the loss. Returns whether the run has to resume, because only the loss has stopped it.
pub fn take_back_loss<R: Rows>(context: &ApplyContext<'_, R>, run: &mut Run, work: &Work) -> bool {
    let Some(attempts) = run.attempts_mut(work) else {
        return false;
    };
    let (Some(lost), was_held) = (attempts.lost.take(), attempts.is_held()) else {
        return false;
    };
    attempts.failures = attempts.failures.saturating_sub(lost.is_failure.into()); // a person may have reset them
    if was_held {
        attempts.schedule(context.now);
    }
    if let Work::Step(_, operation) = work
        && let Some(step) = run.step_mut(*operation)
    {
        step.phase = lost.phase;
    }
    let has_stopped_run =
        (was_held && run.is_paused_by_system()) || run.has_lost_too_many_workers();
    run.worker_failures.forget_suspects(); // this worker has not died
    has_stopped_run && !run.has_held_attempts()
}
