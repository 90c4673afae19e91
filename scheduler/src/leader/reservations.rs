//! `Reservations`: the work for which the leader has proposed a lease, until the proposal has its outcome.

use std::collections::BTreeMap;

use crate::{entry::Work, ids::SessionId};

#[derive(Debug, Default)]
pub(super) struct Reservations {
    sessions: BTreeMap<Work, SessionId>,
    /// How often each session is in `sessions`.
    counts: BTreeMap<SessionId, u32>,
}

impl Reservations {
    pub(super) fn add(&mut self, work: Work, session: SessionId) {
        let earlier = self.sessions.insert(work, session);
        debug_assert!(
            earlier.is_none(),
            "two leases are proposed for the same work"
        );
        *self.counts.entry(session).or_default() += 1;
    }

    pub(super) fn remove(&mut self, work: &Work) -> Option<SessionId> {
        let session = self.sessions.remove(work)?;
        if let Some(count) = self.counts.remove(&session).filter(|count| *count > 1) {
            self.counts.insert(session, count - 1);
        }
        Some(session)
    }

    pub(super) fn contains(&self, work: &Work) -> bool {
        self.sessions.contains_key(work)
    }

    pub(super) fn count(&self, session: SessionId) -> u32 {
        self.counts.get(&session).copied().unwrap_or(0)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Work, &SessionId)> {
        self.sessions.iter()
    }
}
