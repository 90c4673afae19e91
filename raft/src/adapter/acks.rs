//! Which requests of this leader the other nodes have acknowledged, for leases and linearizable reads.
//!
//! An acknowledgement counts for its own request only, never for a later one. Otherwise a leader that was suspended would
//! mistake an old response for the response to the request that it sends on waking, and believe that it still has a quorum
//! while another node leads.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::types::NodeId;

/// The moment at which the leader of a term sent a request. The number orders moments that the clock cannot tell apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SentAt {
    term: u64,
    number: u64,
    at: Instant,
}

pub(crate) struct Acks {
    this: NodeId,
    next_number: AtomicU64,
    /// For each node, when the newest request that it has acknowledged was sent.
    newest: Mutex<BTreeMap<NodeId, SentAt>>,
    /// The term in which no quorum has acknowledged this leader yet, and when that was first noticed.
    unacknowledged: Mutex<Option<(u64, Instant)>>,
    arrived: Notify,
}

impl Acks {
    pub(crate) fn new(this: NodeId) -> Self {
        Self {
            this,
            next_number: AtomicU64::new(0),
            newest: Mutex::default(),
            unacknowledged: Mutex::default(),
            arrived: Notify::new(),
        }
    }

    /// The current moment, for a request that the leader of `term` sends. For the functions that end in `_since`, the
    /// term does not matter.
    pub(crate) fn now(&self, term: u64) -> SentAt {
        SentAt {
            term,
            number: self.next_number.fetch_add(1, Ordering::Relaxed),
            at: Instant::now(),
        }
    }

    /// `node` follows the leader of that term, and has answered the request that was sent then.
    pub(crate) fn add(&self, node: NodeId, sent: SentAt) {
        let mut newest = self.newest.lock();
        let known = newest.entry(node).or_insert(sent);
        *known = sent.max(*known);
        drop(newest);
        self.arrived.notify_waiters();
    }

    /// Whether another node has ever followed this one.
    pub(crate) fn has_any(&self) -> bool {
        !self.newest.lock().is_empty()
    }

    /// The time since the newest request that a quorum has acknowledged was sent. `None` if there is none.
    pub(crate) fn quorum_age(&self, term: u64, voters: &[BTreeSet<NodeId>]) -> Option<Duration> {
        let mut age = Duration::ZERO; // a single node is its own quorum
        for set in voters {
            if let Quorum::WithOthers(newest) = self.quorum_of(term, set) {
                age = age.max(newest?.at.elapsed());
            }
        }
        Some(age)
    }

    /// Like `quorum_age`. If no quorum has ever acknowledged the leader of this term, the time begins with the first call.
    pub(crate) fn time_without_quorum(&self, term: u64, voters: &[BTreeSet<NodeId>]) -> Duration {
        let age = self.quorum_age(term, voters);
        let mut unacknowledged = self.unacknowledged.lock();
        if let Some(age) = age {
            *unacknowledged = None;
            return age;
        }
        let noticed = unacknowledged.filter(|(noticed_in, _)| *noticed_in == term);
        let (_, since) = *unacknowledged.insert(noticed.unwrap_or((term, Instant::now())));
        since.elapsed()
    }

    /// The time since the newest request that `node` has acknowledged was sent.
    pub(crate) fn node_age(&self, term: u64, node: NodeId) -> Option<Duration> {
        let newest = self.newest_of(term, node)?;
        Some(newest.at.elapsed())
    }

    /// Whether `node` has acknowledged a request that was sent after `moment`.
    pub(crate) fn has_answered_since(&self, term: u64, node: NodeId, moment: SentAt) -> bool {
        let newest = self.newest_of(term, node);
        newest.is_some_and(|newest| newest.number > moment.number)
    }

    /// Waits until a quorum has acknowledged a request that was sent after `moment`.
    pub(crate) async fn wait_for_quorum_since(
        &self,
        term: u64,
        moment: SentAt,
        voters: impl Fn() -> Vec<BTreeSet<NodeId>>,
    ) {
        loop {
            let mut arrived = std::pin::pin!(self.arrived.notified());
            arrived.as_mut().enable();
            let has_answered = |set| match self.quorum_of(term, set) {
                Quorum::ThisNode => true,
                Quorum::WithOthers(newest) => {
                    newest.is_some_and(|newest| newest.number > moment.number)
                }
            };
            if voters().iter().all(has_answered) {
                return;
            }
            arrived.await;
        }
    }

