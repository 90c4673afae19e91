//! Groups the errors and the losses of runs by their causes.

use std::collections::{BTreeMap, BTreeSet, btree_map::Entry};

use crate::{
    commands::restarts::earlier_failures::{FirstFailure, first_failure},
    ids::{Name, RunId},
    reply::Status,
    rows::{Fault, ReadRows, StatusClass, TypedRows},
    time::Timestamp,
    values::{
        build::FailedBuild,
        cause::Cause,
        cause_mark::{CauseMark, Mark, mark_of},
    },
    views::{self, AnyRun, Filter, RunError},
};

/// The classes of runs that may have errors, and how many of the newest runs are checked. A thousand take about ten
/// milliseconds. The first two are empty most of the time, and an outage fills them. A completed run may have failed
/// before a restart.
const CLASSES: [(StatusClass, usize); 7] = [
    (StatusClass::Retrying, 5_000),
    (StatusClass::Paused, 5_000),
    (StatusClass::Quarantined, 1_000),
    (StatusClass::Undoing, 1_000),
    (StatusClass::Failed, 5_000),
    (StatusClass::Live, 1_000),
    (StatusClass::Completed, 1_000),
];

/// No older failed runs are checked after this many without a mark. So expected errors hide fewer others.
const UNMARKED_FAILURES_MAX: usize = 1_000;

/// The runs that are checked of each of the two classes with losses.
const WITH_LOSSES_MAX: usize = 5_000;

/// What the errors of one group have in common.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ErrorKind {
    pub workflow: Name,
    /// As in `RunError`. It is not known of an earlier failure.
    pub step: Option<Name>,
    pub subject: Subject,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// Errors that runs have now, or have ended with.
    Cause(Cause),
    /// The code with which runs had failed before they were restarted.
    EarlierFailure(String),
}

/// The counts are those of runs, however many steps of a run have this error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ErrorGroup {
    /// `None` as long as no step has failed for good.
    pub code: Option<String>,
    /// The newest message.
    pub message: String,
    pub count: u64,
    /// Runs that have not ended.
    pub open: u64,
    pub retrying: u64,
    pub paused: u64,
    pub quarantined: u64,
    pub failed: u64,
    /// As in `Loss`, like the next field.
    pub dead_letters: u64,
    pub dropped: u64,
    pub first: Timestamp,
    pub last: Timestamp,
    /// The earliest retry that waits for its time.
    pub next_try: Option<Timestamp>,
    /// The run with the newest error.
    pub example: RunId,
    /// The run with the first error.
    pub first_run: RunId,
    /// The build on which that error has occurred.
    pub build: Option<FailedBuild>,
    /// The mark that applies to the newest error.
    pub mark: Option<Mark>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ErrorReport {
    pub groups: BTreeMap<ErrorKind, ErrorGroup>,
    pub checked_runs: u64,
    /// Whether older runs that were not checked may have errors.
    pub has_more: bool,
}

impl ErrorReport {
    /// Checks the newest runs. Of the filter, only the workflow and the reader count.
    pub fn read<R: ReadRows + ?Sized>(rows: &R, filter: &Filter) -> Result<Self, Fault> {
        let (mut report, mut checked) = (Self::default(), BTreeSet::new());
        let mut marks = Marks {
            rows,
            by_workflow: BTreeMap::new(),
        };
        for (class, max) in CLASSES {
            let mut ids = views::newest_of_class(rows, class, max + 1)?;
            let mut unmarked = 0;
            // Earlier failures are an addition, because they need no attention.
            let is_addition = matches!(class, StatusClass::Completed | StatusClass::Live);
            report.has_more |= !is_addition && ids.len() > max;
            ids.truncate(max);
            ids.retain(|id| checked.insert(id.clone()));
            for id in ids {
                if class == StatusClass::Failed && unmarked == UNMARKED_FAILURES_MAX {
                    report.has_more = true;
                    break;
                }
                report.checked_runs += u64::from(class != StatusClass::Completed);
                let run = views::run(rows, &id)?;
                let Some(run) = run.filter(|run| filter.has_workflow(run.workflow())) else {
                    continue;
                };
                if let Some(failure) = first_failure(rows, &run)? {
                    report.add_earlier_failure(&id, &run, failure);
                }
                let errors = views::errors(&run, filter.reader.hides_quotes);
                unmarked += usize::from(!marks.covers(run.workflow(), &errors)?);
                report.add_run(&id, &run, errors);
            }
        }
        report.add_builds(rows)?;
        report.add_losses(rows, filter)?;
        for (kind, group) in &mut report.groups {
            if let Subject::Cause(cause) = kind.subject {
                group.mark = mark_of(marks.of(&kind.workflow)?, cause, group.last);
            }
        }
        Ok(report)
    }

    fn add_builds<R: ReadRows + ?Sized>(&mut self, rows: &R) -> Result<(), Fault> {
        for (kind, group) in &mut self.groups {
            if let Subject::Cause(_) = kind.subject
                && let Some(run) = views::run(rows, &group.first_run)?
            {
                group.build = views::first_failed_build(rows, &run, kind.step.as_ref())?;
            }
        }
        Ok(())
    }

