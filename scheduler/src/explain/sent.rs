//! Explains sent requests: whose reply a run waits for, which runs wait for each other, and backlogs.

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
/// The oldest requests of a partition among which a backlog is counted.
const COUNTED_MAX: usize = 10_000;
/// Fewer requests than this are only on their way.
const BACKLOG_MIN: usize = 100;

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

/// Says how many requests from or to a run are due and have no outcome, if they are many.
pub(super) fn backlog<R: ReadRows + ?Sized>(
    rows: &R,
    queues: &dyn Queues,
    run: &RunId,
    now: Timestamp,
) -> Result<Vec<String>, Fault> {
    let mut backlog = Backlog::default();
    backlog.add(rows, run, now)?;
    queues.visit_other_partitions(&mut |rows, _| backlog.add(rows, run, now))?;
    let at_least = if backlog.is_partial { "at least " } else { "" };
    let counts = [
        (backlog.sent, "that it has sent"),
        (backlog.addressed, "that workflows have sent to it"),
    ];
    let lines = counts
        .into_iter()
        .filter(|(count, _)| *count >= BACKLOG_MIN)
        .map(|(count, which)| format!("{at_least}{count} requests {which} are not handled yet"));
    Ok(lines.collect())
}

#[derive(Default)]
struct Backlog {
    sent: usize,
    addressed: usize,
    is_partial: bool,
}

impl Backlog {
    fn add<R: ReadRows + ?Sized>(
        &mut self,
        rows: &R,
        run: &RunId,
        now: Timestamp,
    ) -> Result<(), Fault> {
        let mut counted = 0;
        views::scan_outgoing(rows, OutgoingKey::default(), |key, request| {
            if key.due > now {
                return false;
            }
            self.sent += usize::from(request.sender == *run);
            self.addressed += usize::from(request.spec.run == *run);
            counted += 1;
            counted < COUNTED_MAX
        })?;
        self.is_partial |= counted == COUNTED_MAX;
        Ok(())
    }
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
