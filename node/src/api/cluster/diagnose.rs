//! Collects log lines, settings and metrics of a node for `holdfast debug bundle`, without payloads and secrets.

use std::{collections::VecDeque, time::Duration};

use parking_lot::Mutex;
use tonic::Status;

use holdfast_proto::{
    codes,
    v1::{self, cluster_server},
};
use holdfast_raft::Clock;

use super::ClusterApi;
use crate::{
    api::{Call, forward::Method, status},
    diagnostics::{recent_log, redact},
    metrics::{gauges, recorder},
    settings::Settings,
    time::clock::SystemClock,
};

/// A node that does not answer within this time cannot help to find the problem.
const ANSWER_MAX: Duration = Duration::from_secs(5);
/// More changes than that are in the log.
const LEADER_CHANGES_MAX: usize = 200;
const RECENT_MS: u64 = 600_000;

/// What a node remembers about itself for troubleshooting.
pub struct Diagnostics {
    /// The settings in effect, without secrets.
    settings: String,
    clock: SystemClock,
    leader_changes: Mutex<VecDeque<v1::LeaderChange>>,
}

impl Diagnostics {
    pub fn new(settings: &Settings) -> Self {
        Self {
            settings: settings.redacted_dump(),
            clock: SystemClock::of_node(settings.clock),
            leader_changes: Mutex::default(),
        }
    }

    pub fn record_leader(&self, partition: u32, term: u64, leader: u64) {
        let mut changes = self.leader_changes.lock();
        if changes.len() >= LEADER_CHANGES_MAX {
            changes.pop_front();
        }
        changes.push_back(v1::LeaderChange {
            at_unix_ms: self.clock.wall_ms(),
            partition,
            term,
            leader,
        });
    }

    /// The first leader that this process has seen is no change.
    pub(super) fn recent_leader_changes(&self, partition: u32) -> u32 {
        let changes = self.leader_ages_ms(partition).into_iter().skip(1);
        changes.map(|age_ms| u32::from(age_ms < RECENT_MS)).sum()
    }

    pub(super) fn leader_age_ms(&self, partition: u32) -> u64 {
        self.leader_ages_ms(partition).pop().unwrap_or_default()
    }

    fn leader_ages_ms(&self, partition: u32) -> Vec<u64> {
        let (changes, now_ms) = (self.leader_changes.lock(), self.clock.wall_ms());
        let changes = changes
            .iter()
            .filter(|change| change.partition == partition);
        changes
            .map(|change| now_ms.saturating_sub(change.at_unix_ms))
            .collect()
    }
}

impl ClusterApi {
    /// Diagnoses a member, or this node for 0. A member that does not answer is part of the diagnosis, and no error.
    pub(super) async fn diagnose_node(&self, node: u64) -> Result<v1::DiagnoseReply, Status> {
        if node == 0 || node == self.0.groups.this().id.0 {
            return Ok(self.own_diagnosis().await);
        }
        let mut nodes = self.nodes();
        nodes.retain(|member| member.node == node);
        if nodes.is_empty() {
            let message =
                format!("node {node} is not a member; `holdfast cluster status` lists the nodes");
            return Err(status::with_code(codes::NOT_FOUND, message));
        }
        let method = Method::new(cluster_server::SERVICE_NAME, "diagnose");
        let call = Call::own(method, v1::DiagnoseRequest::default());
        let mut replies = self.call_nodes(nodes.iter(), &call, ANSWER_MAX).await;
        let reply = replies.remove(&node).flatten();
        Ok(reply.unwrap_or_else(|| v1::DiagnoseReply {
            node,
            problem: format!(
                "it did not answer within {} s, or is still catching up with the cluster",
                ANSWER_MAX.as_secs()
            ),
            ..v1::DiagnoseReply::default()
        }))
    }

    async fn own_diagnosis(&self) -> v1::DiagnoseReply {
        gauges::refresh(&self.0).await;
        let diagnostics = &self.0.diagnostics;
        v1::DiagnoseReply {
            node: self.0.groups.this().id.0,
            problem: String::new(),
            // A node that belongs to no cluster yet has no status.
            status: self.own_status().await.ok(),
            settings: diagnostics.settings.clone(),
            metrics: redact::text(&recorder::render()),
            log: redact::text(&recent_log::text()),
            leader_changes: diagnostics.leader_changes.lock().iter().copied().collect(),
        }
    }
}
