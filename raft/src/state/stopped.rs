//! Reads and changes the rows of a group that does not run, without a thread and without log entries.

use std::cell::RefCell;

use bytes::Bytes;

use super::db::{StateDb, index_prefix, stored_key};
use super::group::digest;
use super::pointer::{self, Pointer};
use super::rows::{Overlay, Recent, Stored, Writes};
use crate::error::StorageFault;
use crate::machine::Fault;
use crate::platform::rocksdb::{ReadTier, WriteBatch};
use crate::types::{GroupId, LogId};

impl StateDb {
    /// Gives access to the rows of a group. Nothing that `visit` writes is stored.
    pub(crate) fn with_rows<T>(
        &self,
        group: GroupId,
        visit: impl FnOnce(&mut Overlay<'_>) -> T,
    ) -> Result<T, StorageFault> {
        let pointer = self.pointer(group, ReadTier::All)?;
        let (visited, _) = self.visit(group, &pointer, visit);
        Ok(visited)
    }

    fn visit<T>(
        &self,
        group: GroupId,
        pointer: &Pointer,
        visit: impl FnOnce(&mut Overlay<'_>) -> T,
    ) -> (T, Writes) {
        let (recent, gaps) = (Recent::default(), RefCell::default());
        let stored = Stored::new(&self.rocks, group, pointer.generation);
        let mut overlay = Overlay {
            stored,
            recent: &recent,
            gaps: &gaps,
            writes: Writes::default(),
        };
        let visited = visit(&mut overlay);
        (visited, overlay.writes)
    }

    /// Changes the rows of a group as if entry `last` had done so, which also contains this membership. The group
    /// has either the old rows or the new ones, which are durable on return.
    pub(crate) fn rewrite<T>(
        &self,
        group: GroupId,
        last: LogId,
        membership: Bytes,
        change: impl FnOnce(&mut Overlay<'_>) -> Result<T, Fault>,
    ) -> Result<T, StorageFault> {
        let before = self.pointer(group, ReadTier::All)?;
        let (changed, writes) = self.visit(group, &before, change);
        let changed = changed.map_err(|fault| StorageFault::Apply {
            group,
            index: last.index,
            cause: fault.0,
        })?;
        let generation = before.generation;
        let mut batch = batch_of(group, before, last, membership, &writes);
        // The index rows do not fit the changed rows. The next start makes them from all rows.
        batch.delete_range(
            index_prefix(group, generation),
            index_prefix(group, generation + 1),
        );
        self.write(batch)?;
        self.flush()?;
        Ok(changed)
    }
}

/// What entry `last` writes, and the pointer after it. `before` is the one before the entry.
pub(super) fn batch_of(
    group: GroupId,
    before: Pointer,
    last: LogId,
    membership: Bytes,
    writes: &Writes,
) -> WriteBatch {
    let mut batch = WriteBatch::default();
    for (key, value) in writes {
        let key = stored_key(group, before.generation, key);
        match value {
            Some(value) => batch.put(key, value),
            None => batch.delete(key),
        }
    }
    let pointer = Pointer {
        generation: before.generation,
        digest: digest(before.digest, last.index, writes),
        last: Some(last),
        membership_at: Some(last),
        membership,
    };
    batch.put(pointer::key(group), pointer.encode());
    batch
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::types::NodeId;

    const GROUP: GroupId = GroupId(1);

    #[test]
    fn index_rows_do_not_outlive_the_rows_that_they_describe() {
        let folder = tempfile::tempdir().unwrap();
        let db = StateDb::open(folder.path(), NodeId(1), Uuid::nil()).unwrap();
        let index_row = [&index_prefix(GROUP, 0)[..], b"deadline"].concat();
        let mut batch = WriteBatch::default();
        batch.put(&index_row, b"");
        db.write(batch).unwrap();

        let last = LogId {
            term: 1,
            node: NodeId(1),
            index: 7,
        };
        let change = |rows: &mut Overlay<'_>| {
            rows.put(Bytes::from_static(b"run"), Bytes::from_static(b"changed"));
            Ok(())
        };
        db.rewrite(GROUP, last, Bytes::new(), change).unwrap();
        assert!(db.rocks.get(&index_row).unwrap().is_none());
        let row = db.with_rows(GROUP, |rows| rows.get(b"run").unwrap());
        assert_eq!(row.unwrap().unwrap(), "changed");
    }
}
