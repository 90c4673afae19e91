//! Tests of the log on disk after crashes and damage: acknowledged data is there, or the node refuses to start.
//!
//! A crash is a copy of the data folder, taken between two operations or inside a
//! completion, which a test then truncates or damages.

mod large_entries;
mod record_headers;
mod replaced_entries;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use crate::support::{entry, log_id, take_image, wait_for_exit};
use futures::FutureExt;
use holdfast_raft::StorageFault;
use holdfast_raft::log::rocks::{OnFailure, RocksLog};
use holdfast_raft::log::{Durability, LogBackend, LogOp};
use holdfast_raft::types::{GroupId, NodeId, StoredEntry, Vote};
use rocksdb::DB;
use tempfile::TempDir;
use tokio::sync::oneshot;

const GROUP: GroupId = GroupId(1);
const OTHER_GROUP: GroupId = GroupId(2);
const NODE: NodeId = NodeId(1);

fn vote(term: u64) -> Vote {
    Vote {
        term,
        node: NODE,
        committed: false,
    }
}

fn open(folder: &Path) -> Result<Arc<RocksLog>, StorageFault> {
    open_as(folder, NODE)
}

fn open_as(folder: &Path, node: NodeId) -> Result<Arc<RocksLog>, StorageFault> {
    let fail_test: OnFailure = Arc::new(|fault| panic!("{fault}"));
    RocksLog::open_with(folder, node, Durability::Synced, fail_test)
}

/// Submits an operation and waits until it is durable.
async fn submit(log: &RocksLog, group: GroupId, op: LogOp) {
    let (done, completed) = oneshot::channel();
    let done = Box::new(move |result: io::Result<()>| drop(done.send(result)));
    log.submit(group, op, done).await;
    completed.await.unwrap().unwrap();
}

async fn append(log: &RocksLog, term: u64, range: std::ops::Range<u64>) {
    let entries = range.map(|index| entry(term, index)).collect();
    submit(log, GROUP, LogOp::Append(entries)).await;
}

fn read_all(log: &RocksLog, group: GroupId) -> io::Result<Vec<StoredEntry>> {
    log.read(group, 0..u64::MAX, usize::MAX)
}

/// The newest file in the folder of the log whose name begins or ends with `part`.
fn newest_file(folder: &Path, part: &str) -> PathBuf {
    let files = fs::read_dir(folder.join("log")).unwrap();
    let paths = files.map(|file| file.unwrap().path());
    let matches = |path: &PathBuf| {
        let name = path.file_name().unwrap().to_string_lossy();
        name.starts_with(part) || name.ends_with(part)
    };
    paths.filter(matches).max().unwrap()
}

/// The write-ahead log of RocksDB.
fn wal(folder: &Path) -> PathBuf {
    newest_file(folder, ".log")
}

/// The records of a file in RocksDB's log format, which the write-ahead log and the manifest have.
fn log_records(file: &Path) -> Vec<std::ops::Range<u64>> {
    let bytes = fs::read(file).unwrap();
    let (mut records, mut start) = (Vec::new(), 0);
    // A header of seven bytes has a checksum, the length of the contents, and a type.
    while let Some([_, _, _, _, low, high, _]) = bytes.get(start..start + 7) {
        let end = start + 7 + usize::from(u16::from_le_bytes([*low, *high]));
        records.push(start as u64..end as u64);
        start = end;
    }
    assert_eq!(start, bytes.len(), "{} has another format", file.display());
    records
}

/// The lengths to which a crash can cut each record: nothing of it, a part of its header, and all but its last byte.
fn cuts(records: &[std::ops::Range<u64>]) -> impl Iterator<Item = u64> {
    records
        .iter()
        .flat_map(|record| [record.start, record.start + 3, record.end - 1])
}

fn truncate(file: &Path, len: u64) {
    let file = fs::OpenOptions::new().write(true).open(file).unwrap();
    file.set_len(len).unwrap();
}

/// A data folder with ten entries, which are all in the write-ahead log.
struct Recorded {
    folder: TempDir,
    /// The watermark after the fifth entry.
    early_watermark: Vec<u8>,
    /// The size of the write-ahead log after the fifth entry.
    early_len: u64,
    /// The size of the write-ahead log after the tenth entry.
    late_len: u64,
}

