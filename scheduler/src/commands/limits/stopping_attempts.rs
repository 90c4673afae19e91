//! Keeps the places of attempts whose runs do not wait for them, until these attempts have stopped.
//!
//! A run that is cancelled waits for its steps. One that is terminated does not, and no run waits for the local steps of a
//! driver that it has lost. Their workers may still execute them, so a limit would exceed its concurrency if it admitted
//! others, and a worker its capacity.
//!
//! The places are free when the worker reports the attempt, confirms that it has stopped, or loses its session. The leader
//! frees them when the lease has expired (`StoppingAttempt::has_expired`).

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{
        leases::room::change_capacity,
        limits::{limit_queue::free_places, limited_undos},
    },
    effect::Effect,
    ids::{Fence, LimitName, OperationNo, Protocol, SessionId},
    levels,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    values::{run::Run, step::Attempts, stopping_attempt::StoppingAttempt},
};

/// Moves the places of a step to its attempt, if a worker executes one. Call this before the lease ends.
pub fn keep_places<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
) -> Result<(), Fault> {
    let Some(step) = run.step(operation) else {
        return Ok(());
    };
    let Some(lease) = step.attempts.lease().copied() else {
        return Ok(());
    };
    if context.level < levels::STOPPING_ATTEMPTS_KEEP_PLACES {
        return Ok(());
    }
    let Some(session) = context.session(lease.session)? else {
        return Ok(());
    };
    let is_limited = step.admitted && has_concurrency(context, &step.limits)?;
    let has_places = is_limited || session.capacity.is_some();
    if !has_places || context.stopping_attempt(lease.fence)?.is_some() {
        return Ok(());
    }
    let keeps_lease = context.level >= levels::OVERDUE_LEASES_KEPT
        && session.protocol >= Protocol::KEEPS_OVERDUE_LEASES;
    let timed_out = step.times_out_at().filter(|_| !keeps_lease);
    let attempt = StoppingAttempt {
        session: session.id,
        limits: if step.admitted {
            step.limits.clone()
        } else {
            Vec::new()
        },
        since: context.now,
        lease_ends: timed_out.map(|at| at.after(bounds::LEASE_AFTER_TIMEOUT)),
        can_be_confirmed: session.protocol >= Protocol::CONFIRMS_STOPS,
    };
    if let Some(step) = run.step_mut(operation) {
        step.admitted = false;
    }
    begin(context, lease.fence, attempt)
}

/// Ends the undos of a terminated run. A running one keeps its places at its limits and at its worker.
pub fn keep_place_of_undo<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
) -> Result<(), Fault> {
    for undo in &mut run.undos {
        if let Some(lease) = undo.attempts.as_ref().and_then(Attempts::lease).copied()
            && let Some(session) = context.session(lease.session)?
            && (session.capacity.is_some() || has_concurrency(context, undo.limit_names())?)
        {
            let attempt = StoppingAttempt {
                session: session.id,
                limits: undo.limit_names().to_vec(),
                since: context.now,
                lease_ends: None,
                can_be_confirmed: session.capacity.is_some()
                    || session.protocol >= Protocol::CONFIRMS_STOPS,
            };
            if let Some(limits) = &mut undo.limits {
                limits.admitted = false;
            }
            begin(context, lease.fence, attempt)?;
        }
        limited_undos::release(context, undo)?;
    }
    Ok(())
}

fn begin<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    fence: Fence,
    attempt: StoppingAttempt,
) -> Result<(), Fault> {
    let session = attempt.session;
    if attempt.can_be_confirmed {
        context.emit(Effect::ConfirmStop { session, fence });
    }
    context.put(Key::StoppingAttempt(fence), Row::StoppingAttempt(attempt));
    change_capacity(context, session, |capacity| capacity.stopping += 1)
}

fn has_concurrency(rows: &impl ReadRows, limits: &[LimitName]) -> Result<bool, Fault> {
    for name in limits {
        let spec = rows.limit(name)?.and_then(|limit| limit.spec);
        if spec.is_some_and(|spec| spec.concurrency.is_some()) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Frees the places of the attempt with this fence, if it still has some.
pub fn end<R: Rows>(context: &mut ApplyContext<'_, R>, fence: Fence) -> Result<(), Fault> {
    let Some(attempt) = context.stopping_attempt(fence)? else {
        return Ok(());
    };
    context.delete(Key::StoppingAttempt(fence));
    change_capacity(context, attempt.session, |capacity| {
        capacity.stopping = capacity.stopping.saturating_sub(1);
    })?;
    free_places(context, attempt.limits)
}

/// Frees the places of all attempts of a session that ends.
pub fn end_all_of<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    session: SessionId,
) -> Result<(), Fault> {
    for (fence, attempt) in all(context)? {
        if attempt.session == session {
            end(context, fence)?;
        }
    }
    Ok(())
}

/// There are at most as many as the limits with a concurrency and the workers with a capacity have places.
pub fn all<R: ReadRows + ?Sized>(rows: &R) -> Result<Vec<(Fence, StoppingAttempt)>, Fault> {
    let mut attempts = Vec::new();
    let first = Key::StoppingAttempt(Fence::default());
    let range = KeyRange::starting_at(first, PrefixDepth::Kind);
    rows.scan(&range, &mut |key, row| {
        let (Key::StoppingAttempt(fence), Row::StoppingAttempt(attempt)) = (key, row) else {
            return false;
        };
        attempts.push((fence, attempt));
        true
    })?;
    Ok(attempts)
}
