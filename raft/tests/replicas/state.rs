//! Tests of one group's state: rows match the log after a crash, snapshots are consistent, installs are atomic.

mod large_rows;

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::support::{
    Command, Register, add, count, entry, entry_of, image_install_steps, last_index, log_id,
    take_image, times_counted, to_apply, wait_until, with_timeout,
};
use bytes::Bytes;
use futures::FutureExt;
use holdfast_raft::dice::Dice;
use holdfast_raft::log::{Ident, memory::MemoryLog};
use holdfast_raft::state::{Blocks, GroupState, Row, SnapshotData, SnapshotMeta, Staged, StateDb};
use holdfast_raft::testing;
use holdfast_raft::types::{EntryKind, GroupId, NodeId, StoredEntry};
use openraft::{RaftSnapshotBuilder, storage::RaftStateMachine};
use tempfile::TempDir;
use uuid::Uuid;

const GROUP: GroupId = GroupId(1);
const OTHER_GROUP: GroupId = GroupId(2);
const INCARNATION: Uuid = Uuid::from_u128(7);

/// Two groups in one database. Most tests use only the first.
struct Fixture {
    group: GroupState<Register>,
    other_group: GroupState<Register>,
    folder: TempDir,
}

impl Drop for Fixture {
    fn drop(&mut self) {
        self.group.close();
        self.other_group.close();
    }
}

/// Everything that a group contains.
#[derive(Clone, Default, PartialEq)]
struct Contents {
    rows: Vec<Row>,
    last_index: u64,
    digest: u128,
}

impl Fixture {
    fn new() -> Self {
        Self::open(tempfile::tempdir().unwrap())
    }

    fn open(folder: TempDir) -> Self {
        let db = StateDb::open(folder.path(), NodeId(1), INCARNATION).unwrap();
        let open = |group| GroupState::open(&db, group, Register::default()).unwrap();
        let (group, other_group) = (open(GROUP), open(OTHER_GROUP));
        Self {
            group,
            other_group,
            folder,
        }
    }

    /// Continues as after a crash of the process.
    fn crash(&self) -> Self {
        Self::open(take_image(self.folder.path()))
    }

    async fn apply(&self, entries: &[StoredEntry]) {
        let entries = entries.iter().cloned().map(to_apply).collect();
        self.group.apply(entries).await.unwrap();
    }

    fn contents(&self) -> Contents {
        let (last_index, digest) = self.group.digest();
        let rows = self.group.look(|rows| rows.scan(b"", b"\xff", usize::MAX));
        Contents {
            rows: rows.unwrap(),
            last_index,
            digest,
        }
    }

    /// Flushes the database, but not the rows of the first group that are collected in memory.
    async fn flush_db(&self) {
        drop(self.other_group.snapshot().await.unwrap());
    }

    /// Flushes everything that is applied.
    async fn flush_all(&self) {
        drop(self.group.snapshot().await.unwrap());
    }

    async fn snapshot(&self) -> (SnapshotMeta, Box<Blocks>) {
        match self.group.snapshot().await.unwrap() {
            (meta, SnapshotData::Local(blocks)) => (meta, blocks),
            (_, SnapshotData::Staged(_)) => panic!("a new snapshot consists of local rows"),
        }
    }

    /// Receives a snapshot, without installing it.
    fn receive(&self, blocks: &mut Blocks) -> Staged {
        let mut staging = self.group.stage().unwrap();
        while let Some(block) = blocks.next_block().unwrap() {
            staging.write(&block).unwrap();
        }
        staging.finish(&blocks.trailer()).unwrap()
    }

    async fn install(&self, meta: SnapshotMeta, staged: Staged) {
        let barrier = std::future::ready(Ok(())).boxed();
        self.group.install(meta, staged, barrier).await.unwrap();
    }
}

