//! Tests that votes, entries and snapshots wait for the sync of the log.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::support::delayed_log::DelayedLog;
use crate::support::{Command, Register, entry, entry_of, log_id, to_apply};
use futures::StreamExt;
use holdfast_raft::log::rocks::RocksLog;
use holdfast_raft::log::{LogBackend, LogOp};
use holdfast_raft::state::{GroupState, SnapshotData, StateDb};
use holdfast_raft::testing::{self, Types};
use holdfast_raft::types::{GroupId, NodeId, StoredEntry};
use holdfast_raft::{Profile, failpoints};
use openraft::storage::{RaftLogStorage, RaftStateMachine};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use openraft::{EntryPayload, RaftLogReader, RaftSnapshotBuilder, RaftTypeConfig};
use tempfile::TempDir;
use tokio::sync::{oneshot, watch};
use uuid::Uuid;

const GROUP: GroupId = GroupId(1);

type LeaderId = <Types as RaftTypeConfig>::LeaderId;

fn leader_id(term: u64) -> LeaderId {
    LeaderId { term, node_id: 1 }
}

/// An entry without commands, as openraft passes it.
fn blank(term: u64, index: u64) -> <Types as RaftTypeConfig>::Entry {
    openraft::Entry {
        log_id: openraft::LogId::new(leader_id(term), index),
        payload: EntryPayload::Blank,
    }
}

struct Fixture {
    db: Arc<StateDb>,
    state: GroupState<Register>,
    _folder: TempDir,
}

impl Fixture {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let db = StateDb::open(folder.path(), NodeId(1), Uuid::from_u128(1)).unwrap();
        let state = GroupState::open(&db, GROUP, Register::default()).unwrap();
        Self {
            db,
            state,
            _folder: folder,
        }
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        self.state.close();
    }
}

async fn submit(log: &DelayedLog, op: LogOp) {
    log.submit(GROUP, op, Box::new(drop)).await;
}

#[tokio::test]
async fn a_vote_is_saved_only_after_it_and_all_earlier_operations_are_durable() {
    let backend = DelayedLog::new();
    let mut log = testing::log_storage(GROUP, Arc::clone(&backend) as Arc<dyn LogBackend>);
    submit(&backend, LogOp::Append(vec![entry(1, 0)])).await;
    let vote = VoteOf::<Types> {
        leader_id: leader_id(2),
        committed: false,
    };
    let mut reader = log.clone();
    {
        let saving = log.save_vote(&vote);
        tokio::pin!(saving);
        assert!(futures::poll!(&mut saving).is_pending());
        assert_eq!(backend.waiting(), ["append", "vote"]);
        backend.sync(1);
        assert!(
            futures::poll!(&mut saving).is_pending(),
            "only the append is durable"
        );
        backend.sync(1);
        saving.await.unwrap();
    }
    assert_eq!(reader.read_vote().await.unwrap(), Some(vote));
}

#[tokio::test]
async fn a_replaced_entry_is_applied_only_after_the_new_one_is_durable() {
    let (backend, fixture) = (DelayedLog::new(), Fixture::new());
    let log = Arc::clone(&backend) as Arc<dyn LogBackend>;
    let mut state_machine = testing::state_machine(GROUP, &fixture.state, log);
    submit(&backend, LogOp::Append(vec![entry(1, 0), entry(1, 1)])).await;
    backend.sync(1);
    let first = futures::stream::iter([Ok((blank(1, 0), None))]);
    state_machine.apply(first).await.unwrap();
    assert_eq!(fixture.state.digest().0, 0);
    // The old entry at index 1 is durable, but the new one is not.
    submit(&backend, LogOp::Truncate(Some(log_id(1, 0)))).await;
    submit(&backend, LogOp::Append(vec![entry(2, 1)])).await;
    {
        let second = futures::stream::iter([Ok((blank(2, 1), None))]);
        let applying = state_machine.apply(second);
        tokio::pin!(applying);
        for _ in 0..2 {
            // Neither the truncation nor the append may be missing. Nothing else takes so long.
            let early = tokio::time::timeout(Duration::from_millis(300), &mut applying).await;
            assert!(early.is_err(), "applied before it was durable");
            assert_eq!(fixture.state.digest().0, 0);
            backend.sync(1);
        }
        applying.await.unwrap();
    }
    assert_eq!(fixture.state.applied().0, Some(log_id(2, 1)));
}

