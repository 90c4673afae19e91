//! Checks whether the data folder of a stopped node is undamaged, by reading all of it.
//!
//! `node` checks the content of payloads and rows through [`Validator`].

use std::path::Path;
use std::sync::Arc;

use twox_hash::XxHash3_128;

use crate::error::StorageFault;
use crate::log::rocks::RocksLog;
use crate::log::{Durability, Ident, LogBackend};
use crate::peer::identity::Reservation;
use crate::platform::fs;
use crate::platform::rocksdb::{Direction, IteratorMode, ReadOptions, ReadTier};
use crate::state::StateDb;
use crate::types::{GroupId, LogId, NodeId, StoredEntry, Vote};

/// One read of the log.
const READ_BYTES: usize = 4 << 20;

/// The content of a data folder.
#[derive(Debug, Clone)]
pub struct FolderReport {
    pub ident: Ident,
    /// The cluster it belongs to, if any.
    pub reservation: Option<Reservation>,
    /// Up to which record the log was synced, according to the watermark.
    pub synced: u64,
    /// Up to which record the log was recovered, which is at least as far.
    pub recovered: u64,
    pub groups: Vec<GroupReport>,
}

#[derive(Debug, Clone)]
pub struct GroupReport {
    pub group: GroupId,
    /// The last entry that was purged.
    pub purged: Option<LogId>,
    /// The last entry, or `purged` if there is none.
    pub last: Option<LogId>,
    pub vote: Option<Vote>,
    /// An entry that is known to be committed. There may be later ones.
    pub committed: Option<LogId>,
    /// The index and a checksum of each entry.
    pub entries: Vec<(u64, u32)>,
    /// The last entry whose rows are on disk. A start applies the later ones again.
    pub applied: Option<LogId>,
    /// The running digest after that entry.
    pub digest: u128,
    pub rows: u64,
    pub rows_digest: u128,
}

/// How a check opens the folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Opening {
    /// Changes no file.
    ReadOnly,
    /// As a start of the node, which repairs files and creates missing ones.
    AsAtStart,
}

/// How far the check came before it found an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// A start would refuse the log.
    OpeningLog,
    /// A start would refuse the state.
    OpeningState,
    /// A start would succeed, and fail when it reads the damaged data.
    Reading,
}

/// Checks the content of entries and rows. An error fails the whole check.
pub trait Validator {
    fn entry(&mut self, entry: &StoredEntry) -> Result<(), String>;

    fn row(&mut self, key: &[u8], value: &[u8]) -> Result<(), String>;
}

/// Checks `folder`, which no process may use meanwhile.
pub fn inspect(
    folder: &Path,
    node: NodeId,
    opening: Opening,
    validator: &mut dyn Validator,
) -> Result<FolderReport, (Stage, StorageFault)> {
    let at = |stage| move |fault| (stage, fault);
    // Never called, since nothing is written to the log.
    let on_failure =
        Arc::new(|fault: &StorageFault| tracing::error!(%fault, "the disk of the log failed"));
    let log = match opening {
        Opening::ReadOnly => verify_exists(&folder.join("log"))
            .and_then(|()| RocksLog::open_read_only(folder, node, on_failure)),
        Opening::AsAtStart => RocksLog::open_with(folder, node, Durability::Synced, on_failure),
    };
    let log = log.map_err(at(Stage::OpeningLog))?;
    let ident = log.ident();
    let db = match opening {
        Opening::ReadOnly => verify_exists(&folder.join("state"))
            .and_then(|()| StateDb::open_read_only(folder, ident.node, ident.incarnation)),
        Opening::AsAtStart => StateDb::open(folder, ident.node, ident.incarnation),
    };
    let db = db.map_err(at(Stage::OpeningState))?;
    let report = read_all(&log, &db, validator).map_err(at(Stage::Reading));
    log.close();
    report
}

/// Opening a missing database would create its folder.
fn verify_exists(path: &Path) -> Result<(), StorageFault> {
    // If this fails, opening the database says why.
    if fs::exists(path).unwrap_or(true) {
        return Ok(());
    }
    Err(StorageFault::corrupt(
        path.display().to_string(),
        "it is missing",
    ))
}