/// The number of keys that the first group has on disk: its rows, those of unfinished installs, and its pointer.
fn count_stored_keys(folder: &Path) -> usize {
    let path = folder.join("state");
    let db = rocksdb::DB::open_for_read_only(&rocksdb::Options::default(), path, false).unwrap();
    let keys = db.iterator(rocksdb::IteratorMode::Start);
    let keys = keys.map(|row| row.unwrap().0);
    keys.filter(|key| key.starts_with(&GROUP.0.to_be_bytes()))
        .count()
}

fn random_command(dice: &mut Dice) -> Command {
    match dice.below(8) {
        0 => Command::Wait,
        _ => Command::Add {
            id: dice.below(60),
            padding: dice.index(300),
        },
    }
}

fn random_log(seed: u64, count: u64) -> Vec<StoredEntry> {
    let mut dice = Dice::new(seed);
    let mut random_entry = |index| {
        let commands: Vec<Command> = (0..=dice.below(5))
            .map(|_| random_command(&mut dice))
            .collect();
        let (kind, payload) = match dice.below(20) {
            0 => (EntryKind::Blank, Bytes::new()),
            1 => (EntryKind::Membership, Bytes::from_static(b"members")),
            _ => (EntryKind::Normal, entry_of(&commands)),
        };
        StoredEntry {
            id: log_id(1 + index / 50, index),
            kind,
            payload,
        }
    };
    (0..count).map(&mut random_entry).collect()
}

/// The contents after each entry of a log, by its index.
async fn contents_by_index(log: &[StoredEntry]) -> BTreeMap<u64, Contents> {
    let fixture = Fixture::new();
    let mut contents = BTreeMap::new();
    for entry in log {
        fixture.apply(std::slice::from_ref(entry)).await;
        contents.insert(entry.id.index, fixture.contents());
    }
    contents
}

#[tokio::test]
async fn neither_batches_nor_restarts_change_the_digest() {
    for seed in 1..=3 {
        let log = random_log(seed, 200);
        let contents = contents_by_index(&log).await;
        let expected = contents.values().last().unwrap();

        let one_batch = Fixture::new();
        one_batch.apply(&log).await;
        assert!(one_batch.contents() == *expected, "seed {seed}, one batch");

        let mut dice = Dice::new(seed + 1_000);
        let mut fixture = Fixture::new();
        let mut rest = &log[..];
        while !rest.is_empty() {
            let count = (1 + dice.index(30)).min(rest.len());
            fixture.apply(&rest[..count]).await;
            rest = &rest[count..];
            if dice.below(3) == 0 {
                fixture.group.close();
                fixture.other_group.close();
                fixture = Fixture::open(take_image(fixture.folder.path()));
            }
        }
        assert!(fixture.contents() == *expected, "seed {seed}, restarts");
    }
}

#[tokio::test]
async fn after_a_crash_the_rows_match_the_log_up_to_the_last_applied_entry() {
    for seed in 25..=28 {
        let log = random_log(seed, 150);
        let contents = contents_by_index(&log).await;
        let mut dice = Dice::new(seed);
        let mut fixture = Fixture::new();
        let (mut next, mut crashes, mut lost) = (0, 0, 0);
        while next < log.len() {
            let end = (next + 1 + dice.index(12)).min(log.len());
            fixture.apply(&log[next..end]).await;
            next = end;
            match dice.below(6) {
                0 => fixture.flush_all().await,
                1 | 2 => fixture.flush_db().await,
                // Waits until the rows are written out because of their age.
                4 if crashes % 3 == 0 => {
                    while fixture.group.persisted().await.unwrap() < fixture.contents().last_index {
                        fixture.flush_db().await;
                    }
                }
                3 if crashes < 12 => {
                    fixture = fixture.crash();
                    crashes += 1;
                    let applied = fixture.group.applied().0.map(|id| id.index);
                    let expected = applied.map_or_else(Contents::default, |i| contents[&i].clone());
                    assert!(
                        fixture.contents() == expected,
                        "seed {seed}: the rows do not match entry {applied:?}"
                    );
                    let kept = applied.map_or(0, |index| usize::try_from(index).unwrap() + 1);
                    lost += next - kept;
                    next = kept;
                }
                _ => {}
            }
        }
        assert!(
            crashes > 2 && lost > 0,
            "seed {seed} tests nothing: {crashes} crashes, {lost} lost entries"
        );
        let expected = contents.values().last().unwrap();
        assert!(fixture.contents() == *expected, "seed {seed}, at the end");
    }
}

