//! The log on disk: one RocksDB instance for all groups of a node.
//!
//! Operations change the log in memory (`tail`) when they are submitted. A thread
//! (`writer`) writes them to disk in the same order.

#[cfg(not(holdfast_sim))]
mod space;

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use uuid::Uuid;

use super::owner::{self, Access, OwnerRecord, Recovery, VerifiedLog};
use super::records::{self, Meta};
use super::tail::{Tail, entry_bytes};
use super::writer::{CACHE_BYTES_PER_GROUP_MIN, Job, LogWriter, QUEUE_KIB_MAX, op_kib};
use super::{Completion, Durability, Ident, LogBackend, LogOp, LogState, Ticket};
use crate::checksum::{FORMAT, verified, with_checksum};
use crate::error::StorageFault;
use crate::fitness::meter::Meter;
use crate::platform::rocksdb::{self, DB, FlushOptions, IteratorMode, Options, ReadOptions};
use crate::platform::{self, Sender, WorkerThread};
use crate::state::DbStats;
use crate::types::{GroupId, LogId, NodeId, StoredEntry};

/// What to do when the log cannot be written.
pub type OnFailure = Arc<dyn Fn(&StorageFault) + Send + Sync>;

/// Ends the process, because a node must not continue after an error of the log's disk.
pub fn abort_on_failure() -> OnFailure {
    Arc::new(|fault| {
        tracing::error!(%fault, "the disk of the log failed, this node ends; replace the disk if it happens again");
        platform::abort();
    })
}

pub struct RocksLog {
    db: Arc<DB>,
    shared: Arc<Shared>,
    owner: Mutex<OwnerRecord>,
    recovery: Recovery,
    last_ticket: Mutex<u64>,
    /// Limits the size of the queue, in KiB.
    queue: Arc<Semaphore>,
    jobs: Mutex<Option<Sender<Job>>>,
    writer: Mutex<Option<WorkerThread>>,
}

/// What readers and the writer share.
pub(super) struct Shared {
    pub(super) groups: Mutex<BTreeMap<GroupId, Tail>>,
    /// The newest ticket that is durable.
    pub(super) durable: watch::Sender<u64>,
    pub(super) meter: Meter,
}

/// A test reads back what RocksDB makes of these options.
#[cfg(not(holdfast_sim))]
fn options() -> Options {
    use rocksdb::{DBCompressionType, DBRecoveryMode, SliceTransform};
    let mut options = Options::default();
    options.create_if_missing(true);
    options.set_manual_wal_flush(true);
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    options.set_paranoid_checks(true);
    options.set_track_and_verify_wals_in_manifest(true);
    options.set_wal_bytes_per_sync(0);
    options.set_recycle_log_file_num(0);
    options.set_write_buffer_size(64 << 20);
    options.set_max_write_buffer_number(6); // with one column family this bounds the WAL too
    // With one column family, this only limits the space that a WAL reserves at a time. Otherwise each flush would first
    // take 70 MiB of a disk that is nearly full.
    options.set_max_total_wal_size(8 << 20);
    // RocksDB must never delay a write: a vote could wait for a compaction.
    options.set_level_zero_slowdown_writes_trigger(1 << 20);
    options.set_level_zero_stop_writes_trigger(1 << 20);
    options.set_soft_pending_compaction_bytes_limit(1 << 50);
    options.set_hard_pending_compaction_bytes_limit(1 << 50);
    // New data is most likely purged before it is compacted further.
    let (none, lz4) = (DBCompressionType::None, DBCompressionType::Lz4);
    options.set_compression_per_level(&[none, none, lz4, lz4, lz4, lz4, lz4]);
    // Merges do not rewrite blob files. Entries are purged in their order, so each file becomes garbage as a whole.
    options.set_enable_blob_files(true);
    options.set_min_blob_size(32 << 10);
    options.set_prefix_extractor(SliceTransform::create_fixed_prefix(records::PREFIX_BYTES));
    // Files stay open: each purge deletes a range, and opening a file reads and sorts all of its deleted ranges.
    options.set_max_open_files(-1);
    options.set_keep_log_file_num(4);
    options.set_max_log_file_size(4 << 20);
    options.set_enable_pipelined_write(false);
    options
}