#[tokio::test]
async fn an_install_waits_until_earlier_log_operations_are_durable() {
    let sender = Fixture::new();
    let entries = (0..40).map(|index| to_apply(entry(1, index)));
    sender.state.apply(entries.collect()).await.unwrap();
    let mut state_machine = testing::state_machine(GROUP, &sender.state, DelayedLog::new());
    let builder = state_machine.try_create_snapshot_builder(true).await;
    let built = builder.unwrap().build_snapshot().await.unwrap();
    let SnapshotOf::<Types, SnapshotData> { meta, snapshot } = built;
    let SnapshotData::Local(mut blocks) = snapshot else {
        panic!("a new snapshot consists of local rows");
    };

    let (backend, receiver) = (DelayedLog::new(), Fixture::new());
    let log = Arc::clone(&backend) as Arc<dyn LogBackend>;
    let mut state_machine = testing::state_machine(GROUP, &receiver.state, log);
    let mut staging = receiver.state.stage().unwrap();
    while let Some(block) = blocks.next_block().unwrap() {
        staging.write(&block).unwrap();
    }
    let staged = SnapshotData::Staged(staging.finish(&blocks.trailer()).unwrap());
    // In memory the conflicting entries are gone at once. On disk they remain until the sync.
    submit(&backend, LogOp::Truncate(None)).await;
    let mut submitted = backend.submitted();
    {
        let installing = state_machine.install_snapshot(&meta, staged);
        tokio::pin!(installing);
        tokio::select! {
            _ = &mut installing => panic!("installed before the truncation was durable"),
            barrier = submitted.wait_for(|count| *count == 2) => drop(barrier.unwrap()),
        }
        assert_eq!(backend.waiting(), ["truncate", "barrier"]);
        assert!(futures::poll!(&mut installing).is_pending());
        assert_eq!(receiver.state.applied().0, None);
        backend.sync(2);
        installing.await.unwrap();
    }
    assert_eq!(receiver.state.digest(), sender.state.digest());
}

#[tokio::test]
async fn an_unflushed_state_is_not_offered_as_a_snapshot() {
    let fixture = Fixture::new();
    let entries = vec![to_apply(entry(1, 0))];
    fixture.state.apply(entries).await.unwrap();
    let mut state_machine = testing::state_machine(GROUP, &fixture.state, DelayedLog::new());
    let current = state_machine.get_current_snapshot().await.unwrap();
    assert!(current.is_none());
    let builder = state_machine.try_create_snapshot_builder(true).await;
    builder.unwrap().build_snapshot().await.unwrap();
    assert_eq!(fixture.state.persisted().await.unwrap(), 0);
    let current = state_machine.get_current_snapshot().await.unwrap();
    assert!(current.is_some());
}

#[tokio::test]
async fn an_operation_is_completed_only_by_a_sync_that_began_after_it() {
    let folder = tempfile::tempdir().unwrap();
    let log = RocksLog::open(folder.path(), NodeId(1)).unwrap();
    let syncs = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&syncs);
    failpoints::on_reach(folder.path(), move |point| {
        if point == "log::after-write" {
            counted.fetch_add(1, Ordering::SeqCst);
        }
    });
    let mut completions = Vec::new();
    for index in 0..500 {
        let at_submit = syncs.load(Ordering::SeqCst);
        let counted = Arc::clone(&syncs);
        let (done, completed) = oneshot::channel();
        let done = move |result: io::Result<()>| {
            result.unwrap();
            done.send(counted.load(Ordering::SeqCst)).unwrap();
        };
        let op = match index % 5 {
            4 => LogOp::Barrier,
            _ => LogOp::Append(vec![entry(1, index - index / 5)]),
        };
        log.submit(GROUP, op, Box::new(done)).await;
        completions.push((at_submit, completed));
        if index % 7 == 0 {
            tokio::task::yield_now().await;
        }
    }
    for (at_submit, completed) in completions {
        let at_completion = completed.await.unwrap();
        assert!(
            at_completion > at_submit,
            "submitted after sync {at_submit}, completed after sync {at_completion}"
        );
    }
    let syncs = syncs.load(Ordering::SeqCst);
    assert!(syncs < 500, "{syncs} syncs: operations share none");
}

