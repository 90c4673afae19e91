//! Asks which release all nodes support, for options that an older node would ignore.

use holdfast::{Client, wire};

use crate::output::{Exit, Failure};

const RELEASE_0_4_0: u32 = 7;

/// The feature level that all nodes support.
pub(crate) async fn level_of(client: &Client) -> Result<u32, Failure> {
    let request = wire::ClusterStatusRequest::default();
    let groups = client.cluster_status(request).await?.groups;
    Ok(groups.iter().map(|group| group.level).min().unwrap_or(0))
}

pub(crate) async fn require_0_4_0(client: &Client, option: &str) -> Result<(), Failure> {
    if level_of(client).await? >= RELEASE_0_4_0 {
        return Ok(());
    }
    let message = format!("{option} needs release 0.4.0 on all nodes; upgrade them first");
    Err(Failure::new(Exit::Conflict, message))
}