impl Recorded {
    async fn new() -> Self {
        let live = tempfile::tempdir().unwrap();
        let log = open(live.path()).unwrap();
        append(&log, 1, 0..4).await;
        submit(&log, GROUP, LogOp::Vote(vote(7))).await;
        log.hint_committed(GROUP, log_id(1, 4));
        append(&log, 1, 4..5).await;
        let early_watermark = fs::read(live.path().join("WATERMARK")).unwrap();
        let early_len = fs::metadata(wal(live.path())).unwrap().len();
        log.hint_committed(GROUP, log_id(1, 8));
        for index in 5..10 {
            append(&log, 1, index..index + 1).await;
        }
        let late_len = fs::metadata(wal(live.path())).unwrap().len();
        Self {
            folder: take_image(live.path()),
            early_watermark,
            early_len,
            late_len,
        }
    }

    /// A copy in which only the first five entries are acknowledged, as if the process had died before the next sync.
    fn early(&self) -> TempDir {
        let copy = self.late();
        fs::write(copy.path().join("WATERMARK"), &self.early_watermark).unwrap();
        copy
    }

    /// A copy in which all ten entries are acknowledged.
    fn late(&self) -> TempDir {
        take_image(self.folder.path())
    }
}

/// Checks that the log has at least the first `acknowledged` entries, and nothing that was never written.
fn assert_intact(log: &RocksLog, acknowledged: usize) {
    let state = log.state(GROUP);
    let entries = read_all(log, GROUP).unwrap();
    assert!(entries.len() >= acknowledged, "{} entries", entries.len());
    for (found, index) in entries.iter().zip(0..) {
        assert_eq!(*found, entry(1, index));
    }
    assert_eq!(state.last, entries.last().map(|entry| entry.id));
    assert_eq!(state.vote, Some(vote(7)));
    assert!(state.committed <= state.last, "{state:?}");
    assert!(state.committed >= Some(log_id(1, 4)), "{state:?}");
}

fn assert_says_what_to_do(fault: &StorageFault) {
    assert!(fault.to_string().contains("replace"), "{fault}");
}

#[tokio::test]
async fn a_torn_tail_that_was_never_acknowledged_is_cut_off() {
    let recorded = Recorded::new().await;
    let mut records = log_records(&wal(recorded.folder.path()));
    records.retain(|record| record.start >= recorded.early_len);
    let mut longest = 0;
    for len in cuts(&records).chain([recorded.late_len]) {
        let folder = recorded.early();
        truncate(&wal(folder.path()), len);
        let log = open(folder.path()).unwrap();
        assert_intact(&log, 5);
        let last = log.state(GROUP).last.unwrap().index;
        assert!(last >= longest, "a longer file has fewer entries");
        longest = last;
        // The log must work after the repair.
        append(&log, 1, last + 1..last + 2).await;
        log.close();
        drop(log);
        assert_intact(&open(folder.path()).unwrap(), 6);
    }
    assert!(longest >= 8);
}

#[tokio::test]
async fn a_log_shorter_than_its_watermark_is_refused_with_hf6001() {
    let recorded = Recorded::new().await;
    let records = log_records(&wal(recorded.folder.path()));
    for len in cuts(&records) {
        let folder = if len < recorded.early_len {
            recorded.early()
        } else {
            recorded.late()
        };
        truncate(&wal(folder.path()), len);
        for attempt in ["first", "second"] {
            let fault = open(folder.path()).err();
            let fault = fault.unwrap_or_else(|| panic!("{len} bytes: the {attempt} start worked"));
            assert!(matches!(fault, StorageFault::LostLog { .. }), "{fault}");
            assert!(fault.to_string().contains("HF6001"), "{fault}");
            assert_says_what_to_do(&fault);
        }
    }
}

#[tokio::test]
async fn a_flipped_byte_is_detected_or_changes_nothing() {
    let recorded = Recorded::new().await;
    let records = log_records(&wal(recorded.folder.path()));
    let ends = records
        .iter()
        .flat_map(|record| [record.start, record.end - 1]);
    // Each other field of the last acknowledged record and of the last one: the length, the type, and in the contents
    // the sequence number, the count and the first operation.
    let acknowledged = records
        .iter()
        .rfind(|record| record.end <= recorded.early_len);
    let fields = acknowledged
        .into_iter()
        .chain(records.last())
        .flat_map(|record| [4, 5, 6, 7, 15, 19].map(|field| record.start + field));
    for position in ends.chain(fields) {
        for (folder, acknowledged) in [(recorded.early(), 5), (recorded.late(), 10)] {
            let path = wal(folder.path());
            let mut bytes = fs::read(&path).unwrap();
            bytes[usize::try_from(position).unwrap()] ^= 0x10;
            fs::write(path, bytes).unwrap();
            match open(folder.path()) {
                Ok(log) => assert_intact(&log, acknowledged),
                Err(fault) => {
                    assert!(
                        acknowledged == 10 || position < recorded.early_len,
                        "byte {position} was never acknowledged: {fault}"
                    );
                    assert_says_what_to_do(&fault);
                }
            }
        }
    }
}

