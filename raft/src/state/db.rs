//! The state database: one RocksDB instance for all groups of a node.
//!
//! It has no write-ahead log, since the log of each group can be applied again. There is one column family, so a flush
//! makes a prefix of all writes durable, for every group at once.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use uuid::Uuid;

#[cfg(not(holdfast_sim))]
use super::options::options_with_threads;
use super::pointer::{self, Pointer};
use crate::error::StorageFault;
use crate::platform::rocksdb::{
    self, DB, Direction, FlushOptions, IteratorMode, Options, ReadOptions, ReadTier, WriteBatch,
    WriteOptions,
};
use crate::types::{GroupId, NodeId};

/// The folder for snapshots in parts, inside the one for received snapshots.
const PARTS: &str = "parts";
/// The key of the identity. No group has this number.
pub(super) const IDENT: &[u8] = b"\xff\xff\xff\xffident";
/// Group, generation and kind of a key, which the prefix filters cover.
pub(super) const PREFIX_BYTES: usize = 9;
/// Marks the generation of index rows. Earlier releases delete such rows when they start, because they take them for
/// leftovers of an install. So index rows can never be older than the rows that they describe.
const INDEX_ROWS: u32 = 1 << 31;

pub struct StateDb {
    pub(crate) rocks: Arc<DB>,
    /// Where received snapshots are written before they are installed.
    staging: PathBuf,
    /// Groups whose received parts are being installed.
    protected_parts: Mutex<BTreeMap<GroupId, Weak<()>>>,
    /// Each checkpoint has a clone.
    #[cfg(not(holdfast_sim))]
    pub(super) checkpoints: Arc<()>,
    /// Held while all tables are compacted, and while a checkpoint is made.
    #[cfg(not(holdfast_sim))]
    pub(super) all_tables: Mutex<()>,
}

#[cfg(holdfast_sim)]
fn options_with_threads() -> Result<Options, StorageFault> {
    Ok(Options::default())
}

impl StateDb {
    /// Opens the database of `node` in `folder`, or creates it.
    pub fn open(folder: &Path, node: NodeId, incarnation: Uuid) -> Result<Arc<Self>, StorageFault> {
        Self::open_unverified(folder)?.claim(node, incarnation)
    }

    /// Like [`StateDb::open`], and RocksDB merges each change into the oldest tables once it has this age.
    pub(crate) fn open_compacting(
        folder: &Path,
        node: NodeId,
        incarnation: Uuid,
        after: Duration,
    ) -> Result<Arc<Self>, StorageFault> {
        let mut options = options_with_threads()?;
        // With compaction in levels, a TTL deletes no rows. It also works while nothing is written.
        options.set_ttl(after.as_secs().max(1));
        Self::open_with(&options, folder)?.claim(node, incarnation)
    }

    fn claim(self, node: NodeId, incarnation: Uuid) -> Result<Arc<Self>, StorageFault> {
        verify_ident(&self.rocks, self.rocks.path(), node, incarnation)?;
        self.clear_staging()?;
        Ok(Arc::new(self))
    }

    /// Opens the database in `folder`, whichever node it belongs to.
    pub(super) fn open_unverified(folder: &Path) -> Result<Self, StorageFault> {
        Self::open_with(&options_with_threads()?, folder)
    }

    /// Opens the existing database of `node`, which no process may use, and changes no file.
    pub(crate) fn open_read_only(
        folder: &Path,
        node: NodeId,
        incarnation: Uuid,
    ) -> Result<Arc<Self>, StorageFault> {
        let path = folder.join("state");
        crate::platform::verify_records(&path)?;
        let opened = crate::platform::open_read_only(&options_with_threads()?, &path);
        let rocks = opened.map_err(|cause| {
            let damaged = StorageFault::opening(&path, cause.to_string());
            crate::platform::needs_repair(&path).unwrap_or(damaged)
        })?;
        has_ident(&rocks, &path, &ident(node, incarnation))?; // a new database may have none
        Self::new(rocks, folder).map(Arc::new)
    }

