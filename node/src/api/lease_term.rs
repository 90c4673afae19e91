//! The lease term that this node gives to workers.

use std::{sync::atomic::Ordering, time::Duration};

use holdfast_scheduler::levels;

use super::{Api, has_level};
use crate::{
    machine::SnapshotRows,
    partitions::{FIRST_PARTITION, Partition},
    settings::{LeaseSettings, at_start, timings},
    time::clock::millis,
};

impl Api {
    /// As long as a node of release 0.3.0 may be the next leader, workers get no longer term than that one waits for.
    pub(super) fn lease_term_ms(&self, partition: &Partition) -> u64 {
        let term_ms = partition.lease_term_ms.load(Ordering::Relaxed);
        if !self.settings.has_longer_term_than_0_3_0()
            || has_level(partition, levels::LONGER_WAN_LEASES)
        {
            return term_ms;
        }
        let stored = partition
            .replica
            .look(|rows| at_start::stored(&SnapshotRows(rows)).ok());
        let of_cluster = stored.as_ref().and_then(at_start::lease_term);
        term_ms.min(millis(of_cluster.unwrap_or(timings::TERM_OF_0_3_0)))
    }

    /// Why the leases that workers get now do not fit the elections, and what to do.
    pub(super) fn timing_problem(&self) -> Option<String> {
        let first = self.partitions.get(FIRST_PARTITION)?;
        let term = Duration::from_millis(self.lease_term_ms(&first));
        timings::problem(self.settings.profile, LeaseSettings { term, ..self.lease })
    }
}