/// A data folder whose log was opened twice: the first entries are in a table file, the others in the write-ahead log.
async fn folder_opened_twice() -> TempDir {
    let live = tempfile::tempdir().unwrap();
    let log = open(live.path()).unwrap();
    submit(&log, GROUP, LogOp::Vote(vote(7))).await;
    append(&log, 1, 0..4).await;
    log.hint_committed(GROUP, log_id(1, 4));
    append(&log, 1, 4..5).await;
    drop(log);
    let log = open(live.path()).unwrap();
    append(&log, 1, 5..10).await;
    take_image(live.path())
}

#[tokio::test]
async fn a_truncated_manifest_loses_no_entry_and_no_vote() {
    let folder = folder_opened_twice().await;
    let manifest = newest_file(folder.path(), "MANIFEST-");
    let name = manifest.file_name().unwrap();
    let len = fs::metadata(&manifest).unwrap().len();
    let mut refused = 0;
    for len in cuts(&log_records(&manifest)).chain([len]) {
        let copy = take_image(folder.path());
        truncate(&copy.path().join("log").join(name), len);
        match open(copy.path()) {
            Ok(log) => assert_intact(&log, 10),
            Err(fault) => {
                assert_says_what_to_do(&fault);
                refused += 1;
            }
        }
    }
    assert!(refused > 0, "no missing file was noticed");
}

#[tokio::test]
async fn a_damaged_block_is_reported_as_damage_and_not_as_a_folder_in_use() {
    let folder = folder_opened_twice().await;
    let table = newest_file(folder.path(), ".sst");
    let mut bytes = fs::read(&table).unwrap();
    bytes[20] ^= 1; // among the first rows, which name the node
    fs::write(table, bytes).unwrap();
    let fault = open(folder.path()).err().unwrap();
    assert!(!matches!(fault, StorageFault::NotOurs { .. }), "{fault}");
    assert!(fault.to_string().contains("checksum"), "{fault}");
}

#[tokio::test]
async fn a_log_without_its_watermark_is_refused() {
    let recorded = Recorded::new().await;
    fs::remove_file(recorded.folder.path().join("WATERMARK")).unwrap();
    assert_says_what_to_do(&open(recorded.folder.path()).err().unwrap());
}

#[tokio::test]
async fn a_watermark_that_cannot_be_read_is_no_reason_to_replace_the_node() {
    let recorded = Recorded::new().await;
    let path = recorded.folder.path().join("WATERMARK");
    fs::remove_file(&path).unwrap();
    fs::create_dir(&path).unwrap();
    let fault = open(recorded.folder.path()).err().unwrap();
    assert!(matches!(fault, StorageFault::Io { .. }), "{fault}");
}

#[tokio::test]
async fn a_watermark_without_its_log_is_refused_and_kept() {
    let recorded = Recorded::new().await;
    let folder = recorded.folder.path();
    let watermark = fs::read(folder.join("WATERMARK")).unwrap();
    for _ in 0..2 {
        fs::remove_dir_all(folder.join("log")).unwrap();
        let fault = open(folder).err().unwrap();
        assert!(matches!(fault, StorageFault::LostLog { .. }), "{fault}");
        assert_eq!(fs::read(folder.join("WATERMARK")).unwrap(), watermark);
    }
}

#[tokio::test]
async fn a_first_start_that_was_interrupted_can_be_repeated() {
    let live = tempfile::tempdir().unwrap();
    drop(open(live.path()).unwrap());
    // The first start creates the watermark before anything else.
    let folder = tempfile::tempdir().unwrap();
    let watermark = folder.path().join("WATERMARK");
    fs::copy(live.path().join("WATERMARK"), watermark).unwrap();
    let log = open(folder.path()).unwrap();
    append(&log, 1, 0..3).await;
}