    pub(super) fn open_with(options: &Options, folder: &Path) -> Result<Self, StorageFault> {
        let path = folder.join("state");
        crate::platform::verify_records(&path)?;
        let rocks = crate::platform::open(options, &path)
            .map_err(|cause| StorageFault::opening(&path, cause.to_string()))?;
        // A state whose name is lost with the power cannot be rebuilt once the log is purged.
        let failed = |cause| StorageFault::io(format!("syncing {}", folder.display()), cause);
        crate::folder::sync(folder).map_err(failed)?;
        Self::new(rocks, folder)
    }

    fn new(rocks: DB, folder: &Path) -> Result<Self, StorageFault> {
        let db = Self {
            rocks: Arc::new(rocks),
            staging: folder.join("state-staging"),
            protected_parts: Mutex::default(),
            #[cfg(not(holdfast_sim))]
            checkpoints: Arc::default(),
            #[cfg(not(holdfast_sim))]
            all_tables: Mutex::default(),
        };
        #[cfg(not(holdfast_sim))]
        db.verify_blob_files()?;
        Ok(db)
    }

    /// Deletes what the last process has left, except parts of snapshots.
    fn clear_staging(&self) -> Result<(), StorageFault> {
        // Without parts, the whole folder can be deleted, including files of earlier releases.
        let useless = if exists(&self.staging.join(PARTS)) {
            self.temporary()
        } else {
            self.staging.clone()
        };
        if exists(&useless) {
            let failed = |cause| StorageFault::io(format!("clearing {}", useless.display()), cause);
            crate::platform::fs::remove_dir_all(&useless).map_err(failed)?;
        }
        Ok(())
    }

    /// The folder for snapshots that are received as a whole, and for checkpoints. A start deletes it.
    pub(super) fn temporary(&self) -> PathBuf {
        self.staging.join("temporary")
    }

    /// The folder for the snapshot that a group receives in parts.
    pub(super) fn snapshot_parts(&self, group: GroupId) -> PathBuf {
        self.staging.join(PARTS).join(group.0.to_string())
    }

    /// While the result exists, no other snapshot may use the folder of this group.
    pub(super) fn protect_parts(&self, group: GroupId) -> Arc<()> {
        let protection = Arc::new(());
        let mut protected = self.protected_parts.lock();
        protected.insert(group, Arc::downgrade(&protection));
        protection
    }

    pub(super) fn are_parts_protected(&self, group: GroupId) -> bool {
        let protected = self.protected_parts.lock();
        let protection = protected.get(&group);
        protection.is_some_and(|protection| protection.strong_count() > 0)
    }

    pub fn db_stats(&self) -> DbStats {
        DbStats::of("state", &self.rocks)
    }

    /// Flushes. RocksDB closes with the last user of this database.
    pub fn close(&self) {
        if let Err(fault) = self.flush() {
            tracing::warn!(%fault, "the state could not be flushed; the next start applies the log again");
        }
    }

    /// Makes everything that is written durable.
    pub(crate) fn flush(&self) -> Result<(), StorageFault> {
        let mut options = FlushOptions::default();
        options.set_wait(true);
        self.rocks
            .flush_opt(&options)
            .map_err(|cause| StorageFault::io("flushing the state", cause))
    }

    pub(super) fn write(&self, batch: WriteBatch) -> Result<(), StorageFault> {
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        options.set_memtable_insert_hint_per_batch(true);
        let written = self.rocks.write_opt(batch, &options);
        written.map_err(|cause| StorageFault::io("writing the state", cause))
    }

    pub(crate) fn pointer(&self, group: GroupId, tier: ReadTier) -> Result<Pointer, StorageFault> {
        let mut options = ReadOptions::default();
        options.set_read_tier(tier);
        let found = self.rocks.get_opt(pointer::key(group), &options);
        let found = found.map_err(|cause| StorageFault::io("reading a group's pointer", cause))?;
        found.map_or_else(|| Ok(Pointer::default()), |bytes| Pointer::decode(&bytes))
    }

