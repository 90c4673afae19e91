//! Refuses serial keys, priorities and tenants to which the cluster cannot keep.

use holdfast_scheduler::{
    entry::{RunOrder, Start},
    ids::RunId,
    levels,
};
use tonic::Status;

use crate::{
    api::{Api, status},
    partitions::Partition,
};

impl Api {
    /// The runs of a serial key must have a partition in common, because only there they can wait for each other. So
    /// with several partitions, the key has to be the part of the ID that decides the partition.
    pub(in crate::api) async fn verify_order(
        &self,
        partition: &Partition,
        start: &Start,
    ) -> Result<(), Status> {
        if start.run.root() != start.run.as_str() {
            let what = "IDs with a ~ need";
            self.verify_level(partition, levels::IDS_LIKE_CHILDREN, what)
                .await?;
        }
        if start.order == RunOrder::default() {
            return Ok(());
        }
        if let Some(key) = &start.order.serial_key
            && self.partitions.all().len() > 1
        {
            let (id, key_as_id) = (&start.run, RunId::from_stored(key.as_str()));
            let root = key_as_id.root();
            if id.root() != root {
                let why = format!(
                    "runs can wait for each other only within a partition, so in this cluster their IDs have to begin with the key and a ~, as in {root}~{id}; a schedule has to have the name {root}"
                );
                return Err(status::invalid("serial_key", why));
            }
        }
        if start.order.overlap.is_some() {
            let what = "rules for starts that overlap need";
            self.verify_level(partition, levels::START_OVERLAPS, what)
                .await?;
        }
        if start.order.tenant.is_some() {
            self.verify_level(partition, levels::TENANTS, "tenants need")
                .await?;
        }
        let what = "serial keys and priorities need";
        self.verify_level(partition, levels::SERIAL_KEYS_AND_PRIORITIES, what)
            .await
    }
}
