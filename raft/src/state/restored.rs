//! The state of a node that was restored from a backup, until the node belongs to a new cluster.
//!
//! The first node that opens such a state takes it over. Its groups have no members before the new cluster is formed.

use bytes::Bytes;

use super::db::StateDb;
use super::pointer::{self, Pointer};
use crate::error::StorageFault;
use crate::platform::rocksdb::{ReadTier, WriteBatch};
use crate::restored::Restored;
use crate::types::{GroupId, LogId};

/// The key of the record about the backup. No group has this number.
pub(super) const RESTORED: &[u8] = b"\xff\xff\xff\xffrestored";

impl StateDb {
    /// The backup that this state comes from, if it belongs to no cluster yet.
    pub(crate) fn restored(&self) -> Result<Option<Restored>, StorageFault> {
        let found = self.rocks.get(RESTORED);
        let found =
            found.map_err(|cause| StorageFault::io("reading the record of a backup", cause))?;
        let decode = |bytes: Vec<u8>| {
            let decoded = Restored::decode(&bytes);
            decoded.map_err(|cause| StorageFault::corrupt("the record of a backup", cause))
        };
        found.map(decode).transpose()
    }

    /// Gives restored groups their first members, and lets their logs continue after `skipped_indexes`. A repeated call
    /// changes nothing. After a crash the node has either all of this or nothing. Durable on return.
    pub(crate) fn adopt(
        &self,
        groups: impl Iterator<Item = GroupId>,
        membership: &Bytes,
        skipped_indexes: u64,
    ) -> Result<(), StorageFault> {
        if self.restored()?.is_none() {
            return Ok(());
        }
        let mut batch = WriteBatch::default();
        for group in groups {
            let found = self.pointer(group, ReadTier::All)?;
            let last = found.last.map(|last| LogId {
                index: last.index + skipped_indexes,
                ..last
            });
            let pointer = Pointer {
                last,
                membership_at: last,
                membership: membership.clone(),
                ..found
            };
            batch.put(pointer::key(group), pointer.encode());
        }
        batch.delete(RESTORED);
        self.write(batch)?;
        self.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use uuid::Uuid;

    use super::*;
    use crate::types::NodeId;

    const GROUP: GroupId = GroupId(1);

    #[test]
    fn log_indexes_are_left_out_once_even_if_the_forming_of_the_cluster_is_repeated() {
        let folder = tempfile::tempdir().unwrap();
        let db = StateDb::open(folder.path(), NodeId(1), Uuid::nil()).unwrap();
        let last = LogId {
            term: 0,
            node: NodeId(0),
            index: 7,
        };
        db.rewrite(GROUP, last, Bytes::new(), |_| Ok(())).unwrap();
        let restored = Restored {
            backup: "b".into(),
            cluster_id: "orders".into(),
            namespace: Uuid::nil(),
            partitions: 1,
            groups: BTreeMap::new(),
            summary: Bytes::new(),
        };
        let mut batch = WriteBatch::default();
        batch.put(RESTORED, restored.encode());
        db.write(batch).unwrap();

        for _ in 0..2 {
            db.adopt([GROUP].into_iter(), &Bytes::new(), 100).unwrap();
            let pointer = db.pointer(GROUP, ReadTier::All).unwrap();
            assert_eq!(pointer.last.unwrap().index, 107);
            assert_eq!(pointer.membership_at, pointer.last);
        }
    }
}
