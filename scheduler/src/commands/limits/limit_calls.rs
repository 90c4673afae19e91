//! Limits for workers with a capacity, at which a step is admitted only together with its lease.
//!
//! When its turn has come, such a step is *called*: it waits for room like all ready work, but stays in the queues of its
//! limits, and has neither a place nor a token. For each pool of workers, only as many steps are called as the limits
//! would admit now. If a limit is closed by the time that there is room, the call ends, and the step waits where it was.

use std::ops::Bound;

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::limits::limit_queue::{QueueOrder, admit_step, open_limits},
    ids::{LimitName, OperationNo},
    memory_indexes::Registry,
    rows::{Fault, Rows},
    values::{run::Run, step::Step},
};

/// Other pools may keep a limit closed whenever the pool of a step has room. So that it does not starve, the first step of a
/// pool is admitted without a call after it has missed this many.
pub const MISSED_CALLS_MAX: u32 = 3;

/// Whether a step has to be called instead of being admitted.
pub fn needs_call(run: &Run, step: &Step, registry: &Registry) -> bool {
    step.missed_calls < MISSED_CALLS_MAX && run.worker_pool(step).has_capacities(registry)
}

/// Calls a step that waits for limits if all of them would admit it. Returns whether it was called.
pub fn call_step<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    order: QueueOrder,
) -> Result<bool, Fault> {
    if open_limits(context, run, operation, order)?.is_none() {
        return Ok(false);
    }
    if let Some(step) = run.step_mut(operation) {
        step.begin_call(context.now);
        if step.is_local() {
            run.wake(context.now);
        }
    }
    Ok(true)
}

/// Whether a limit that would admit this many steps has an admission left behind these calls.
pub fn is_admission_left(admissions: u32, calls: u32) -> bool {
    calls < admissions.min(bounds::CALLED_STEPS_MAX)
}

/// Admits a scheduled step that has found room, if it is only called. Returns whether it may get its lease.
pub fn admit_for_lease<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
) -> Result<bool, Fault> {
    let Some(step) = run.step(operation).filter(|step| step.is_called()) else {
        return Ok(true);
    };
    let is_first = is_first_of_pool(context, run, step);
    if admit_step(context, run, operation, QueueOrder::ChosenByLeader)? {
        return Ok(true);
    }
    if let Some(step) = run.step_mut(operation) {
        step.end_call();
        step.missed_calls += u32::from(is_first);
    }
    Ok(false)
}

fn is_first_of_pool<R: Rows>(context: &ApplyContext<'_, R>, run: &Run, step: &Step) -> bool {
    let is_first_at = |limit: &LimitName| {
        let queue = context.indexes().limit_queues.get(limit)?;
        let place = run.queue_place(step, limit)?;
        // The run may have got a driver in this command, and with it another pool.
        let pool = queue.waiters().get(&place)?.pool.as_ref()?;
        Some(queue.first_in_pool(pool, Bound::Unbounded)? == place)
    };
    step.limits
        .iter()
        .any(|limit| is_first_at(limit) == Some(true))
}
