//! Decides when the blob files of the state are rewritten: to erase deleted rows in time, and to free their space.

use std::time::Duration;

use parking_lot::MutexGuard;

use super::{Room, room_bytes};
use crate::error::StorageFault;
use crate::groups::Groups;
use crate::machine::Machine;
use crate::state::{BlobFile, COMPACTION_BYTES_MAX};

/// How many bytes a rewrite may copy for each one that it frees. So garbage takes at most half as much space as the rest.
const COPIES_MAX: u64 = 2;
/// The same while the disk is nearly full.
const LOW_DISK_COPIES_MAX: u64 = 10;
/// Less garbage waits for the next erasure.
const GARBAGE_BYTES_MIN: u64 = 1 << 20;

#[derive(Default)]
pub(super) struct BlobFiles {
    erasure: Option<Erasure>,
}

/// An erasure that has begun. It takes several checks if the state is large.
#[derive(Clone, Copy)]
struct Erasure {
    /// It covers the rows that were deleted before this time.
    up_to_ms: u64,
    /// The number of the newest file with such rows.
    last_file: Option<u64>,
}

impl BlobFiles {
    pub(super) fn check<M: Machine>(
        &mut self,
        groups: &Groups<M>,
        room: &Room,
    ) -> Result<(), StorageFault> {
        if !groups.db.has_blob_files() || groups.db.has_checkpoint() {
            return Ok(());
        }
        if self.erasure.is_none() {
            self.erasure = begin_erasure_if_due(groups, room)?;
        }
        let Some(erasure) = self.erasure else {
            return free_space(groups, room);
        };
        let mut files = groups.db.blob_files()?;
        files.retain(|file| Some(file.number) <= erasure.last_file);
        if files.is_empty() {
            self.erasure = None;
            return groups.log.store_blobs_erased_at(erasure.up_to_ms);
        }
        rewrite_oldest(groups, room, &files)
    }
}

fn begin_erasure_if_due<M: Machine>(
    groups: &Groups<M>,
    room: &Room,
) -> Result<Option<Erasure>, StorageFault> {
    let (db, now_ms) = (&groups.db, groups.environment.clock.wall_ms());
    let Some(erased_at_ms) = groups.log.blobs_erased_at_ms() else {
        groups.log.store_blobs_erased_at(now_ms)?;
        return Ok(None);
    };
    // A snapshot that is being sent keeps the rows that were deleted after it.
    let up_to_ms = db.oldest_snapshot_ms().unwrap_or(now_ms);
    let age = Duration::from_millis(now_ms.abs_diff(erased_at_ms));
    if age < groups.settings.log_retention.compact_after || up_to_ms == erased_at_ms {
        return Ok(None);
    }
    let _claim = room.claim(groups, "state", db.compaction_bytes(room_bytes(groups))?)?;
    let _delayed = delay_backups_if_low(groups);
    db.merge_changes()?;
    let last = db
        .blob_files()?
        .into_iter()
        .rfind(|file| file.garbage_bytes > 0);
    Ok(Some(Erasure {
        up_to_ms,
        last_file: last.map(|file| file.number),
    }))
}

fn free_space<M: Machine>(groups: &Groups<M>, room: &Room) -> Result<(), StorageFault> {
    let db = &groups.db;
    if db.blob_garbage_bytes() < GARBAGE_BYTES_MIN {
        return Ok(());
    }
    let copies_max = if groups.disk_usage().is_low {
        LOW_DISK_COPIES_MAX
    } else {
        COPIES_MAX
    };
    let files = db.blob_files()?;
    rewrite_oldest(
        groups,
        room,
        worth_rewriting(&files, db.table_bytes(), copies_max),
    )
}

/// The oldest files, as far as their rewrite gains the most. It may have to copy all tables too.
fn worth_rewriting(files: &[BlobFile], table_bytes: u64, copies_max: u64) -> &[BlobFile] {
    let mut copied_bytes = table_bytes;
    let mut freed_bytes = 0;
    let mut best_gain = 0;
    let mut best_count = 0;
    for (file, count) in files.iter().zip(1..) {
        copied_bytes += file.live_bytes;
        freed_bytes += file.garbage_bytes;
        let gain = (freed_bytes * copies_max).saturating_sub(copied_bytes);
        if gain > best_gain {
            best_gain = gain;
            best_count = count;
        }
    }
    &files[..best_count]
}

/// Rewrites only a part of many files, because the old ones stay until the end, and other merges have to wait.
fn rewrite_oldest<M: Machine>(
    groups: &Groups<M>,
    room: &Room,
    files: &[BlobFile],
) -> Result<(), StorageFault> {
    let db = &groups.db;
    let table_bytes = db.table_bytes();
    let merge_bytes = table_bytes.min(COMPACTION_BYTES_MAX);
    // RocksDB copies some more files than it was asked to if new ones appear meanwhile.
    let spare_bytes = room_bytes(groups).saturating_sub(merge_bytes) / 2;
    // Each part may merge all tables, which must not be most of the work.
    let part = first_part(
        files,
        table_bytes.max(COMPACTION_BYTES_MAX).min(spare_bytes),
    );
    let Some(last) = part.last() else {
        return Ok(());
    };
    let live_bytes: u64 = part.iter().map(|file| file.live_bytes).sum();
    let _claim = room.claim(groups, "state", merge_bytes + live_bytes)?;
    let _delayed = delay_backups_if_low(groups);
    db.rewrite_blob_files(last.number)
}

/// A checkpoint would keep the replaced files on a nearly full disk. Claim room first, as all compactions do.
fn delay_backups_if_low<M: Machine>(groups: &Groups<M>) -> Option<MutexGuard<'_, ()>> {
    let is_low = groups.disk_usage().is_low;
    is_low.then(|| groups.db.delay_checkpoints())
}

/// The first file, and as many more as fit.
fn first_part(files: &[BlobFile], live_bytes_max: u64) -> &[BlobFile] {
    let mut live_bytes = 0;
    let first_beyond = files.iter().position(|file| {
        live_bytes += file.live_bytes;
        live_bytes > live_bytes_max
    });
    first_beyond.map_or(files, |position| &files[..position.max(1)])
}
