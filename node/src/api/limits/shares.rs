//! Divides a limit for the whole cluster among the partitions.
//!
//! Partitions send each other no messages, so each admits a fixed share. A share that is not used is lost, and the limit
//! is never exceeded.

use tonic::Status;

use holdfast_proto::v1;
use holdfast_scheduler::{
    ids::LimitName,
    values::limit::{LimitShare, LimitSpec},
};

use crate::{
    api::{Api, status},
    partitions::Partition,
};

impl Api {
    /// The limit that a partition stores. `spec` is the decoded form of `declared`.
    pub(in crate::api) fn share_of(
        &self,
        partition: &Partition,
        name: &LimitName,
        spec: LimitSpec,
        declared: &v1::LimitSpec,
    ) -> Result<LimitSpec, Status> {
        let partitions = u32::try_from(self.partitions.all().len()).unwrap_or(u32::MAX);
        if !declared.whole_cluster || !spec.is_restrictive() {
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
