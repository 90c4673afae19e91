//! The thread that writes the log: it collects operations of all groups, and writes and syncs them as one batch.
//!
//! # Why it is safe
//!
//! A node never forgets an entry or a vote that it has acknowledged, unless it refuses to start:
//!
//! 1. Operations are written in their order, and nothing completes before the sync that covers it. Only a purge need not wait,
//!    because its loss makes the log longer.
//! 2. The first error ends the process, since the page cache cannot be trusted after a failed sync.
//! 3. The watermark is stored after the sync, so it never claims too much. A log that is shorter has lost synced data, and not
//!    only a torn end.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use super::records::{self, Meta};
use super::rocks::{OnFailure, Shared};
use super::tail::entry_bytes;
use super::watermark::{Watermark, WatermarkFile};
use super::{Completion, Durability, LogOp, Ticket};
use crate::error::StorageFault;
use crate::failpoints;
use crate::fitness::meter::Meter;
use crate::platform::rocksdb::{DB, WriteBatch, WriteOptions};
use crate::platform::{JobQueue, Worker};
use crate::types::GroupId;

/// The queue holds 32 MiB, far more than a disk writes in one sync. When it is full,
/// `submit` waits, and openraft stops until it returns.
pub(super) const QUEUE_KIB_MAX: u32 = 32 << 10;
/// One batch takes about 40 ms on a disk of 100 MB/s, which is far below an election timeout.
const BATCH_KIB_MAX: u32 = 4 << 10;
const BATCH_OPS_MAX: usize = 4096;
/// The newest entries that stay in memory, of all groups together.
const CACHE_BYTES: usize = 16 << 20;
pub(super) const CACHE_BYTES_PER_GROUP_MIN: usize = 1 << 20;

pub(super) struct Job {
    pub(super) group: GroupId,
    pub(super) op: LogOp,
    pub(super) ticket: Ticket,
    pub(super) done: Completion,
    /// The room that the operation takes in the queue.
    pub(super) _permit: OwnedSemaphorePermit,
}

pub(super) struct LogWriter {
    pub(super) db: Arc<DB>,
    pub(super) shared: Arc<Shared>,
    pub(super) watermark: WatermarkFile,
    /// How many batches with votes were written.
    pub(super) votes: u64,
    pub(super) durability: Durability,
    pub(super) on_failure: OnFailure,
}

impl Worker for LogWriter {
    type Job = Job;

    fn meter(&self) -> &Meter {
        &self.shared.meter
    }

    fn idle_after(&self) -> Option<Duration> {
        None
    }

    fn run(&mut self, first: Job, queue: &mut JobQueue<Job>) -> bool {
        let jobs = take_jobs(first, queue);
        debug_assert!(
            jobs.is_sorted_by_key(|job| job.ticket.0),
            "operations on the log overtake each other"
        );
        match self.write_and_sync(&jobs) {
            Ok(()) => {
                self.complete(jobs);
                true
            }
            Err(fault) => {
                for job in jobs {
                    (job.done)(Err(fault.clone().into()));
                }
                (self.on_failure)(&fault);
                false
            }
        }
    }

    fn on_idle(&mut self) -> bool {
        true
    }

    fn end(&mut self) {}
}

/// Takes what has queued up meanwhile, so that batches grow with the load.
fn take_jobs(first: Job, queue: &mut JobQueue<Job>) -> Vec<Job> {
    let mut kib = op_kib(&first.op);
    let mut jobs = vec![first];
    while kib < BATCH_KIB_MAX && jobs.len() < BATCH_OPS_MAX {
        let Ok(next) = queue.try_recv() else { break };
        kib += op_kib(&next.op);
        jobs.push(next);
    }
    jobs
}

/// How much of the queue an operation takes.
pub(super) fn op_kib(op: &LogOp) -> u32 {
    let bytes = match op {
        LogOp::Append(entries) => entries.iter().map(entry_bytes).sum(),
        LogOp::Truncate(_) | LogOp::Purge(_) | LogOp::Vote(_) | LogOp::Barrier => 64,
    };
    u32::try_from(bytes.div_ceil(1024))
        .unwrap_or(u32::MAX)
        .clamp(1, QUEUE_KIB_MAX)
}

impl LogWriter {
    fn write_and_sync(&mut self, jobs: &[Job]) -> Result<(), StorageFault> {
        if jobs.iter().all(|job| matches!(job.op, LogOp::Barrier)) {
            return self.sync();
        }
        let batch = self.batch_of(jobs);
        let only_purges = jobs.iter().all(|job| matches!(job.op, LogOp::Purge(_)));
        record_size(jobs, &batch);

        failpoints::reach_at("log::before-write", self.db.path())?;
        // This only fills a buffer of RocksDB. The bytes reach the disk in `sync`.
        let written = self.db.write_opt(batch, &WriteOptions::default());
        written.map_err(|cause| StorageFault::io("writing the log", cause))?;
        if only_purges {
            return Ok(()); // the next sync covers them; a crash before it only makes the log longer
        }
        self.sync()
    }

