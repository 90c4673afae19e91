//! Whether a run is scheduled, live, undoing, paused or quarantined, and how it changes between these modes.

use std::borrow::Cow;

use super::Run;
use crate::{
    ids::FeatureLevel,
    reply::{End, Status},
    time::Timestamp,
    values::reason::Reason,
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Mode {
    /// Starts at this time.
    Scheduled { at: Timestamp },
    /// Ready, running or waiting, as `drive` and `ready_since` say.
    Live,
    /// Ends as `end` says once no step is leased and no undo is left.
    Undoing { end: End },
    Paused {
        reason: Box<Reason>,
        by_system: bool,
        resume_state: ResumeState,
    },
    /// Its workers died, its code diverged from the journal, or a command on it panicked.
    Quarantined {
        evidence: Box<Reason>,
        resume_state: ResumeState,
    },
}

/// Where a paused or quarantined run continues.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ResumeState {
    Scheduled { at: Timestamp },
    Live,
    Undoing { end: End },
}

impl Run {
    pub fn status(&self) -> Status {
        match &self.mode {
            Mode::Scheduled { .. } => Status::Scheduled,
            Mode::Live if self.driver.lease.is_some() => Status::Running,
            Mode::Live if self.driver.ready_since.is_some() => Status::Ready,
            Mode::Live => Status::Waiting,
            Mode::Undoing { .. } => Status::Undoing,
            Mode::Paused { .. } => Status::Paused,
            Mode::Quarantined { .. } => Status::Quarantined,
        }
    }

    /// Whether the workflow may continue. An open run can also be scheduled, paused, quarantined or
    /// undoing.
    pub fn is_live(&self) -> bool {
        matches!(self.mode, Mode::Live)
    }

    pub fn is_paused_or_quarantined(&self) -> bool {
        matches!(self.mode, Mode::Paused { .. } | Mode::Quarantined { .. })
    }

    /// Why the system has paused or quarantined the run, if it has.
    pub fn reason_of_system(&self) -> Option<Cow<'_, Reason>> {
        match &self.mode {
            Mode::Paused {
                reason,
                by_system: true,
                ..
            }
            | Mode::Quarantined {
                evidence: reason, ..
            } => Some(reason.facts()),
            Mode::Scheduled { .. } | Mode::Live | Mode::Undoing { .. } | Mode::Paused { .. } => {
                None
            }
        }
    }

    /// Whether the run is quarantined because the code of its workers does not fit its journal.
    pub fn has_diverged(&self) -> bool {
        matches!(
            self.reason_of_system().as_deref(),
            Some(Reason::Diverged(_))
        )
    }

    /// Gives the reason of a pause or a quarantine the form that a partition at this level stores.
    pub fn store_reason_at(&mut self, level: FeatureLevel) {
        if let Mode::Paused { reason, .. }
        | Mode::Quarantined {
            evidence: reason, ..
        } = &mut self.mode
        {
            **reason = reason.clone().into_stored(level);
        }
    }

    /// Whether the run was paused without a request, usually because a step gave up.
    pub fn is_paused_by_system(&self) -> bool {
        matches!(
            self.mode,
            Mode::Paused {
                by_system: true,
                ..
            }
        )
    }

    /// How the run ends, if it undoes its steps now or will do so once it is resumed.
    pub fn planned_end(&self) -> Option<&End> {
        match &self.mode {
            Mode::Undoing { end }
            | Mode::Paused {
                resume_state: ResumeState::Undoing { end },
                ..
            }
            | Mode::Quarantined {
                resume_state: ResumeState::Undoing { end },
                ..
            } => Some(end),
            Mode::Scheduled { .. }
            | Mode::Live
            | Mode::Paused { .. }
            | Mode::Quarantined { .. } => None,
        }
    }

    /// Whether earlier runs of the serial key have to end before anything in this run is executed.
    pub fn waits_for_turn(&self) -> bool {
        self.serial_place.is_some_and(|place| !place.is_first)
    }

    pub fn is_ending(&self) -> bool {
        self.planned_end().is_some()
    }

    /// Where the run continues after a pause, whether it is paused now or not.
    pub fn resume_state(&self) -> ResumeState {
        match &self.mode {
            Mode::Scheduled { at } => ResumeState::Scheduled { at: *at },
            Mode::Live => ResumeState::Live,
            Mode::Undoing { end } => ResumeState::Undoing { end: end.clone() },
            Mode::Paused { resume_state, .. } | Mode::Quarantined { resume_state, .. } => {
                resume_state.clone()
            }
        }
    }

    /// The start time of a scheduled run, whether it is paused or not.
    pub fn starts_at(&self) -> Option<Timestamp> {
        match self.resume_state() {
            ResumeState::Scheduled { at } => {
                Some(self.open_input.as_ref().map_or(at, |input| input.until))
            }
            ResumeState::Live | ResumeState::Undoing { .. } => None,
        }
    }

    pub fn pause_by_person(&mut self, reason: String) {
        self.pause(Reason::Text(reason), false);
    }

    pub fn pause_by_system(&mut self, reason: Reason) {
        self.pause(reason, true);
    }

    /// A run that is paused or quarantined keeps that state: only a person may end the pause of a
    /// person, and a quarantine says more than a pause.
    pub(crate) fn pause(&mut self, reason: Reason, by_system: bool) {
        if !self.is_paused_or_quarantined() {
            self.mode = Mode::Paused {
                reason: Box::new(reason),
                by_system,
                resume_state: self.resume_state(),
            };
        }
    }

    /// Ends the driver's lease as well.
    pub fn quarantine(&mut self, evidence: Reason) {
        self.worker_failures.forget_refusals();
        self.mode = Mode::Quarantined {
            evidence: Box::new(evidence),
            resume_state: self.resume_state(),
        };
        self.driver.end_lease();
    }

    /// Continues a paused or quarantined run. It becomes ready, because the journal may have grown since. It has its
    /// whole timeout again: the old deadline may have passed during the pause, and the run would be undone at once.
    pub fn resume(&mut self, now: Timestamp) {
        self.mode = match self.resume_state() {
            ResumeState::Scheduled { at } => Mode::Scheduled { at },
            ResumeState::Live => Mode::Live,
            ResumeState::Undoing { end } => Mode::Undoing { end },
        };
        if self.time_limit.timeout.is_some() {
            let begins = self.starts_at().unwrap_or(now).max(now);
            self.time_limit.count_from(begins);
        }
        self.time_limit.expect_no_stops();
        self.worker_failures.forget_all();
        self.journal.forget_idle_folds();
        if self.is_live() && self.driver.lease.is_none() && !self.waits_for_turn() {
            self.driver.stop_waiting(); // the pause does not count as waiting
            self.driver.wait(now);
        }
    }
}