#[tokio::test]
async fn a_folder_of_another_node_or_process_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let log = open(folder.path()).unwrap();
    let in_use = open(folder.path()).err().unwrap();
    assert!(matches!(in_use, StorageFault::NotOurs { .. }), "{in_use}");
    assert!(in_use.to_string().contains("another process"), "{in_use}");
    drop(log);
    let other = open_as(folder.path(), NodeId(2)).err().unwrap();
    assert!(matches!(other, StorageFault::NotOurs { .. }), "{other}");
    assert!(other.to_string().contains("node 1"), "{other}");
}

#[tokio::test]
async fn a_completed_operation_and_all_earlier_ones_are_on_disk() {
    let live = tempfile::tempdir().unwrap();
    let log = open(live.path()).unwrap();
    let mut images = Vec::new();
    for index in 0..20 {
        let op = match index % 4 {
            3 => LogOp::Vote(vote(index)),
            _ => LogOp::Append(vec![entry(1, index - index / 4)]),
        };
        let path = live.path().to_owned();
        let (taken, image) = oneshot::channel();
        // This runs on the thread that writes the log, so that no file changes while it is copied.
        let done = move |result: io::Result<()>| {
            result.unwrap();
            drop(taken.send(take_image(&path)));
        };
        // Without waiting for completion, so that several operations form a batch.
        log.submit(GROUP, op, Box::new(done)).await;
        images.push(image);
    }
    for (index, image) in (0..).zip(images) {
        let crashed = image.await.unwrap();
        let log = open(crashed.path()).unwrap();
        let appends = (0..=index).filter(|op| op % 4 != 3).count();
        let entries = read_all(&log, GROUP).unwrap();
        assert!(entries.len() >= appends, "operation {index}");
        let last_vote = (0..=index).filter(|op| op % 4 == 3).max();
        let vote = log.state(GROUP).vote.map(|vote| vote.term);
        assert!(vote >= last_vote, "operation {index}");
    }
}

#[tokio::test]
async fn a_crash_loses_no_vote_and_no_reservation_and_committed_never_passes_the_log() {
    let live = tempfile::tempdir().unwrap();
    let log = open(live.path()).unwrap();
    submit(&log, GROUP, LogOp::Vote(vote(3))).await;
    submit(&log, OTHER_GROUP, LogOp::Vote(vote(9))).await;
    let granted = Vote {
        committed: true,
        ..vote(4)
    };
    submit(&log, GROUP, LogOp::Vote(granted)).await;
    log.set_reservation(Some(b"reserved".to_vec())).unwrap();
    append(&log, 1, 0..3).await;
    log.hint_committed(GROUP, log_id(1, 2));
    append(&log, 1, 3..4).await;
    log.hint_committed(GROUP, log_id(1, 99)); // from a leader whose log is longer
    append(&log, 1, 4..5).await;

    let crashed = take_image(live.path());
    let reopened = open(crashed.path()).unwrap();
    assert_eq!(reopened.ident(), log.ident());
    assert_eq!(reopened.reservation().as_deref(), Some(&b"reserved"[..]));
    assert_eq!(reopened.state(GROUP).vote, Some(granted));
    assert_eq!(reopened.state(OTHER_GROUP).vote, Some(vote(9)));
    assert_eq!(reopened.state(GROUP).committed, Some(log_id(1, 2)));
    assert_eq!(reopened.state(OTHER_GROUP).last, None);
}

#[test]
fn a_crash_loses_no_counted_start() {
    let live = tempfile::tempdir().unwrap();
    let log = open(live.path()).unwrap();
    assert_eq!(log.starts().unwrap(), 0, "as in data of earlier releases");
    assert_eq!(log.count_start().unwrap(), 1);
    let crashed = take_image(live.path());
    assert_eq!(open(crashed.path()).unwrap().starts().unwrap(), 1);
}