    fn newest_of(&self, term: u64, node: NodeId) -> Option<SentAt> {
        let newest = self.newest.lock().get(&node).copied();
        newest.filter(|newest| newest.term == term)
    }

    fn quorum_of(&self, term: u64, set: &BTreeSet<NodeId>) -> Quorum {
        let majority = set.len() / 2 + 1;
        let others = majority - usize::from(set.contains(&self.this));
        let Some(last) = others.checked_sub(1) else {
            return Quorum::ThisNode;
        };
        let mut newest: Vec<SentAt> = set
            .iter()
            .filter(|node| **node != self.this)
            .filter_map(|node| self.newest_of(term, *node))
            .collect();
        newest.sort_unstable_by_key(|sent| Reverse(*sent));
        Quorum::WithOthers(newest.get(last).copied())
    }
}

enum Quorum {
    /// This node is a majority by itself.
    ThisNode,
    /// When the newest request that a majority has acknowledged was sent.
    WithOthers(Option<SentAt>),
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    const TERM: u64 = 3;

    fn set(nodes: &[u64]) -> Vec<BTreeSet<NodeId>> {
        vec![nodes.iter().copied().map(NodeId).collect()]
    }

    fn has_quorum_since(acks: &Acks, moment: SentAt, voters: &[BTreeSet<NodeId>]) -> bool {
        let waiting = acks.wait_for_quorum_since(TERM, moment, || voters.to_vec());
        waiting.now_or_never().is_some()
    }

    #[tokio::test(start_paused = true)]
    async fn an_acknowledgement_counts_for_its_own_request_and_not_for_later_ones() {
        let (acks, voters) = (Acks::new(NodeId(1)), set(&[1, 2, 3]));
        assert_eq!(acks.quorum_age(TERM, &voters), None);
        assert!(!acks.has_any());
        let before = acks.now(TERM);
        tokio::time::advance(Duration::from_secs(2)).await; // the leader is suspended
        let read = acks.now(TERM);
        let after = acks.now(TERM);
        acks.add(NodeId(2), before);
        assert!(acks.has_any());
        assert!(!has_quorum_since(&acks, read, &voters));
        assert_eq!(acks.quorum_age(TERM, &voters), Some(Duration::from_secs(2)));
        acks.add(NodeId(3), after);
        assert!(has_quorum_since(&acks, read, &voters));
        assert_eq!(acks.quorum_age(TERM, &voters), Some(Duration::ZERO));
    }

    #[tokio::test]
    async fn a_quorum_needs_a_majority_of_each_set_of_voters_in_the_same_term() {
        let acks = Acks::new(NodeId(1));
        let read = acks.now(TERM);
        assert!(has_quorum_since(&acks, read, &set(&[1])), "a single node");
        let joint = [set(&[1, 2, 3]), set(&[4, 5])].concat();
        acks.add(NodeId(2), acks.now(TERM));
        assert!(has_quorum_since(&acks, read, &joint[..1]));
        assert!(!has_quorum_since(&acks, read, &joint), "none of 4 and 5");
        acks.add(NodeId(4), acks.now(TERM));
        assert!(!has_quorum_since(&acks, read, &joint), "one of 4 and 5");
        acks.add(NodeId(5), acks.now(TERM - 1));
        assert!(!has_quorum_since(&acks, read, &joint), "an earlier term");
        acks.add(NodeId(5), acks.now(TERM));
        assert!(has_quorum_since(&acks, read, &joint));
    }

    #[tokio::test]
    async fn a_waiting_read_continues_when_the_quorum_is_complete() {
        let acks = Acks::new(NodeId(1));
        let read = acks.now(TERM);
        let waiting = acks.wait_for_quorum_since(TERM, read, || set(&[1, 2, 3]));
        let answering = async {
            tokio::task::yield_now().await;
            acks.add(NodeId(3), acks.now(TERM));
        };
        tokio::join!(waiting, answering);
    }
}
