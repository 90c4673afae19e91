//! Refuses serial keys and priorities to which the cluster cannot keep.

use holdfast_scheduler::{entry::RunOrder, levels};
use tonic::Status;

use crate::{
    api::{Api, status},
    partitions::Partition,
};

impl Api {
    /// The runs of a serial key must have a partition in common, because only there they can wait for each other. The
    /// id of a run decides its partition, so with several of them no serial key is accepted.
    pub(in crate::api) async fn verify_order(
        &self,
        partition: &Partition,
        order: &RunOrder,
    ) -> Result<(), Status> {
        if *order == RunOrder::default() {
            return Ok(());
        }
        let partitions = self.partitions.all().len();
        if let Some(key) = order.serial_key.as_ref().filter(|_| partitions > 1) {
            let why = format!(
                "the runs of {key} would be spread over the {partitions} partitions of this cluster, where they cannot wait for each other; leave the key out, or use a cluster with one partition"
            );
            return Err(status::invalid("serial_key", why));
        }
        let what = "serial keys and priorities need";
        self.verify_level(partition, levels::SECOND, what).await
    }
}