#[tokio::test]
async fn a_row_that_was_stored_behind_all_others_can_be_found_and_deleted() {
    let fixture = Fixture::new();
    // In the first round, every id lies behind all stored ones.
    let mut index = 0;
    for expected in [1, 2, 0] {
        let command = if expected > 0 { add } else { Command::Remove };
        for id in 0..400 {
            index += 1;
            let next = StoredEntry {
                payload: entry_of(&[command(id)]),
                ..entry(1, index)
            };
            fixture.apply(&[next]).await;
            if index.is_multiple_of(50) {
                fixture.flush_all().await;
            }
        }
        let counts: Vec<u64> = fixture
            .group
            .look(|rows| (0..400).map(|id| times_counted(rows, id)).collect());
        assert_eq!(counts, [expected; 400]);
    }
}

#[tokio::test]
async fn the_rows_of_a_snapshot_are_found_where_the_replica_had_none() {
    let (sender, receiver) = (Fixture::new(), Fixture::new());
    receiver.apply(&large_entries(1, add, 0..1)).await;
    sender.apply(&large_entries(2, add, 1..2)).await;
    let (meta, mut blocks) = sender.snapshot().await;
    let staged = receiver.receive(blocks.as_mut());
    receiver.install(meta, staged).await;
    let next = StoredEntry {
        payload: entry_of(&[add(1_500)]),
        ..entry(1, 3)
    };
    receiver.apply(&[next]).await;
    let count = receiver.group.look(|rows| times_counted(rows, 1_500));
    assert_eq!(count, 2);
}

#[tokio::test]
async fn a_snapshot_under_constant_writes_shows_a_single_moment() {
    let sender = Fixture::new();
    let group = sender.group.clone();
    let stop = tokio_util::sync::CancellationToken::new();
    let stopped = stop.clone();
    let writer = tokio::spawn(async move {
        let mut index = 0;
        while !stopped.is_cancelled() {
            // Each entry has one command, so that the count is the number of entries.
            let batch = (index..index + 7).map(|index| to_apply(entry(1, index)));
            group.apply(batch.collect()).await.unwrap();
            index += 7;
        }
        index
    });
    let receiver = Fixture::new();
    let mut newest = None;
    for _ in 0..25 {
        let (meta, mut blocks) = sender.snapshot().await;
        let last = meta.last.map(|id| id.index);
        let Some(last) = last.filter(|last| Some(*last) > newest) else {
            continue;
        };
        let staged = receiver.receive(blocks.as_mut());
        receiver.install(meta, staged).await;
        let (count, index) = receiver.group.look(|rows| (count(rows), last_index(rows)));
        assert_eq!((count, index), (last + 1, last));
        assert_eq!(receiver.group.digest().0, last);
        newest = Some(last);
    }
    stop.cancel();
    let written = writer.await.unwrap();
    assert!(written > newest.unwrap(), "the writer stopped too early");
}

#[tokio::test]
async fn a_snapshot_contains_every_row_of_every_file() {
    let sender = Fixture::new();
    let entries: Vec<StoredEntry> = (0..120)
        .map(|index| StoredEntry {
            payload: entry_of(&[Command::Add {
                id: index,
                padding: 10_000,
            }]),
            ..entry(1, index)
        })
        .collect();
    sender.apply(&entries).await;
    sender.flush_all().await; // one file with all kinds of rows
    // The second file has only one kind of row. A search that begins at another kind must still find it.
    let wait = StoredEntry {
        payload: entry_of(&[Command::Wait]),
        ..entry(1, 120)
    };
    sender.apply(&[wait]).await;
    let (meta, mut blocks) = sender.snapshot().await;
    let rows = sender.contents().rows;
    assert_eq!(sender.group.look(last_index), 120);
    let from = &rows[50].0;
    let scanned = sender
        .group
        .look(|rows| rows.scan(from, b"\xff", usize::MAX));
    assert!(scanned.unwrap() == rows[50..], "a scan over several kinds");

    let receiver = Fixture::new();
    let staged = receiver.receive(blocks.as_mut());
    receiver.install(meta, staged).await;
    assert!(receiver.contents() == sender.contents(), "a snapshot");
}

