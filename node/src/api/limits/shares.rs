//! Divides a limit for the whole cluster among the partitions.
//!
//! Partitions send each other no messages, so each admits a fixed share. A share that is not used is lost, and the limit
//! is never exceeded.

use tonic::Status;

use holdfast_proto::v1;
use holdfast_scheduler::{
    ids::LimitName,
    levels,
    values::limit::{LimitShare, LimitSpec},
};

use crate::{
    api::{Api, has_level, status},
    partitions::Partition,
};

impl Api {
    /// Refuses a limit for the whole cluster while some nodes would apply it to each partition.
    pub(in crate::api) async fn verify_shares(&self, partition: &Partition) -> Result<(), Status> {
        if self.partitions.all().len() == 1 {
            return Ok(());
        }
        let what = "limits for the whole cluster need";
        self.verify_level(partition, levels::CLUSTER_LIMITS, what)
            .await
    }

    /// The limit that a partition stores. `spec` is the decoded form of `declared`.
    pub(in crate::api) fn share_of(
        &self,
        partition: &Partition,
        name: &LimitName,
        spec: LimitSpec,
        declared: &v1::LimitSpec,
    ) -> Result<LimitSpec, Status> {
        let partitions = u32::try_from(self.partitions.all().len()).unwrap_or(u32::MAX);
        // Below that level, `verify_shares` accepts only a single partition, whose share is the whole limit.
        let can_store_share = partitions > 1 || has_level(partition, levels::CLUSTER_LIMITS);
        if !declared.whole_cluster || !spec.is_restrictive() || !can_store_share {
            return Ok(spec);
        }
        let has_burst = declared.burst > 0 && spec.rate.is_some();
        let burst = if has_burst { spec.burst } else { partitions };
        for (field, number) in [("burst", Some(burst)), ("concurrency", spec.concurrency)] {
            if let Some(number) = number.filter(|number| *number < partitions) {
                let problem = format!(
                    "limit {name} is divided among {partitions} partitions, and with {number} some of them would never admit a step; set at least {partitions}"
                );
                return Err(status::invalid(field, problem));
            }
        }
        let share = LimitShare {
            partition: partition.number,
            partitions,
        };
        Ok(LimitSpec {
            burst,
            share: Some(share),
            ..spec
        })
    }
}
