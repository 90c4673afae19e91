//! Measures the entries and the files of the log, and removes purged entries from the files.
//!
//! Everything here is blocking.

use super::RocksLog;
use crate::checksum::{FORMAT, verified, with_checksum};
use crate::error::StorageFault;
use crate::log::ages::Ages;
use crate::log::sizes::{SPAN_BYTES, Span};
use crate::log::{owner, records};
use crate::platform;
use crate::platform::rocksdb::{BottommostLevelCompaction, CompactOptions, ReadOptions};
use crate::types::GroupId;

impl RocksLog {
    /// The size of the files with entries, including purged ones.
    pub(crate) fn data_bytes(&self) -> u64 {
        platform::data_bytes(self.db.path())
    }

    /// The size of the entries of all groups. `None` if some are not measured.
    pub(crate) fn kept_bytes(&self) -> Option<u64> {
        let groups = self.shared.groups.lock();
        let sizes = groups.values().map(|tail| {
            let is_measured = tail.unmeasured().is_empty();
            is_measured.then(|| tail.sizes.bytes_after(0))
        });
        sizes.sum()
    }

    /// How many entries of all groups are purged in the database. The log in memory can be ahead of that.
    pub(crate) fn purged_entries(&self) -> Result<u64, StorageFault> {
        let groups: Vec<GroupId> = self.shared.groups.lock().keys().copied().collect();
        let mut entries = 0_u64;
        for group in groups {
            if let Some(purged) = self.read_meta(group, records::Meta::Purged)? {
                entries = entries.wrapping_add(records::decode_log_id(&purged)?.index + 1);
            }
        }
        Ok(entries)
    }

    /// Measures about `bytes_max` more of the entries that an earlier process has appended.
    pub(crate) fn measure(&self, group: GroupId, bytes_max: u64) -> Result<(), StorageFault> {
        let unmeasured = self.with_tail(group, |tail| tail.unmeasured());
        if unmeasured.is_empty() {
            return Ok(());
        }
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        options.set_iterate_lower_bound(records::entry_key(group, unmeasured.start));
        let mut entries = self.db.raw_iterator_opt(options);
        entries.seek_for_prev(records::entry_key(group, unmeasured.end - 1));
        let (mut spans, mut total_bytes) = (Vec::<Span>::new(), 0);
        while total_bytes <= bytes_max
            && let Some((key, value)) = entries.item()
            && let Some(index) = records::index_in(key, group)
        {
            let bytes = (key.len() + value.len()) as u64;
            total_bytes += bytes;
            match spans.last_mut() {
                Some(span) if span.bytes + bytes <= SPAN_BYTES => {
                    span.first = index;
                    span.bytes += bytes;
                }
                Some(_) | None => spans.push(Span {
                    first: index,
                    last: index,
                    bytes,
                }),
            }
            entries.prev();
        }
        let status = entries.status();
        status.map_err(|cause| StorageFault::io("measuring the log", cause))?;
        self.with_tail(group, |tail| {
            for span in spans {
                // The log may have been truncated or purged meanwhile.
                if tail.unmeasured().next_back() == Some(span.last) {
                    tail.sizes.prepend(span);
                }
            }
        });
        Ok(())
    }

    /// Deletes the write-ahead log, the purged entries in tables, and the blob files that have only purged entries.
    pub(crate) fn compact(&self) -> Result<(), StorageFault> {
        // A compaction flushes too, but reports no errors.
        let flushed = self.db.flush();
        flushed.map_err(|cause| StorageFault::io("flushing the log", cause))?;
        let mut options = CompactOptions::default();
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        self.db
            .compact_range_opt(None::<&[u8]>, None::<&[u8]>, &options);
        Ok(())
    }

    /// The size of the purged entries that share a blob file with entries that are kept, as of the last compaction.
    pub(crate) fn blob_garbage_bytes(&self) -> u64 {
        let garbage = self
            .db
            .property_int_value("rocksdb.live-blob-file-garbage-size");
        garbage.ok().flatten().unwrap_or(0)
    }

    /// Copies all large entries that are kept to new blob files, so that the old files are deleted.
    pub(crate) fn rewrite_blob_files(&self) -> Result<(), StorageFault> {
        let collect_garbage = |is_enabled| {
            let changed = self.db.set_options(&[
                ("enable_blob_garbage_collection", is_enabled),
                ("blob_garbage_collection_age_cutoff", "1.0"),
            ]);
            changed.map_err(|cause| StorageFault::io("rewriting the blob files of the log", cause))
        };
        let rewritten = collect_garbage("true").and_then(|()| self.compact());
        collect_garbage("false").and(rewritten)
    }

    pub(crate) fn delete_replaced_files(&self) -> Result<(), StorageFault> {
        let deleted = platform::delete_replaced_files(&self.db);
        deleted.map_err(|cause| StorageFault::io("deleting old files of the log", cause))
    }

    /// Ends a compaction that runs. Nothing can be flushed afterwards.
    pub(crate) fn cancel_compactions(&self) {
        self.db.cancel_all_background_work(true);
    }

    /// If the record is missing or damaged, the ages count from now on.
    pub(crate) fn ages(&self, group: GroupId) -> Ages {
        let stored = self.db.get(records::ages_key(group)).ok().flatten();
        let stored = stored.unwrap_or_default();
        let record = verified("the ages of log entries", &stored, 1..);
        record.map_or_else(|_| Ages::default(), |record| Ages::decode(&record[1..]))
    }

    pub(crate) fn store_ages(&self, group: GroupId, ages: &Ages) -> Result<(), StorageFault> {
        let record = with_checksum([vec![FORMAT], ages.encode()].concat());
        self.store(&records::ages_key(group), &record)
    }

    /// When purged entries were last erased from all files.
    pub(crate) fn erased_at_ms(&self) -> Option<u64> {
        self.time_of_erasure(records::ERASED)
    }

    /// The rows that were deleted before this time are in no blob file of the state.
    pub(crate) fn blobs_erased_at_ms(&self) -> Option<u64> {
        self.time_of_erasure(records::BLOBS_ERASED)
    }

    fn time_of_erasure(&self, key: &[u8]) -> Option<u64> {
        let stored = owner::read_count(&self.db, key, "the time of an erasure");
        stored.ok().filter(|at_ms| *at_ms > 0)
    }

    pub(crate) fn store_erased_at(&self, at_ms: u64) -> Result<(), StorageFault> {
        self.store(records::ERASED, &records::encode_count(at_ms))
    }

    pub(crate) fn store_blobs_erased_at(&self, at_ms: u64) -> Result<(), StorageFault> {
        self.store(records::BLOBS_ERASED, &records::encode_count(at_ms))
    }

    /// Passes the record on to the file, because an idle node may be killed before its next sync.
    fn store(&self, key: &[u8], record: &[u8]) -> Result<(), StorageFault> {
        let stored = self.db.put(key, record);
        let stored = stored.and_then(|()| self.db.flush_wal(false));
        stored.map_err(|cause| StorageFault::io("writing the log", cause))
    }
}