#[cfg(holdfast_sim)]
fn options() -> Options {
    Options::default()
}

impl RocksLog {
    /// Opens the log of `node` in `folder`. An empty folder gets a new log.
    pub fn open(folder: &Path, node: NodeId) -> Result<Arc<Self>, StorageFault> {
        Self::open_with(folder, node, Durability::Synced, abort_on_failure())
    }

    pub fn open_with(
        folder: &Path,
        node: NodeId,
        durability: Durability,
        on_failure: OnFailure,
    ) -> Result<Arc<Self>, StorageFault> {
        crate::folder::create(folder).map_err(|cause| {
            StorageFault::io(
                format!("creating the data folder {}", folder.display()),
                cause,
            )
        })?;
        Self::open_folder(folder, Some(node), durability, on_failure)
    }

    /// Opens the log of a stopped node, whichever node that is. `folder` has to be the data folder of a node.
    pub(crate) fn open_stopped(
        folder: &Path,
        on_failure: OnFailure,
    ) -> Result<Arc<Self>, StorageFault> {
        Self::open_folder(folder, None, Durability::Synced, on_failure)
    }

    fn open_folder(
        folder: &Path,
        node: Option<NodeId>,
        durability: Durability,
        on_failure: OnFailure,
    ) -> Result<Arc<Self>, StorageFault> {
        let path = folder.join("log");
        platform::verify_records(&path)?;
        let db = platform::open(&options(), &path).map_err(|cause| open_error(&path, &cause))?;
        owner::sync_names(folder)?;
        let verified = owner::verify(&db, folder, node, Access::Write)?;
        Self::with_log(db, verified, durability, on_failure)
    }

    /// Opens the existing log of `node`, which no process may use, and changes no file.
    pub(crate) fn open_read_only(
        folder: &Path,
        node: NodeId,
        on_failure: OnFailure,
    ) -> Result<Arc<Self>, StorageFault> {
        let path = folder.join("log");
        platform::verify_records(&path)?;
        let opened = platform::open_read_only(&options(), &path);
        let refused = |cause| platform::needs_repair(&path).unwrap_or(open_error(&path, &cause));
        let db = opened.map_err(refused)?;
        // With a node, this would create a missing log.
        let verified = owner::verify(&db, folder, None, Access::Read)?;
        owner::verify_node(&verified.owner, folder, node)?;
        Self::with_log(db, verified, Durability::Synced, on_failure)
    }

    fn with_log(
        db: DB,
        verified: VerifiedLog,
        durability: Durability,
        on_failure: OnFailure,
    ) -> Result<Arc<Self>, StorageFault> {
        let db = Arc::new(db);
        let shared = Arc::new(Shared {
            groups: Mutex::default(),
            durable: watch::Sender::new(0),
            meter: Meter::default(),
        });
        let (jobs, queue) = platform::unbounded();
        let writer = LogWriter {
            db: Arc::clone(&db),
            shared: Arc::clone(&shared),
            watermark: verified.watermark,
            votes: verified.votes,
            durability,
            on_failure,
        };
        let writer = platform::start_worker("log-io".to_owned(), writer, queue)
            .map_err(|cause| StorageFault::io("starting the thread that writes the log", cause))?;
        Ok(Arc::new(Self {
            db,
            shared,
            owner: Mutex::new(verified.owner),
            recovery: verified.recovery,
            last_ticket: Mutex::new(0),
            queue: Arc::new(Semaphore::new(QUEUE_KIB_MAX as usize)),
            jobs: Mutex::new(Some(jobs)),
            writer: Mutex::new(Some(writer)),
        }))
    }

    /// Gives access to the log of a group in memory. The first access reads its ends and its vote from disk.
    fn with_tail<T>(&self, group: GroupId, look: impl FnOnce(&mut Tail) -> T) -> T {
        let mut groups = self.shared.groups.lock();
        let tail = groups.entry(group).or_insert_with(|| match self.read_state(group) {
            Ok(state) => Tail::open(state),
            Err(fault) => {
                tracing::error!(%fault, group = group.0, "the log of a group cannot be read; replace this node");
                platform::abort();
            }
        });
        look(tail)
    }

