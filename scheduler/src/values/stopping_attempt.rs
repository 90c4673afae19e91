//! `StoppingAttempt`: an attempt that has to stop, and that counts at its limits and at its worker until it has done so.

use crate::{
    ids::{LimitName, SessionId},
    time::{Millis, Timestamp},
};

/// It does not name its run, which may be restarted or deleted in the meantime.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoppingAttempt {
    pub session: SessionId,
    /// The limits at which it has a place.
    pub limits: Vec<LimitName>,
    /// When it was told to stop.
    pub since: Timestamp,
    /// When its lease would have ended because of the timeout of its step.
    pub lease_ends: Option<Timestamp>,
    /// Whether its worker confirms that it has stopped (`Protocol::CONFIRMS_STOPS`).
    pub can_be_confirmed: bool,
}

impl StoppingAttempt {
    /// Whether its lease is over. If its worker does not confirm stops, nothing extends the lease after the request to stop.
    pub fn has_expired(&self, now: Timestamp, lease_term: Millis) -> bool {
        let is_unrenewed = !self.can_be_confirmed && self.since.after(lease_term) <= now;
        is_unrenewed || self.lease_ends.is_some_and(|end| end <= now)
    }
}
