//! Shows an ending run as paused while a step takes too long to stop.
//!
//! The run cannot end before the step: its undos and the next run of its serial key would overtake the step. The pause
//! only makes people look. It ends with the step.

use super::{Mode, ResumeState, Run};
use crate::{
    time::{Millis, Timestamp},
    values::reason::Reason,
};

/// Steps have time to stop until the timeout of their run, but within these bounds.
const TIME_TO_STOP_MIN: Millis = Millis(10_000);
const TIME_TO_STOP_MAX: Millis = Millis(300_000);

impl Run {
    /// Sets the time by which the steps of an ending run have to stop, and pauses the run after it.
    pub fn watch_stops(&mut self, now: Timestamp) {
        let running = self
            .steps()
            .find(|(_, step)| step.attempts.lease().is_some());
        let running = running.map(|(_, step)| step.step.clone());
        let Some(step) = running else {
            self.time_limit.expect_no_stops();
            return;
        };
        let (earliest, latest) = (now.after(TIME_TO_STOP_MIN), now.after(TIME_TO_STOP_MAX));
        let due = self
            .time_limit
            .due
            .map_or(latest, |due| due.clamp(earliest, latest));
        self.time_limit.expect_stops_by(due);
        if self.pause_due().is_some_and(|due| due <= now) {
            self.pause_by_system(Reason::SlowStop { step });
        }
    }

    /// When the run is paused for its steps. `None` while it has other work, which a pause would hold up.
    pub(super) fn pause_due(&self) -> Option<Timestamp> {
        let due = self.time_limit.stop_due?;
        let has_other_work = self.children.open > 0
            || self.children.to_end.is_some()
            || self.next_undo().is_some()
            || self.sent_requests().next().is_some();
        (!has_other_work).then_some(due)
    }

    /// Ends that pause. `watch_stops` begins it again if its cause remains.
    pub fn lift_pause_for_stops(&mut self) {
        if let Mode::Paused {
            reason,
            by_system: true,
            resume_state: ResumeState::Undoing { end },
        } = &self.mode
            && matches!(*reason.facts(), Reason::SlowStop { .. })
        {
            self.mode = Mode::Undoing { end: end.clone() };
        }
    }
}