    pub(crate) fn meter(&self) -> &Meter {
        &self.shared.meter
    }

    pub(crate) fn recovery(&self) -> Recovery {
        self.recovery
    }

    pub fn db_stats(&self) -> DbStats {
        DbStats::of("log", &self.db)
    }

    /// The size of the entries after this one, as far as they are measured.
    pub(crate) fn bytes_after(&self, group: GroupId, index: u64) -> u64 {
        self.with_tail(group, |tail| tail.sizes.bytes_after(index))
    }

    /// The newest entry that has to be purged so that at most `bytes_max` are left.
    pub(crate) fn last_beyond(&self, group: GroupId, bytes_max: u64) -> Option<u64> {
        self.with_tail(group, |tail| tail.sizes.last_beyond(bytes_max))
    }

    /// Frees most of the memory that holds durable entries, for a time in which little is written. Blocking.
    pub fn free_memory(&self) -> Result<(), StorageFault> {
        let mut options = FlushOptions::default();
        options.set_wait(false); // the log may be closed meanwhile
        let flushed = self.db.flush_opt(&options);
        flushed.map_err(|cause| StorageFault::io("flushing the log", cause))?;
        let durable = Ticket(*self.shared.durable.borrow());
        for tail in self.shared.groups.lock().values_mut() {
            tail.shrink(durable, CACHE_BYTES_PER_GROUP_MIN);
        }
        Ok(())
    }

    /// How often the node has started with this data folder.
    pub fn starts(&self) -> Result<u64, StorageFault> {
        owner::read_starts(&self.db)
    }

    /// Counts a start, durable on return. Blocking.
    pub fn count_start(&self) -> Result<u64, StorageFault> {
        let starts = self.starts()? + 1;
        owner::store_starts(&self.db, starts)?;
        Ok(starts)
    }

    /// Stores a number that is known about another node, unless a larger one is stored. The next sync of the log covers
    /// it. Blocking.
    pub(crate) fn remember(&self, peer: Uuid, group: GroupId, number: u64) {
        if number > self.remembered(peer, group) {
            let key = records::peer_key(peer, group);
            // If this fails, so does the next write of the log, which ends the process.
            drop(self.db.put(key, records::encode_count(number)));
        }
    }

    /// The stored number. 0: there is none, or it cannot be read.
    pub(crate) fn remembered(&self, peer: Uuid, group: GroupId) -> u64 {
        let key = records::peer_key(peer, group);
        owner::read_count(&self.db, &key, "a number about a peer").unwrap_or(0)
    }

    /// When the cluster worked, as `groups::split_cluster` has encoded it. Empty if it is unknown.
    pub(crate) fn working_times(&self) -> Vec<u8> {
        let stored = self.db.get(records::WORKING).ok().flatten();
        let stored = stored.unwrap_or_default();
        let verified = verified("the times in which the cluster worked", &stored, 1..);
        verified.map_or_else(|_| Vec::new(), |record| record[1..].to_vec())
    }

    /// The next sync of the log covers this. Blocking.
    pub(crate) fn store_working_times(&self, times: &[u8]) {
        let record = with_checksum([&[FORMAT], times].concat());
        // If this fails, so does the next write of the log, which ends the process.
        drop(self.db.put(records::WORKING, record));
    }

    /// Reads the ends and the vote of a group's log from disk.
    pub(crate) fn read_state(&self, group: GroupId) -> Result<LogState, StorageFault> {
        let log_id = |meta| -> Result<Option<LogId>, StorageFault> {
            self.read_meta(group, meta)?
                .map(|bytes| records::decode_log_id(&bytes))
                .transpose()
        };
        let purged = log_id(Meta::Purged)?;
        let first = purged.map_or(0, |id| id.index + 1);
        self.verify_first_entry(group, first)?;
        let last = self.read_last(group)?.max(purged);
        let vote = self
            .read_meta(group, Meta::Vote)?
            .map(|bytes| records::decode_vote(&bytes))
            .transpose()?;
        let committed = match log_id(Meta::Committed)? {
            Some(id) if Some(id) <= purged || self.has_entry(group, id)? => Some(id),
            Some(_) | None => None,
        };
        Ok(LogState {
            purged,
            first,
            last,
            vote,
            committed,
        })
    }

