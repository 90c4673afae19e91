//! `Search`: where a worker looks for the leader of a partition, and what it announces if that takes long.

use std::time::Duration;

use holdfast_proto::v1;
use tokio::time::sleep;

use super::{
    open_stream::{OpenStream, PATIENCE_MIN},
    route::Route,
};
use crate::{
    backoff::Backoff,
    call::{Caller, is_same_address},
    notice::{self, LastingProblem},
};

/// A worker that was refused tries again after this time.
const RETRY_AFTER_REFUSAL: Duration = Duration::from_secs(1);
/// The patience with a node grows to this fraction of the time without a stream, because all nodes may only be busy.
const PATIENCE_FRACTION: u32 = 4;
/// A load balancer may choose a frozen node several times in a row. So the first attempts that go unanswered are given up
/// early, and more of them fit into a lease.
const HASTY_ATTEMPTS: u32 = 4;
const HASTY_PATIENCE_MIN: Duration = Duration::from_millis(150);

pub(super) struct Search {
    pub(super) backoff: Backoff,
    /// The leader, if the last node has named it.
    pub(super) leader: Option<String>,
    pause: Pause,
    /// The last attempt followed the one before without a pause.
    has_hurried: bool,
    /// The last leader whose address the worker has considered.
    considered: Option<String>,
    /// The number of indirect routes so far.
    turn: usize,
    /// As in `OpenStream`.
    round_trips: Duration,
    unanswered: u32,
    /// How long the leases last, if the last stream was indirect.
    indirect_term: Duration,
    refused: LastingProblem,
    failed: LastingProblem,
}

/// The pause before the next attempt.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pause {
    No,
    Short,
    Long(Duration),
}

impl Search {
    pub(super) fn start() -> Self {
        Self {
            backoff: Backoff::start(),
            leader: None,
            pause: Pause::Short,
            has_hurried: false,
            considered: None,
            turn: 0,
            round_trips: Duration::ZERO,
            unanswered: 0,
            indirect_term: Duration::ZERO,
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
            Pause::Long(duration) => sleep(duration).await,
        }
    }

    /// The search after this stream has ended.
    pub(super) fn after(stream: &OpenStream) -> Self {
        Self {
            round_trips: stream.round_trips(),
            indirect_term: if stream.is_direct {
                Duration::ZERO
            } else {
                stream.term
            },
            ..Self::start()
        }
    }

    /// Whether the leases of an indirect stream may still be kept.
    pub(super) fn is_saving_leases(&self) -> bool {
        self.backoff.elapsed() < self.indirect_term
    }

    pub(super) fn patience(&self) -> Duration {
        if self.is_saving_leases() && self.unanswered < HASTY_ATTEMPTS {
            return self.round_trips.max(HASTY_PATIENCE_MIN);
        }
        self.round_trips
            .max(PATIENCE_MIN)
            .max(self.backoff.elapsed() / PATIENCE_FRACTION)
    }

    /// Returns whether the last route was chosen for another leader.
    pub(super) fn is_new_leader(&mut self, leader: &str) -> bool {
        self.considered.replace(leader.to_owned()).as_deref() != Some(leader)
    }

    pub(super) fn next_turn(&mut self) -> usize {
        self.turn += 1;
        self.turn - 1
    }

    pub(super) fn slow_down(&mut self, pause: Duration) {
        if !pause.is_zero() {
            self.pause = Pause::Long(pause);
        }
    }

    /// Goes to this leader at once, but not twice in a row: two nodes may name each other while the leader changes.
    pub(super) fn follow(&mut self, leader: Option<String>) {
        if leader.is_some() && !self.has_hurried {
            self.pause = Pause::No;
        }
        self.leader = leader;
    }

    /// The node on this route neither leads the partition nor forwards the stream.
    pub(super) fn moved(&mut self, caller: &Caller, route: &Route, leader: Option<String>) {
        let reason = match &leader {
            Some(leader) if is_same_address(leader, route.address()) => {
                let reason = format!("the node there names {leader}");
                caller.note_failure(leader, reason.clone());
                reason
            }
            Some(leader) => format!("the node there names {leader}"),
            None => "the node there knows no leader".to_owned(),
        };
        // The address of a new member is only checked again once a topology has listed it, so the worker asks for one.
        let is_news = !matches!(route, Route::Indirect { leader: known, .. } if *known == leader);
        self.follow(leader.filter(|leader| is_news || caller.reaches(leader)));
        self.failed(caller, route, &reason);
    }

    /// The address of this route leads nowhere. The next attempt takes another one, if there is one.
    pub(super) fn unreachable(&mut self, caller: &Caller, route: &Route, reason: &str) {
        self.unanswered += 1;
        caller.note_failure(route.address(), reason.to_owned());
        self.failed(caller, route, reason);
    }

    pub(super) fn failed(&mut self, caller: &Caller, route: &Route, reason: &str) {
        let tried = route.address();
        tracing::debug!(tried, reason, "no work stream");
        if !self.failed.is_due("") {
            return;
        }
        match route {
            Route::Indirect {
                leader: Some(leader),
                ..
            } => {
                let failure = caller.failure_at(leader);
                let failure = failure.as_deref().unwrap_or("it does not answer");
                notice::leader_unreachable(leader, failure, &format!("{tried}: {reason}"));
            }
            Route::Indirect { .. } if !caller.is_advertised(tried) => notice::problem(&format!(
                "this worker gets no work through {tried}: {reason}; check `holdfast cluster status`"
            )),
            Route::Indirect { .. } | Route::Direct(_) => notice::not_connected(tried, reason),
        }
    }

    pub(super) fn refused(&mut self, refusal: &v1::Refused) {
        self.pause = Pause::Long(RETRY_AFTER_REFUSAL);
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
    async fn six_attempts_at_a_frozen_node_fit_into_the_rest_of_a_lease_of_the_profile_region() {
        let mut search = Search {
            indirect_term: Duration::from_millis(3_500),
            ..Search::start()
        };
        for _ in 0..6 {
            sleep(search.patience()).await;
            search.unanswered += 1;
        }
        assert!(search.backoff.elapsed() < Duration::from_millis(1_700));
        assert_eq!(
            search.patience(),
            PATIENCE_MIN,
            "a busy node gets more time"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_worker_goes_to_a_named_leader_at_once_but_never_back_and_forth_without_a_pause() {
        let mut search = Search::start();
        let leader = |address: &str| Some(address.to_owned());
        search.follow(leader("n2:7100"));
        let started = Instant::now();
        search.pause().await;
        assert_eq!(started.elapsed(), Duration::ZERO);
        search.follow(leader("n1:7100"));
        search.pause().await;
        assert!(started.elapsed() > Duration::ZERO);
        let paused = Instant::now();
        search.follow(leader("n3:7100"));
        search.pause().await;
        assert_eq!(paused.elapsed(), Duration::ZERO);
        assert_eq!(search.leader, leader("n3:7100"));
    }
}