#[tokio::test]
async fn a_crash_at_any_step_of_an_install_leaves_the_old_state_or_the_new_one() {
    let sender = Fixture::new();
    sender.apply(&random_log(5, 120)).await;
    let new = sender.contents();
    let (meta, mut blocks) = sender.snapshot().await;

    let receiver = Fixture::new();
    receiver.apply(&random_log(6, 30)).await;
    let old = receiver.contents();
    receiver.flush_db().await;
    receiver.flush_all().await;

    let images = image_install_steps(receiver.folder.path());
    let staged = receiver.receive(blocks.as_mut());
    let received = take_image(receiver.folder.path());
    images.lock().push(("received", received));
    receiver.install(meta, staged).await;
    assert!(receiver.contents() == new, "the install changed the rows");

    let images = std::mem::take(&mut *images.lock());
    let steps: Vec<&str> = images.iter().map(|(step, _)| *step).collect();
    assert_eq!(
        steps,
        [
            "received",
            "install::ingested",
            "install::pointed",
            "install::flushed",
            "install::dropped"
        ]
    );
    for (step, folder) in images {
        let fixture = Fixture::open(folder);
        let found = fixture.contents();
        assert!(found == old || found == new, "{step}: neither state");
        if ["install::flushed", "install::dropped"].contains(&step) {
            assert!(found == new, "{step}: the old state");
        }
        // The group must continue from there, and delete what the unfinished install left.
        let next = StoredEntry {
            id: log_id(9, found.last_index + 1),
            kind: EntryKind::Normal,
            payload: entry_of(&[add(1)]),
        };
        fixture.apply(&[next]).await;
        fixture.flush_all().await;
        let staging = fixture.folder.path().join("state-staging");
        assert!(!staging.exists(), "{step}");
        let stored = count_stored_keys(take_image(fixture.folder.path()).path());
        assert_eq!(stored, fixture.contents().rows.len() + 1, "{step}");
    }
}

#[tokio::test]
async fn two_snapshots_received_at_once_do_not_mix() {
    let (small, large) = (Fixture::new(), Fixture::new());
    small.apply(&random_log(8, 20)).await;
    large.apply(&random_log(9, 300)).await;
    let receiver = Fixture::new();
    let (first_meta, mut first) = large.snapshot().await;
    let (mut second_meta, mut second) = small.snapshot().await;
    second_meta.last = Some(log_id(20, 1_000));
    // The second transfer begins before the first snapshot is installed, as after a timeout of the sender.
    let first = receiver.receive(first.as_mut());
    let second = receiver.receive(second.as_mut());
    receiver.install(first_meta, first).await;
    receiver.install(second_meta, second).await;
    assert_eq!(receiver.contents().rows, small.contents().rows);
}

#[tokio::test]
async fn a_damaged_or_incomplete_snapshot_is_refused() {
    let sender = Fixture::new();
    sender.apply(&random_log(5, 50)).await;
    let (_, blocks) = sender.snapshot().await;
    let receiver = Fixture::new();

    let mut blocks = blocks.restart();
    let block = blocks.next_block().unwrap().unwrap();
    assert!(blocks.next_block().unwrap().is_none(), "one block only");

    let mut damaged = block.clone();
    let mut rows = damaged.rows.to_vec();
    rows[20] ^= 1;
    damaged.rows = rows.into();
    let mut staging = receiver.group.stage().unwrap();
    let error = staging.write(&damaged).unwrap_err().to_string();
    assert!(error.contains("checksum"), "{error}");

    let mut staging = receiver.group.stage().unwrap();
    staging.write(&block).unwrap();
    let error = staging.write(&block).unwrap_err().to_string();
    assert!(error.contains("order"), "{error}");

    let staging = receiver.group.stage().unwrap();
    let incomplete = staging.finish(&blocks.trailer());
    assert!(incomplete.is_err(), "all rows are missing");
}

