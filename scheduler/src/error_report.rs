//! Groups the errors of runs by workflow, step and code.

use std::collections::BTreeMap;

use crate::{
    commands::earlier_failures::first_failure,
    ids::{Name, RunId},
    reply::End,
    rows::{Fault, ReadRows, StatusClass},
    time::Timestamp,
    values::{
        run::{FinishedRun, Mode, Run},
        step::Attempts,
    },
    views::{self, AnyRun},
};

/// Runs that are checked of each class. That takes about ten milliseconds.
const RUNS_MAX: usize = 1_000;
/// The classes of runs that may have errors. A completed one may have failed before a restart.
const CLASSES: [StatusClass; 6] = [
    StatusClass::Completed,
    StatusClass::Live,
    StatusClass::Paused,
    StatusClass::Quarantined,
    StatusClass::Undoing,
    StatusClass::Failed,
];

/// What the errors of one group have in common.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ErrorKind {
    pub workflow: Name,
    /// `None` if the workflow code itself failed.
    pub step: Option<Name>,
    /// `None` for steps that are still retried, which have only a message.
    pub code: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ErrorGroup {
    /// The newest message.
    pub message: String,
    pub count: u64,
    /// The number of errors in runs that have not ended.
    pub open: u64,
    pub first: Timestamp,
    pub last: Timestamp,
    /// The run with the newest error.
    pub example: RunId,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ErrorReport {
    pub groups: BTreeMap<ErrorKind, ErrorGroup>,
    pub checked_runs: u64,
    /// Whether there are older runs that were not checked.
    pub has_more: bool,
}

impl ErrorReport {
    /// Checks the newest runs of one workflow, or of all.
    pub fn read<R: ReadRows + ?Sized>(rows: &R, workflow: Option<&Name>) -> Result<Self, Fault> {
        let is_selected = |name: &Name| workflow.is_none_or(|selected| selected == name);
        let mut report = Self::default();
        for class in CLASSES {
            let ids = views::newest_of_class(rows, class, RUNS_MAX)?;
            // The newest completed runs are an addition: no error in the others needs attention.
            let counts = class != StatusClass::Completed;
            report.has_more |= counts && ids.len() == RUNS_MAX;
            for id in ids {
                let Some(run) = views::run(rows, &id)? else {
                    continue;
                };
                report.checked_runs += u64::from(counts);
                let workflow = match &run {
                    AnyRun::Live(run) => &run.workflow,
                    AnyRun::Final(run) => &run.workflow,
                };
                if !is_selected(workflow) {
                    continue;
                }
                if let Some(first) = first_failure(rows, &run)? {
                    let kind = ErrorKind {
                        workflow: workflow.clone(),
                        step: None,
                        code: Some(first.code),
                    };
                    report.add(kind, error(&first.message, &id, first.restarted, false));
                }
                match &run {
                    AnyRun::Live(run) => report.add_open_run(run),
                    AnyRun::Final(run) => report.add_finished_run(run),
                }
            }
        }
        Ok(report)
    }

    /// Adds the report of another partition.
    pub fn merge(&mut self, other: Self) {
        self.checked_runs += other.checked_runs;
        self.has_more |= other.has_more;
        for (kind, group) in other.groups {
            self.add(kind, group);
        }
    }

    fn add_open_run(&mut self, run: &Run) {
        for (_, step) in run.steps() {
            self.add_attempts(run, step.handler_name(), &step.attempts);
        }
        for undo in &run.undos {
            if let Some(attempts) = &undo.attempts {
                self.add_attempts(run, &undo.undo, attempts);
            }
        }
        let (code, message) = match &run.mode {
            Mode::Quarantined { evidence, .. } => (None, evidence),
            Mode::Undoing {
                end: End::Failed { code, message },
            } => (Some(code.clone()), message),
            Mode::Undoing { .. } | Mode::Paused { .. } | Mode::Live | Mode::Scheduled { .. } => {
                return;
            }
        };
        let kind = ErrorKind {
            workflow: run.workflow.clone(),
            step: None,
            code,
        };
        self.add(kind, error(message, &run.id, run.started, true));
    }

    fn add_attempts(&mut self, run: &Run, step: &Name, attempts: &Attempts) {
        if attempts.last_error.is_empty() {
            return;
        }
        let kind = ErrorKind {
            workflow: run.workflow.clone(),
            step: Some(step.clone()),
            code: None,
        };
        let at = attempts.state.since().unwrap_or(run.started);
        self.add(kind, error(&attempts.last_error, &run.id, at, true));
    }

    fn add_finished_run(&mut self, run: &FinishedRun) {
        if let End::Failed { code, message } = &run.end {
            let kind = ErrorKind {
                workflow: run.workflow.clone(),
                step: None,
                code: Some(code.clone()),
            };
            self.add(kind, error(message, &run.id, run.ended, false));
        }
    }

    fn add(&mut self, kind: ErrorKind, group: ErrorGroup) {
        let Some(known) = self.groups.get_mut(&kind) else {
            self.groups.insert(kind, group);
            return;
        };
        known.count += group.count;
        known.open += group.open;
        known.first = known.first.min(group.first);
        if group.last > known.last {
            (known.last, known.message, known.example) = (group.last, group.message, group.example);
        }
    }
}

/// A group with a single error.
fn error(message: &str, run: &RunId, at: Timestamp, is_open: bool) -> ErrorGroup {
    ErrorGroup {
        message: message.to_owned(),
        count: 1,
        open: u64::from(is_open),
        first: at,
        last: at,
        example: run.clone(),
    }
}
