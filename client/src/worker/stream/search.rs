//! `Search`: where a worker looks for the leader of a partition, and what it announces if that takes long.

use std::time::Duration;

use holdfast_proto::v1;
use tokio::time::sleep;

use crate::{
    backoff::Backoff,
    notice::{self, LastingProblem},
};

/// A worker that was refused tries again after this time.
const RETRY_AFTER_REFUSAL: Duration = Duration::from_secs(1);

pub(super) struct Search {
    pub(super) backoff: Backoff,
    /// The leader, if the last node has named it.
    pub(super) leader: Option<String>,
    pause: Pause,
    /// The last attempt followed the one before without a pause.
    has_hurried: bool,
    unreachable: LastingProblem,
    refused: LastingProblem,
    failed: LastingProblem,
}

/// The pause before the next attempt.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pause {
    No,
    Short,
    Long,
}

impl Search {
    pub(super) fn start() -> Self {
        Self {
            backoff: Backoff::start(),
            leader: None,
            pause: Pause::Short,
            has_hurried: false,
            unreachable: LastingProblem::after(notice::UNREACHABLE_AFTER),
            refused: LastingProblem::after(Duration::ZERO),
            failed: LastingProblem::after(notice::UNREACHABLE_AFTER),
        }
    }

    /// Waits before the next attempt.
    pub(super) async fn pause(&mut self) {
        let pause = std::mem::replace(&mut self.pause, Pause::Short);
        self.has_hurried = pause == Pause::No;
        match pause {
            Pause::No => {}
            Pause::Short => self.backoff.wait().await,
            Pause::Long => sleep(RETRY_AFTER_REFUSAL).await,
        }
    }

    /// An open stream has ended. Its node may have named the new leader.
    pub(super) fn stream_ended(&mut self, leader: Option<String>) {
        *self = Self::start();
        self.follow(leader);
    }

    /// Goes to this leader at once, but not twice in a row: two nodes may name each other while the leader changes.
    fn follow(&mut self, leader: Option<String>) {
        if leader.is_some() && !self.has_hurried {
            self.pause = Pause::No;
        }
        self.leader = leader;
    }

    /// The node at the address `tried` does not lead the partition.
    pub(super) fn moved(&mut self, tried: &str, leader: Option<String>) {
        let reason = match &leader {
            Some(leader) => format!("the node there names {leader}"),
            None => "the node there knows no leader".to_owned(),
        };
        self.follow(leader);
        self.failed(tried, &reason);
    }

    pub(super) fn timed_out(&mut self, tried: &str) {
        self.failed(tried, "the node there does not answer");
    }

    pub(super) fn failed(&mut self, tried: &str, reason: &str) {
        tracing::debug!(tried, reason, "no work stream");
        self.unreachable.end();
        if self.failed.is_due("") {
            notice::not_connected(tried, reason);
        }
    }

    pub(super) fn unreachable(&mut self, tried: &str, reason: &str) {
        tracing::debug!(tried, reason, "the leader cannot be reached");
        if self.unreachable.is_due(tried) {
            notice::leader_unreachable(tried, reason);
        }
    }

    pub(super) fn refused(&mut self, refusal: &v1::Refused) {
        self.unreachable.end();
        self.pause = Pause::Long;
        if self.refused.is_due(&refusal.message) {
            notice::refused(refusal);
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_worker_goes_to_a_named_leader_at_once_but_never_back_and_forth_without_a_pause() {
        let mut search = Search::start();
        let leader = |address: &str| Some(address.to_owned());
        search.stream_ended(leader("n2:7100"));
        let started = Instant::now();
        search.pause().await;
        assert_eq!(started.elapsed(), Duration::ZERO);
        search.moved("n2:7100", leader("n1:7100"));
        search.pause().await;
        assert!(started.elapsed() > Duration::ZERO);
        let paused = Instant::now();
        search.moved("n1:7100", leader("n3:7100"));
        search.pause().await;
        assert_eq!(paused.elapsed(), Duration::ZERO);
        assert_eq!(search.leader, leader("n3:7100"));
    }
}
