//! Describes the requests that a run waits for, and those that have no outcome yet.

use std::sync::Arc;

use crate::{
    ids::Name,
    rows::{Fault, ReadRows, TypedRows},
    shell,
    time::{Timestamp, format_span},
    values::{
        request::{RequestOutcome, RequestRecord},
        run::Run,
    },
    views,
};

/// Such as `add, remove or checkout`.
pub(super) fn any_of(names: &[Name]) -> String {
    let names: Vec<&str> = names.iter().map(Name::as_str).collect();
    match &names[..] {
        [first @ .., last] if !first.is_empty() => format!("{} or {last}", first.join(", ")),
        _ => names.concat(),
    }
}

/// A line for each name. If a name is misspelt, the function never receives its requests.
pub(super) fn open(run: &Run) -> impl Iterator<Item = String> {
    views::request_counts(run)
        .into_iter()
        .map(|(name, counts)| {
            let (queued, received) = (counts.queued, counts.received);
            format!("request {name}: {queued} queued, {received} received without a reply")
        })
}

pub(super) fn full_queue(run: &Run) -> Option<String> {
    let id = shell::operand(run.id.as_str());
    run.has_full_queue().then(|| format!(
"its queue is full of requests that it does not receive; withdraw them with `holdfast run withdraw --name NAME {id}`"
))
}

/// For an entity that has nothing to do.
pub(super) fn idle_entity<R: ReadRows + ?Sized>(
    rows: &R,
    run: &Run,
    now: Timestamp,
) -> Result<String, Fault> {
    if run
        .entity
        .as_ref()
        .is_some_and(|entity| entity.is_retrying_letters())
    {
        return Ok("retrying its dead letters".to_owned());
    }
    if let Some(postponed) = run.open_requests.list.first() {
        let (workflow, version, name) = (&run.workflow, run.version, &postponed.name);
        return Ok(format!(
            "waiting for a deploy: a worker of {workflow}@v{version} has no handler {name}"
        ));
    }
    let idle_since = run
        .entity
        .as_ref()
        .map_or(run.started, |entity| entity.idle_since);
    let mut parts = vec![format!("idle for {}", format_span(now.since(idle_since)))];
    let losses = views::losses(rows, &run.id, &views::Reader::default())?;
    match losses.iter().map(|loss| loss.dead_letters).sum::<u64>() {
        0 => parts.extend(last_request(rows, run)?.as_deref().and_then(outcome_of)),
        1 => parts.push("has a dead letter".to_owned()),
        letters => parts.push(format!("has {letters} dead letters")),
    }
    parts.extend(
        run.entity_due()
            .map(|due| format!("ends in {}", format_span(due.since(now)))),
    );
    Ok(parts.join(" · "))
}

fn last_request<R: ReadRows + ?Sized>(
    rows: &R,
    run: &Run,
) -> Result<Option<Arc<RequestRecord>>, Fault> {
    let numbers = rows.request_numbers(&run.id)?.unwrap_or_default();
    match rows.settled_request(&run.id, numbers.next.saturating_sub(1))? {
        Some(last) => rows.request(&run.id, &last.id),
        None => Ok(None),
    }
}

fn outcome_of(request: &RequestRecord) -> Option<String> {
    let name = request.name.as_ref()?;
    match request.outcome.as_ref()? {
        RequestOutcome::Replied(_) => Some(format!("replied to {name}")),
        RequestOutcome::Refused { code, .. } => Some(format!("refused {name} [{code}]")),
        RequestOutcome::Withdrawn
        | RequestOutcome::NotReceived(_)
        | RequestOutcome::Unanswered(_)
        | RequestOutcome::UnansweredAtFold => None,
    }
}
