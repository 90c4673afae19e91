//! The checks behind `/readyz`, and the refresh of gauges before `/metrics` is answered.

use std::sync::Arc;

use futures::{FutureExt, future::BoxFuture};

use crate::{
    api::{Api, cluster::members::Members},
    gauges,
    partitions::Partition,
    telemetry::{Check, Probes},
};

/// A replica that lags behind the committed entries by more than this is not ready.
const LAG_MAX: u64 = 10_000;

pub struct Health {
    pub api: Arc<Api>,
    pub labels: gauges::KnownLabels,
}

impl Health {
    fn partition_problem(partition: &Partition) -> Option<String> {
        let status = partition.replica.status();
        let (committed, applied) = (status.committed.unwrap_or(0), status.applied.unwrap_or(0));
        let lag = committed.saturating_sub(applied);
        match partition.failure() {
            Some(failure) => Some(failure),
            None if lag > LAG_MAX => Some(format!("{lag} entries behind")),
            None if partition.replica.has_taken_part() => Members::of(&partition.replica).problem(),
            // It may have been removed while it was down. A restarted node also learns only from a leader what it
            // lacks.
            None => Some("no leader has called this node since it started".to_owned()),
        }
    }
}

impl Probes for Health {
    fn ready(&self) -> Vec<Check> {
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
            check("membership", self.api.membership.problem()),
            check("API keys", self.api.access.keyring.problem()),
        ];
        for partition in partitions {
            let name = format!("partition {}", partition.number);
            checks.push(check(&name, Self::partition_problem(&partition)));
        }
        checks
    }

    fn leads(&self) -> bool {
        self.api
            .partitions
            .all()
            .iter()
            .any(|partition| partition.is_led_here())
    }

    fn refresh(&self) -> BoxFuture<'_, ()> {
        gauges::refresh(&self.api, &self.labels).boxed()
    }
}