    fn add_losses<R: ReadRows + ?Sized>(&mut self, rows: &R, filter: &Filter) -> Result<(), Fault> {
        for class in [StatusClass::DeadLetters, StatusClass::Losses] {
            let ids = views::newest_of_class(rows, class, WITH_LOSSES_MAX + 1)?;
            self.has_more |= ids.len() > WITH_LOSSES_MAX;
            for id in ids.iter().take(WITH_LOSSES_MAX) {
                let Some(run) =
                    views::run(rows, id)?.filter(|run| filter.has_workflow(run.workflow()))
                else {
                    continue;
                };
                let open = u64::from(matches!(run, AnyRun::Live(_)));
                for loss in views::losses(rows, id, &filter.reader)? {
                    self.add(
                        ErrorKind::of(&run, &loss),
                        ErrorGroup {
                            open,
                            ..ErrorGroup::of(id, loss)
                        },
                    );
                }
            }
        }
        Ok(())
    }

    /// Adds the report of another partition.
    pub fn merge(&mut self, other: Self) {
        self.checked_runs += other.checked_runs;
        self.has_more |= other.has_more;
        for (kind, group) in other.groups {
            self.add(kind, group);
        }
    }

    fn add_run(&mut self, id: &RunId, run: &AnyRun, errors: Vec<RunError>) {
        let mut of_run = Self::default();
        for error in errors {
            of_run.add(ErrorKind::of(run, &error), ErrorGroup::of(id, error));
        }
        let is = |status| u64::from(run.status() == status);
        for (kind, group) in of_run.groups {
            let group = ErrorGroup {
                count: 1,
                open: u64::from(matches!(run, AnyRun::Live(_))),
                retrying: group.retrying.min(1),
                paused: is(Status::Paused),
                quarantined: is(Status::Quarantined),
                failed: is(Status::Failed),
                ..group
            };
            self.add(kind, group);
        }
    }

    fn add_earlier_failure(&mut self, id: &RunId, run: &AnyRun, failure: FirstFailure) {
        let kind = ErrorKind {
            workflow: run.workflow().clone(),
            step: None,
            subject: Subject::EarlierFailure(failure.code.clone()),
        };
        let group = ErrorGroup::new(id, Some(failure.code), failure.message, failure.restarted);
        self.add(kind, group);
    }

    fn add(&mut self, kind: ErrorKind, group: ErrorGroup) {
        let Some(known) = self.groups.get_mut(&kind) else {
            self.groups.insert(kind, group);
            return;
        };
        known.code = known.code.take().or(group.code);
        known.count += group.count;
        known.open += group.open;
        known.retrying += group.retrying;
        known.paused += group.paused;
        known.quarantined += group.quarantined;
        known.failed += group.failed;
        known.dead_letters += group.dead_letters;
        known.dropped += group.dropped;
        if group.first < known.first {
            (known.first, known.first_run, known.build) =
                (group.first, group.first_run, group.build);
        }
        known.next_try = known.next_try.into_iter().chain(group.next_try).min();
        if group.last > known.last {
            (known.last, known.message, known.example) = (group.last, group.message, group.example);
            known.mark = group.mark;
        }
    }
}

/// Reads the marks of each workflow once.
struct Marks<'a, R: ?Sized> {
    rows: &'a R,
    by_workflow: BTreeMap<Name, Vec<CauseMark>>,
}

impl<R: ReadRows + ?Sized> Marks<'_, R> {
    fn of(&mut self, workflow: &Name) -> Result<&[CauseMark], Fault> {
        Ok(match self.by_workflow.entry(workflow.clone()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(self.rows.cause_marks(workflow)?.unwrap_or_default()),
        })
    }

    fn covers(&mut self, workflow: &Name, errors: &[RunError]) -> Result<bool, Fault> {
        let marks = self.of(workflow)?;
        let is_marked = |error: &RunError| mark_of(marks, error.cause, error.last).is_some();
        Ok(errors.iter().all(is_marked))
    }
}

impl ErrorKind {
    fn of(run: &AnyRun, error: &RunError) -> Self {
        Self {
            workflow: run.workflow().clone(),
            step: error.step.clone(),
            subject: Subject::Cause(error.cause),
        }
    }
}

impl ErrorGroup {
    /// A group with a single error.
    fn new(run: &RunId, code: Option<String>, message: String, at: Timestamp) -> Self {
        Self {
            code,
            message,
            count: 1,
            open: 0,
            retrying: 0,
            paused: 0,
            quarantined: 0,
            failed: 0,
            dead_letters: 0,
            dropped: 0,
            first: at,
            last: at,
            next_try: None,
            example: run.clone(),
            first_run: run.clone(),
            build: None,
            mark: None,
        }
    }

    fn of(run: &RunId, error: RunError) -> Self {
        Self {
            retrying: u64::from(error.is_retried),
            dead_letters: error.dead_letters,
            dropped: error.dropped,
            first: error.first,
            next_try: error.next_try,
            ..Self::new(run, error.code, error.message, error.last)
        }
    }
}
