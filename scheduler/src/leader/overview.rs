//! An overview of queues and workers for operators, on which no decision depends.

use std::collections::BTreeMap;

use super::{LeaderCore, worker_load::WorkerLoad};
use crate::{
    effect::Needs,
    entry::Work,
    ids::{Fence, SessionId},
    time::Timestamp,
};

/// The overview names this many leases of each session, and counts the others.
const LEASES_NAMED_MAX: usize = 100;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Overview {
    pub queues: Vec<QueueOverview>,
    pub sessions: BTreeMap<SessionId, SessionOverview>,
}

/// Work with the same needs that waits for a worker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueOverview {
    pub needs: Needs,
    pub count: usize,
    /// When the oldest of this work began to wait.
    pub oldest: Timestamp,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SessionOverview {
    /// The time since its last heartbeat. `None` if its worker neither has a stream to this node nor polls it.
    pub silent_ms: Option<u64>,
    /// The number of its leases.
    pub count: usize,
    /// The number of its leases on runs.
    pub drives: usize,
    /// The places of its capacity that this partition uses. `None` without a capacity.
    pub used_places: Option<u32>,
    /// Some of its leases.
    pub leases: Vec<(Work, Fence)>,
}

impl LeaderCore {
    pub fn overview(&self, mono: u64) -> Overview {
        let queues = self.view.transient.waiting.totals();
        let queues = queues.map(|(needs, count, oldest)| QueueOverview {
            needs: needs.clone(),
            count,
            oldest,
        });
        let sessions = self.view.session_ids().chain(self.view.departed_sessions());
        Overview {
            queues: queues.collect(),
            sessions: sessions
                .map(|session| (session, self.session_overview(session, mono)))
                .collect(),
        }
    }

    fn session_overview(&self, session: SessionId, mono: u64) -> SessionOverview {
        let leases = self.view.leases_of(session);
        let drives = leases
            .iter()
            .filter(|(work, _)| matches!(work, Work::Run(_)));
        SessionOverview {
            silent_ms: self.sessions.silent_ms(session, mono),
            count: leases.len(),
            drives: drives.count(),
            used_places: self
                .view
                .transient
                .loads
                .get(&session)
                .map(WorkerLoad::used),
            leases: leases.into_iter().take(LEASES_NAMED_MAX).collect(),
        }
    }
}