    /// The entry at which the rows of a group were found to differ from those of a majority, if they were.
    pub(super) fn diverged_at(&self, group: GroupId) -> Result<Option<u64>, StorageFault> {
        let found = self.rocks.get(pointer::diverged_key(group));
        let found = found.map_err(|cause| StorageFault::io("reading a group's mark", cause))?;
        let index = |bytes: Vec<u8>| {
            let bytes = <[u8; 8]>::try_from(bytes);
            let damaged = |_| StorageFault::corrupt("the mark of a group", "it is not an index");
            bytes.map(u64::from_be_bytes).map_err(damaged)
        };
        found.map(index).transpose()
    }

    /// Marks the rows of a group as diverged. This is permanent, and durable on return.
    pub(super) fn mark_diverged(&self, group: GroupId, index: u64) -> Result<(), StorageFault> {
        let mut batch = WriteBatch::default();
        batch.put(pointer::diverged_key(group), index.to_be_bytes());
        self.write(batch)?;
        self.flush()
    }

    /// Deletes all generations of a group except `current`. An interrupted install leaves others behind.
    ///
    /// It deletes only ranges with rows. RocksDB cannot ingest a snapshot below a deleted range, and would have to
    /// rewrite all of it.
    pub(super) fn delete_other_generations(
        &self,
        group: GroupId,
        current: u32,
    ) -> Result<(), StorageFault> {
        let mut from = 0;
        while let Some(found) = self.next_generation(group, from)? {
            if found & !INDEX_ROWS != current {
                let mut batch = WriteBatch::default();
                batch.delete_range(prefix(group, found), prefix(group, found + 1));
                self.write(batch)?;
            }
            from = found + 1;
        }
        Ok(())
    }

    /// The first generation from `from` on that has rows. Index rows have generations of their own.
    fn next_generation(&self, group: GroupId, from: u32) -> Result<Option<u32>, StorageFault> {
        let (from, end) = (prefix(group, from), pointer::key(group));
        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(end.to_vec());
        options.set_total_order_seek(true);
        let mode = IteratorMode::From(&from, Direction::Forward);
        let Some(first) = self.rocks.iterator_opt(mode, options).next() else {
            return Ok(None);
        };
        let (key, _) =
            first.map_err(|cause| StorageFault::io("searching for generations", cause))?;
        let generation = key.get(4..8).and_then(|bytes| bytes.try_into().ok());
        Ok(generation.map(u32::from_be_bytes))
    }
}

fn exists(path: &Path) -> bool {
    crate::platform::fs::exists(path).unwrap_or(false)
}

/// The last entry whose rows would survive a loss of power.
#[cfg(holdfast_sim)]
pub(crate) fn durable_index(folder: &Path, group: GroupId) -> u64 {
    let found = crate::platform::sim::disk::durable(&folder.join("state"), &pointer::key(group));
    let pointer = found.and_then(|bytes| Pointer::decode(&bytes).ok());
    pointer
        .and_then(|pointer| pointer.last)
        .map_or(0, |id| id.index)
}

/// Statistics of one database, as RocksDB reports them.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct DbStats {
    /// `log` or `state`.
    pub db: &'static str,
    /// An estimate of the size of the data.
    pub live_bytes: u64,
    /// The space that all of its files take on the disk.
    pub file_bytes: u64,
    /// Flushed files that are not compacted yet.
    pub l0_files: u64,
    /// How long RocksDB has delayed writes since the process started.
    pub stall_seconds: f64,
    /// An estimate of what compactions still have to rewrite.
    pub compaction_pending_bytes: u64,
}

impl DbStats {
    pub(crate) fn of(name: &'static str, db: &DB) -> Self {
        let number = |property: &str| super::sizes::property(db, property);
        let text = |property: &str| db.property_value(property).ok().flatten();
        let l0_files = text("rocksdb.num-files-at-level0").and_then(|files| files.parse().ok());
        let stall_seconds = text("rocksdb.dbstats").and_then(|stats| parse_stall_seconds(&stats));
        Self {
            db: name,
            live_bytes: number("rocksdb.estimate-live-data-size"),
            file_bytes: crate::platform::allocated_bytes(db.path()),
            l0_files: l0_files.unwrap_or(0),
            stall_seconds: stall_seconds.unwrap_or(0.0),
            compaction_pending_bytes: number("rocksdb.estimate-pending-compaction-bytes"),
        }
    }
}

