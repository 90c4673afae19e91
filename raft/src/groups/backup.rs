//! What backups need from the groups of a node: checkpoints of the state, and log entries.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::error::StorageFault;
use crate::log::LogBackend;
use crate::machine::Machine;
use crate::platform;
use crate::state::Checkpoint;
use crate::types::{GroupId, StoredEntry};

use super::Groups;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AppliedEntries {
    /// The next entries in order, without a gap. Empty if all entries were read before.
    Read(Vec<StoredEntry>),
    /// The log begins with this later entry.
    Purged { first: u64 },
}

impl<M: Machine> Groups<M> {
    /// Makes a checkpoint of all groups of this node. It has everything that was applied before the call.
    pub async fn checkpoint(&self) -> Result<Checkpoint, StorageFault> {
        let replicas = self.replicas.borrow().clone();
        for replica in &replicas {
            // A replica with wrong rows must not become the origin of a new cluster.
            if let Some(fault) = replica.state.fault() {
                return Err(fault.clone());
            }
            replica.state.write_out().await?;
        }
        let db = Arc::clone(&self.db);
        platform::blocking(move || db.checkpoint())
            .await
            .map_err(|cause| StorageFault::io("making a checkpoint", cause))?
    }

    /// Reads entries of a group that are applied on this node, from the index `from` on: about `bytes_max` bytes at
    /// most.
    pub async fn applied_entries(
        &self,
        group: GroupId,
        from: u64,
        bytes_max: usize,
    ) -> Result<AppliedEntries, StorageFault> {
        let replicas = self.replicas.borrow().clone();
        let replica = replicas.iter().find(|replica| replica.group() == group);
        let applied = replica.map_or(0, |replica| *replica.applied().borrow());
        if from > applied {
            return Ok(AppliedEntries::Read(Vec::new()));
        }
        let first = self.log.state(group).first;
        if from < first {
            return Ok(AppliedEntries::Purged { first });
        }
        let log = Arc::clone(&self.log);
        let read = move || log.read(group, from..applied + 1, bytes_max);
        let entries = platform::blocking(read)
            .await
            .map_err(|cause| StorageFault::io("reading the log", cause))?
            .map_err(|cause| StorageFault::io("reading the log", cause))?;
        // It may have been purged since the check.
        match entries.first() {
            Some(entry) if entry.id.index != from => Ok(AppliedEntries::Purged {
                first: entry.id.index,
            }),
            Some(_) | None => Ok(AppliedEntries::Read(entries)),
        }
    }

    /// Exempts the entries after these from the bounds of size and age, because this node may have to archive them. A
    /// group that is missing keeps all its entries. `None` ends that.
    pub fn reserve_log_after(&self, last: Option<BTreeMap<GroupId, u64>>) {
        *self.bounds.reserved.lock() = last;
    }

    /// Keeps the entries of a group after `archived` until this is called again. `None` ends that.
    pub fn keep_log_after(&self, group: GroupId, archived: Option<u64>) {
        let mut kept = self.archived.lock();
        match archived {
            Some(last) => kept.insert(group, last),
            None => kept.remove(&group),
        };
    }
}
