//! `CatchUp`: whether a node that joins still comes closer, by its copy of the state and by its lag in the log.

use std::time::Duration;

use tokio::time::Instant;

/// A node is given up once it has come no closer for this long.
pub(super) const STANDSTILL_MAX: Duration = Duration::from_mins(10);

pub(super) struct CatchUp {
    copied_bytes: u64,
    least_lag: u64,
    progressed_at: Instant,
}

impl CatchUp {
    pub(super) fn new() -> Self {
        Self {
            copied_bytes: 0,
            least_lag: u64::MAX,
            progressed_at: Instant::now(),
        }
    }

    /// A copy that has broken begins again with 0 bytes.
    pub(super) fn note(&mut self, copied_bytes: u64, lag: u64) {
        if copied_bytes > self.copied_bytes || lag < self.least_lag {
            self.progressed_at = Instant::now();
        }
        self.copied_bytes = copied_bytes;
        self.least_lag = self.least_lag.min(lag);
    }

    pub(super) fn stands_still(&self) -> bool {
        self.progressed_at.elapsed() >= STANDSTILL_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_node_may_copy_for_hours_also_twice_and_is_given_up_ten_minutes_after_its_last_progress()
     {
        let copy = || (0..180).map(|gigabytes| (gigabytes << 30, 1_000));
        let log = (500..1_000).rev().map(|lag| (0, lag));
        let falls_behind = (600..610).map(|lag| (0, lag));
        let minutes: Vec<_> = copy()
            .chain(copy())
            .chain(log)
            .chain(falls_behind)
            .collect();
        let mut catch_up = CatchUp::new();
        for (bytes, lag) in minutes {
            assert!(!catch_up.stands_still());
            tokio::time::advance(Duration::from_mins(1)).await;
            catch_up.note(bytes, lag);
        }
        assert!(catch_up.stands_still());
    }
}
