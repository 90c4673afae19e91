//! An overview of queues and workers for operators, on which no decision depends.
//!
//! The leader task makes it for each scrape of the metrics, so its cost must not grow with runs, tenants or leases.

use std::collections::BTreeMap;

use super::LeaderCore;
use crate::{effect::Needs, ids::SessionId, time::Timestamp};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Overview {
    pub queues: Vec<QueueOverview>,
    /// The time since the last heartbeat of each worker that has a stream to this node, or polls it.
    pub silent_ms: BTreeMap<SessionId, u64>,
}

/// Work with the same needs that waits for a worker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueOverview {
    pub needs: Needs,
    pub count: usize,
    /// When the oldest of this work began to wait.
    pub oldest: Timestamp,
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
            silent_ms: sessions
                .filter_map(|session| Some((session, self.sessions.silent_ms(session, mono)?)))
                .collect(),
        }
    }
}
