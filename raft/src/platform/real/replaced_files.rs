//! Deletes the files that a compaction has replaced, but left on the disk.

use rocksdb::{DB, Error};

/// If a read of a single row is under way when a compaction ends, RocksDB keeps the old files until its next flush or
/// compaction. An idle database has neither. Blocking.
pub(crate) fn delete_replaced_files(db: &DB) -> Result<(), Error> {
    // Blob files are only replaced together with the tables that refer to them.
    let left_bytes = db.property_int_value("rocksdb.obsolete-sst-files-size")?;
    if left_bytes == Some(0) {
        return Ok(());
    }
    // RocksDB counts these calls, so a checkpoint that is being made still keeps its files.
    db.disable_file_deletions()?;
    db.enable_file_deletions()
}
