//! `TimeLimit`: by when a run has to end, and by when its steps have to stop once it is ending.

use super::part;
use crate::{
    ids::FeatureLevel,
    levels,
    time::{Millis, Timestamp},
};

part!(TimeLimit(TimeLimitFields));

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TimeLimitFields {
    /// When the whole run times out.
    pub due: Option<Timestamp>,
    /// The most time that the whole run may take. `None` also if it began below level `TIMEOUT_REMEMBERED`.
    pub timeout: Option<Millis>,
    /// When the steps of an ending run should have stopped. `None` below level `SLOW_STOPS_PAUSE`.
    pub stop_due: Option<Timestamp>,
}

impl TimeLimit {
    pub fn new(timeout: Option<Millis>, begins: Timestamp) -> Self {
        let due = timeout.map(|timeout| begins.after(timeout));
        Self(TimeLimitFields {
            due,
            timeout,
            stop_due: None,
        })
    }

    /// As `new`, for what the first release can start too.
    pub fn at_level(timeout: Option<Millis>, begins: Timestamp, level: FeatureLevel) -> Self {
        let mut limit = Self::new(timeout, begins);
        limit.0.timeout = timeout.filter(|_| level >= levels::TIMEOUT_REMEMBERED);
        limit
    }

    /// Takes effect with the next `count_from`.
    pub fn set_timeout(&mut self, timeout: Option<Millis>) {
        self.0.timeout = timeout;
    }

    /// Gives the run its whole timeout from this time on.
    pub fn count_from(&mut self, begins: Timestamp) {
        self.0.due = self.timeout.map(|timeout| begins.after(timeout));
    }

    /// The first time that is set counts.
    pub(super) fn expect_stops_by(&mut self, due: Timestamp) {
        self.0.stop_due.get_or_insert(due);
    }

    pub(super) fn expect_no_stops(&mut self) {
        self.0.stop_due = None;
    }
}
