//! Finds the runs that may match a filter, in a bounded part of the indexes.

use super::{Filter, PageStart, TimeRange};
use crate::{
    commands::runs::collect_expired_runs::workflows_with_index,
    ids::{Name, RunId, Version},
    rows::{
        Fault, Key, KeyRange, NewestFirst, PrefixDepth, ReadRows, RetentionClass, StatusClass,
        TypedRows,
    },
    time::Timestamp,
    values::attribute::Attribute,
};

/// Runs that are checked for one page, or of one index for a count.
pub(super) const CHECKED_MAX: usize = 5_000;
/// A key that rules its run out is much cheaper than the row of the run.
const KEYS_PER_CHECKED_RUN: usize = 10;

/// Their runs can have any status.
pub(super) const OF_LOSSES: [StatusClass; 2] = [StatusClass::DeadLetters, StatusClass::Losses];

/// An index that has the newest run first.
pub(super) enum Index {
    Time,
    Class(StatusClass),
    Parent(RunId),
    Attribute(Name, Attribute),
    Version(Name, Version),
}

/// Runs with their start times.
#[derive(Default)]
pub(super) struct Candidates {
    pub runs: Vec<(Timestamp, RunId)>,
    /// Set if the index has more.
    pub next: PageStart,
}

impl Index {
    /// The indexes of parent and attributes. Each has all runs that match.
    pub fn narrow(filter: &Filter) -> impl Iterator<Item = Self> {
        let attributes = filter.attributes.iter().cloned();
        let attributes = attributes.map(|(name, value)| Self::Attribute(name, value));
        filter
            .parent
            .clone()
            .map(Self::Parent)
            .into_iter()
            .chain(attributes)
    }

    /// At most `max` runs that follow `after`.
    pub fn candidates<R: ReadRows + ?Sized>(
        &self,
        rows: &R,
        filter: &Filter,
        after: &PageStart,
        max: usize,
    ) -> Result<Candidates, Fault> {
        let has_errors = match self {
            Self::Class(StatusClass::Live) => false,
            Self::Class(class) => may_have_errors(*class),
            Self::Time | Self::Parent(_) | Self::Attribute(..) | Self::Version(..) => true,
        };
        let mut found = Candidates::default();
        let (mut keys_left, mut last) = (max.saturating_mul(KEYS_PER_CHECKED_RUN), None);
        rows.scan(&self.range(filter.started, after), &mut |key, _| {
            let (Key::ByClass(_, started, id)
            | Key::ByWorkflow(_, _, started, id)
            | Key::ByAttribute(_, _, started, id)
            | Key::ByParent(_, started, id)
            | Key::ByTime(started, id)) = key
            else {
                return false;
            };
            let started = started.time();
            if filter.started.from.is_some_and(|from| started < from) {
                return false;
            }
            if found.runs.len() == max || keys_left == 0 {
                found.next = last.take();
                return false;
            }
            keys_left -= 1;
            if has_errors || filter.has_text(id.as_str()) {
                found.runs.push((started, id.clone()));
            }
            last = Some((started, id));
            true
        })?;
        Ok(found)
    }

    fn range(&self, started: TimeRange, after: &PageStart) -> KeyRange {
        let newest = Timestamp(
            started
                .until
                .map_or(u64::MAX, |until| until.0.saturating_sub(1)),
        );
        let (started, id) = match after {
            Some((started, id)) if *started <= newest => (*started, id.clone()),
            Some(_) | None => (newest, RunId::from_stored("")),
        };
        let started = NewestFirst::from_time(started);
        let (start, depth) = match self {
            Self::Time => (Key::ByTime(started, id), PrefixDepth::Kind),
            Self::Class(class) => (Key::ByClass(*class, started, id), PrefixDepth::One),
            Self::Parent(run) => (Key::ByParent(run.clone(), started, id), PrefixDepth::One),
            Self::Attribute(name, value) => {
                let start = Key::ByAttribute(name.clone(), value.clone(), started, id);
                (start, PrefixDepth::Two)
            }
            Self::Version(name, version) => {
                let start = Key::ByWorkflow(name.clone(), *version, started, id);
                (start, PrefixDepth::Two)
            }
        };
        KeyRange::after(start, depth)
    }
}

pub(super) fn is_open(class: StatusClass) -> bool {
    use StatusClass::{Live, Paused, Quarantined, Retrying, Undoing};
    matches!(class, Live | Paused | Quarantined | Undoing | Retrying)
}

