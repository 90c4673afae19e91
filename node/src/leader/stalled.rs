//! Finds runs that do not move, and decides when the log mentions them.
//!
//! A run is mentioned once for each threshold that it passes. A run that waits for a person, a signal or its own timer
//! is not stalled.

use std::collections::BTreeMap;

use holdfast_scheduler::{
    ids::{Fence, Name, RunId},
    reply::End,
    steps,
    time::{Millis, Timestamp},
    values::{
        run::{Mode, Run},
        step::Attempts,
    },
};

/// The log mentions a run that has been stalled for one of these times.
const THRESHOLDS: [Millis; 4] = [
    steps::OVERDUE,
    Millis::from_secs(600),
    Millis::from_secs(3_600),
    Millis::from_secs(86_400),
];
/// The most runs that are reported at a time. The others follow in the next seconds.
const REPORTS_MAX: usize = 10;
/// The time between two reports about further runs that wait for a worker.
const BACKLOG_PAUSE: Millis = Millis::from_secs(60);
/// The most runs that are remembered. If more are stalled, a line for each would not help.
const REMEMBERED_MAX: usize = 10_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct StalledRun {
    pub(super) run: RunId,
    /// `None` if the run is held until an operator acts, because no row has the time at which that began.
    pub(super) duration: Option<Millis>,
    /// The step or undo that the run waits for, if there is one.
    pub(super) attempt: Option<StalledAttempt>,
    /// The code with which the run has failed, if it is undoing its steps after that.
    pub(super) code: Option<String>,
}

impl StalledRun {
    fn waits_for_worker(&self) -> bool {
        self.duration.is_some()
            && self
                .attempt
                .as_ref()
                .is_none_or(|attempt| attempt.number == 0)
    }
}

/// An attempt that does not end, that no worker takes, or after which a person has to decide.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct StalledAttempt {
    pub(super) step: Name,
    pub(super) number: u32,
    pub(super) fence: Option<Fence>,
}

impl StalledAttempt {
    fn new(step: &Name, attempts: &Attempts) -> Self {
        Self {
            step: step.clone(),
            number: attempts.count,
            fence: attempts.lease().map(|lease| lease.fence),
        }
    }
}

/// Returns the run if it has been stalled for the first threshold, or if the system holds it.
pub(super) fn check(run: &Run, now: Timestamp) -> Option<StalledRun> {
    let stalled = |duration, attempt| StalledRun {
        run: run.id.clone(),
        duration,
        attempt,
        code: failure_code(run),
    };
    match &run.mode {
        Mode::Scheduled { .. }
        | Mode::Paused {
            by_system: false, ..
        } => return None,
        Mode::Paused { .. } | Mode::Quarantined { .. } => {
            let held = attempts(run).find(|(_, attempts)| attempts.is_held());
            let held = held.map(|(step, attempts)| StalledAttempt::new(step, attempts));
            return Some(stalled(None, held));
        }
        Mode::Live | Mode::Undoing { .. } => {}
    }
    let ready = run
        .driver
        .ready_since
        .filter(|_| run.driver.lease.is_none());
    let ready = ready.map(|since| (now.since(since), None));
    let late = attempts(run).filter_map(|(step, attempts)| {
        let duration = steps::time_without_progress(attempts, now)?;
        Some((duration, Some(StalledAttempt::new(step, attempts))))
    });
    let (duration, attempt) = ready
        .into_iter()
        .chain(late)
        .max_by_key(|(duration, _)| *duration)?;
    (duration >= THRESHOLDS[0]).then(|| stalled(Some(duration), attempt))
}

/// The attempts at all open steps and undos, with the names of their functions.
fn attempts(run: &Run) -> impl Iterator<Item = (&Name, &Attempts)> {
    let steps = run
        .steps()
        .map(|(_, step)| (step.handler_name(), &step.attempts));
    let undos = run.undos.iter();
    let undos = undos.filter_map(|undo| Some((&undo.undo, undo.attempts.as_ref()?)));
    steps.chain(undos)
}

fn failure_code(run: &Run) -> Option<String> {
    match run.planned_end()? {
        End::Failed { code, .. } => Some(code.clone()),
        End::Completed(_) | End::Cancelled(_) | End::Terminated { .. } | End::TimedOut(_) => None,
    }
}

/// Remembers which runs were reported.
#[derive(Debug, Default)]
pub(super) struct Reports {
    runs: BTreeMap<RunId, Report>,
    round: u64,
    /// When the next run is reported that waits for a worker. A backlog would fill the log, and hide other runs.
    next_of_backlog: Timestamp,
}

#[derive(Debug, Clone, Copy)]
struct Report {
    first_seen: Timestamp,
    /// The number of thresholds that were reported.
    thresholds: usize,
    /// The round of checks in which the run was seen last.
    round: u64,
}

