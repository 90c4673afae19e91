//! Describes the requests that a run waits for, and those that have no outcome yet.

use crate::{
    ids::Name,
    shell,
    time::{Timestamp, format_span},
    values::run::Run,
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
pub(super) fn idle_entity(run: &Run, now: Timestamp) -> String {
    if run
        .entity
        .as_ref()
        .is_some_and(|entity| entity.is_retrying_letters())
    {
        return "retrying its dead letters".to_owned();
    }
    if let Some(postponed) = run.open_requests.list.first() {
        let (workflow, version, name) = (&run.workflow, run.version, &postponed.name);
        return format!(
            "waiting for a deploy: a worker of {workflow}@v{version} has no handler {name}"
        );
    }
    match run.entity_due() {
        Some(due) => format!(
            "waiting for a request · ends in {}",
            format_span(due.since(now))
        ),
        None => "waiting for a request".to_owned(),
    }
}
