//! Explains for which limit a step or an undo waits, and for how long.

use super::{Queues, describe_worker};
use crate::{
    commands::limits::stopping_attempts,
    ids::LimitName,
    rows::{Fault, ReadRows, TypedRows},
    time::{Timestamp, format_span},
    values::{limit::Limit, run_order::QueuePlace},
};

/// Returns the end of a sentence, such as "waiting for limit crm for 2 s: place 2 of 5, about 9 s".
pub(super) fn explain_wait<R: ReadRows + ?Sized>(
    rows: &R,
    queues: &dyn Queues,
    limits: &[LimitName],
    place_at: impl Fn(&LimitName) -> Option<QueuePlace>,
    since: Timestamp,
    now: Timestamp,
) -> Result<String, Fault> {
    let waited = format_span(now.since(since));
    let Some((closed, limit)) = closed_limit(rows, limits, now)? else {
        let limits: Vec<&str> = limits.iter().map(LimitName::as_str).collect();
        let limits = limits.join(", ");
        return Ok(format!(
            "waiting for its turn at limit {limits} for {waited}"
        ));
    };
    let position = place_at(closed).and_then(|place| queues.queue_position(closed, place));
    let waiting = limit.waiting;
    let queue = position.map_or_else(
        || format!("{waiting} waiting"),
        |position| format!("place {position} of {waiting}"),
    );
    let reason = explain_limit(&limit, position, now) + &stopping_at(rows, closed)?;
    Ok(format!(
        "waiting for limit {closed} for {waited}: {queue}, {reason}"
    ))
}

/// The first of the limits that admits nothing now. `None` if all admit steps, but others are before this one.
fn closed_limit<'s, R: ReadRows + ?Sized>(
    rows: &R,
    limits: &'s [LimitName],
    now: Timestamp,
) -> Result<Option<(&'s LimitName, Limit)>, Fault> {
    for name in limits {
        let limit = rows.limit(name)?.filter(|limit| !limit.admits(now));
        if let Some(limit) = limit {
            return Ok(Some((name, limit)));
        }
    }
    Ok(None)
}

/// Why a limit admits nothing, or how long the step at this position has to wait.
fn explain_limit(limit: &Limit, position: Option<usize>, now: Timestamp) -> String {
    let span_until = |at: Timestamp| format_span(at.since(now));
    if let Some(until) = limit.closed_until.filter(|until| now < *until) {
        return format!("closed for {} more", span_until(until));
    }
    let estimate = position.and_then(|position| limit.estimated_admission(position, now));
    if let Some(at) = estimate {
        return format!("about {}", span_until(at));
    }
    if let Some(at) = limit.next_admission(now) {
        return format!("next admission in {}", span_until(at));
    }
    let concurrency = limit.enforced().and_then(|spec| spec.concurrency);
    format!("{} of {} in use", limit.held, concurrency.unwrap_or(0))
}

/// Names an attempt that has a place at this limit although no run shows it. Empty if there is none.
fn stopping_at<R: ReadRows + ?Sized>(rows: &R, limit: &LimitName) -> Result<String, Fault> {
    let mut attempts = stopping_attempts::all(rows)?.into_iter();
    let Some((_, attempt)) = attempts.find(|(_, attempt)| attempt.limits.contains(limit)) else {
        return Ok(String::new());
    };
    let worker = describe_worker(rows, attempt.session)?;
    Ok(format!(
        "; a step on {worker} was told to stop and still has its place"
    ))
}
