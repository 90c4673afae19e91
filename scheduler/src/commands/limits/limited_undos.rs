//! How an undo passes the limits of its step.
//!
//! Commands schedule an undo without regard to its limits, and `follow_run` then lets it join their queues. Only the undo
//! that is due has a place there. Undos have a lane of their own (`Lane`), and are called like steps (`limit_calls`).

use std::ops::Bound;

use crate::{
    apply_context::ApplyContext,
    commands::limits::{
        limit_calls::MISSED_CALLS_MAX, limit_queue::free_places, limit_turns::record_admission,
    },
    effect::Effect,
    ids::{LimitName, OperationNo},
    limit_families,
    rows::{Fault, Key, Row, Rows},
    values::{
        limit::Limit,
        limit_waiter::{Arrival, UndoLimits},
        run::Run,
        step::{AttemptState, Attempts, PendingUndo},
    },
};

/// Lets the undo that is due wait for its limits, and takes all others out of the queues. Call it before a run is stored.
pub fn follow_run<R: Rows>(context: &mut ApplyContext<'_, R>, run: &mut Run) -> Result<(), Fault> {
    let (due, now) = (run.due_undo().map(|undo| undo.operation), context.now);
    for undo in &mut run.undos {
        if Some(undo.operation) != due {
            if undo.is_admitted() || undo.arrival().is_some() {
                leave_unless_running(context, undo)?;
            }
        } else if !undo.has_had_turn()
            && let Some((limits, attempts)) = parts_of(undo)
            && matches!(attempts.state, AttemptState::Scheduled { .. })
        {
            attempts.wait_for_limit(context.next_ticket(), now);
            for limit in limits.names.iter().cloned() {
                context.emit(Effect::LimitWaits { limit, at: now });
            }
        }
    }
    Ok(())
}

fn leave_unless_running<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    undo: &mut PendingUndo,
) -> Result<(), Fault> {
    let attempts = undo.attempts.as_mut();
    let Some(attempts) = attempts.filter(|attempts| attempts.lease().is_none()) else {
        return Ok(()); // its run was paused during the attempt
    };
    attempts.schedule(context.now);
    release(context, undo)
}

/// Frees the places of an undo, and ends its call. Its next attempt has to pass the limits again.
pub fn release<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    undo: &mut PendingUndo,
) -> Result<(), Fault> {
    let Some(limits) = &mut undo.limits else {
        return Ok(());
    };
    (limits.called, limits.missed_calls) = (None, 0);
    if std::mem::take(&mut limits.admitted) {
        free_places(context, limits.names.clone())?;
    }
    Ok(())
}

/// Admits or calls an undo whose turn has come, if it has a worker and its limits are open. Returns whether it has passed.
pub fn pass<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
) -> Result<bool, Fault> {
    let waiting = run.undo_at_limits().map(|(undo, ..)| undo);
    let Some(undo) = waiting.filter(|undo| undo.operation == operation && !undo.is_called()) else {
        return Ok(false);
    };
    let pool = run.pool_of_undo(undo);
    let registry = &context.indexes().registry;
    if !pool.has_worker(registry) {
        return Ok(false);
    }
    let missed_calls = undo.limits.as_ref().map_or(0, |limits| limits.missed_calls);
    if missed_calls >= MISSED_CALLS_MAX || !pool.has_capacities(registry) {
        return admit(context, run);
    }
    if open_limits(context, undo)?.is_none() {
        return Ok(false);
    }
    let arrival = undo.arrival();
    if let Some((limits, attempts)) = run.undo_mut(operation).and_then(parts_of) {
        limits.called = arrival;
        attempts.schedule(context.now);
    }
    Ok(true)
}

/// Admits a scheduled undo that has found room, if it is only called. Returns whether it may get its lease.
pub fn admit_for_lease<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
) -> Result<bool, Fault> {
    let Some((undo, place, _)) = run.undo_at_limits() else {
        return Ok(true);
    };
    let (operation, pool) = (undo.operation, run.pool_of_undo(undo));
    let is_first = undo.limit_names().iter().any(|limit| {
        let queue = context.indexes().limit_queues.get(limit);
        queue.and_then(|queue| queue.first_in_pool(&pool, Bound::Unbounded)) == Some(place)
    });
    if admit(context, run)? {
        return Ok(true);
    }
    if let Some((limits, attempts)) = run.undo_mut(operation).and_then(parts_of)
        && let Some(Arrival { since, ticket }) = limits.called.take()
    {
        attempts.state = AttemptState::WaitingForLimit { since, ticket };
        limits.missed_calls += u32::from(is_first);
    }
    Ok(false)
}

/// Admits the undo that waits for its limits if all of them allow it. Returns whether it was admitted.
fn admit<R: Rows>(context: &mut ApplyContext<'_, R>, run: &mut Run) -> Result<bool, Fault> {
    let Some((undo, place, _)) = run.undo_at_limits() else {
        return Ok(false);
    };
    let Some(open) = open_limits(context, undo)? else {
        return Ok(false);
    };
    for (name, mut limit) in open {
        limit.take(context.now);
        record_admission(&mut limit, place);
        context.put(Key::Limit(name), Row::Limit(limit));
    }
    if let Some((limits, attempts)) = run.undo_mut(undo.operation).and_then(parts_of) {
        (limits.admitted, limits.called, limits.missed_calls) = (true, None, 0);
        attempts.schedule(context.now);
    }
    Ok(true)
}

/// The limits of an undo, if all of them would admit it now.
fn open_limits<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    undo: &PendingUndo,
) -> Result<Option<Vec<(LimitName, Limit)>>, Fault> {
    limit_families::tidy(context, undo.limit_names())?; // their families may have changed a moment ago
    let now = context.now;
    let mut open = Vec::new();
    for name in undo.limit_names().iter().cloned() {
        let limit = limit_families::current(context, &name, now)?;
        let limit = limit.unwrap_or_else(|| Limit::undeclared(now));
        if !limit.admits(now) {
            let at = limit.next_admission(now).unwrap_or(now);
            context.emit(Effect::LimitWaits { limit: name, at });
            return Ok(None);
        }
        open.push((name, limit));
    }
    Ok(Some(open))
}

/// `None` if the undo has no limits, or has not begun.
fn parts_of(undo: &mut PendingUndo) -> Option<(&mut UndoLimits, &mut Attempts)> {
    undo.limits.as_deref_mut().zip(undo.attempts.as_mut())
}
