//! An overview of queues and workers for operators, on which no decision depends.
//!
//! The leader task makes it for each scrape of the metrics, so its cost must not grow with runs, tenants or leases.

use std::collections::{BTreeMap, BTreeSet};

use super::LeaderCore;
use crate::{
    effect::Needs,
    ids::{Name, SessionId},
    time::Timestamp,
};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Overview {
    pub queues: Vec<QueueOverview>,
    /// The time since the last heartbeat of each worker that has a stream to this node, or polls it.
    pub silent_ms: BTreeMap<SessionId, u64>,
    /// Workers without any trouble are left out.
    pub trouble: BTreeMap<SessionId, WorkerTrouble>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WorkerTrouble {
    /// The attempts that have failed with a retryable error, a panic or a timeout, as far as this node has seen them.
    pub failed_attempts: u64,
    /// Whether it keeps failing, while another worker for the same work does not.
    pub is_failing: bool,
    /// The steps at which it keeps failing, while another worker does not.
    pub failing_steps: Vec<Name>,
    pub is_stalled: bool,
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
    pub fn worker_trouble(&self) -> BTreeMap<SessionId, WorkerTrouble> {
        let records = self.view.transient.health.records();
        let current = records.filter(|(session, _)| self.view.has_session(*session));
        let described = current.map(|(session, record)| {
            let trouble = WorkerTrouble {
                failed_attempts: record.failed_attempts,
                is_failing: record.keeps_failing()
                    && self.view.has_sound_peer(session, &self.sessions),
                failing_steps: record
                    .failing_steps()
                    .filter(|step| self.view.has_sound_peer_for(session, step, &self.sessions))
                    .cloned()
                    .collect(),
                is_stalled: record.is_stalled,
            };
            (session, trouble)
        });
        described.collect()
    }

    /// The workflows of which this many runs wait for a worker, or more.
    pub fn workflows_with_backlog(&self, runs_min: usize) -> BTreeSet<Name> {
        let totals = self.view.transient.waiting.totals();
        let behind = totals.filter_map(|(needs, count, _)| match needs {
            Needs::Workflow(workflow, ..) => (count >= runs_min).then(|| workflow.clone()),
            Needs::Step { .. } | Needs::Session(_) => None,
        });
        behind.collect()
    }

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
            trouble: self.worker_trouble(),
            silent_ms: sessions
                .filter_map(|session| Some((session, self.sessions.silent_ms(session, mono)?)))
                .collect(),
        }
    }
}
