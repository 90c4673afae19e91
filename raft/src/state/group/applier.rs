//! Applies the entries of the log to the state of a group, and writes its rows to the database.
//!
//! Each entry is applied as a whole, in log order. Its replies are given once its rows can be read. New rows are
//! collected in memory and written to the database together with the pointer to the last applied entry.

mod install_snapshot;

use std::cell::RefCell;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;
use twox_hash::XxHash3_128;

use super::{Answer, Call, Shared, ToApply};
use crate::error::StorageFault;
use crate::failpoints;
use crate::fitness::meter::Meter;
use crate::machine::Machine;
use crate::platform::rocksdb::{ReadTier, WriteBatch};
use crate::platform::{JobQueue, Worker};
use crate::state::db::{index_prefix, prefix};
use crate::state::key_gaps::KeyGaps;
use crate::state::pointer;
use crate::state::rows::{Overlay, Stored, Writes};
use crate::state::snapshot::{Blocks, SnapshotMeta};
use crate::state::snapshot_staging::SnapshotData;
use crate::types::{EntryKind, StoredEntry};

/// How long rows are collected in memory. Rows that are deleted in this time never reach the database.
const WRITE_OUT_AFTER: Duration = Duration::from_millis(100);
const WRITE_OUT_BYTES: usize = 4 << 20;
/// After a snapshot was installed, there can be millions of index rows.
const INDEX_ROWS_PER_BATCH: usize = 50_000;

/// The rows, replies and effects of one entry.
type AppliedCommands<M> = (
    Writes,
    Vec<<M as Machine>::Reply>,
    Vec<<M as Machine>::Effect>,
);

/// The thread that changes the state.
pub(super) struct Applier<M: Machine> {
    shared: Arc<Shared<M>>,
    machine: M,
    /// When the oldest rows in memory were written.
    recent_since: Option<Instant>,
    /// How many rows the last entry wrote. The next one needs about as much room.
    last_writes: usize,
    /// Where the database has no rows. Only this thread writes the rows of the group.
    gaps: RefCell<KeyGaps>,
    /// Changed index rows that are not in the database. They stay here if a write fails, because `end` writes the same
    /// rows again, and that may succeed.
    index_changes: Vec<(Bytes, bool)>,
}

impl<M: Machine> Worker for Applier<M> {
    type Job = Call<M>;

    fn meter(&self) -> &Meter {
        &self.shared.meter
    }

    fn idle_after(&self) -> Option<Duration> {
        let since = self.recent_since?;
        Some(WRITE_OUT_AFTER.saturating_sub(since.elapsed()))
    }

    fn run(&mut self, call: Call<M>, _queue: &mut JobQueue<Call<M>>) -> bool {
        if matches!(call, Call::Stop) {
            return false;
        }
        let result = self.answer(call);
        self.continues_after(&result)
    }

    fn on_idle(&mut self) -> bool {
        let result = self.write_out();
        self.continues_after(&result)
    }

    fn end(&mut self) {
        self.shared.effects.close();
        if let Err(fault) = self.write_out().and_then(|()| self.shared.db.flush()) {
            tracing::warn!(%fault, "the state could not be written at the end; the next start applies the log again");
        }
    }
}

impl<M: Machine> Applier<M> {
    /// Rebuilds the machine from the rows of the group.
    pub(super) fn new(shared: Arc<Shared<M>>, machine: M) -> Result<Self, StorageFault> {
        let mut applier = Self {
            shared,
            machine,
            recent_since: None,
            last_writes: 0,
            gaps: RefCell::default(),
            index_changes: Vec::new(),
        };
        applier.rebuild()?;
        Ok(applier)
    }

    fn continues_after(&self, result: &Result<(), StorageFault>) -> bool {
        // `groups::maintenance` logs why a replica has stopped, unless its disk failed.
        if let Err(fault) = result
            && self.shared.fault.get().is_none()
        {
            tracing::error!(%fault, group = self.shared.group.0, "this replica cannot continue");
        }
        result.is_ok()
    }

