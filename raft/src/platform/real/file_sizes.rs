//! The sizes of the files of a database.

use std::fs::{self, DirEntry};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The unit in which the system counts the blocks of a file.
const BLOCK_BYTES: u64 = 512;

/// The space that all files take on the disk, including what RocksDB has reserved for them.
pub(crate) fn allocated_bytes(folder: &Path) -> u64 {
    let found = files(folder).filter_map(|file| file.metadata().ok());
    found.map(|file| file.blocks() * BLOCK_BYTES).sum()
}

/// The length of the files that a compaction can shrink: tables, blob files and write-ahead logs.
pub(crate) fn data_bytes(folder: &Path) -> u64 {
    let with_data = files(folder).filter(|file| {
        let path = file.path();
        let extension = path.extension().and_then(|extension| extension.to_str());
        matches!(extension, Some("sst" | "blob" | "log"))
    });
    let found = with_data.filter_map(|file| file.metadata().ok());
    found.map(|file| file.len()).sum()
}

/// Leaves out files that RocksDB deletes meanwhile.
fn files(folder: &Path) -> impl Iterator<Item = DirEntry> {
    fs::read_dir(folder).into_iter().flatten().flatten()
}