    fn read_meta(&self, group: GroupId, meta: Meta) -> Result<Option<Vec<u8>>, StorageFault> {
        self.db
            .get(records::meta_key(group, meta))
            .map_err(|cause| StorageFault::reading("the log", cause))
    }

    /// Checks that the entries begin at `first`, unless there are none.
    fn verify_first_entry(&self, group: GroupId, first: u64) -> Result<(), StorageFault> {
        let from = records::entry_key(group, first);
        let mode = IteratorMode::From(&from, rocksdb::Direction::Forward);
        let Some(found) = self.db.iterator(mode).next() else {
            return Ok(());
        };
        let (key, _) = found.map_err(|cause| StorageFault::reading("the log", cause))?;
        match records::index_in(&key, group) {
            Some(index) if index != first => {
                let what = format!("the log of group {}", group.0);
                let cause = format!("it begins with entry {index} instead of {first}");
                Err(StorageFault::corrupt(what, cause))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Whether exactly this entry is in the log. The committed id may have reached the disk before its entry, or before
    /// the truncation that makes room for it. A restart that trusted it would apply an entry that was never committed.
    fn has_entry(&self, group: GroupId, id: LogId) -> Result<bool, StorageFault> {
        let found = self
            .db
            .get(records::entry_key(group, id.index))
            .map_err(|cause| StorageFault::reading("the log", cause))?;
        let found = found.map(|bytes| records::decode_entry(id.index, &bytes));
        Ok(found.is_some_and(|entry| entry.is_ok_and(|entry| entry.id == id)))
    }

    fn read_last(&self, group: GroupId) -> Result<Option<LogId>, StorageFault> {
        let end = records::entry_key(group, u64::MAX);
        let mode = IteratorMode::From(&end, rocksdb::Direction::Reverse);
        let Some(found) = self.db.iterator(mode).next() else {
            return Ok(None);
        };
        let (key, value) = found.map_err(|cause| StorageFault::reading("the log", cause))?;
        let Some(index) = records::index_in(&key, group) else {
            return Ok(None);
        };
        Ok(Some(records::decode_entry(index, &value)?.id))
    }

    /// Reads entries from disk, about `bytes_max` bytes at most, and at least one entry if there is any.
    pub(crate) fn read_disk(
        &self,
        group: GroupId,
        range: &Range<u64>,
        bytes_max: usize,
    ) -> Result<Vec<StoredEntry>, StorageFault> {
        let mut read = Vec::new();
        let mut bytes = 0;
        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(records::entry_key(group, range.end).to_vec());
        let start = records::entry_key(group, range.start);
        let mode = IteratorMode::From(&start, rocksdb::Direction::Forward);
        for item in self.db.iterator_opt(mode, options) {
            let (key, value) = item.map_err(|cause| StorageFault::reading("the log", cause))?;
            let Some(index) = records::index_in(&key, group) else {
                break;
            };
            let entry = records::decode_entry(index, &value)?;
            bytes += entry_bytes(&entry);
            if bytes > bytes_max && !read.is_empty() {
                break;
            }
            read.push(entry);
        }
        Ok(read)
    }
}

/// Whether the entry is synced in the log of `folder`, or a purge that covers it is.
#[cfg(holdfast_sim)]
pub(crate) fn is_durable(folder: &Path, group: GroupId, id: LogId) -> bool {
    let path = folder.join("log");
    let get = |key: &[u8]| platform::sim::disk::durable(&path, key);
    let purged = get(&records::meta_key(group, Meta::Purged))
        .and_then(|bytes| records::decode_log_id(&bytes).ok());
    let entry = get(&records::entry_key(group, id.index))
        .and_then(|bytes| records::decode_entry(id.index, &bytes).ok());
    purged.is_some_and(|purged| purged.index >= id.index) || entry.is_some_and(|e| e.id == id)
}

fn open_error(path: &Path, cause: &rocksdb::Error) -> StorageFault {
    let text = cause.to_string();
    // RocksDB words a lock of another process and one of this process differently. "lock"
    // alone would match a damaged "block".
    if text.contains("lock file") || text.contains("lock hold") {
        let cause = format!(
            "{} is in use by another process; stop it first",
            path.display()
        );
        return StorageFault::NotOurs { cause };
    }
    StorageFault::opening(path, text)
}

impl Drop for RocksLog {
    fn drop(&mut self) {
        self.close();
    }
}

impl LogBackend for RocksLog {
    fn state(&self, group: GroupId) -> LogState {
        self.with_tail(group, |tail| tail.state)
    }

    fn submit(&self, group: GroupId, op: LogOp, done: Completion) -> BoxFuture<'_, Ticket> {
        async move {
            let permit = Arc::clone(&self.queue)
                .acquire_many_owned(op_kib(&op))
                .await
                .expect("the queue is never closed");
            self.with_tail(group, |tail| {
                // All of this is under one lock, so that tickets, memory and queue have the same order.
                let mut last_ticket = self.last_ticket.lock();
                *last_ticket += 1;
                let ticket = Ticket(*last_ticket);
                tail.apply(&op, ticket);
                if let Some(jobs) = &*self.jobs.lock() {
                    // If this fails the writer has ended, and so does the process.
                    drop(jobs.send(Job {
                        group,
                        op,
                        ticket,
                        done,
                        _permit: permit,
                    }));
                }
                ticket
            })
        }
        .boxed()
    }

    fn hint_committed(&self, group: GroupId, committed: LogId) {
        self.with_tail(group, |tail| tail.state.committed = Some(committed));
    }

    fn read(
        &self,
        group: GroupId,
        range: Range<u64>,
        bytes_max: usize,
    ) -> io::Result<Vec<StoredEntry>> {
        let cached = self.with_tail(group, |tail| {
            if tail.is_cached(&range) {
                Ok(tail.read(&range, bytes_max))
            } else {
                Err(tail.uncached(&range))
            }
        });
        match cached {
            Ok(entries) => Ok(entries),
            Err(uncached) => Ok(self.read_disk(group, &uncached, bytes_max)?),
        }
    }

    fn is_cached(&self, group: GroupId, range: &Range<u64>) -> bool {
        self.with_tail(group, |tail| tail.is_cached(range))
    }

    fn wait_durable(&self, group: GroupId, index: u64) -> BoxFuture<'_, io::Result<()>> {
        let Some(Ticket(ticket)) = self.with_tail(group, |tail| tail.pending_ticket(index)) else {
            return futures::future::ready(Ok(())).boxed();
        };
        let mut durable = self.shared.durable.subscribe();
        async move {
            let waited = durable.wait_for(|newest| *newest >= ticket).await;
            waited
                .map(drop)
                .map_err(|_| io::Error::other("the log ended before the entry was durable"))
        }
        .boxed()
    }

    fn ident(&self) -> Ident {
        self.owner.lock().ident
    }

    fn reservation(&self) -> Option<Vec<u8>> {
        self.owner.lock().reservation.clone()
    }

    fn set_reservation(&self, reservation: Option<Vec<u8>>) -> Result<(), StorageFault> {
        let mut owner = self.owner.lock();
        let changed = OwnerRecord {
            ident: owner.ident,
            reservation,
        };
        changed.store(&self.db)?;
        *owner = changed;
        Ok(())
    }

    fn appended_bytes(&self, group: GroupId) -> u64 {
        self.with_tail(group, |tail| tail.appended_bytes)
    }

    fn close(&self) {
        drop(self.jobs.lock().take());
        let writer = self.writer.lock().take();
        if let Some(writer) = writer {
            writer.join(); // it writes the queue first
        }
    }
}