#[tokio::test]
async fn a_log_begins_after_the_last_purge_that_survived_the_crash() {
    let live = tempfile::tempdir().unwrap();
    let log = open(live.path()).unwrap();
    append(&log, 1, 0..20).await;
    submit(&log, GROUP, LogOp::Purge(log_id(1, 9))).await;
    let maybe_purged = take_image(live.path());
    append(&log, 1, 20..21).await;
    let purged = take_image(live.path());

    let maybe_purged = open(maybe_purged.path()).unwrap();
    let first = read_all(&maybe_purged, GROUP).unwrap()[0].id.index;
    let last_purged = maybe_purged.state(GROUP).purged;
    assert_eq!(first, last_purged.map_or(0, |id| id.index + 1));
    let purged = open(purged.path()).unwrap();
    assert_eq!(purged.state(GROUP).purged, Some(log_id(1, 9)));
    assert_eq!(read_all(&purged, GROUP).unwrap()[0].id.index, 10);
    assert_eq!(purged.state(GROUP).last, Some(log_id(1, 20)));
}

#[tokio::test]
async fn a_log_begins_after_the_snapshot_that_replaced_it() {
    let live = tempfile::tempdir().unwrap();
    let log = open(live.path()).unwrap();
    append(&log, 1, 0..5).await;
    let snapshot = log_id(3, 99);
    submit(&log, GROUP, LogOp::Purge(snapshot)).await;
    append(&log, 3, 100..103).await;
    let crashed = take_image(live.path());
    let reopened = open(crashed.path()).unwrap();
    let state = reopened.state(GROUP);
    assert_eq!((state.purged, state.first), (Some(snapshot), 100));
    assert_eq!(read_all(&reopened, GROUP).unwrap().len(), 3);
}

#[tokio::test]
async fn an_entry_damaged_on_disk_is_never_returned() {
    let recorded = Recorded::new().await;
    let folder = recorded.folder.path();
    {
        let db = DB::open_default(folder.join("log")).unwrap();
        let mut key = vec![2];
        key.extend_from_slice(&GROUP.0.to_be_bytes());
        key.extend_from_slice(&4u64.to_be_bytes());
        let mut value = db.get(&key).unwrap().unwrap();
        *value.last_mut().unwrap() ^= 1;
        db.put(key, value).unwrap();
    }
    let log = open(folder).unwrap();
    assert_eq!(log.read(GROUP, 0..4, usize::MAX).unwrap().len(), 4);
    let error = log.read(GROUP, 2..6, usize::MAX).unwrap_err().to_string();
    assert!(error.contains("log entry 4 is damaged"), "{error}");
    assert!(error.contains("replace"), "{error}");
}

/// Runs in a process of its own, which cannot write large files. The next test starts it.
#[tokio::test]
#[ignore = "started by another test"]
async fn append_until_the_disk_is_full() {
    let folder = PathBuf::from(std::env::var_os("HOLDFAST_TEST_FOLDER").unwrap());
    let acked = folder.join("acked");
    let log = RocksLog::open(&folder, NODE).unwrap();
    for index in 0..10_000 {
        let entry = StoredEntry {
            payload: vec![7; 4 << 10].into(),
            ..entry(1, index)
        };
        submit(&log, GROUP, LogOp::Append(vec![entry])).await;
        fs::write(&acked, index.to_string()).unwrap();
    }
}

#[tokio::test]
async fn a_failed_write_of_the_log_ends_the_process_before_any_acknowledgement() {
    let folder = tempfile::tempdir().unwrap();
    // Writes beyond the limit fail. The trap ignores the signal that would end the process first.
    let script = "trap '' XFSZ; ulimit -c 0; ulimit -f 256; exec \"$@\"";
    let child = Command::new("sh")
        .args(["-c", script, "sh"])
        .arg(std::env::current_exe().unwrap())
        .args([
            "--exact",
            "crash::append_until_the_disk_is_full",
            "--ignored",
        ])
        .env("HOLDFAST_TEST_FOLDER", folder.path())
        .stdout(std::process::Stdio::null())
        .stderr(std::process::Stdio::null())
        .spawn()
        .unwrap();
    let exit = wait_for_exit(child, Duration::from_secs(60));
    let signal = std::os::unix::process::ExitStatusExt::signal(&exit);
    assert_eq!(signal, Some(6), "the process did not abort: {exit}");
    let acked = fs::read_to_string(folder.path().join("acked")).unwrap();
    let acked: u64 = acked.parse().unwrap();
    let log = open(folder.path()).unwrap();
    let last = log.state(GROUP).last.unwrap().index;
    assert!(last >= acked, "entry {acked} is lost, the last is {last}");
    let durable = log.wait_durable(GROUP, last).now_or_never();
    assert!(durable.unwrap().is_ok());
}
