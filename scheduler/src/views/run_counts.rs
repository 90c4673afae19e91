//! Counts the runs that match a filter, with a bounded amount of work.
//!
//! The runs to check are taken from the indexes at one moment. They are then read in parts, because no entry is applied
//! during a read.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Filter, Summary,
    run_indexes::{CHECKED_MAX, Index, OF_LOSSES, classes, ended_in, is_open, of_workflow},
};
use crate::{
    bounds,
    ids::{Name, RunId, Version},
    reply::Status,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, StatusClass},
};

/// Once more runs of a class are found, the rest of it is not checked.
const EXACT_UP_TO: u64 = 1_000;
const CHECKED_IN_ONE_READ: usize = 1_000;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Counts {
    pub versions: BTreeMap<(Name, Version), VersionCounts>,
    /// The runs that have ended in each second since 1970, if the filter has a first time for that.
    pub seconds: BTreeMap<u64, EndedCounts>,
    /// The classes in which more runs may match than were counted.
    pub inexact: BTreeSet<StatusClass>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct VersionCounts {
    pub statuses: BTreeMap<Status, u64>,
    /// These runs are also counted under their statuses.
    pub retrying: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct EndedCounts {
    pub completed: u64,
    pub other: u64,
}

/// Runs that are still to be checked, the newest last.
struct Part {
    ids: Vec<RunId>,
    /// Set if all of these runs had the same status, so that enough of them may be found.
    class: Option<StatusClass>,
    found: u64,
}

/// A count in progress.
pub struct Counter {
    filter: Filter,
    parts: Vec<Part>,
    checked: BTreeSet<RunId>,
    /// Whether the statuses of open runs are taken from the counters of their versions.
    has_open_runs: bool,
    counts: Counts,
}

impl Counter {
    /// Decides which runs are checked. What is found is added to `counts`, which may be those of other partitions.
    pub fn new<R: ReadRows + ?Sized>(
        rows: &R,
        filter: Filter,
        counts: Counts,
    ) -> Result<Self, Fault> {
        let mut classes = classes(&filter);
        let has_retrying_index = classes.contains(&StatusClass::Retrying);
        let mut counter = Self {
            has_open_runs: has_retrying_index && is_about_versions(&filter),
            filter,
            parts: Vec::new(),
            checked: BTreeSet::new(),
            counts,
        };
        if counter.has_open_runs {
            counter.add_open_runs(rows)?;
            classes.retain(|class| *class == StatusClass::Retrying || !is_open(*class));
        }
        let mut cut = BTreeSet::new();
        for class in classes {
            let (ids, is_whole) = ids_in(rows, &Index::Class(class), &counter.filter)?;
            cut.extend((!is_whole).then_some(class));
            counter.add_part(ids, Some(class).filter(|class| !is_open(*class)));
        }
        let in_classes: usize = counter.parts.iter().map(|part| part.ids.len()).sum();
        let narrowest = narrowest(rows, &counter.filter)?;
        match narrowest.filter(|(ids, _)| !cut.is_empty() || ids.len() <= in_classes) {
            Some((ids, true)) => {
                counter.parts.clear();
                counter.add_part(ids, None);
                return Ok(counter);
            }
            // It has runs that match but are too old for their classes.
            Some((ids, false)) if !cut.is_empty() => counter.add_part(ids, None),
            Some(_) | None => {}
        }
        let retrying_in = [StatusClass::Live, StatusClass::Undoing];
        if cut.contains(&StatusClass::Retrying) && !counter.has_open_runs {
            cut.extend(retrying_in);
        }
        if !has_retrying_index && retrying_in.iter().any(|class| cut.contains(class)) {
            cut.insert(StatusClass::Retrying);
        }
        counter.counts.inexact.extend(cut);
        Ok(counter)
    }

    /// Checks the next runs.
    pub fn advance<R: ReadRows + ?Sized>(&mut self, rows: &R) -> Result<(), Fault> {
        for _ in 0..CHECKED_IN_ONE_READ {
            let Some(part) = self.parts.last_mut() else {
                break;
            };
            let full = part.class.filter(|_| part.found > EXACT_UP_TO);
            match (part.ids.pop(), full) {
                (Some(id), None) if self.checked.insert(id.clone()) => {
                    if let Some(run) = self.filter.select(rows, &id)? {
                        part.found += 1;
                        self.add_run(&run);
                    }
                }
                (Some(_), None) => {}
                (left, full) => {
                    self.counts.inexact.extend(left.and(full));
                    self.parts.pop();
                }
            }
        }
        Ok(())
    }

    pub fn is_done(&self) -> bool {
        self.parts.is_empty()
    }

    pub fn into_counts(mut self) -> Counts {
        if OF_LOSSES
            .iter()
            .any(|class| self.counts.inexact.contains(class))
        {
            self.counts
                .inexact
                .extend([StatusClass::Live, StatusClass::Completed]);
        }
        self.counts
    }

    fn add_part(&mut self, mut ids: Vec<RunId>, class: Option<StatusClass>) {
        ids.reverse();
        let found = 0;
        self.parts.insert(0, Part { ids, class, found });
    }

    fn add_open_runs<R: ReadRows + ?Sized>(&mut self, rows: &R) -> Result<(), Fault> {
        let first = Key::Version(Name::from_stored(""), Version(0));
        let versions = KeyRange::starting_at(first, PrefixDepth::Kind);
        rows.scan(&versions, &mut |_, row| {
            let Row::Version(row) = row else { return false };
            for (status, count) in &row.open {
                if self.filter.has_status(*status)
                    && self.filter.has_version(&row.name, row.version)
                {
                    let version = self.counts.versions.entry((row.name.clone(), row.version));
                    *version.or_default().statuses.entry(*status).or_default() += count;
                }
            }
            true
        })
    }

    fn add_run(&mut self, run: &Summary) {
        let version = (run.workflow.clone(), run.version);
        let version = self.counts.versions.entry(version).or_default();
        version.retrying += u64::from(run.is_retrying);
        if run.ended.is_some() || !self.has_open_runs {
            *version.statuses.entry(run.status).or_default() += 1;
        }
        if let Some(ended) = run.ended.filter(|_| self.filter.ended.from.is_some()) {
            let second = self.counts.seconds.entry(ended.0 / 1_000).or_default();
            if run.status == Status::Completed {
                second.completed += 1;
            } else {
                second.other += 1;
            }
        }
    }
}

/// Whether a filter has no condition but workflow, version and status.
fn is_about_versions(filter: &Filter) -> bool {
    *filter
        == Filter {
            statuses: filter.statuses.clone(),
            workflow: filter.workflow.clone(),
            version: filter.version,
            reader: filter.reader.clone(),
            ..Filter::default()
        }
}

/// The newest runs of an index, and whether these are all.
fn ids_in<R: ReadRows + ?Sized>(
    rows: &R,
    index: &Index,
    filter: &Filter,
) -> Result<(Vec<RunId>, bool), Fault> {
    let found = index.candidates(rows, filter, &None, CHECKED_MAX)?;
    let ids = found.runs.into_iter().map(|(_, id)| id);
    Ok((ids.collect(), found.next.is_none()))
}

/// As `ids_in`, for the smallest of the indexes that have all runs that match.
fn narrowest<R: ReadRows + ?Sized>(
    rows: &R,
    filter: &Filter,
) -> Result<Option<(Vec<RunId>, bool)>, Fault> {
    let whole = [ended_in(rows, filter.ended)?, of_workflow(rows, filter)?];
    let mut all: Vec<_> = whole.into_iter().flatten().map(|ids| (ids, true)).collect();
    // A run has few attributes, but a filter may name any number.
    for index in Index::narrow(filter).take(bounds::ATTRIBUTES_PER_RUN_MAX) {
        all.push(ids_in(rows, &index, filter)?);
    }
    Ok(all
        .into_iter()
        .min_by_key(|(ids, is_whole)| (!is_whole, ids.len())))
}