#[tokio::test]
async fn a_snapshot_for_another_node_waits_for_no_flush() {
    let fixture = Fixture::new();
    let log = Arc::new(MemoryLog::new(Ident {
        node: NodeId(1),
        incarnation: INCARNATION,
    }));
    let mut state_machine = testing::state_machine(GROUP, &fixture.group, log);
    fixture.apply(&[entry(1, 1)]).await;
    let mut builder = state_machine.get_snapshot_builder().await;
    drop(builder.build_snapshot().await.unwrap());
    fixture.apply(&[entry(1, 2)]).await;
    let snapshot = state_machine.get_current_snapshot().await.unwrap().unwrap();
    assert_eq!(snapshot.meta.last_log_id.unwrap().index, 2);
    assert_eq!(fixture.group.persisted().await.unwrap(), 1);
}

/// Entries from `first` on. Each has a thousand commands, which `command` creates for
/// consecutive ids, beginning with `1_000 * thousands.start`.
fn large_entries(
    first: u64,
    command: fn(u64) -> Command,
    thousands: Range<u64>,
) -> Vec<StoredEntry> {
    let entries = (first..).zip(thousands).map(|(index, thousand)| {
        let ids = thousand * 1_000..(thousand + 1) * 1_000;
        let commands: Vec<Command> = ids.map(command).collect();
        StoredEntry {
            id: log_id(1, index),
            kind: EntryKind::Normal,
            payload: entry_of(&commands),
        }
    });
    entries.collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flush_with_fewer_deletions_than_new_rows_starts_no_compaction() {
    let fixture = Fixture::new();
    fixture.apply(&large_entries(1, add, 0..4)).await;
    fixture.flush_all().await;
    let removals = large_entries(5, Command::Remove, 0..4);
    fixture.apply(&removals).await;
    fixture.apply(&large_entries(9, add, 4..16)).await;
    fixture.flush_all().await;
    tokio::time::sleep(Duration::from_secs(1)).await; // a compaction would begin at once
    let log = std::fs::read_to_string(fixture.folder.path().join("state/LOG")).unwrap();
    assert!(log.contains("flush_finished"), "{log}");
    assert!(!log.contains("FilesMarkedForCompaction"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_rows_free_their_disk_space_without_further_writes() {
    let fixture = Fixture::new();
    fixture.apply(&large_entries(1, add, 0..20)).await;
    fixture.flush_all().await;
    let before = fixture.group.disk_bytes();
    let removals = large_entries(21, Command::Remove, 0..20);
    fixture.apply(&removals).await;
    fixture.flush_all().await;
    wait_until("the rows free their space", || {
        fixture.group.disk_bytes() <= before / 10
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_read_delays_no_entry_and_goes_on_seeing_the_rows_of_its_beginning() {
    let adding = |index, ids: Range<u64>| StoredEntry {
        payload: entry_of(&ids.map(add).collect::<Vec<_>>()),
        ..entry(1, index)
    };
    let fixture = Fixture::new();
    fixture.apply(&[adding(1, 0..400)]).await;
    fixture.flush_all().await;
    fixture.apply(&[adding(2, 300..500)]).await;
    let runtime = tokio::runtime::Handle::current();
    let (before, after) = tokio::task::block_in_place(|| {
        fixture.group.look(|rows| {
            let scan = || rows.scan(b"", b"\xff", usize::MAX).unwrap();
            let before = scan();
            runtime.block_on(with_timeout(async {
                fixture.apply(&[adding(3, 0..600)]).await;
                fixture.flush_all().await;
            }));
            (before, scan())
        })
    });
    assert_eq!(before, after);
    assert_eq!(fixture.contents().rows.len(), before.len() + 100);
}
