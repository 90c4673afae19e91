//! Refuses names such as `Müller GmbH` while some members may run a release that does not accept them.

use tonic::Status;

use holdfast_codec::wire::wide_names;
use holdfast_scheduler::{entry::ClientCommand, levels};

use super::Api;
use crate::partitions::Partition;

impl Api {
    /// Leaves out the wide names that a command can do without, and refuses it if it has others.
    pub(super) async fn verify_names(
        &self,
        partition: &Partition,
        command: &mut ClientCommand,
    ) -> Result<(), Status> {
        if wide_names::first(command).is_none()
            || self.level(partition).await? >= levels::WIDE_NAMES
        {
            return Ok(());
        }
        wide_names::leave_out(command);
        let Some(name) = wide_names::first(command) else {
            return Ok(());
        };
        let what = format!("a name such as {name:?} needs");
        self.verify_level(partition, levels::WIDE_NAMES, &what)
            .await
    }
}
