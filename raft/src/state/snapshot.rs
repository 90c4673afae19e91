//! Snapshots of a group: their parts and summaries, and how the sender reads them in blocks.

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use twox_hash::XxHash3_128;

use super::db::stored_key;
use super::rows::key_range;
use crate::error::StorageFault;
use crate::platform::rocksdb::{
    DB, Direction, IteratorMode, Range, ReadOptions, SnapshotWithThreadMode,
};
use crate::types::{GroupId, LogId};

/// About the size of a block.
const BLOCK_BYTES: usize = 512 << 10;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotMeta {
    /// The last entry that the snapshot covers.
    pub last: Option<LogId>,
    /// The entry that contains the membership.
    pub membership_at: Option<LogId>,
    /// Encoded by `adapter`.
    pub membership: Bytes,
}

/// Some rows of a snapshot, in key order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Block {
    /// Each key and each value after its length.
    pub rows: Bytes,
    /// The crc32 of `rows`.
    pub crc: u32,
    pub first_key: Bytes,
    pub last_key: Bytes,
}

/// The summary of all rows, with which the receiver checks what it got.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Trailer {
    /// The number of rows.
    pub count: u64,
    /// The size of all keys and values.
    pub bytes: u64,
    pub rows_digest: u128,
    /// The running digest of the group after the last entry.
    pub running_digest: u128,
}

/// Identifies a snapshot. All replicas have the same rows after the same entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotId {
    /// The last entry that the snapshot covers.
    pub last: LogId,
    /// The running digest of the group after that entry.
    pub running_digest: u128,
}

/// Consecutive rows that the receiver has kept in a table, from this snapshot or an earlier one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeptPart {
    pub table: u32,
    /// The summary of the rows. A part has no running digest.
    pub rows: Trailer,
    pub last_key: Bytes,
}

/// The end of a part of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartEnd {
    pub rows: Trailer,
    /// The table in which the receiver has kept exactly these rows. Without it, they are in the blocks before.
    pub table: Option<u32>,
}

/// The summary of a snapshot that consists of these parts.
pub(super) fn combine<'a>(
    parts: impl IntoIterator<Item = &'a Trailer>,
    running_digest: u128,
) -> Trailer {
    let (mut count, mut bytes, mut hasher) = (0, 0, XxHash3_128::new());
    for part in parts {
        count += part.count;
        bytes += part.bytes;
        hasher.write(&part.rows_digest.to_be_bytes());
    }
    Trailer {
        count,
        bytes,
        rows_digest: hasher.finish_128(),
        running_digest,
    }
}

/// How far a snapshot is read or sent, in bytes on disk. Both numbers are estimates.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Progress {
    pub bytes: u64,
    pub total_bytes: u64,
}

/// Sender and receiver summarize rows in the same way.
pub(super) struct Summary {
    count: u64,
    bytes: u64,
    hasher: XxHash3_128,
}

impl Summary {
    pub(super) fn new() -> Self {
        Self {
            count: 0,
            bytes: 0,
            hasher: XxHash3_128::new(),
        }
    }

    pub(super) fn add(&mut self, key: &[u8], value: &[u8]) {
        self.count += 1;
        self.bytes += (key.len() + value.len()) as u64;
        for part in [key, value] {
            self.hasher.write(&(part.len() as u64).to_be_bytes());
            self.hasher.write(part);
        }
    }

    pub(super) fn trailer(&self, running_digest: u128) -> Trailer {
        let rows_digest = self.hasher.finish_128();
        Trailer {
            count: self.count,
            bytes: self.bytes,
            rows_digest,
            running_digest,
        }
    }
}

/// A RocksDB snapshot that keeps its database open.
struct OwnedSnapshot {
    // Fields are dropped in this order: the snapshot has to go before the database.
    snapshot: SnapshotWithThreadMode<'static, DB>,
    db: Arc<DB>,
}

#[expect(
    unsafe_code,
    reason = "lifetimes cannot express a snapshot that owns its database"
)]
fn owned_snapshot(db: &Arc<DB>) -> Arc<OwnedSnapshot> {
    // SAFETY: the snapshot borrows the `DB` inside the `Arc`. That never moves, and the field
    // `db` keeps it alive until the snapshot is dropped.
    let borrowed: &'static DB = unsafe { &*Arc::as_ptr(db) };
    Arc::new(OwnedSnapshot {
        snapshot: borrowed.snapshot(),
        db: Arc::clone(db),
    })
}

/// Reads the rows of one group from a snapshot of the database, in blocks. Blocking.
pub struct Blocks {
    snapshot: Arc<OwnedSnapshot>,
    group: GroupId,
    generation: u32,
    running_digest: u128,
    summary: Summary,
    /// The first key of the next block.
    next: Option<Vec<u8>>,
}

