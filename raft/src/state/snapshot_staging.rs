//! Receives a snapshot: checks its rows, and writes them to a file that the database takes over.
//!
//! A snapshot is accepted only if its count, size and digest equal those of the sender. Readers do not see it before
//! the pointer names its generation. The files of a snapshot that is not installed are deleted.

use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;

use super::db::{StateDb, stored_key};
#[cfg(not(holdfast_sim))]
use super::options::ingested_table_options;
use super::snapshot::{Block, Blocks, Summary, Trailer, split_part};
use crate::error::StorageFault;
#[cfg(holdfast_sim)]
use crate::platform::rocksdb::DBCompressionType;
use crate::platform::rocksdb::{IngestExternalFileOptions, Options, SstFileWriter};
use crate::platform::{self, fs};
use crate::types::GroupId;

pub enum SnapshotData {
    /// Rows of this node, which can be sent.
    Local(Box<Blocks>),
    /// A received and checked snapshot, which can be installed. Dropping it deletes its files.
    Staged(Staged),
}

/// A snapshot that is being received. Blocking. Dropping it deletes its files.
pub struct Staging {
    db: Arc<StateDb>,
    group: GroupId,
    generation: u32,
    folder: TemporaryFolder,
    writer: Option<SstFileWriter<'static>>,
    summary: Summary,
    last_key: Option<Bytes>,
}

/// A folder that is deleted when this is dropped.
pub(super) struct TemporaryFolder(pub(super) PathBuf);

impl Drop for TemporaryFolder {
    fn drop(&mut self) {
        if let Err(cause) = fs::remove_dir_all(&self.0) {
            tracing::debug!(%cause, "a staging folder was not deleted; the next start deletes it");
        }
    }
}

impl Staging {
    /// The name of the table in its folder.
    pub(super) const TABLE: &str = "rows.sst";

    pub(crate) fn begin(
        db: &Arc<StateDb>,
        group: GroupId,
        generation: u32,
    ) -> Result<Self, StorageFault> {
        let name = format!("{}-{generation}-{}", group.0, platform::uuid());
        Self::begin_in(db.temporary().join(name), db, group, generation)
    }

    pub(super) fn begin_in(
        folder: PathBuf,
        db: &Arc<StateDb>,
        group: GroupId,
        generation: u32,
    ) -> Result<Self, StorageFault> {
        fs::create_dir_all(&folder)
            .map_err(|cause| StorageFault::io(format!("creating {}", folder.display()), cause))?;
        let folder = TemporaryFolder(folder);
        let db = Arc::clone(db);
        Ok(Self {
            db,
            group,
            generation,
            folder,
            writer: None,
            summary: Summary::new(),
            last_key: None,
        })
    }

    /// Checks and writes the next block.
    pub fn write(&mut self, block: &Block) -> Result<(), StorageFault> {
        let damaged = |cause: &str| StorageFault::corrupt("a block of a snapshot", cause);
        if crc32fast::hash(&block.rows) != block.crc {
            return Err(damaged("its checksum does not match"));
        }
        let mut rest: &[u8] = &block.rows;
        while !rest.is_empty() {
            let (key, more) = split_part(rest).ok_or_else(|| damaged("a row is cut short"))?;
            let (value, more) = split_part(more).ok_or_else(|| damaged("a row is cut short"))?;
            if self.last_key.as_ref().is_some_and(|last| **last >= *key) {
                return Err(damaged("its rows are out of order"));
            }
            self.put(key, value)?;
            self.last_key = Some(Bytes::copy_from_slice(key));
            rest = more;
        }
        Ok(())
    }

    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), StorageFault> {
        let failed = |cause| StorageFault::io("writing a received snapshot", cause);
        if self.writer.is_none() {
            let writer = SstFileWriter::create(table_options());
            writer
                .open(self.folder.0.join(Self::TABLE))
                .map_err(failed)?;
            self.writer = Some(writer);
        }
        self.summary.add(key, value);
        let writer = self.writer.as_mut().expect("the writer is open");
        writer
            .put(stored_key(self.group, self.generation, key), value)
            .map_err(failed)
    }

    /// The key of the last row so far. Empty before the first one.
    pub(super) fn last_key(&self) -> Bytes {
        self.last_key.clone().unwrap_or_default()
    }

    /// The trailer that fits what was received so far.
    #[cfg(any(test, feature = "fuzzing"))]
    pub(crate) fn expected_trailer(&self, running_digest: u128) -> Trailer {
        self.summary.trailer(running_digest)
    }

    /// Checks the snapshot against its trailer and syncs its files.
    pub fn finish(mut self, trailer: &Trailer) -> Result<Staged, StorageFault> {
        let received = self.summary.trailer(trailer.running_digest);
        if received != *trailer {
            let cause = format!("received {received:?}, the sender has {trailer:?}");
            return Err(StorageFault::corrupt("a received snapshot", cause));
        }
        let failed = |cause: String| StorageFault::io("finishing a received snapshot", cause);
        let mut files = Vec::new();
        if let Some(mut writer) = self.writer.take() {
            writer.finish().map_err(|cause| failed(cause.to_string()))?;
            let file = self.folder.0.join(Self::TABLE);
            let synced = fs::File::open(&file).and_then(|file| file.sync_all());
            synced.map_err(|cause| failed(cause.to_string()))?;
            files.push(file);
        }
        let synced = fs::File::open(&self.folder.0).and_then(|folder| folder.sync_all());
        synced.map_err(|cause| failed(cause.to_string()))?;
        let (db, generation, digest) = (self.db, self.generation, trailer.running_digest);
        Ok(Staged {
            db,
            generation,
            digest,
            files,
            folder: self.folder,
            _protection: None,
        })
    }
}

