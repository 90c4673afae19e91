//! `DetachedState`: the state of a backup, which belongs to no node, and is changed before a new cluster begins with it.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use super::db::{IDENT, StateDb};
use super::options::loading_options;
use super::pointer::{self, Pointer};
use super::restored::RESTORED;
use super::rows::Writes;
use super::stopped::batch_of;
use super::{GroupState, Overlay, Row};
use crate::error::StorageFault;
use crate::machine::{Fault, Machine};
use crate::platform::rocksdb::{ReadTier, WriteBatch};
use crate::restored::Restored;
use crate::types::{GroupId, LogId, NodeId};

/// The terms of the new cluster begin at 1, and log ids have to grow.
const BEFORE_ALL_TERMS: LogId = LogId {
    term: 0,
    node: NodeId(0),
    index: 0,
};

/// All of its functions are blocking.
pub struct DetachedState(Arc<StateDb>);

impl DetachedState {
    /// Opens the files in the subfolder `state` of `folder`.
    pub fn open(folder: &Path) -> Result<Self, StorageFault> {
        let db = StateDb::open_unverified(folder)?;
        Ok(Self(Arc::new(db)))
    }

    /// Opens the files in order to add many rows. [`DetachedState::merge_tables`] has to follow, because reads are slow
    /// before.
    pub fn open_for_loading(folder: &Path) -> Result<Self, StorageFault> {
        let db = StateDb::open_with(&loading_options()?, folder)?;
        Ok(Self(Arc::new(db)))
    }

    /// The backup from which this state was restored, if it was detached before.
    pub fn restored(&self) -> Result<Option<Restored>, StorageFault> {
        self.0.restored()
    }

    /// Opens a group to apply more entries. Close it before any other call.
    pub fn open_group<M: Machine>(
        &self,
        group: GroupId,
        machine: M,
    ) -> Result<GroupState<M>, StorageFault> {
        GroupState::open(&self.0, group, machine)
    }

    /// Gives access to the rows of a group. Nothing that `visit` writes is stored.
    pub fn with_rows<T>(
        &self,
        group: GroupId,
        visit: impl FnOnce(&mut Overlay<'_>) -> T,
    ) -> Result<T, StorageFault> {
        self.0.with_rows(group, visit)
    }

    /// Changes the rows of a group as the next entry would. `change` gets the index of that entry. Durable on return.
    pub fn change_rows<T>(
        &self,
        group: GroupId,
        change: impl FnOnce(u64, &mut Overlay<'_>) -> Result<T, Fault>,
    ) -> Result<T, StorageFault> {
        let next = LogId {
            index: self.last_index(group)? + 1,
            ..BEFORE_ALL_TERMS
        };
        let change = |rows: &mut Overlay<'_>| change(next.index, rows);
        self.0.rewrite(group, next, Bytes::new(), change)
    }

    /// The last entry that the state of a group contains.
    pub fn last_index(&self, group: GroupId) -> Result<u64, StorageFault> {
        let last = self.0.pointer(group, ReadTier::All)?.last;
        Ok(last.map_or(0, |id| id.index))
    }

    /// Writes rows as entry `index` would. They are durable after [`DetachedState::detach`].
    pub fn add_rows(&self, group: GroupId, index: u64, rows: Vec<Row>) -> Result<(), StorageFault> {
        let before = self.0.pointer(group, ReadTier::All)?;
        let last = LogId {
            index,
            ..BEFORE_ALL_TERMS
        };
        let writes = rows.into_iter().map(|(key, value)| (key, Some(value)));
        let writes: Writes = writes.collect();
        let batch = batch_of(group, before, last, Bytes::new(), &writes);
        self.0.write(batch)
    }

    /// Merges the tables of all rows, as a running node does over time.
    pub fn merge_tables(&self) {
        self.0.rocks.compact_range(None::<&[u8]>, None::<&[u8]>);
    }

    /// Lets any node take over the state, as the beginning of a new cluster. `restored` needs no groups: they are read
    /// from the state. Durable on return.
    pub fn detach(&self, mut restored: Restored) -> Result<Restored, StorageFault> {
        let mut batch = WriteBatch::default();
        for group in (1..=restored.partitions).map(GroupId) {
            let found = self.0.pointer(group, ReadTier::All)?;
            let index = found.last.map_or(0, |id| id.index);
            restored.groups.insert(group, (index, found.digest));
            let last = found.last.map(|LogId { index, .. }| LogId {
                index,
                ..BEFORE_ALL_TERMS
            });
            let pointer = Pointer {
                last,
                membership_at: None,
                membership: Bytes::new(),
                ..found
            };
            batch.put(pointer::key(group), pointer.encode());
        }
        batch.delete(IDENT);
        batch.put(RESTORED, restored.encode());
        self.0.write(batch)?;
        self.0.flush()?;
        Ok(restored)
    }
}