fn read_all(
    log: &RocksLog,
    db: &StateDb,
    validator: &mut dyn Validator,
) -> Result<FolderReport, StorageFault> {
    let reservation = log
        .reservation()
        .map(|bytes| Reservation::decode(&bytes))
        .transpose()
        .map_err(|cause| StorageFault::corrupt("the reservation", cause))?;
    let groups = reservation.iter().flat_map(Reservation::groups);
    let groups = groups
        .map(|group| read_group(log, db, group, validator))
        .collect::<Result<_, _>>()?;
    let recovery = log.recovery();
    Ok(FolderReport {
        ident: log.ident(),
        reservation,
        synced: recovery.synced,
        recovered: recovery.recovered,
        groups,
    })
}

fn read_group(
    log: &RocksLog,
    db: &StateDb,
    group: GroupId,
    validator: &mut dyn Validator,
) -> Result<GroupReport, StorageFault> {
    let state = log.read_state(group)?;
    let pointer = db.pointer(group, ReadTier::All)?;
    let damaged = |cause: String| StorageFault::corrupt(format!("partition {}", group.0), cause);
    if pointer.last < state.purged {
        return Err(damaged(
            "its state ends before the first entry of its log".to_owned(),
        ));
    }
    let mut entries = Vec::new();
    let end = state.last.map_or(0, |id| id.index + 1);
    let mut next = state.first;
    while next < end {
        for entry in log.read_disk(group, &(next..end), READ_BYTES)? {
            if entry.id.index != next {
                return Err(damaged(format!("entry {next} of its log is missing")));
            }
            if let Some(applied) = pointer.last.filter(|id| id.index == next)
                && applied != entry.id
            {
                return Err(damaged(format!(
                    "its state has applied entry {next} of term {}, and its log has one of term {}",
                    applied.term, entry.id.term
                )));
            }
            let what = || format!("log entry {next} of partition {}", group.0);
            validator
                .entry(&entry)
                .map_err(|cause| StorageFault::corrupt(what(), cause))?;
            entries.push((next, checksum(&entry)));
            next += 1;
        }
        if entries.last().is_none_or(|(index, _)| index + 1 != next) {
            return Err(damaged(format!("entries from {next} on are missing")));
        }
    }
    let (rows, rows_digest) = read_rows(db, group, pointer.generation, validator)?;
    Ok(GroupReport {
        group,
        purged: state.purged,
        last: state.last,
        vote: state.vote,
        committed: state.committed,
        entries,
        applied: pointer.last,
        digest: pointer.digest,
        rows,
        rows_digest,
    })
}

fn checksum(entry: &StoredEntry) -> u32 {
    let mut crc = crc32fast::Hasher::new();
    for number in [entry.id.term, entry.id.node.0, entry.id.index] {
        crc.update(&number.to_be_bytes());
    }
    crc.update(&[entry.kind as u8]);
    crc.update(&entry.payload);
    crc.finalize()
}

fn read_rows(
    db: &StateDb,
    group: GroupId,
    generation: u32,
    validator: &mut dyn Validator,
) -> Result<(u64, u128), StorageFault> {
    let (from, to) = crate::state::key_range(group, generation);
    let mut options = ReadOptions::default();
    options.set_iterate_upper_bound(to.to_vec());
    options.set_total_order_seek(true); // the scan covers all kinds of rows
    let mode = IteratorMode::From(&from, Direction::Forward);
    let (mut rows, mut digest) = (0, XxHash3_128::new());
    for item in db.rocks.iterator_opt(mode, options) {
        let (key, value) = item.map_err(|cause| StorageFault::io("reading the state", cause))?;
        validator.row(&key[from.len()..], &value).map_err(|cause| {
            StorageFault::corrupt(format!("a row of partition {}", group.0), cause)
        })?;
        for part in [&key, &value] {
            digest.write(&(part.len() as u64).to_be_bytes());
            digest.write(part);
        }
        rows += 1;
    }
    Ok((rows, digest.finish_128()))
}
