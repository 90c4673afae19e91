//! Compares the options that RocksDB writes to its OPTIONS file with the ones that this crate relies on.
//!
//! This finds changed defaults and setters without effect. The file does not contain
//! write options, thread pools, rate limits and caches.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use crate::support::{Register, entry, to_apply};
use holdfast_raft::log::rocks::RocksLog;
use holdfast_raft::state::{GroupState, StateDb};
use holdfast_raft::types::{GroupId, NodeId};
use uuid::Uuid;

/// All options in the newest OPTIONS file of a database.
fn written_options(folder: &Path) -> BTreeMap<String, String> {
    let files = fs::read_dir(folder).unwrap();
    let paths = files.map(|file| file.unwrap().path());
    let newest = paths
        .filter(|path| {
            let name = path.file_name().unwrap();
            name.as_encoded_bytes().starts_with(b"OPTIONS-")
        })
        .max();
    let text = fs::read_to_string(newest.expect("RocksDB writes its options")).unwrap();
    let pairs = text.lines().filter_map(|line| line.split_once('='));
    pairs
        .map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned()))
        .collect()
}

fn assert_options(folder: &Path, expected: &[(&str, &str)]) {
    let found = written_options(folder);
    let wrong: Vec<_> = expected
        .iter()
        .map(|(name, value)| {
            let found = found.get(*name).map_or("absent", String::as_str);
            (*name, *value, found)
        })
        .filter(|(_, value, found)| value != found)
        .collect();
    assert!(wrong.is_empty(), "(name, expected, found): {wrong:?}");
}

const BOTH_DATABASES: [(&str, &str); 4] = [
    ("enable_pipelined_write", "false"),
    ("unordered_write", "false"),
    ("atomic_flush", "false"),
    ("paranoid_checks", "true"),
];

#[test]
fn the_log_has_options_that_stall_no_vote_and_detect_lost_records() {
    let folder = tempfile::tempdir().unwrap();
    let log = RocksLog::open(folder.path(), NodeId(1)).unwrap();
    let log_folder = folder.path().join("log");
    assert_options(&log_folder, &BOTH_DATABASES);
    assert_options(
        &log_folder,
        &[
            ("manual_wal_flush", "true"),
            ("wal_recovery_mode", "kPointInTimeRecovery"),
            ("track_and_verify_wals_in_manifest", "true"),
            ("wal_bytes_per_sync", "0"),
            ("max_total_wal_size", "8388608"),
            ("recycle_log_file_num", "0"),
            ("write_buffer_size", "67108864"),
            ("max_write_buffer_number", "6"),
            ("level0_slowdown_writes_trigger", "1048576"),
            ("level0_stop_writes_trigger", "1048576"),
            ("soft_pending_compaction_bytes_limit", "1125899906842624"),
            ("hard_pending_compaction_bytes_limit", "1125899906842624"),
            // FIFO compaction and a short TTL would delete votes, and entries that are not purged.
            ("compaction_style", "kCompactionStyleLevel"),
            ("ttl", "2592000"),
            (
                "compression_per_level",
                "kNoCompression:kNoCompression:kLZ4Compression:kLZ4Compression:kLZ4Compression:kLZ4Compression:kLZ4Compression",
            ),
            ("enable_blob_files", "true"),
            ("min_blob_size", "32768"),
            ("filter_policy", "nullptr"),
            ("prefix_extractor", "rocksdb.FixedPrefix.5"),
            ("max_open_files", "-1"),
        ],
    );
    drop(log);
}

#[tokio::test]
async fn the_state_has_filters_by_kind_of_row_and_no_write_ahead_log() {
    let folder = tempfile::tempdir().unwrap();
    let db = StateDb::open(folder.path(), NodeId(1), Uuid::from_u128(1)).unwrap();
    let state_folder = folder.path().join("state");
    assert_options(&state_folder, &BOTH_DATABASES);
    assert_options(
        &state_folder,
        &[
            ("write_buffer_size", "67108864"),
            ("max_write_buffer_number", "4"),
            ("level_compaction_dynamic_level_bytes", "true"),
            ("level0_file_num_compaction_trigger", "8"),
            ("level0_slowdown_writes_trigger", "64"),
            ("level0_stop_writes_trigger", "1024"),
            ("compression", "kLZ4Compression"),
            ("index_type", "kTwoLevelIndexSearch"),
            ("partition_filters", "true"),
            ("cache_index_and_filter_blocks", "true"),
            ("filter_policy", "bloomfilter"),
            ("prefix_extractor", "rocksdb.FixedPrefix.9"),
            ("memtable_prefix_bloom_size_ratio", "0.005000"),
            ("bytes_per_sync", "1048576"),
            ("max_open_files", "512"),
            ("enable_blob_files", "true"),
            ("min_blob_size", "32768"),
            ("blob_compression_type", "kLZ4Compression"),
            ("enable_blob_garbage_collection", "false"),
        ],
    );

    let state = GroupState::open(&db, GroupId(1), Register::default()).unwrap();
    state.apply(vec![to_apply(entry(1, 0))]).await.unwrap();
    drop(state.snapshot().await.unwrap()); // flushes all rows
    state.apply(vec![to_apply(entry(1, 1))]).await.unwrap();
    state.close();
    let files = fs::read_dir(state_folder).unwrap().map(Result::unwrap);
    let wal_bytes: u64 = files
        .filter(|file| file.path().extension().is_some_and(|e| e == "log"))
        .map(|file| file.metadata().unwrap().len())
        .sum();
    assert_eq!(wal_bytes, 0, "the state has a write-ahead log");
}