fn may_have_errors(class: StatusClass) -> bool {
    is_open(class) || class == StatusClass::Failed || OF_LOSSES.contains(&class)
}

/// The classes that together have all runs that match. A run that is retrying or has losses may be in several.
pub(super) fn classes(filter: &Filter) -> Vec<StatusClass> {
    use StatusClass::{
        Cancelled, Completed, Failed, Live, Paused, Quarantined, Retrying, Terminated, TimedOut,
        Undoing,
    };
    let may_retry = |class| matches!(class, Live | Undoing);
    let mut classes = vec![
        Live,
        Paused,
        Quarantined,
        Undoing,
        Completed,
        Failed,
        Cancelled,
        Terminated,
        TimedOut,
    ];
    classes.retain(|class| {
        let mut of_statuses = filter.statuses.iter().copied().map(StatusClass::from);
        (filter.statuses.is_empty() || of_statuses.any(|own| own == *class))
            && (!filter.has_diverged || *class == Quarantined)
            && (!filter.has_full_queue || is_open(*class))
            && (!filter.ended.is_set() || !is_open(*class))
            && (!filter.error.is_set() || may_have_errors(*class))
            && (!filter.error.is_retried || may_retry(*class))
    });
    if classes.iter().copied().any(may_retry) {
        classes
            .retain(|class| !(filter.error.is_retried || filter.error.is_set() && *class == Live));
        classes.insert(0, Retrying);
    }
    if filter.error.may_match_loss() {
        classes.retain(|_| !filter.error.is_loss);
        classes.extend(OF_LOSSES);
    }
    classes
}

/// The runs that may have ended in this range, whenever they started. `None` if the range has no beginning, or more than
/// `CHECKED_MAX` runs.
pub(super) fn ended_in<R: ReadRows + ?Sized>(
    rows: &R,
    range: TimeRange,
) -> Result<Option<Vec<RunId>>, Fault> {
    let Some(from) = range.from else {
        return Ok(None);
    };
    // These indexes have times of the steady clock, which are earlier by the jumps until the end of the run.
    let jumped = rows.partition()?.unwrap_or_default().jumped;
    let (from, first_id) = (
        Timestamp(from.0.saturating_sub(jumped.0)),
        RunId::from_stored(""),
    );
    let mut indexes = Vec::new();
    for class in [
        RetentionClass::Completed,
        RetentionClass::Failed,
        RetentionClass::WithParent,
    ] {
        indexes.push((Key::ByEnd(class, from, first_id.clone()), PrefixDepth::One));
        for workflow in workflows_with_index(rows, class)? {
            let first = Key::ByWorkflowEnd(class, workflow, from, first_id.clone());
            indexes.push((first, PrefixDepth::Two));
        }
    }
    let mut ids = Vec::new();
    for (first, depth) in indexes {
        rows.scan(&KeyRange::starting_at(first, depth), &mut |key, _| {
            let (Key::ByEnd(_, ended, id) | Key::ByWorkflowEnd(_, _, ended, id)) = key else {
                return false;
            };
            let is_in_range = range.until.is_none_or(|until| ended < until);
            ids.extend(is_in_range.then_some(id));
            is_in_range && ids.len() <= CHECKED_MAX
        })?;
    }
    Ok(Some(ids).filter(|ids| ids.len() <= CHECKED_MAX))
}

/// The runs of the filter's workflow. `None` if it has none, or more than `CHECKED_MAX` runs.
pub(super) fn of_workflow<R: ReadRows + ?Sized>(
    rows: &R,
    filter: &Filter,
) -> Result<Option<Vec<RunId>>, Fault> {
    let Some(workflow) = filter.workflow.clone() else {
        return Ok(None);
    };
    let (version, depth) = match filter.version {
        Some(version) => (version, PrefixDepth::Two),
        None => (Version(0), PrefixDepth::One),
    };
    let (newest, first_id) = (NewestFirst::from_number(0), RunId::from_stored(""));
    let first = Key::ByWorkflow(workflow, version, newest, first_id);
    let mut ids = Vec::new();
    rows.scan(&KeyRange::starting_at(first, depth), &mut |key, _| {
        let Key::ByWorkflow(.., id) = key else {
            return false;
        };
        ids.push(id);
        ids.len() <= CHECKED_MAX
    })?;
    Ok(Some(ids).filter(|ids| ids.len() <= CHECKED_MAX))
}
