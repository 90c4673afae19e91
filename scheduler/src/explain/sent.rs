//! Names the run whose reply a run waits for, and finds runs that wait for each other.

use std::collections::{BTreeSet, VecDeque};

use super::Queues;
use crate::{
    ids::RunId,
    rows::{Fault, ReadRows, TypedRows},
    time::{Timestamp, format_span},
    values::{outgoing::OutgoingKey, run::Run},
    views,
};

/// The runs that the search for a cycle looks at.
const SEARCHED_MAX: usize = 64;

pub(super) fn explain<R: ReadRows + ?Sized>(
    rows: &R,
    queues: &dyn Queues,
    run: &Run,
    key: OutgoingKey,
    now: Timestamp,
) -> Result<String, Fault> {
    let Some(request) = rows.outgoing(key)? else {
        return Err(Fault(format!(
            "run {} lacks a request that it has sent",
            run.id
        )));
    };
    let (target, name) = (&request.spec.run, &request.spec.name);
    let waited = format_span(now.since(key.due));
    let mut parts = vec![format!(
        "waiting for the reply of {target} to request {name} for {waited}"
    )];
    if let Some(at) = request.withdraw_at.filter(|at| *at > now) {
        parts.push(format!(
            "withdrawn in {} unless it is received",
            format_span(at.since(now))
        ));
    }
    if let Some(workflow) = &request.spec.workflow
        && rows.workflow(workflow)?.is_none()
    {
        parts.push(format!("no worker has registered {workflow}"));
    }
    if let Some(cycle) = find_cycle(rows, queues, &run.id)? {
        let cycle: Vec<&str> = cycle.iter().map(RunId::as_str).collect();
        parts.push(format!(
            "these runs wait for each other: {}",
            cycle.join(" → ")
        ));
    }
    Ok(parts.join(" · "))
}

/// A cycle that this run is a part of, or waits for.
fn find_cycle<R: ReadRows + ?Sized>(
    rows: &R,
    queues: &dyn Queues,
    first: &RunId,
) -> Result<Option<Vec<RunId>>, Fault> {
    let mut paths = VecDeque::from([vec![first.clone()]]);
    let mut seen = BTreeSet::new();
    while let Some(path) = paths.pop_front() {
        let last = &path[path.len() - 1];
        let awaited = match rows.run(last)? {
            Some(run) => views::awaited_runs(rows, &run)?,
            None => queues.awaited_in_other_partition(last),
        };
        for next in awaited {
            let longer = [&path[..], std::slice::from_ref(&next)].concat();
            if let Some(start) = path.iter().position(|run| *run == next) {
                return Ok(Some(longer[start..].to_vec()));
            }
            if seen.len() < SEARCHED_MAX && seen.insert(next) {
                paths.push_back(longer);
            }
        }
    }
    Ok(None)
}