#[tokio::test]
async fn a_backlog_is_read_in_parts() {
    let folder = tempfile::tempdir().unwrap();
    let log = RocksLog::open(folder.path(), NodeId(1)).unwrap();
    let entries = (0..40).map(|index| StoredEntry {
        payload: vec![1; 256 << 10].into(),
        ..entry(1, index)
    });
    let (done, completed) = oneshot::channel();
    let done = Box::new(move |result: io::Result<()>| drop(done.send(result)));
    let append = LogOp::Append(entries.collect());
    log.submit(GROUP, append, done).await;
    completed.await.unwrap().unwrap();
    log.close();
    drop(log);

    let log: Arc<dyn LogBackend> = RocksLog::open(folder.path(), NodeId(1)).unwrap();
    assert!(!log.is_cached(GROUP, &(0..40)), "the entries are in memory");
    let mut reader = testing::log_storage(GROUP, Arc::clone(&log));
    let part = reader.limited_get_log_entries(0, 40).await.unwrap();
    // A part has 1 MiB at most.
    assert!((1..=4).contains(&part.len()), "{} entries", part.len());
    let entries = reader.entries_stream(3..38).await;
    let indexes = entries.map(|entry| entry.unwrap().log_id.index);
    let indexes: Vec<u64> = indexes.collect().await;
    assert!(indexes.into_iter().eq(3..38));
    log.close();
}

#[tokio::test]
async fn a_large_entry_waits_without_its_payload_and_is_applied_with_it() {
    let (backend, fixture, expected) = (DelayedLog::new(), Fixture::new(), Fixture::new());
    let large = StoredEntry {
        payload: entry_of(&[Command::Add {
            id: 0,
            padding: 256 << 10,
        }]),
        ..entry(1, 0)
    };
    submit(&backend, LogOp::Append(vec![large.clone()])).await;
    backend.sync(1);
    let log = backend as Arc<dyn LogBackend>;
    let mut reader = testing::log_storage(GROUP, Arc::clone(&log));
    let mut waiting: Vec<_> = reader.entries_stream(0..1).await.collect().await;
    let waiting = waiting.remove(0).unwrap();
    assert!(
        waiting.payload.to_string().contains(":0 bytes"),
        "{waiting}"
    );

    let mut state_machine = testing::state_machine(GROUP, &fixture.state, log);
    let entries = futures::stream::iter([Ok((waiting, None))]);
    state_machine.apply(entries).await.unwrap();
    expected.state.apply(vec![to_apply(large)]).await.unwrap();
    assert_eq!(fixture.state.digest(), expected.state.digest());
}

/// Syncs the operations of a log, sometimes late and several at once. Each seed gives another pattern.
async fn sync_irregularly(log: Arc<DelayedLog>, mut submitted: watch::Receiver<u64>, seed: u64) {
    let mut step = seed;
    while submitted.changed().await.is_ok() {
        step += 1;
        if !step.is_multiple_of(3) {
            tokio::time::sleep(Duration::from_millis(step % 3)).await;
        }
        while !log.waiting().is_empty() {
            log.sync(usize::try_from(1 + step % 4).unwrap());
        }
    }
}

/// Starts a cluster of one node, and checks that the node commits an entry within a second.
async fn assert_starts(state: &GroupState<Register>, group: GroupId, seed: u64) {
    let backend = DelayedLog::new();
    // Before the first submission, which the receiver would miss otherwise.
    let submitted = backend.submitted();
    let syncing = tokio::spawn(sync_irregularly(Arc::clone(&backend), submitted, seed));
    let profile = Profile::Custom {
        heartbeat_ms: 50,
        election_min_ms: 150,
        election_max_ms: 300,
    };
    let within = Duration::from_secs(1);
    let committing = testing::commits_alone(group, profile, state, backend, within);
    assert!(committing.await, "nothing is committed with seed {seed}");
    syncing.abort();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_start_commits_within_a_second_however_late_syncs_complete() {
    let fixture = Fixture::new();
    for round in 0..150 {
        let group = GroupId(100 + round);
        let state = GroupState::open(&fixture.db, group, Register::default()).unwrap();
        assert_starts(&state, group, u64::from(round)).await;
        let close = move || state.close();
        tokio::task::spawn_blocking(close).await.unwrap();
    }
}