fn table_options() -> &'static Options {
    static OPTIONS: std::sync::OnceLock<Options> = std::sync::OnceLock::new();
    OPTIONS.get_or_init(ingested_table_options)
}

#[cfg(holdfast_sim)]
fn ingested_table_options() -> Options {
    let mut options = Options::default();
    options.set_compression_type(DBCompressionType::Lz4);
    options
}

/// A received snapshot that is complete and durable.
pub struct Staged {
    pub(super) db: Arc<StateDb>,
    pub(super) generation: u32,
    /// The running digest of the group after the last entry that the snapshot covers.
    pub(super) digest: u128,
    /// Tables whose keys do not overlap.
    pub(super) files: Vec<PathBuf>,
    pub(super) folder: TemporaryFolder,
    /// Dropped after the folder, which the next snapshot in parts uses again.
    pub(super) _protection: Option<Arc<()>>,
}

impl Staged {
    /// Keeps the files, even after a restart.
    pub(super) fn keep(self) {
        std::mem::forget(self.folder);
    }

    /// Moves the files into the database, under a generation that no reader uses yet.
    /// Returns that generation and the running digest.
    pub(super) fn ingest(self) -> Result<(u32, u128), StorageFault> {
        if !self.files.is_empty() {
            let mut options = IngestExternalFileOptions::default();
            options.set_move_files(true);
            self.db
                .rocks
                .ingest_external_file_opts(&options, self.files.clone())
                .map_err(|cause| StorageFault::io("ingesting a received snapshot", cause))?;
        }
        Ok((self.generation, self.digest))
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use uuid::Uuid;

    use super::*;
    use crate::state::snapshot::put_part;
    use crate::types::NodeId;

    #[test]
    fn a_received_snapshot_has_the_filters_that_readers_rely_on() {
        let folder = tempfile::tempdir().unwrap();
        let db = StateDb::open(folder.path(), NodeId(1), Uuid::nil()).unwrap();
        let mut rows = BytesMut::new();
        put_part(&mut rows, b"key");
        put_part(&mut rows, b"value");
        let (rows, key) = (rows.freeze(), Bytes::from_static(b"key"));
        let block = Block {
            crc: crc32fast::hash(&rows),
            rows,
            first_key: key.clone(),
            last_key: key,
        };
        let mut staging = Staging::begin(&db, GroupId(1), 1).unwrap();
        staging.write(&block).unwrap();
        let trailer = staging.expected_trailer(0);
        staging.finish(&trailer).unwrap().ingest().unwrap();
        // Level 0 has only the identity of the node.
        let filters_at = |level: u32| {
            let name = format!("rocksdb.aggregated-table-properties-at-level{level}");
            let text = db.rocks.property_value(name.as_str()).unwrap().unwrap();
            let mut parts = text.split("; ");
            let bytes = parts.find_map(|part| part.strip_prefix("filter block size="));
            bytes.unwrap().parse::<u64>().unwrap()
        };
        assert!((1..7).map(filters_at).sum::<u64>() > 0);
    }
}
