//! Refuses serial keys to which the cluster cannot keep.

use holdfast_scheduler::{entry::Start, ids::RunId};
use tonic::Status;

use crate::api::{Api, status};

impl Api {
    /// The runs of a serial key must have a partition in common, because only there they can wait for each other. So
    /// with several partitions, the key has to be the part of the ID that decides the partition.
    pub(in crate::api) fn verify_order(&self, start: &Start) -> Result<(), Status> {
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
        Ok(())
    }
}
