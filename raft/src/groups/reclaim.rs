//! Returns the space of purged entries and deleted rows to the disk, and finds the entries that are too old.
//!
//! RocksDB compacts when much is written, so a node that is idle, or that refuses runs, would keep its files forever.
//! All groups share these files, so there is one task for each database.

mod blobs;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::time::{Instant, timeout};

use super::Groups;
use super::purge::{HeldLog, LOW_DISK_BYTES};
use crate::error::StorageFault;
use crate::log::ages::MARKS_PER_AGE;
use crate::machine::Machine;
use crate::platform;
use crate::replica::Replica;
use blobs::BlobFiles;

/// How much of the log one check reads to learn the sizes of its entries.
const MEASURE_BYTES: u64 = 128 << 20;
/// A compaction of the state was worth its time if it has freed this share of its files.
const FREED_PERCENT_MIN: u64 = 10;
/// After any other, the next one waits this many times as long as it took.
const PAUSE_FACTOR: u32 = 50;
/// The pause after an error.
const RETRY_AFTER: Duration = Duration::from_secs(10);

pub(super) fn start<M: Machine>(groups: &Arc<Groups<M>>) {
    let mut log = LogFiles::default();
    let mut state = StateFiles {
        room: Arc::clone(&log.room),
        ..StateFiles::default()
    };
    groups.spawn(repeat(
        Arc::clone(groups),
        Box::new(move |groups| log.check(groups)),
    ));

    groups.spawn(repeat(
        Arc::clone(groups),
        Box::new(move |groups| state.check(groups)),
    ));
}

/// Blocking.
type Check<M> = Box<dyn FnMut(&Groups<M>) -> Result<(), StorageFault> + Send>;

/// Checks regularly, and with each report about the disk.
async fn repeat<M: Machine>(groups: Arc<Groups<M>>, mut check: Check<M>) {
    let mut disk = groups.bounds.disk.subscribe();
    loop {
        let _due = timeout(groups.settings.log_retention.every, disk.changed()).await;
        let groups = Arc::clone(&groups);
        let checking = platform::blocking(move || (check(&groups), check));
        let Ok((result, returned)) = checking.await else {
            return; // the runtime shuts down, or a panic is logged already
        };
        check = returned;
        if let Err(fault) = result {
            tracing::warn!(%fault, "deleted data could not be removed from the disk; the node will try again");
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }
}

/// What compactions may write before they delete their old files. The rest is for the log, since the node ends if it
/// cannot write that.
fn room_bytes<M: Machine>(groups: &Groups<M>) -> u64 {
    groups.disk_usage().free_bytes / 4 * 3
}

/// Shares the free space between the compactions of both databases.
#[derive(Default)]
struct Room {
    claimed_bytes: Mutex<u64>,
    released: Condvar,
}

struct Claim<'a> {
    room: &'a Room,
    bytes: u64,
}

impl Room {
    /// Waits for the other compaction if the disk has no room for both.
    fn claim<M: Machine>(
        &self,
        groups: &Groups<M>,
        database: &str,
        bytes: u64,
    ) -> Result<Claim<'_>, StorageFault> {
        let mut claimed_bytes = self.claimed_bytes.lock();
        while *claimed_bytes + bytes > room_bytes(groups) {
            if *claimed_bytes == 0 {
                let cause =
                    "the disk has no room for a copy of the data that is kept; free space there";
                return Err(StorageFault::io(
                    format!("compacting the {database}"),
                    cause,
                ));
            }
            self.released.wait(&mut claimed_bytes);
        }
        *claimed_bytes += bytes;
        Ok(Claim { room: self, bytes })
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        *self.room.claimed_bytes.lock() -= self.bytes;
        self.room.released.notify_all();
    }
}

/// How many entries were purged when the files were last cleaned.
#[derive(Default)]
struct LogFiles {
    room: Arc<Room>,
    compacted: u64,
    erased: u64,
}

impl LogFiles {
    fn check<M: Machine>(&mut self, groups: &Groups<M>) -> Result<(), StorageFault> {
        groups.log.delete_replaced_files()?;
        let replicas = groups.replicas.borrow().clone();
        let now_ms = groups.environment.clock.wall_ms();
        for replica in &replicas {
            find_expired(groups, replica, now_ms)?;
        }
        let is_large = groups.log.data_bytes() > groups.share_of(groups.log_bytes_max());
        if is_large || groups.held_log() != HeldLog::default() {
            for replica in &replicas {
                groups
                    .log
                    .measure(replica.group(), groups.share_of(MEASURE_BYTES))?;
            }
        }
        self.free_space(groups)?;
        self.erase(groups, now_ms)
    }

