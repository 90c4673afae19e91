//! Passes received snapshots to openraft: one at a time, and with a reply only once their entries are durable.
//!
//! Both rules avoid faults of openraft, which `docs/internals/decisions/0075-faults-of-openraft.md` describes.

use std::{io, sync::Arc};

use openraft::raft::SnapshotResponse;

use super::Consensus;
use crate::{
    adapter::types::{CoreSnapshot, CoreVote, Types},
    log,
};

impl Consensus {
    /// Fails if the group has ended.
    pub(crate) async fn install_snapshot(
        &self,
        vote: CoreVote,
        snapshot: CoreSnapshot,
    ) -> io::Result<SnapshotResponse<Types>> {
        // While openraft installs a snapshot, its other work queues up. If a second snapshot joins that queue, openraft
        // tries to apply entries that it has already forgotten, and panics.
        let turn = Arc::clone(&self.installing).lock_owned().await;
        let raft = self.raft.clone();
        // The install continues if the sender gives up, so a task of its own keeps the turn.
        let installing = tokio::spawn(async move {
            let reply = raft.install_full_snapshot(vote, snapshot).await;
            drop(turn);
            reply
        });
        let reply = installing.await?.map_err(io::Error::other)?;
        // If this node knows that the entries of the snapshot are committed, openraft installs nothing and replies at
        // once, although they may not be synced yet.
        log::wait_for_sync(self.log.as_ref(), self.group).await?;
        Ok(reply)
    }
}
