//! Lists of runs that match a filter or have a certain status, newest first.

use std::cmp::Reverse;

use super::{
    Filter, Summary,
    run_indexes::{CHECKED_MAX, Candidates, Index, classes, ended_in},
};
use crate::{
    ids::RunId,
    rows::{Fault, ReadRows, StatusClass, TypedRows},
    time::Timestamp,
};

/// A page of runs begins after this one.
pub type PageStart = Option<(Timestamp, RunId)>;

/// A page of runs, newest first, and the start of the next page. If few of the checked runs match the filter, the page is
/// short and the list goes on.
pub fn list<R: ReadRows + ?Sized>(
    rows: &R,
    filter: &Filter,
    after: &PageStart,
    limit: usize,
) -> Result<(Vec<Summary>, PageStart), Fault> {
    let Candidates { runs, mut next } = candidates(rows, filter, after, CHECKED_MAX.max(limit))?;
    let mut page = Vec::new();
    for (started, id) in runs {
        page.extend(filter.select(rows, &id)?);
        if page.len() == limit {
            next = Some((started, id));
            break;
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

/// At most `max` runs from the narrowest indexes, in the order of the list.
fn candidates<R: ReadRows + ?Sized>(
    rows: &R,
    filter: &Filter,
    after: &PageStart,
    max: usize,
) -> Result<Candidates, Fault> {
    let read = |index: Index| index.candidates(rows, filter, after, max);
    if let Some(index) = Index::narrow(filter).next() {
        return read(index);
    }
    if let Some(ids) = ended_in(rows, filter.ended)? {
        let mut ended = Candidates::default();
        for id in ids {
            let found = rows.finished(&id)?.map(|run| (run.started, id));
            let is_left = |run: &_| after.as_ref().is_none_or(|last| place(last) < place(run));
            ended.runs.extend(found.filter(is_left));
        }
        return Ok(merge(vec![ended], max));
    }
    let is_narrowed_by_class = !filter.statuses.is_empty()
        || filter.error.is_set()
        || filter.has_diverged
        || filter.has_full_queue
        || filter.ended.is_set()
        || filter.text.is_some();
    if is_narrowed_by_class {
        let classes = classes(filter).into_iter().map(Index::Class);
        return Ok(merge(classes.map(read).collect::<Result<_, _>>()?, max));
    }
    match (&filter.workflow, filter.version) {
        (Some(name), Some(version)) => read(Index::Version(name.clone(), version)),
        _ => read(Index::Time),
    }
}

/// What a list is sorted by.
fn place((started, id): &(Timestamp, RunId)) -> (Reverse<Timestamp>, RunId) {
    (Reverse(*started), id.clone())
}

fn merge(parts: Vec<Candidates>, max: usize) -> Candidates {
    let (mut runs, mut ends) = (Vec::new(), Vec::new());
    for part in parts {
        runs.extend(part.runs);
        ends.extend(part.next);
    }
    runs.sort_by_cached_key(place);
    runs.dedup();
    if runs.len() > max {
        ends.push(runs[max - 1].clone());
    }
    // Behind the first end, the runs of some part are missing.
    let next = ends.into_iter().min_by_key(place);
    runs.retain(|run| next.as_ref().is_none_or(|next| place(run) <= place(next)));
    Candidates { runs, next }
}

/// Returns at most `limit` runs with a status of this class, newest first.
pub(crate) fn newest_of_class<R: ReadRows + ?Sized>(
    rows: &R,
    class: StatusClass,
    limit: usize,
) -> Result<Vec<RunId>, Fault> {
    let found = Index::Class(class).candidates(rows, &Filter::default(), &None, limit)?;
    Ok(found.runs.into_iter().map(|(_, id)| id).collect())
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