    /// An error goes to the caller, and also ends the thread.
    fn answer(&mut self, call: Call<M>) -> Result<(), StorageFault> {
        match call {
            Call::Apply(entries, answer) => {
                let result = self.apply(entries);
                reply(answer, result)
            }
            Call::WriteOut(answer) => {
                let result = self.write_out();
                reply(answer, result)
            }
            Call::Snapshot(answer) => {
                let taken = self.take_snapshot();
                let result = taken.as_ref().map(|_| ()).map_err(Clone::clone);
                drop(answer.send(taken)); // the caller may be gone
                result
            }
            Call::Install(meta, staged, answer) => {
                let result = self.install(meta, *staged);
                reply(answer, result)
            }
            Call::Stop => Ok(()),
        }
    }

    fn apply(&mut self, entries: Vec<ToApply<M>>) -> Result<(), StorageFault> {
        if let Some(fault) = self.shared.fault.get() {
            return Err(fault.clone());
        }
        let began = Instant::now();
        let mut last = None;
        for ToApply { entry, done } in entries {
            last = Some(entry.id.index);
            let replies = self.apply_one(&entry)?;
            if let Some(done) = done {
                done(replies);
            }
        }
        if let Some(last) = last {
            self.shared.applied.send_replace(last);
        }
        let took = began.elapsed();
        metrics::histogram!("holdfast_state_apply_duration_seconds").record(took);
        let us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        self.shared.unflushed_us.fetch_add(us, Ordering::Relaxed);
        if self.shared.recent.read().bytes >= WRITE_OUT_BYTES {
            return self.write_out();
        }
        self.recent_since.get_or_insert_with(Instant::now);
        Ok(())
    }

    fn apply_one(&mut self, entry: &StoredEntry) -> Result<Vec<M::Reply>, StorageFault> {
        failpoints::reach("apply::before");
        let (writes, replies, effects) = match entry.kind {
            EntryKind::Blank | EntryKind::Membership => (Writes::default(), Vec::new(), Vec::new()),
            EntryKind::Normal => self.apply_commands(entry)?,
        };
        self.last_writes = writes.len();
        let at = entry.id.index;
        let mut recent = self.shared.recent.write();
        let before = recent.pointer.last.map(|id| id.index);
        assert!(before < Some(at), "entry {at} applied after {before:?}");
        let mut digest = digest(recent.pointer.digest, at, &writes);
        if failpoints::reach_at("apply::digest", Path::new("")).is_err() {
            digest = !digest;
        }
        recent.pointer.digest = digest;
        recent.pointer.last = Some(entry.id);
        if entry.kind == EntryKind::Membership {
            recent.pointer.membership_at = Some(entry.id);
            recent.pointer.membership = entry.payload.clone();
        }
        recent.add(writes);
        drop(recent);
        #[cfg(holdfast_sim)]
        crate::platform::sim::applied(self.shared.group, entry, digest);
        self.shared.digests.lock().add(at, digest);
        self.machine.applied(at, digest);
        self.shared.effects.push(at, effects);
        Ok(replies)
    }

    fn apply_commands(&mut self, entry: &StoredEntry) -> Result<AppliedCommands<M>, StorageFault> {
        let (group, index) = (self.shared.group, entry.id.index);
        let recent = self.shared.recent.read();
        let stored = Stored::new(&self.shared.db.rocks, group, recent.pointer.generation);
        let mut overlay = Overlay {
            stored,
            recent: &recent,
            gaps: &self.gaps,
            writes: Writes::with_capacity_and_hasher(self.last_writes, <_>::default()),
        };
        match self.machine.apply(&mut overlay, index, &entry.payload) {
            Ok(applied) => Ok((overlay.writes, applied.replies, applied.effects)),
            Err(fault) => {
                let cause = fault.0;
                let fault = StorageFault::Apply {
                    group,
                    index,
                    cause,
                };
                Err(self.shared.fault.get_or_init(|| fault).clone())
            }
        }
    }

