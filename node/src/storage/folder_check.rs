//! Checks the data folder of a stopped node, for `holdfast doctor disk`.
//!
//! `raft` opens and reads the folder. This module checks that each log entry and each row can be decoded.

use std::{fs::File, path::Path};

use bytes::Bytes;
use holdfast_codec::log;
use holdfast_raft::{
    EntryKind, NodeId, StorageFault, StoredEntry,
    inspect::{self, Opening},
};
use rustix::{
    fs::{FlockOperation, fcntl_lock},
    io::Errno,
};

use crate::{machine::stopped::verify_row, storage::data_folder::KeptOwner};

pub use holdfast_raft::inspect::{FolderReport, GroupReport, Stage};

/// A running node has an exclusive lock on this file.
const LOCK: &str = "log/LOCK";

/// Reads the whole folder, and changes nothing in it. An error names the stage that failed, and what a start would
/// report.
pub fn check(folder: &Path, node: u64) -> Result<FolderReport, (Stage, StorageFault)> {
    let _lock = lock(folder).map_err(|fault| (Stage::OpeningLog, fault))?;
    inspect::inspect(folder, NodeId(node), Opening::ReadOnly, &mut Decoder)
}

/// Like [`check`], but opens the folder as a start does, which may repair and create files. So it shows what a start
/// would make of a copy.
pub fn check_as_at_start(folder: &Path, node: u64) -> Result<FolderReport, (Stage, StorageFault)> {
    let _owner = KeptOwner::of_node(folder);
    inspect::inspect(folder, NodeId(node), Opening::AsAtStart, &mut Decoder)
}

/// Fails if the node runs. It cannot start before the result is dropped.
fn lock(folder: &Path) -> Result<Option<File>, StorageFault> {
    // If this fails, opening the log says why.
    let Ok(file) = File::open(folder.join(LOCK)) else {
        return Ok(None);
    };
    match fcntl_lock(&file, FlockOperation::NonBlockingLockShared) {
        Err(Errno::AGAIN | Errno::ACCESS) => Err(StorageFault::NotOurs {
            cause: format!(
                "{} is in use by another process; stop it first",
                folder.display()
            ),
        }),
        Ok(()) | Err(_) => Ok(Some(file)), // some file systems have no locks
    }
}

/// Accepts the entries and rows that this release can decode.
struct Decoder;

impl inspect::Validator for Decoder {
    fn entry(&mut self, entry: &StoredEntry) -> Result<(), String> {
        if entry.kind != EntryKind::Normal {
            return Ok(());
        }
        let decoded = log::decode(entry.payload.clone());
        decoded.map(drop).map_err(|cause| cause.to_string())
    }

    fn row(&mut self, key: &[u8], value: &[u8]) -> Result<(), String> {
        let value = Bytes::copy_from_slice(value);
        verify_row(key, &value).map_err(|cause| cause.to_string())
    }
}
