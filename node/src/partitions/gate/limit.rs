//! `AdaptiveLimit`: how many commands a gate lets into flight, judged by the time that commits take.
//!
//! Disks and networks make every commit slow, and larger entries then cost no time. Only the time above that of a commit
//! without load says that the processor is behind.

use std::time::Duration;

use tokio::time::Instant;

pub(super) const LIMIT_MIN: usize = 8;
const LIMIT_AT_START: usize = 128;
const LIMIT_MAX: usize = 4_096;
/// A commit may take twice as long as the quickest one, and this much more.
const DELAY_ALLOWED: Duration = Duration::from_millis(50);
/// The slower a disk may have become, the more slow rounds at the lowest limit it takes to believe that.
const ROUNDS_TO_BELIEVE: u32 = 32;

pub(super) struct AdaptiveLimit {
    limit: usize,
    /// The time of a commit without load.
    quickest: Duration,
    /// Commands from before this time say nothing about the present limit.
    changed_at: Option<Instant>,
}

impl Default for AdaptiveLimit {
    fn default() -> Self {
        Self {
            limit: LIMIT_AT_START,
            quickest: Duration::MAX,
            changed_at: None,
        }
    }
}

impl AdaptiveLimit {
    pub(super) fn get(&self) -> usize {
        self.limit
    }

    /// `in_flight` includes the command that is committed.
    pub(super) fn note_commit(&mut self, began: Instant, now: Instant, in_flight: usize) {
        let taken = now - began;
        self.quickest = self.quickest.min(taken);
        if self.changed_at.is_some_and(|changed_at| began < changed_at) {
            return;
        }
        let is_slow = taken > 2 * self.quickest + DELAY_ALLOWED;
        if is_slow && self.limit == LIMIT_MIN {
            self.quickest += taken.saturating_sub(self.quickest) / ROUNDS_TO_BELIEVE;
        } else if is_slow {
            self.limit = (self.limit * 2 / 3).max(LIMIT_MIN);
        } else if self.limit < LIMIT_AT_START || in_flight >= self.limit {
            self.limit = (self.limit + self.limit / 8).min(LIMIT_MAX);
        } else {
            return;
        }
        self.changed_at = Some(now);
    }
}