impl Reports {
    /// Returns the runs that have passed a threshold since their last report.
    pub(super) fn due(&mut self, stalled: Vec<StalledRun>, now: Timestamp) -> Vec<StalledRun> {
        let mut due = Vec::new();
        let is_backlog_due = now >= self.next_of_backlog;
        for run in stalled {
            if run.waits_for_worker() && !self.runs.contains_key(&run.run) {
                if !is_backlog_due || due.len() == REPORTS_MAX {
                    continue;
                }
                self.next_of_backlog = now.after(BACKLOG_PAUSE);
            }
            if self.runs.len() >= REMEMBERED_MAX && !self.runs.contains_key(&run.run) {
                continue;
            }
            let new_report = || Report {
                first_seen: now,
                thresholds: 0,
                round: 0,
            };
            let report = self.runs.entry(run.run.clone()).or_insert_with(new_report);
            report.round = self.round;
            let seen_for = now.since(report.first_seen).0 + THRESHOLDS[0].0;
            let duration = run.duration.unwrap_or(Millis(seen_for));
            let passed = THRESHOLDS
                .iter()
                .filter(|threshold| **threshold <= duration)
                .count();
            if passed > report.thresholds && due.len() < REPORTS_MAX {
                report.thresholds = passed;
                due.push(run);
            }
            // A run that has moved, and is stalled again, starts with the first threshold.
            report.thresholds = report.thresholds.min(passed);
        }
        due
    }

    /// Forgets the runs that move again, after all runs were checked.
    pub(super) fn end_round(&mut self) {
        let round = self.round;
        self.runs.retain(|_, report| report.round == round);
        self.round += 1;
    }
}

#[cfg(test)]
mod tests {
    use holdfast_scheduler::{
        ids::{Generation, OperationNo, Seq, Version},
        values::{
            reason::Reason,
            run::VersionRow,
            step::{AttemptState, PendingUndo},
        },
    };

    use super::*;

    fn stalled(duration_s: Option<u64>) -> Vec<StalledRun> {
        vec![StalledRun {
            run: RunId::from_stored("order-1"),
            duration: duration_s.map(Millis::from_secs),
            attempt: None,
            code: None,
        }]
    }

    fn at(secs: u64) -> Timestamp {
        Timestamp(secs * 1000)
    }

    #[test]
    fn a_run_is_reported_once_per_threshold_and_again_after_it_has_moved() {
        let mut reports = Reports::default();
        assert_eq!(reports.due(stalled(Some(70)), at(100)).len(), 1);
        reports.end_round();
        assert_eq!(reports.due(stalled(Some(130)), at(160)), []);
        assert_eq!(reports.due(stalled(Some(600)), at(630)).len(), 1);
        reports.end_round();
        assert_eq!(reports.due(vec![], at(700)), []);
        reports.end_round();
        assert_eq!(reports.due(stalled(Some(60)), at(800)).len(), 1);
    }

    #[test]
    fn a_run_that_the_system_holds_is_reported_immediately() {
        let mut reports = Reports::default();
        assert_eq!(reports.due(stalled(None), at(100)).len(), 1);
        assert_eq!(reports.due(stalled(None), at(200)), []);
        assert_eq!(reports.due(stalled(None), at(641)).len(), 1);
    }

    /// A run that has failed, and whose only undo has failed three times.
    fn run_with_stuck_undo() -> Run {
        let name = Name::from_stored;
        let version = VersionRow {
            name: name("order"),
            version: Version(1),
            queue: name("orders"),
            open: BTreeMap::new(),
            shape: "".into(),
            entity: None,
        };
        let mut run = Run::new(
            RunId::from_stored("order-1"),
            Generation(1),
            &version,
            at(0),
        );
        let end = End::Failed {
            code: "REJECTED".to_owned(),
            message: "no".to_owned(),
        };
        run.mode = Mode::Undoing { end };
        let mut attempts = Attempts::new(AttemptState::Held);
        attempts.count = 3;
        run.undos.push(PendingUndo {
            operation: OperationNo(0),
            step: name("charge"),
            undo: name("refund"),
            queue: name("orders"),
            input_seq: Seq(0),
            output_seq: None,
            withdrawn: false,
            requested: false,
            attempts: Some(attempts),
            saved_by_step: None,
            is_request: false,
            key: None,
            inherited_key: None,
            is_unclear: false,
            limits: None,
        });
        run.pause_by_system(Reason::Text("undo stuck".to_owned()));
        run
    }

    #[test]
    fn a_run_that_the_system_holds_is_reported_with_its_stuck_undo_and_its_code() {
        let expected = StalledRun {
            run: RunId::from_stored("order-1"),
            duration: None,
            attempt: Some(StalledAttempt {
                step: Name::from_stored("refund"),
                number: 3,
                fence: None,
            }),
            code: Some("REJECTED".to_owned()),
        };
        assert_eq!(check(&run_with_stuck_undo(), at(0)), Some(expected));
    }

    fn many(duration: Option<Millis>) -> Vec<StalledRun> {
        let runs = (0..25).map(|n| StalledRun {
            run: RunId::from_stored(&format!("order-{n}")),
            duration,
            attempt: None,
            code: None,
        });
        runs.collect()
    }

    #[test]
    fn many_held_runs_are_reported_a_few_at_a_time() {
        let mut reports = Reports::default();
        let counts = [100, 101, 102, 103].map(|secs| reports.due(many(None), at(secs)).len());
        assert_eq!(counts, [REPORTS_MAX, REPORTS_MAX, 5, 0]);
    }

    #[test]
    fn a_few_runs_of_a_backlog_are_reported_each_minute() {
        let mut reports = Reports::default();
        let backlog = many(Some(Millis::from_secs(61)));
        let counts = [100, 101, 159, 160].map(|secs| reports.due(backlog.clone(), at(secs)).len());
        assert_eq!(counts, [REPORTS_MAX, 0, 0, REPORTS_MAX]);
    }
}
