//! Checkpoints: the files of the state database as of one moment, from which backups are made.
//!
//! The files are hard links, so a checkpoint takes neither time nor space when it is made. While it exists, the disk
//! keeps files that the database has replaced.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::MutexGuard;

use super::db::{StateDb, stored_key};
use super::options::options_with_threads;
use super::pointer::{self, Pointer};
use super::snapshot_staging::TemporaryFolder;
use crate::error::StorageFault;
use crate::platform::rocksdb::{DB, ErrorKind, ReadOptions, checkpoint};
use crate::platform::{self, fs};
use crate::types::GroupId;

/// A checkpoint on disk. Dropping it deletes its files.
pub struct Checkpoint {
    // Fields are dropped in this order: the database has to close before its files are deleted.
    db: DB,
    files: Vec<CheckpointFile>,
    _folder: TemporaryFolder,
    _counted: Arc<()>,
}

/// A file of a checkpoint. Tables and blob files never change, so two of the same node with the same name are equal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckpointFile {
    pub name: String,
    pub path: PathBuf,
    pub bytes: u64,
}

impl StateDb {
    pub(crate) fn has_checkpoint(&self) -> bool {
        Arc::strong_count(&self.checkpoints) > 1
    }

    /// No checkpoint is made while the result exists.
    pub(crate) fn delay_checkpoints(&self) -> MutexGuard<'_, ()> {
        self.all_tables.lock()
    }

    /// Makes a checkpoint of everything that is written. Blocking.
    pub(crate) fn checkpoint(&self) -> Result<Checkpoint, StorageFault> {
        let failed = |cause: String| StorageFault::io("making a checkpoint of the state", cause);
        // A compaction that runs needs the space of the tables which it has replaced.
        let _all_tables = self.all_tables.lock();
        let temporary = self.temporary();
        fs::create_dir_all(&temporary).map_err(|cause| failed(cause.to_string()))?;
        let folder = TemporaryFolder(temporary.join(format!("backup-{}", platform::uuid())));
        let made = checkpoint::Checkpoint::new(&*self.rocks)
            .and_then(|checkpoint| checkpoint.create_checkpoint(&folder.0));
        made.map_err(|cause| failed(cause.to_string()))?;
        // Before the database is opened, which adds files of its own.
        let files = list_files(&folder.0).map_err(|cause| failed(cause.to_string()))?;
        platform::verify_records(&folder.0)?;
        let db = DB::open_for_read_only(&options_with_threads()?, &folder.0, false)
            .map_err(|cause| failed(cause.to_string()))?;
        Ok(Checkpoint {
            db,
            files,
            _folder: folder,
            _counted: Arc::clone(&self.checkpoints),
        })
    }
}

fn list_files(folder: &Path) -> std::io::Result<Vec<CheckpointFile>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        files.push(CheckpointFile {
            name: entry.file_name().to_string_lossy().into_owned(),
            path: entry.path(),
            bytes: entry.metadata()?.len(),
        });
    }
    files.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(files)
}

impl Checkpoint {
    pub fn files(&self) -> &[CheckpointFile] {
        &self.files
    }

    /// The last entry that the state of a group contains, and the running digest after it.
    pub fn position(&self, group: GroupId) -> Result<(u64, u128), StorageFault> {
        let pointer = self.pointer(group)?;
        Ok((pointer.last.map_or(0, |id| id.index), pointer.digest))
    }

    /// Reads all rows, so that RocksDB compares the checksums of its tables and blob files. Blocking.
    pub fn verify_tables(&self) -> Result<(), StorageFault> {
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        let mut rows = self.db.raw_iterator_opt(options);
        rows.seek_to_first();
        while rows.valid() {
            rows.next();
        }
        rows.status().map_err(|cause| match cause.kind() {
            ErrorKind::Corruption => StorageFault::corrupt("the state of this node", cause),
            _ => StorageFault::io("reading a checkpoint", cause),
        })
    }

    /// Reads a row of a group.
    pub fn row(&self, group: GroupId, key: &[u8]) -> Result<Option<Bytes>, StorageFault> {
        let generation = self.pointer(group)?.generation;
        let found = self.db.get(stored_key(group, generation, key));
        let found = found.map_err(|cause| StorageFault::io("reading a checkpoint", cause))?;
        Ok(found.map(Bytes::from))
    }

    fn pointer(&self, group: GroupId) -> Result<Pointer, StorageFault> {
        let found = self.db.get(pointer::key(group));
        let found = found.map_err(|cause| StorageFault::io("reading a checkpoint", cause))?;
        found.map_or_else(|| Ok(Pointer::default()), |bytes| Pointer::decode(&bytes))
    }
}