    /// Compacts the log once its files have more purged bytes than the log keeps or may keep. So it copies less
    /// than it frees.
    fn free_space<M: Machine>(&mut self, groups: &Groups<M>) -> Result<(), StorageFault> {
        let log = &groups.log;
        let purged = log.purged_entries()?;
        let Some(kept_bytes) = log.kept_bytes() else {
            return Ok(());
        };
        let bytes_max = groups.log_bytes_max().max(kept_bytes);
        let has_news = purged != self.compacted || log.blob_garbage_bytes() > bytes_max;
        if has_news && log.data_bytes().saturating_sub(kept_bytes) > bytes_max {
            compact_log(groups, &self.room, bytes_max / 2)?;
            self.compacted = purged;
        }
        Ok(())
    }

    /// Leaves no byte of a purged entry in any file, once in each period of the maximum age.
    fn erase<M: Machine>(&mut self, groups: &Groups<M>, now_ms: u64) -> Result<(), StorageFault> {
        let purged = groups.log.purged_entries()?;
        if purged == self.erased || groups.db.has_checkpoint() {
            return Ok(());
        }
        let Some(erased_at_ms) = groups.log.erased_at_ms() else {
            return groups.log.store_erased_at(now_ms);
        };
        if Duration::from_millis(now_ms.abs_diff(erased_at_ms)) < groups.settings.log_retention.age
        {
            return Ok(());
        }
        // The install of a snapshot deletes the old rows only in memory, and RocksDB counts only the age of tables.
        groups.db.flush()?;
        if groups.db.has_only_level_zero()? {
            compact_state(groups, &self.room)?;
        }
        compact_log(groups, &self.room, 0)?;
        self.erased = purged;
        groups.log.store_erased_at(now_ms)
    }
}

fn find_expired<M: Machine>(
    groups: &Groups<M>,
    replica: &Replica<M>,
    now_ms: u64,
) -> Result<(), StorageFault> {
    let (group, status) = (replica.group(), replica.consensus.status());
    let Some(applied) = status.applied else {
        return Ok(());
    };
    let age_max = groups.settings.log_retention.age;
    let stored = groups.log.ages(group);
    let mut ages = stored.clone();
    let expired = ages.advance(applied, now_ms, age_max);
    // After a long stop of all nodes, the whole log is old, but another node may lack its end.
    let awaits_others =
        status.members.len() > 1 && replica.consensus.running_for() < age_max / MARKS_PER_AGE;
    if let Some(expired) = expired.filter(|_| !awaits_others) {
        groups.bounds.expired.lock().insert(group, expired);
    }
    if ages == stored {
        return Ok(());
    }
    groups.log.store_ages(group, &ages)
}

/// Removes purged entries from the files, except for `garbage_bytes_max` in blob files.
fn compact_log<M: Machine>(
    groups: &Groups<M>,
    room: &Room,
    garbage_bytes_max: u64,
) -> Result<(), StorageFault> {
    let log = &groups.log;
    let data_bytes = log.data_bytes(); // less than what is kept, if that is compressed
    let bytes = log.kept_bytes().unwrap_or(data_bytes).min(data_bytes);
    let _claim = room.claim(groups, "log", bytes)?;
    log.compact()?;
    if log.blob_garbage_bytes() > garbage_bytes_max {
        log.rewrite_blob_files()?;
    }
    Ok(())
}

fn compact_state<M: Machine>(groups: &Groups<M>, room: &Room) -> Result<(), StorageFault> {
    let bytes = groups.db.compaction_bytes(room_bytes(groups))?;
    let _claim = room.claim(groups, "state", bytes)?;
    groups.db.compact()
}

#[derive(Default)]
struct StateFiles {
    room: Arc<Room>,
    /// How much was written before the last compaction.
    compacted: u64,
    paused_until: Option<Instant>,
    blobs: BlobFiles,
}

impl StateFiles {
    fn check<M: Machine>(&mut self, groups: &Groups<M>) -> Result<(), StorageFault> {
        groups.db.delete_replaced_files()?;
        let compacted = self.free_space(groups);
        self.blobs.check(groups, &self.room).and(compacted)
    }

    /// Compacts the state while the disk is nearly full. Nothing says beforehand how much that frees.
    fn free_space<M: Machine>(&mut self, groups: &Groups<M>) -> Result<(), StorageFault> {
        let (db, began) = (&groups.db, Instant::now());
        let writes = db.writes();
        if !groups.disk_usage().is_low
            || db.has_checkpoint()
            || writes == self.compacted
            || Some(began) < self.paused_until
        {
            return Ok(());
        }
        let bytes_before = db.data_bytes();
        if bytes_before < LOW_DISK_BYTES {
            return Ok(());
        }
        let result = compact_state(groups, &self.room);
        if bytes_before.saturating_sub(db.data_bytes()) < bytes_before / 100 * FREED_PERCENT_MIN {
            self.paused_until = Some(Instant::now() + began.elapsed() * PAUSE_FACTOR);
        }
        result?;
        self.compacted = writes;
        Ok(())
    }
}