    /// Writes the recent rows and the pointer to the last applied entry to the database, in one batch.
    fn write_out(&mut self) -> Result<(), StorageFault> {
        self.recent_since = None;
        let (group, db) = (self.shared.group, &self.shared.db);
        let mut batch;
        {
            // Only this thread changes the recent rows, so a read lock is enough while the batch is built.
            let recent = self.shared.recent.read();
            if recent.pointer == db.pointer(group, ReadTier::All)? {
                return Ok(());
            }
            batch = WriteBatch::with_capacity_bytes(recent.bytes);
            let prefix = prefix(group, recent.pointer.generation);
            let (mut stored, gaps) = (prefix.to_vec(), self.gaps.get_mut());
            for (key, value) in &recent.writes {
                stored.truncate(prefix.len());
                stored.extend_from_slice(&key.whole);
                match value {
                    Some(value) => {
                        gaps.add_row(&key.whole);
                        batch.put(&stored, value);
                    }
                    None if gaps.contains(&key.whole) => {} // the row never reached the database
                    None => batch.delete(&stored),
                }
            }
            batch.put(pointer::key(group), recent.pointer.encode());
            let prefix = index_prefix(group, recent.pointer.generation);
            let index_changes = self.machine.take_index_changes().rows;
            self.index_changes.extend(index_changes);
            for row in &self.index_changes {
                add_index_row(&mut batch, &prefix, row);
            }
        }
        failpoints::reach_at("apply::before-write-out", db.rocks.path())?;
        db.write(batch)?;
        self.index_changes.clear();
        // First into the database, then out of memory: a reader finds the rows at any time.
        let written = {
            let mut recent = self.shared.recent.write();
            recent.bytes = 0;
            std::mem::take(&mut recent.writes)
        };
        drop(written); // after the lock, since this takes a while
        Ok(())
    }

    fn take_snapshot(&mut self) -> Result<(SnapshotMeta, SnapshotData), StorageFault> {
        self.write_out()?;
        let pointer = self.shared.recent.read().pointer.clone();
        let blocks = Blocks::new(
            &self.shared.db.rocks,
            self.shared.group,
            pointer.generation,
            pointer.digest,
        );
        let meta = SnapshotMeta {
            last: pointer.last,
            membership_at: pointer.membership_at,
            membership: pointer.membership,
        };
        Ok((meta, SnapshotData::Local(Box::new(blocks))))
    }

    /// Rebuilds the machine, and stores the index rows that it has made from all rows.
    fn rebuild(&mut self) -> Result<(), StorageFault> {
        self.machine.rebuild(&self.shared.locked_rows());
        let changes = self.machine.take_index_changes();
        let (group, db) = (self.shared.group, &self.shared.db);
        let generation = self.shared.recent.read().pointer.generation;
        let prefix = index_prefix(group, generation);
        if changes.replaces_all {
            let mut batch = WriteBatch::default();
            batch.delete_range(prefix, index_prefix(group, generation + 1));
            db.write(batch)?;
        }
        for rows in changes.rows.chunks(INDEX_ROWS_PER_BATCH) {
            let mut batch = WriteBatch::default();
            for row in rows {
                add_index_row(&mut batch, &prefix, row);
            }
            db.write(batch)?;
        }
        Ok(())
    }
}

fn add_index_row(batch: &mut WriteBatch, prefix: &[u8; 8], (key, is_set): &(Bytes, bool)) {
    let stored = [&prefix[..], key].concat();
    if *is_set {
        batch.put(stored, b"");
    } else {
        batch.delete(stored);
    }
}

fn reply(answer: Answer<()>, result: Result<(), StorageFault>) -> Result<(), StorageFault> {
    drop(answer.send(result.clone())); // the caller may be gone
    result
}

/// The next running digest: a hash of the previous one, the index of the entry, and its writes in order.
pub(in crate::state) fn digest(before: u128, at: u64, writes: &Writes) -> u128 {
    let mut hasher = XxHash3_128::new();
    hasher.write(&before.to_be_bytes());
    hasher.write(&at.to_be_bytes());
    let mut start = Vec::new(); // everything before the value, because each call of `write` takes a while
    for (key, value) in writes {
        let value_length = value.as_ref().map_or(0, |value| value.len() as u64 + 1);
        start.clear();
        start.extend_from_slice(&(key.len() as u64).to_be_bytes());
        start.extend_from_slice(key);
        start.extend_from_slice(&value_length.to_be_bytes());
        hasher.write(&start);
        hasher.write(value.as_deref().unwrap_or_default());
    }
    hasher.finish_128()
}