impl Blocks {
    pub(super) fn new(db: &Arc<DB>, group: GroupId, generation: u32, running_digest: u128) -> Self {
        Self::from_snapshot(owned_snapshot(db), group, generation, running_digest)
    }

    fn from_snapshot(
        snapshot: Arc<OwnedSnapshot>,
        group: GroupId,
        generation: u32,
        running_digest: u128,
    ) -> Self {
        let next = Some(key_range(group, generation).0.to_vec());
        Self {
            snapshot,
            group,
            generation,
            running_digest,
            summary: Summary::new(),
            next,
        }
    }

    /// The smallest stored key behind this key.
    fn behind(&self, last_key: &[u8]) -> Vec<u8> {
        let mut next = stored_key(self.group, self.generation, last_key);
        next.push(0);
        next
    }

    /// Returns `None` after the last block.
    pub fn next_block(&mut self) -> Result<Option<Block>, StorageFault> {
        self.next_block_until(None)
    }

    /// Returns `None` after the last block with keys up to `until`. A later call can continue behind this key.
    pub fn next_block_until(
        &mut self,
        until: Option<&[u8]>,
    ) -> Result<Option<Block>, StorageFault> {
        let Some(from) = self.next.take() else {
            return Ok(None);
        };
        let end = match until {
            Some(until) => self.behind(until),
            None => key_range(self.group, self.generation).1.to_vec(),
        };
        // Whatever is left of the snapshot begins there, unless the block is full before.
        self.next = until.map(|_| from.clone().max(end.clone()));
        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(end);
        options.fill_cache(false);
        options.set_total_order_seek(true); // the scan covers all kinds of rows
        let mode = IteratorMode::From(&from, Direction::Forward);
        let mut rows = BytesMut::new();
        let (mut first_key, mut last_key) = (None, Bytes::new());
        for item in self.snapshot.snapshot.iterator_opt(mode, options) {
            let (key, value) =
                item.map_err(|cause| StorageFault::io("reading a snapshot", cause))?;
            if rows.len() >= BLOCK_BYTES {
                self.next = Some(key.to_vec());
                break;
            }
            let key = &key[8..];
            put_part(&mut rows, key);
            put_part(&mut rows, &value);
            self.summary.add(key, &value);
            last_key = Bytes::copy_from_slice(key);
            first_key.get_or_insert_with(|| last_key.clone());
        }
        let Some(first_key) = first_key else {
            return Ok(None);
        };
        let rows = rows.freeze();
        Ok(Some(Block {
            crc: crc32fast::hash(&rows),
            rows,
            first_key,
            last_key,
        }))
    }

    /// The summary of the blocks that were read. Complete after the last one.
    pub fn trailer(&self) -> Trailer {
        self.summary.trailer(self.running_digest)
    }

    /// Reads the same snapshot from the beginning.
    #[must_use]
    pub fn restart(&self) -> Self {
        let snapshot = Arc::clone(&self.snapshot);
        Self::from_snapshot(snapshot, self.group, self.generation, self.running_digest)
    }

    /// Returns the summary of the blocks since the last part began.
    pub fn end_part(&mut self) -> Trailer {
        std::mem::replace(&mut self.summary, Summary::new()).trailer(0)
    }

    /// Begins a part behind this key.
    pub fn skip_to(&mut self, last_key: &[u8]) {
        self.summary = Summary::new();
        self.next = Some(self.behind(last_key));
    }

    /// About how many bytes on disk are read, and how many the snapshot has.
    pub fn progress(&self) -> Progress {
        let (from, to) = key_range(self.group, self.generation);
        let next = self.next.as_deref().unwrap_or(&to);
        let ranges = [Range::new(&from, next), Range::new(&from, &to)];
        match super::sizes::approximate_bytes(&self.snapshot.db, &ranges)[..] {
            [bytes, total_bytes] => Progress { bytes, total_bytes },
            _ => Progress::default(),
        }
    }
}

/// Writes a key or a value after its length.
pub(super) fn put_part(rows: &mut BytesMut, part: &[u8]) {
    let len = u32::try_from(part.len()).expect("a row is far below 4 GiB");
    rows.put_u32(len);
    rows.put_slice(part);
}

/// Returns the first key or value, and the rest.
pub(super) fn split_part(rows: &[u8]) -> Option<(&[u8], &[u8])> {
    let (len, rest) = rows.split_first_chunk::<4>()?;
    rest.split_at_checked(u32::from_be_bytes(*len) as usize)
}
