//! `UnclaimedLeases`: steps that a worker without a stream has got, but has never named in a call.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

use holdfast_scheduler::ids::{Fence, SessionId};

/// Only the leader of a partition has them, and only in memory. After an election, workers name their leases again with
/// the next heartbeat.
#[derive(Default)]
pub struct UnclaimedLeases(Mutex<BTreeMap<SessionId, SessionLeases>>);

#[derive(Default)]
struct SessionLeases {
    /// The leases that the worker has named at least once. It names a lease before it begins the step.
    claimed: BTreeSet<Fence>,
    /// All others, and when they were found.
    unclaimed: BTreeMap<Fence, Instant>,
}

impl UnclaimedLeases {
    /// Notes which of its leases a worker names. Returns those that it has not named for at least this time.
    pub fn overdue(
        &self,
        session: SessionId,
        live: &BTreeSet<Fence>,
        named: &[Fence],
        wait: Duration,
        now: Instant,
    ) -> BTreeSet<Fence> {
        let mut sessions = self.0.lock();
        let SessionLeases { claimed, unclaimed } = sessions.entry(session).or_default();
        claimed.extend(named);
        claimed.retain(|fence| live.contains(fence));
        unclaimed.retain(|fence, _| live.contains(fence) && !claimed.contains(fence));
        for fence in live.difference(claimed) {
            unclaimed.entry(*fence).or_insert(now);
        }
        let overdue = unclaimed
            .iter()
            .filter(|(_, found)| now.duration_since(**found) >= wait);
        overdue.map(|(fence, _)| *fence).collect()
    }

    /// Notes which of its leases a leaving worker names. Returns all that it has named to this leader.
    pub fn claimed(&self, session: SessionId, named: &[Fence]) -> BTreeSet<Fence> {
        let mut sessions = self.0.lock();
        let claimed = &mut sessions.entry(session).or_default().claimed;
        claimed.extend(named);
        claimed.clone()
    }

    /// Drops what is known of a session that has ended.
    pub fn forget(&self, session: SessionId) {
        self.0.lock().remove(&session);
    }

    pub fn clear(&self) {
        self.0.lock().clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_that_a_worker_never_names_is_overdue_after_a_while_and_one_that_it_has_named_is_not()
    {
        let (leases, began) = (UnclaimedLeases::default(), Instant::now());
        let [first, second] = [7, 8].map(Fence::from_wire);
        let live = BTreeSet::from([first, second]);
        let overdue = |named: &[Fence], secs: u64| {
            let (wait, now) = (Duration::from_secs(10), began + Duration::from_secs(secs));
            leases.overdue(SessionId(1), &live, named, wait, now)
        };
        assert!(overdue(&[first], 0).is_empty());
        assert!(overdue(&[], 9).is_empty());
        assert_eq!(overdue(&[], 10), BTreeSet::from([second]));
        assert_eq!(overdue(&[second], 11), BTreeSet::new());
        assert_eq!(overdue(&[], 30), BTreeSet::new());
    }
}
