//! Judges nodes by their progress: how long their work takes, compared with the same work on the others.
//!
//! Each node measures the delay of each stage (`meter`), and sends it to all others. From these reports, each node
//! computes which ones are slow, and which are unfit (`verdict`). This decides who leads and who is ready.
//!
//! # Why it is safe
//!
//! 1. No commit, vote or lease relies on a verdict, so nodes that disagree for a moment cost at most an election.
//! 2. A node is unfit only if a working majority without it is much quicker. So a load that slows all nodes alike removes none,
//!    and there is always a node that can take over.

pub(crate) mod meter;
pub(crate) mod moves;
pub(crate) mod probes;
pub(crate) mod verdict;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use holdfast_proto::{peer::Delay, v1::Stage};

use self::verdict::Slowness;
use crate::adapter::settings::{Profile, Timings};
use crate::types::NodeId;

/// No wait is doubled more often.
const DOUBLINGS_MAX: u32 = 5;
/// Earlier setbacks of a node no longer count after this time without one.
const SETBACKS_COUNT_FOR: Duration = Duration::from_hours(1);
/// Setbacks that follow each other within this time have the same cause, such as the loss of several partitions.
const SAME_SETBACK_WITHIN: Duration = Duration::from_secs(2);

/// When work counts as slow.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    pub(crate) timings: Timings,
    /// A stage is slow once its slow operations have taken this long together.
    pub(crate) patience: Duration,
}

impl Limits {
    /// A worker needs the rest of its lease term to find the next leader, and to stop its steps if it does not.
    pub(crate) fn new(profile: Profile, lease_term: Duration) -> Self {
        let timings = profile.timings();
        let patience = (lease_term * 3 / 10).clamp(timings.quorum_probe, timings.quorum_probe * 4);
        Self { timings, patience }
    }

    /// An operation is slow if it takes this long.
    pub(crate) fn of(self, stage: Stage) -> Duration {
        match stage {
            Stage::Unspecified | Stage::Log | Stage::State | Stage::Network => {
                self.timings.election_min
            }
            // A leader has much more to do in these than the nodes that it is compared with.
            Stage::Scheduling | Stage::Api => self.timings.election_max * 2,
        }
    }
}

/// What this node knows about the progress of all nodes.
#[derive(Default)]
pub(crate) struct Fitness {
    /// What this node has measured. Receivers are only woken for news that cannot wait for the next pulse.
    pub(crate) measured: watch::Sender<Vec<Delay>>,
    /// The slow nodes. While there are any, receivers are woken at each check.
    pub(crate) slow: watch::Sender<BTreeMap<NodeId, Slowness>>,
    /// Whether this node gets more work than it can do, and commits all the same.
    pub(crate) is_overloaded: AtomicBool,
    records: Mutex<BTreeMap<NodeId, Record>>,
}

impl Fitness {
    pub(crate) fn slowness(&self, node: NodeId) -> Option<Slowness> {
        self.slow.borrow().get(&node).copied()
    }

    pub(crate) fn unfit(&self, node: NodeId) -> Option<Slowness> {
        self.slowness(node).filter(|slowness| slowness.is_unfit)
    }

    /// The node is not connected at the moment.
    pub(crate) fn note_absence(&self, node: NodeId) {
        self.with_record(node, |record| record.good_since = Instant::now());
    }

    /// The node is unfit at the moment, or has failed to lead.
    pub(crate) fn note_setback(&self, node: NodeId) {
        self.with_record(node, |record| {
            record.setbacks = match record.last_setback.map(|last| last.elapsed()) {
                Some(ago) if ago < SAME_SETBACK_WITHIN => record.setbacks,
                Some(ago) if ago < SETBACKS_COUNT_FOR => record.setbacks + 1,
                Some(_) | None => 1,
            };
            record.good_since = Instant::now();
            record.last_setback = Some(record.good_since);
        });
    }

    pub(crate) fn record(&self, node: NodeId) -> Record {
        self.with_record(node, |record| *record)
    }

    fn with_record<T>(&self, node: NodeId, change: impl FnOnce(&mut Record) -> T) -> T {
        let mut records = self.records.lock();
        change(records.entry(node).or_insert_with(|| Record {
            good_since: Instant::now(),
            last_setback: None,
            setbacks: 0,
        }))
    }
}

/// How a node has done lately. One that has lost the leadership is idle, and may only seem to be fit.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Record {
    good_since: Instant,
    last_setback: Option<Instant>,
    setbacks: u32,
}

impl Record {
    /// Whether the node has been up and fit for this time, which each further setback doubles.
    pub(crate) fn is_steady(self, wait: Duration) -> bool {
        self.good_since.elapsed() >= doubled(wait, self.setbacks.saturating_sub(1))
    }

    pub(crate) fn had_setback_within(self, wait: Duration) -> bool {
        self.setbacks > 0 && !self.is_steady(wait)
    }
}

fn doubled(wait: Duration, times: u32) -> Duration {
    wait.saturating_mul(1 << times.min(DOUBLINGS_MAX))
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const WAIT: Duration = Duration::from_secs(30);
    const NODE: NodeId = NodeId(1);

    #[tokio::test(start_paused = true)]
    async fn a_node_that_restarts_waits_again_and_does_not_delay_its_neighbour() {
        let (fitness, neighbour) = (Fitness::default(), NodeId(2));
        fitness.note_absence(neighbour);
        advance(WAIT / 2).await;
        fitness.note_absence(NODE);
        advance(WAIT / 2).await;
        assert!(fitness.record(neighbour).is_steady(WAIT));
        assert!(!fitness.record(NODE).is_steady(WAIT));
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_waits_twice_as_long_after_each_setback_until_it_has_had_a_good_hour() {
        let fitness = Fitness::default();
        for factor in [1, 2, 4, 8, 16, 32, 32] {
            fitness.note_setback(NODE);
            fitness.note_setback(NODE); // in another partition
            advance(WAIT * factor / 2).await;
            assert!(!fitness.record(NODE).is_steady(WAIT));
            advance(WAIT * factor / 2).await;
            assert!(fitness.record(NODE).is_steady(WAIT));
        }
        advance(SETBACKS_COUNT_FOR).await;
        fitness.note_setback(NODE);
        advance(WAIT).await;
        assert!(fitness.record(NODE).is_steady(WAIT));
    }
}