/// Parses the line `Cumulative stall: 00:01:2.500 H:M:S, 0.1 percent`. Measuring stalls
/// ourselves would slow down every write.
fn parse_stall_seconds(stats: &str) -> Option<f64> {
    let line = stats
        .lines()
        .find_map(|line| line.strip_prefix("Cumulative stall: "))?;
    let parts = line.split_whitespace().next()?.split(':');
    parts
        .map(|part| part.parse::<f64>().ok())
        .try_fold(0.0, |sum, part| Some(sum * 60.0 + part?))
}

/// Checks that the database belongs to this incarnation of the node. A new database becomes its own.
fn verify_ident(db: &DB, path: &Path, node: NodeId, incarnation: Uuid) -> Result<(), StorageFault> {
    let own = ident(node, incarnation);
    if has_ident(db, path, &own)? {
        return Ok(());
    }
    let failed = |cause: rocksdb::Error| StorageFault::opening(path, cause.to_string());
    let mut options = WriteOptions::default();
    options.disable_wal(true);
    db.put_opt(IDENT, own, &options).map_err(failed)?;
    let mut options = FlushOptions::default();
    options.set_wait(true);
    db.flush_opt(&options).map_err(failed)
}

fn ident(node: NodeId, incarnation: Uuid) -> Vec<u8> {
    let mut ident = node.0.to_be_bytes().to_vec();
    ident.extend_from_slice(incarnation.as_bytes());
    ident
}

/// Returns false for a new database. Fails if it belongs to another incarnation.
fn has_ident(db: &DB, path: &Path, own: &[u8]) -> Result<bool, StorageFault> {
    let found = db.get(IDENT);
    match found.map_err(|cause| StorageFault::opening(path, cause.to_string()))? {
        Some(found) if found == own => Ok(true),
        Some(_) => {
            let cause = format!(
                "{} belongs to another node, or to an earlier data folder of this one; never combine parts of several folders",
                path.display()
            );
            Err(StorageFault::NotOurs { cause })
        }
        None => Ok(false),
    }
}

/// The first part of each key: group and generation.
pub(super) fn prefix(group: GroupId, generation: u32) -> [u8; 8] {
    let mut key = [0; 8];
    key[..4].copy_from_slice(&group.0.to_be_bytes());
    key[4..].copy_from_slice(&generation.to_be_bytes());
    key
}

/// The generation under which the index rows of a generation are stored.
pub(super) fn index_generation(generation: u32) -> u32 {
    generation | INDEX_ROWS
}

/// The first part of the keys of index rows.
pub(super) fn index_prefix(group: GroupId, generation: u32) -> [u8; 8] {
    prefix(group, index_generation(generation))
}

pub(super) fn stored_key(group: GroupId, generation: u32, key: &[u8]) -> Vec<u8> {
    let mut stored = Vec::with_capacity(8 + key.len());
    stored.extend_from_slice(&prefix(group, generation));
    stored.extend_from_slice(key);
    stored
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_statistics_of_rocksdb_can_be_parsed() {
        let folder = tempfile::tempdir().unwrap();
        let db = StateDb::open(folder.path(), NodeId(1), Uuid::nil()).unwrap();
        let stats = db.rocks.property_value("rocksdb.dbstats").unwrap().unwrap();
        assert_eq!(parse_stall_seconds(&stats), Some(0.0), "{stats}");
        assert_eq!(
            parse_stall_seconds("Cumulative stall: 00:01:2.500 H:M:S, 0.1 percent"),
            Some(62.5)
        );
        assert!(db.db_stats().live_bytes > 0, "the identity is flushed");
        assert_eq!(db.db_stats().l0_files, 1);
    }
}
