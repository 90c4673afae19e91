//! The checks behind `/readyz`, and the refresh of gauges before `/metrics` is answered.

use std::{sync::Arc, time::Duration};

use tokio::{runtime::Handle, sync::Mutex, time::timeout};

use holdfast_proto::v1::Stage;
use holdfast_raft::Slowness;

use super::slow_nodes;
use crate::{
    api::{Api, cluster::members::Members, probe, upgrade_gate},
    metrics::gauges,
    partitions::Partition,
};

/// A replica that lags behind the committed entries by more than this is not ready.
const LAG_MAX: u64 = 10_000;
/// After this time, `/metrics` answers with the last values of the gauges that need rows.
const REFRESH_WITHIN: Duration = Duration::from_secs(5);
const UNREACHABLE_COUNTS_FOR: Duration = Duration::from_mins(1);

/// The result of one check of `/readyz`.
#[derive(Debug, Clone)]
pub struct Check {
    pub name: String,
    pub problem: Option<String>,
}

pub struct Health {
    api: Arc<Api>,
    /// The lock is held during a refresh, so that those which hang do not pile up.
    refreshing: Arc<Mutex<()>>,
    /// The runtime of the API, on which rows are read.
    readers: Handle,
}

impl Health {
    pub fn new(api: Arc<Api>) -> Self {
        Self {
            api,
            refreshing: Arc::default(),
            readers: Handle::current(),
        }
    }

    fn progress_problem(&self) -> Option<String> {
        let this = self.api.groups.this().id;
        let slowness = self.api.groups.slowness(this)?;
        ends_readiness(slowness, probe::has_been_reached())
            .then(|| slow_nodes::describe(this, slowness))
    }

    fn partition_problem(&self, partition: &Partition) -> Option<String> {
        if let Some(failure) = partition.failure() {
            return Some(failure);
        }
        let problem = Self::replication_problem(partition)
            .or_else(|| (!partition.is_served()).then(upgrade_gate::why_not_served))?;
        // A member that this node refuses is the likely cause.
        Some(self.api.groups.older_member().unwrap_or(problem))
    }

    fn replication_problem(partition: &Partition) -> Option<String> {
        let status = partition.replica.status();
        let (committed, applied) = (status.committed.unwrap_or(0), status.applied.unwrap_or(0));
        let lag = committed.saturating_sub(applied);
        if lag > LAG_MAX {
            Some(format!("{lag} entries behind"))
        } else if partition.replica.has_taken_part() {
            Members::of(&partition.replica).problem()
        } else {
            // It may have been removed while it was down. A restarted node also learns only from a leader what it
            // lacks.
            Some("no leader has called this node since it started".to_owned())
        }
    }

    pub fn ready(&self) -> Vec<Check> {
        let check = |name: &str, problem| Check {
            name: name.to_owned(),
            problem,
        };
        let partitions = self.api.partitions.all();
        let no_cluster = partitions
            .is_empty()
            .then(|| "this node belongs to no cluster yet".to_owned());
        let full_disk = self
            .api
            .disk
            .is_below_hard()
            .then(|| "the free disk space is below the hard mark".to_owned());
        let mut checks = vec![
            check("cluster", no_cluster),
            check("disk", full_disk),
            check("progress", self.progress_problem()),
            check("membership", self.api.membership.problem()),
            check("API keys", self.api.access.keyring.problem()),
        ];
        for partition in partitions {
            let name = format!("partition {}", partition.number);
            checks.push(check(&name, self.partition_problem(&partition)));
        }
        checks
    }

    /// Whether the node leads a partition.
    pub fn leads(&self) -> bool {
        self.api
            .partitions
            .all()
            .iter()
            .any(|partition| partition.is_led_here())
    }

    /// Updates the gauges that are read only when `/metrics` is requested.
    pub async fn refresh(&self) {
        slow_nodes::update_gauges(&self.api);
        let refreshing = async {
            let (api, turn) = (
                Arc::clone(&self.api),
                Arc::clone(&self.refreshing).lock_owned().await,
            );
            self.readers
                .spawn(async move {
                    gauges::refresh(&api).await;
                    drop(turn);
                })
                .await
        };
        drop(timeout(REFRESH_WITHIN, refreshing).await);
    }
}

/// The API address may lead through a proxy that passes calls only to ready nodes, as a Service of Kubernetes does. A node
/// must not stay unready because it is unready.
fn ends_readiness(slowness: Slowness, has_been_reached: bool) -> bool {
    if slowness.stage == Stage::Api {
        return slowness.is_unfit
            && has_been_reached
            && slowness.unfinished < UNREACHABLE_COUNTS_FOR;
    }
    slowness.is_unfit || slowness.is_stalled()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_can_be_reached_only_while_it_is_ready_becomes_ready() {
        let unreachable_for = |seconds| Slowness {
            stage: Stage::Api,
            delay: Duration::from_secs(seconds),
            unfinished: Duration::from_secs(seconds),
            is_unfit: true,
        };
        assert!(ends_readiness(unreachable_for(2), true));
        assert!(!ends_readiness(unreachable_for(2), false), "after a start");
        assert!(!ends_readiness(unreachable_for(60), true));
    }
}
