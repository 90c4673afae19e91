//! Lets elections succeed on slow disks.
//!
//! An election stores four votes, one after the other, and openraft stands still while it stores one. Its timeouts know
//! nothing of that, so each election would interrupt the one before.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::consensus::Consensus;
use crate::fitness::verdict::{Reports, log_delay};

/// After this time, what openraft has last reported about the leader no longer counts.
const STORED_WITHIN: Duration = Duration::from_millis(200);
/// Between two votes of a node, another one ends a sync and stores its own vote. The third delay is a reserve.
const DELAYS_BETWEEN_VOTES: u32 = 3;
/// No election waits longer for a vote.
pub(super) const VOTE_WITHIN: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(crate) struct StoredVotes {
    /// Whether openraft has been waiting for the disk for a while.
    pub(super) is_blocked: watch::Sender<bool>,
    last_at: Mutex<Option<Instant>>,
}

impl StoredVotes {
    pub(super) async fn track<T>(&self, storing: impl Future<Output = T>) -> T {
        let mut storing = std::pin::pin!(storing);
        let stored = match timeout(STORED_WITHIN, &mut storing).await {
            Ok(stored) => stored,
            Err(_) => {
                self.is_blocked.send_replace(true);
                storing.await
            }
        };
        *self.last_at.lock() = Some(Instant::now());
        self.is_blocked.send_if_modified(std::mem::take);
        stored
    }

    fn time_since_last(&self) -> Option<Duration> {
        if *self.is_blocked.borrow() {
            return Some(Duration::ZERO);
        }
        self.last_at.lock().map(|at| at.elapsed())
    }
}

impl Consensus {
    /// Keeps this node from starting an election while the last one may still succeed.
    pub(crate) fn pace_elections(&self, reports: &Reports) {
        let since_vote = self.votes.time_since_last();
        let must_wait = since_vote
            .is_some_and(|since| since < VOTE_WITHIN && since < self.time_for_next_vote(reports));
        let switches = self.raft.runtime_config();
        if switches.is_elect_enabled() == must_wait {
            switches.elect(!must_wait);
        }
    }

    fn time_for_next_vote(&self, reports: &Reports) -> Duration {
        let own = log_delay(&self.peers.fitness.measured.borrow(), self.this);
        let of_majorities = self
            .voters()
            .into_iter()
            .map(|set| reports.log_delay_of_majority(&set));
        let delay = of_majorities.fold(own, Duration::max);
        if delay < self.timings.election_min {
            return Duration::ZERO;
        }
        // A new leader whose followers answer late pauses its heartbeats once.
        delay * DELAYS_BETWEEN_VOTES + self.timings.quorum_probe
    }
}
