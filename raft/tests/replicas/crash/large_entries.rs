//! Tests of large entries, which RocksDB keeps in blob files beside its tables.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use holdfast_raft::log::{LogBackend, LogOp};
use holdfast_raft::types::StoredEntry;
use rocksdb::DB;
use tempfile::TempDir;

use super::{GROUP, append, open, read_all, submit, truncate};
use crate::support::{entry, log_id, take_image, wait_until};

fn large_entries(indexes: Range<u64>) -> Vec<StoredEntry> {
    let large = |index: u64| StoredEntry {
        payload: index.to_be_bytes().repeat(8 << 10).into(),
        ..entry(1, index)
    };
    indexes.map(large).collect()
}

fn blob_files(folder: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(folder.join("log")).unwrap();
    let paths = files.map(|file| file.unwrap().path());
    let is_blob_file = |path: &PathBuf| path.extension().is_some_and(|end| end == "blob");
    paths.filter(is_blob_file).collect()
}

/// A stopped node whose entries 1 to 3 are in one blob file. Its entries 0 and 4 are small.
async fn folder_with_blob_file() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let log = open(folder.path()).unwrap();
    append(&log, 1, 0..1).await;
    submit(&log, GROUP, LogOp::Append(large_entries(1..4))).await;
    append(&log, 1, 4..5).await;
    drop(log);
    drop(open(folder.path()).unwrap()); // A start moves the write-ahead log to tables.
    assert_eq!(blob_files(folder.path()).len(), 1);
    folder
}

#[tokio::test]
async fn large_entries_stay_whole_if_a_release_without_blob_files_merges_the_log() {
    let folder = folder_with_blob_file().await;
    let earlier_release = DB::open_default(folder.path().join("log")).unwrap();
    earlier_release.compact_range(None::<&[u8]>, None::<&[u8]>);
    drop(earlier_release);
    let found = read_all(&open(folder.path()).unwrap(), GROUP).unwrap();
    let expected = [vec![entry(1, 0)], large_entries(1..4), vec![entry(1, 4)]];
    assert_eq!(found, expected.concat());
}

#[tokio::test]
async fn a_damaged_blob_file_gives_the_way_to_replace_the_node_and_never_a_log_with_a_gap() {
    let folder = folder_with_blob_file().await;
    let damages: [fn(&Path); 3] = [
        |file| fs::remove_file(file).unwrap(),
        |file| truncate(file, 100_000),
        |file| {
            let mut bytes = fs::read(file).unwrap();
            bytes[100_000] ^= 1;
            fs::write(file, bytes).unwrap();
        },
    ];
    for (number, damage) in damages.into_iter().enumerate() {
        let copy = take_image(folder.path());
        damage(&blob_files(copy.path())[0]);
        let error = match open(copy.path()) {
            Ok(log) => read_all(&log, GROUP).unwrap_err().to_string(),
            Err(fault) => fault.to_string(),
        };
        assert!(
            error.contains("cluster replace"),
            "damage {number}: {error}"
        );
    }
}

#[tokio::test]
async fn the_blob_file_of_purged_entries_is_deleted() {
    let folder = folder_with_blob_file().await;
    let log = open(folder.path()).unwrap();
    submit(&log, GROUP, LogOp::Purge(log_id(1, 3))).await;
    drop(log);
    // RocksDB merges once there are four tables, and each start adds one.
    for index in 5..9 {
        append(&open(folder.path()).unwrap(), 1, index..index + 1).await;
    }
    let log = open(folder.path()).unwrap();
    let is_deleted = || blob_files(folder.path()).is_empty();
    wait_until("the blob file is deleted", is_deleted).await;
    assert_eq!(log.state(GROUP).first, 4);
}
