//! Lists of runs that match a filter or have a certain status, newest first.

use std::cmp::Reverse;

use super::{Summary, run};
use crate::{
    ids::{Name, RunId, Version},
    reply::Status,
    rows::{Fault, Key, KeyRange, NewestFirst, PrefixDepth, ReadRows, StatusClass, TypedRows},
    time::Timestamp,
    values::attribute::Attribute,
};

/// Which runs a list contains. All conditions have to match.
#[derive(Debug, Clone, Default)]
pub struct Filter {
    pub status: Option<Status>,
    pub workflow: Option<Name>,
    pub version: Option<Version>,
    pub attributes: Vec<(Name, Attribute)>,
    /// Only the children of this run.
    pub parent: Option<RunId>,
}

impl Filter {
    fn matches(&self, run: &Summary) -> bool {
        let has_attribute =
            |(name, value): &(Name, Attribute)| run.attributes.get(name) == Some(value);
        self.status.is_none_or(|status| run.status == status)
            && self.workflow.as_ref().is_none_or(|n| run.workflow == *n)
            && self.version.is_none_or(|version| run.version == version)
            && self.attributes.iter().all(has_attribute)
            && self.parent.as_ref().is_none_or(|parent| {
                let of_run = run.parent.as_ref();
                of_run.is_some_and(|of_run| of_run.run == *parent)
            })
    }
}

/// A page of runs begins after this one.
pub type PageStart = Option<(Timestamp, RunId)>;

/// Runs that are checked for one page. If few of them match the filter, the page is short and the
/// list goes on.
const CHECKED_MAX: usize = 5_000;

/// A page of runs, newest first, and the start of the next page.
pub fn list<R: ReadRows + ?Sized>(
    rows: &R,
    filter: &Filter,
    after: &PageStart,
    limit: usize,
) -> Result<(Vec<Summary>, PageStart), Fault> {
    let (candidates, mut next) = candidates(rows, filter, after, limit)?;
    let mut page = Vec::new();
    for (started, id) in candidates {
        let Some(run) = run(rows, &id)? else {
            continue;
        };
        let summary = run.summary();
        if filter.matches(&summary) {
            page.push(summary);
            if page.len() == limit {
                next = Some((started, id));
                break;
            }
        }
    }
    Ok((page, next))
}

/// As [`list`], for the runs that match any of these filters. No run may match two of them.
pub fn list_any<R: ReadRows + ?Sized>(
    rows: &R,
    filters: &[Filter],
    after: &PageStart,
    limit: usize,
) -> Result<(Vec<Summary>, PageStart), Fault> {
    let place = |run: &Summary| (Reverse(run.started), run.id.clone());
    let (mut page, mut ends) = (Vec::new(), Vec::new());
    for filter in filters {
        let (runs, next) = list(rows, filter, after, limit)?;
        page.extend(runs);
        ends.extend(next.map(|(started, id)| (Reverse(started), id)));
    }
    page.sort_by_key(place);
    ends.extend(page.get(limit.saturating_sub(1)).map(place));
    // Behind the first end, the runs of some filter are missing.
    let end = ends.into_iter().min();
    page.retain(|run| end.as_ref().is_none_or(|end| place(run) <= *end));
    Ok((page, end.map(|(Reverse(started), id)| (started, id))))
}

type Candidates = (Vec<(Timestamp, RunId)>, PageStart);

/// Runs from the narrowest index, and where to continue if there are too many.
fn candidates<R: ReadRows + ?Sized>(
    rows: &R,
    filter: &Filter,
    after: &PageStart,
    limit: usize,
) -> Result<Candidates, Fault> {
    let count_max = CHECKED_MAX.max(limit);
    let mut found = Vec::new();
    rows.scan(&narrowest_index(filter, after), &mut |key, _| {
        let (Key::ByClass(_, started, id)
        | Key::ByWorkflow(_, _, started, id)
        | Key::ByAttribute(_, _, started, id)
        | Key::ByParent(_, started, id)
        | Key::ByTime(started, id)) = key
        else {
            return false;
        };
        found.push((started.time(), id));
        found.len() < count_max
    })?;
    let next = if found.len() >= count_max {
        found.last().cloned()
    } else {
        None
    };
    Ok((found, next))
}

fn narrowest_index(filter: &Filter, after: &PageStart) -> KeyRange {
    let (started, id) = match after {
        Some((started, id)) => (NewestFirst::from_time(*started), id.clone()),
        None => (NewestFirst::from_number(0), RunId::from_stored("")),
    };
    if let Some(parent) = &filter.parent {
        let start = Key::ByParent(parent.clone(), started, id);
        return KeyRange::after(start, PrefixDepth::One);
    }
    if let Some((name, value)) = filter.attributes.first() {
        let start = Key::ByAttribute(name.clone(), value.clone(), started, id);
        return KeyRange::after(start, PrefixDepth::Two);
    }
    if let Some(status) = filter.status {
        let start = Key::ByClass(StatusClass::from(status), started, id);
        return KeyRange::after(start, PrefixDepth::One);
    }
    if let (Some(name), Some(version)) = (&filter.workflow, filter.version) {
        let start = Key::ByWorkflow(name.clone(), version, started, id);
        return KeyRange::after(start, PrefixDepth::Two);
    }
    KeyRange::after(Key::ByTime(started, id), PrefixDepth::Kind)
}

/// Returns at most `limit` runs with a status of this class, newest first.
pub(crate) fn newest_of_class<R: ReadRows + ?Sized>(
    rows: &R,
    class: StatusClass,
    limit: usize,
) -> Result<Vec<RunId>, Fault> {
    let mut ids = Vec::new();
    let newest = NewestFirst::from_number(0);
    let first = Key::ByClass(class, newest, RunId::from_stored(""));
    let all = KeyRange::starting_at(first, PrefixDepth::One);
    rows.scan(&all, &mut |key, _| {
        let Key::ByClass(_, _, id) = key else {
            return false;
        };
        ids.push(id);
        ids.len() < limit
    })?;
    Ok(ids)
}

/// How many runs the system and people have paused. Counts the newest `limit` paused runs.
pub fn count_paused<R: ReadRows + ?Sized>(rows: &R, limit: usize) -> Result<(u64, u64), Fault> {
    let (mut by_system, mut by_person) = (0, 0);
    for id in newest_of_class(rows, StatusClass::Paused, limit)? {
        if rows.run(&id)?.is_some_and(|run| run.is_paused_by_system()) {
            by_system += 1;
        } else {
            by_person += 1;
        }
    }
    Ok((by_system, by_person))
}
