//! Explains which undo a run waits for, because it ends or because its function has requested it.

use super::{Queues, describe_children, format_span, limits, room, with_reason};
use crate::{
    reply::End,
    rows::{Fault, ReadRows},
    time::Timestamp,
    values::{run::Run, step::PendingUndo},
};

/// For a run that undoes its steps before it ends.
pub(super) fn explain_ending<R: ReadRows + ?Sized>(
    rows: &R,
    queues: &dyn Queues,
    run: &Run,
    end: &End,
    now: Timestamp,
) -> Result<String, Fault> {
    let after = match end {
        End::Completed(_) => "completion",
        End::Failed { .. } => "a failure",
        End::Cancelled(_) => "a cancellation",
        End::Terminated { .. } => "a termination",
        End::TimedOut(_) => "a timeout",
    };
    let leased = run
        .steps()
        .find(|(_, step)| step.attempts.lease().is_some());
    if let Some((_, step)) = leased {
        let undo = run.undos.iter().rev().find(|undo| run.must_undo(undo));
        let running = &step.step;
        return Ok(match undo.map(|undo| &undo.undo) {
            Some(undo) => {
                format!("undoing after {after}: {undo} is waiting for {running} to finish")
            }
            None => format!("ending after {after}: waiting for {running} to finish"),
        });
    }
    if run.children.open > 0 {
        let children = describe_children(rows, run)?;
        return Ok(format!("ending after {after}: waiting for {children}"));
    }
    match run.next_undo() {
        Some(next) => explain_undo(
            rows,
            queues,
            run,
            next,
            &format!("undoing after {after}"),
            now,
        ),
        None => Ok(format!("ending after {after}")),
    }
}

/// For a run that goes on after the undos that its function has requested.
pub(super) fn explain_requested<R: ReadRows + ?Sized>(
    rows: &R,
    queues: &dyn Queues,
    run: &Run,
    now: Timestamp,
) -> Result<String, Fault> {
    let undoing = "undoing steps as its function requested";
    if let Some(next) = run.next_undo() {
        return explain_undo(rows, queues, run, next, undoing, now);
    }
    // Undos begin after the steps and child runs that are not needed any more have ended.
    let running = run.steps().find(|(_, step)| step.withdrawn);
    let awaited = match running {
        Some((_, step)) => format!("{} to finish", step.step),
        None => describe_children(rows, run)?,
    };
    Ok(format!("{undoing}: waiting for {awaited}"))
}

fn explain_undo<R: ReadRows + ?Sized>(
    rows: &R,
    queues: &dyn Queues,
    run: &Run,
    next: &PendingUndo,
    undoing: &str,
    now: Timestamp,
) -> Result<String, Fault> {
    let (undo, queue) = (&next.undo, &next.queue);
    if let Some(attempts) = &next.attempts {
        if let Some(at) = attempts.retry_at() {
            let retry = format_span(at.since(now));
            if attempts.is_polling() {
                return Ok(format!(
                    "{undoing}: {undo} is polling, the next attempt in {retry}"
                ));
            }
            let failed = format!("{undoing}: {undo} failed, retrying in {retry}");
            return Ok(with_reason(failed, &attempts.last_error));
        }
        if attempts.lease().is_some() {
            return Ok(format!("{undoing}: {undo} is running"));
        }
    }
    let awaited = room::awaited(rows, &next.needs())?;
    if let Some((_, place, since)) = run.undo_at_limits()
        && awaited.is_some()
        && !next.is_called()
    {
        let wait = limits::explain_wait(
            rows,
            queues,
            next.limit_names(),
            |_| Some(place),
            since,
            now,
        )?;
        return Ok(format!("{undoing}: {undo} is {wait}"));
    }
    Ok(if let Some(awaited) = awaited {
        format!("{undoing}: {undo} is waiting for {awaited} on queue {queue}")
    } else {
        format!("{undoing}: no worker serves {undo} on queue {queue}")
    })
}
