//! Frees the space of deleted rows earlier than RocksDB would.
//!
//! Everything here is blocking.

use super::db::StateDb;
use crate::error::StorageFault;
use crate::platform;
use crate::platform::rocksdb::ReadOptions;

/// RocksDB compacts about 25 tables of 64 MiB at a time, and deletes them before it continues.
pub(crate) const COMPACTION_BYTES_MAX: u64 = 2 << 30;

impl StateDb {
    pub(super) fn property(&self, name: &str) -> u64 {
        super::sizes::property(&self.rocks, name)
    }

    pub(crate) fn table_bytes(&self) -> u64 {
        self.property("rocksdb.live-sst-files-size")
    }

    /// The Unix time at which the oldest snapshot that is still in use was taken.
    pub(crate) fn oldest_snapshot_ms(&self) -> Option<u64> {
        let seconds = self.property("rocksdb.oldest-snapshot-time");
        (seconds > 0).then_some(seconds * 1_000)
    }

    /// The size of the tables and blob files, including deleted rows.
    pub(crate) fn data_bytes(&self) -> u64 {
        platform::data_bytes(self.rocks.path())
    }

    /// A number that grows with each write.
    pub(crate) fn writes(&self) -> u64 {
        self.rocks.latest_sequence_number()
    }

    /// The most space that a compaction needs for its new tables. It reads rows only to get below `room_bytes`.
    pub(crate) fn compaction_bytes(&self, room_bytes: u64) -> Result<u64, StorageFault> {
        let estimate = self.table_bytes().min(COMPACTION_BYTES_MAX);
        if estimate <= room_bytes {
            return Ok(estimate);
        }
        // RocksDB's estimates do not know how large the deleted rows are.
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        options.set_total_order_seek(true);
        let mut rows = self.rocks.raw_iterator_opt(options);
        rows.seek_to_first();
        let mut bytes = 0;
        while bytes <= room_bytes
            && let Some((key, value)) = rows.item()
        {
            bytes += (key.len() + value.len()) as u64;
            rows.next();
        }
        let status = rows.status();
        status.map_err(|cause| StorageFault::io("measuring the state", cause))?;
        Ok(if bytes <= room_bytes { bytes } else { estimate })
    }

    /// Whether no tables were merged yet. The state is small then, and RocksDB ignores the age of its tables, because it
    /// skips the last level that has any.
    pub(crate) fn has_only_level_zero(&self) -> Result<bool, StorageFault> {
        let tables = self.rocks.live_files();
        let tables = tables.map_err(|cause| StorageFault::io("listing tables", cause))?;
        Ok(tables.iter().all(|table| table.level == 0))
    }

    /// Merges all changes into the oldest tables. Fails while a checkpoint would keep the old ones on the disk.
    pub(crate) fn compact(&self) -> Result<(), StorageFault> {
        let _all_tables = self.all_tables.lock();
        if self.has_checkpoint() {
            return Err(StorageFault::io(
                "compacting the state",
                "a backup is reading its files",
            ));
        }
        self.merge_changes()
    }

    /// Merges all changes into the oldest tables, as RocksDB does with old ones. Checkpoints do not wait for it.
    pub(crate) fn merge_changes(&self) -> Result<(), StorageFault> {
        self.flush()?;
        self.rocks.compact_range(None::<&[u8]>, None::<&[u8]>);
        Ok(())
    }

    pub(crate) fn delete_replaced_files(&self) -> Result<(), StorageFault> {
        let deleted = platform::delete_replaced_files(&self.rocks);
        deleted.map_err(|cause| StorageFault::io("deleting old files of the state", cause))
    }

    /// Ends a compaction that runs. Nothing can be flushed afterwards.
    pub(crate) fn cancel_compactions(&self) {
        self.rocks.cancel_all_background_work(true);
    }
}