    /// Brings everything that is written to the disk, and then stores in the watermark how much that is.
    fn sync(&mut self) -> Result<(), StorageFault> {
        // Read before the sync, which does not cover what another thread writes after it, such as a reservation.
        let sequence = self.db.latest_sequence_number();
        let began = Instant::now();
        failpoints::reach_at("log::after-write", self.db.path())?;
        let synced = self.db.flush_wal(self.durability == Durability::Synced);
        synced.map_err(|cause| StorageFault::io("syncing the log", cause))?;
        metrics::histogram!("holdfast_log_fsync_duration_seconds").record(began.elapsed());
        failpoints::reach("log::after-sync");
        if self.durability == Durability::Unsynced {
            return Ok(());
        }
        let votes = self.votes;
        let stored = self.watermark.store(Watermark { sequence, votes });
        stored.map_err(|cause| StorageFault::io("writing the watermark", cause))
    }

    fn batch_of(&mut self, jobs: &[Job]) -> WriteBatch {
        let kib: u32 = jobs.iter().map(|job| op_kib(&job.op)).sum();
        let mut batch = WriteBatch::with_capacity_bytes(kib as usize * 1024);
        for job in jobs {
            put(&mut batch, job.group, &job.op);
        }
        if jobs.iter().any(|job| matches!(job.op, LogOp::Vote(_))) {
            self.votes += 1;
            batch.put(records::VOTES, records::encode_count(self.votes));
        }
        self.put_committed(&mut batch, jobs);
        batch
    }

    /// Adds the newest committed entry of each group whose log is in the batch, unless that entry is not written yet.
    fn put_committed(&self, batch: &mut WriteBatch, jobs: &[Job]) {
        let mut written: BTreeMap<GroupId, u64> = BTreeMap::new();
        for job in jobs {
            if let LogOp::Append(entries) = &job.op
                && let Some(last) = entries.last()
            {
                written.insert(job.group, last.id.index);
            }
        }
        let groups = self.shared.groups.lock();
        for (group, last_written) in written {
            let committed = groups.get(&group).and_then(|tail| tail.state.committed);
            if let Some(id) = committed.filter(|id| id.index <= last_written) {
                let key = records::meta_key(group, Meta::Committed);
                batch.put(key, records::encode_log_id(&id));
            }
        }
    }

    /// Reports the operations as durable: first those on the log, per group from the newest to the oldest, so that
    /// openraft learns of all of them at once; then votes and barriers.
    fn complete(&self, jobs: Vec<Job>) {
        let Some(newest) = jobs.last().map(|job| job.ticket) else {
            return;
        };
        {
            let mut groups = self.shared.groups.lock();
            let share = CACHE_BYTES / groups.len().max(1);
            for tail in groups.values_mut() {
                tail.mark_durable(newest, share.max(CACHE_BYTES_PER_GROUP_MIN));
            }
        }
        self.shared.durable.send_replace(newest.0);
        let mut by_group: BTreeMap<GroupId, Vec<Completion>> = BTreeMap::new();
        let mut others = Vec::new();
        for job in jobs {
            match job.op {
                LogOp::Append(_) | LogOp::Truncate(_) | LogOp::Purge(_) => {
                    by_group.entry(job.group).or_default().push(job.done);
                }
                LogOp::Vote(_) | LogOp::Barrier => others.push(job.done),
            }
        }
        let newest_first = by_group.into_values().flat_map(|d| d.into_iter().rev());
        for done in newest_first.chain(others) {
            done(Ok(()));
        }
    }
}

/// Operations keep their order in the batch: an index that is truncated and appended
/// again is first deleted and then written.
fn put(batch: &mut WriteBatch, group: GroupId, op: &LogOp) {
    match op {
        LogOp::Append(entries) => {
            for entry in entries {
                let key = records::entry_key(group, entry.id.index);
                batch.put(key, records::encode_entry(entry));
            }
        }
        LogOp::Truncate(last) => {
            let from = records::entry_key(group, last.map_or(0, |id| id.index + 1));
            batch.delete_range(from, records::entry_key(group, u64::MAX));
        }
        LogOp::Purge(upto) => {
            let key = records::meta_key(group, Meta::Purged);
            batch.put(key, records::encode_log_id(upto));
            let end = records::entry_key(group, upto.index + 1);
            batch.delete_range(records::entry_key(group, 0), end);
        }
        LogOp::Vote(vote) => {
            let key = records::meta_key(group, Meta::Vote);
            batch.put(key, records::encode_vote(vote));
        }
        LogOp::Barrier => {}
    }
}

#[expect(clippy::cast_precision_loss, reason = "a histogram")]
fn record_size(jobs: &[Job], batch: &WriteBatch) {
    let bytes = batch.size_in_bytes() as u64;
    metrics::counter!("holdfast_log_written_bytes_total").increment(bytes);
    let entries = jobs.iter().map(|job| match &job.op {
        LogOp::Append(entries) => entries.len(),
        LogOp::Truncate(_) | LogOp::Purge(_) | LogOp::Vote(_) | LogOp::Barrier => 0,
    });
    let entries: usize = entries.sum();
    metrics::histogram!("holdfast_log_group_commit_entries").record(entries as f64);
}
