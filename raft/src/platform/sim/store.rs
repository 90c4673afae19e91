//! The contents of one simulated database: the visible rows, the durable rows, and the records in between.
//!
//! After a crash a prefix of the records is left, which contains at least all synced
//! ones. Damage changes what is read, never what was written.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::Dice;
use super::disk::End;

pub(super) type Rows = BTreeMap<Bytes, Bytes>;

#[derive(Debug, Clone)]
pub(super) enum Op {
    Put(Bytes, Bytes),
    Delete(Bytes),
    DeleteRange(Bytes, Bytes),
}

/// The damage of a stored value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rot {
    /// One bit is flipped, which no checksum of the database notices.
    Flipped(u64),
    /// The checksum of the database does not match.
    Unreadable,
}

/// The error of RocksDB for a value that it cannot read.
const UNREADABLE: &str = "Corruption: block checksum mismatch";

fn apply(rows: &mut Rows, op: &Op) {
    match op {
        Op::Put(key, value) => {
            rows.insert(key.clone(), value.clone());
        }
        Op::Delete(key) => {
            rows.remove(key);
        }
        Op::DeleteRange(from, to) if from < to => {
            let deleted: Vec<Bytes> = rows
                .range(from.clone()..to.clone())
                .map(|(key, _)| key.clone())
                .collect();
            for key in deleted {
                rows.remove(&key);
            }
        }
        Op::DeleteRange(..) => {}
    }
}

/// A value that is written again lies elsewhere on the disk, and a deleted one is not read: both lose their damage.
fn heal(rot: &mut BTreeMap<Bytes, Rot>, op: &Op) {
    if rot.is_empty() {
        return;
    }
    match op {
        Op::Put(key, _) | Op::Delete(key) => drop(rot.remove(key)),
        Op::DeleteRange(from, to) => rot.retain(|key, _| key < from || key >= to),
    }
}

/// One write batch.
#[derive(Debug)]
struct Record {
    ops: Vec<Op>,
    has_wal: bool,
    /// Whether the operating system has the record, so that it survives the end of the process.
    is_flushed: bool,
}

#[derive(Debug, Default)]
pub(super) struct Store {
    rows: Rows,
    durable: Rows,
    durable_sequence: u64,
    /// Written and not synced.
    records: Vec<Record>,
    sequence: u64,
    pub(super) is_open: bool,
    rot: BTreeMap<Bytes, Rot>,
    /// Whether a read has met damage.
    pub(super) is_rot_seen: bool,
}

impl Store {
    pub(super) fn rows(&self) -> &Rows {
        &self.rows
    }

    pub(super) fn sequence(&self) -> u64 {
        self.sequence
    }

    pub(super) fn write(&mut self, ops: Vec<Op>, has_wal: bool) {
        for op in &ops {
            apply(&mut self.rows, op);
            heal(&mut self.rot, op);
        }
        self.sequence += ops.len() as u64;
        self.records.push(Record {
            ops,
            has_wal,
            is_flushed: false,
        });
    }

    pub(super) fn sync(&mut self) {
        for record in self.records.drain(..) {
            for op in &record.ops {
                apply(&mut self.durable, op);
            }
        }
        self.durable_sequence = self.sequence;
    }

    /// The synced value, without the damage that it may have by now.
    pub(super) fn durable(&self, key: &[u8]) -> Option<Bytes> {
        self.durable.get(key).cloned()
    }

    /// What a reader gets for this value.
    pub(super) fn read(&mut self, key: &[u8], value: &[u8]) -> Result<Vec<u8>, String> {
        let mut value = value.to_vec();
        let Some(rot) = self.rot.get(key) else {
            return Ok(value);
        };
        self.is_rot_seen = true;
        match *rot {
            Rot::Unreadable => return Err(UNREADABLE.to_owned()),
            Rot::Flipped(bit) => {
                let bits = value.len() as u64 * 8;
                if bits > 0 {
                    let bit = bit % bits;
                    let at = usize::try_from(bit / 8).unwrap_or(0);
                    value[at] ^= 1 << (bit % 8);
                }
            }
        }
        Ok(value)
    }

    pub(super) fn get(&mut self, key: &[u8], persisted: bool) -> Result<Option<Vec<u8>>, String> {
        let rows = if persisted { &self.durable } else { &self.rows };
        let found = rows.get(key).cloned();
        found.map(|value| self.read(key, &value)).transpose()
    }

    /// Damages one of the durable values. Returns which, if there is any.
    pub(super) fn rot(&mut self, rng: &mut Dice) -> Option<(Bytes, Rot)> {
        if self.durable.is_empty() {
            return None;
        }
        let at = usize::try_from(rng.below(self.durable.len() as u64)).unwrap_or(0);
        let key = self.durable.keys().nth(at)?.clone();
        let rot = if rng.chance(50) {
            Rot::Flipped(rng.next_u64())
        } else {
            Rot::Unreadable
        };
        self.rot.insert(key.clone(), rot);
        Some((key, rot))
    }

    /// Gives all records with a WAL to the operating system.
    pub(super) fn flush_wal(&mut self) {
        for record in &mut self.records {
            record.is_flushed |= record.has_wal;
        }
    }

    /// Returns how many unsynced records survive, and how many are lost.
    pub(super) fn crash(&mut self, end: End, rng: &mut Dice) -> (usize, usize) {
        let flushed = self.records.iter().filter(|r| r.is_flushed).count();
        let without_wal = self.records.iter().any(|r| !r.has_wal);
        let kept = match end {
            End::Killed if !without_wal => flushed,
            End::PowerLost if !without_wal => {
                usize::try_from(rng.below(flushed as u64 + 1)).unwrap_or(0)
            }
            // Records without a WAL survive as far as a background flush happened to come.
            End::Killed | End::PowerLost if rng.chance(50) => 0,
            End::Killed | End::PowerLost => {
                usize::try_from(rng.below(self.records.len() as u64 + 1)).unwrap_or(0)
            }
        };
        let lost = self.records.len() - kept;
        self.records.truncate(kept);
        let kept_ops: u64 = self.records.iter().map(|r| r.ops.len() as u64).sum();
        self.sequence = self.durable_sequence + kept_ops;
        self.sync();
        self.rows = self.durable.clone();
        self.is_open = false;
        (kept, lost)
    }
}
