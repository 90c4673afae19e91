//! Tests of guarantees: votes and acknowledged entries are on disk, commands are answered, and reads are fresh.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::support::cluster::{Cluster, NodeOptions, hold_syncs};
use crate::support::proxy::Link;
use crate::support::{
    Command, Register, add, arm, count, entry, new_id, take_image, to_apply, wait_until,
    with_timeout,
};
use holdfast_raft::log::rocks::{OnFailure, RocksLog};
use holdfast_raft::log::{Durability, LogBackend, LogOp};
use holdfast_raft::state::{GroupState, StateDb};
use holdfast_raft::{Freshness, GroupId, NodeId, ReadError, Vote, failpoints};
use tokio::sync::{mpsc, oneshot};
use uuid::Uuid;

const GROUP: GroupId = GroupId(1);

/// Submits an operation and waits for its completion.
async fn submit(log: &RocksLog, op: LogOp) -> io::Result<()> {
    let (done, completed) = oneshot::channel();
    log.submit(GROUP, op, Box::new(move |result| drop(done.send(result))))
        .await;
    with_timeout(completed).await.unwrap()
}

#[tokio::test]
async fn a_vote_survives_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let vote = Vote {
        term: 7,
        node: NodeId(1),
        committed: false,
    };
    let log = RocksLog::open(folder.path(), NodeId(1)).unwrap();
    submit(&log, LogOp::Vote(vote)).await.unwrap();
    drop(log);
    let log = RocksLog::open(folder.path(), NodeId(1)).unwrap();
    assert_eq!(log.state(GROUP).vote, Some(vote));
}

#[tokio::test]
async fn every_append_is_completed() {
    let folder = tempfile::tempdir().unwrap();
    let log = RocksLog::open(folder.path(), NodeId(1)).unwrap();
    for index in 0..200 {
        let append = LogOp::Append(vec![entry(1, index)]);
        submit(&log, append).await.unwrap();
    }
}

#[tokio::test]
async fn an_append_whose_sync_failed_is_reported_as_failed() {
    let folder = tempfile::tempdir().unwrap();
    let keep_running: OnFailure = Arc::new(|_| {});
    let durability = Durability::Synced;
    let log = RocksLog::open_with(folder.path(), NodeId(1), durability, keep_running).unwrap();
    let _armed = arm("log::after-write=error");
    let appended = submit(&log, LogOp::Append(vec![entry(1, 0)])).await;
    assert!(appended.is_err());
}

fn open_state(folder: &Path) -> GroupState<Register> {
    let db = StateDb::open(folder, NodeId(1), Uuid::nil()).unwrap();
    GroupState::open(&db, GROUP, Register::default()).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_and_the_applied_index_reach_the_disk_together() {
    let folder = tempfile::tempdir().unwrap();
    let state = open_state(folder.path());
    let (taken, mut images) = mpsc::unbounded_channel();
    let path = folder.path().to_owned();
    failpoints::on_reach(folder.path(), move |point| {
        if point == "apply::before-write-out" {
            drop(taken.send(take_image(&path)));
        }
    });
    let entries = (1..=20).map(|index| to_apply(entry(1, index))).collect();
    state.apply(entries).await.unwrap();
    let crashed = with_timeout(images.recv()).await.unwrap();
    let opened = open_state(crashed.path());
    let (last_index, count) = (opened.digest().0, opened.look(count));
    opened.close();
    state.close();
    assert_eq!(last_index, count, "each entry adds one to the count");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_proposal_is_answered() {
    let cluster = Cluster::form_of(1, 1, NodeOptions::default()).await;
    let replica = cluster.nodes[0].replica(1);
    for _ in 0..200 {
        with_timeout(replica.propose(add(new_id()))).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_acknowledged_before_a_quorum_has_synced_it() {
    let cluster = Cluster::form(1).await;
    cluster.propose(1, &add(new_id())).await;
    cluster.wait_agreed(1).await;
    let leader = cluster.leader(1).await;
    let followers = cluster.nodes.iter().filter(|node| node.id != leader);
    let held: Vec<_> = followers.map(|node| hold_syncs(node.folder())).collect();
    let replica = cluster.node(leader).replica(1);
    let proposed = replica.propose(add(new_id()));
    let answer = tokio::time::timeout(Duration::from_secs(1), proposed).await;
    drop(held);
    assert!(!matches!(answer, Ok(Ok(_))), "{answer:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_linearizable_read_of_a_lagging_follower_sees_every_acknowledged_write() {
    let cluster = Cluster::form(1).await;
    let follower = cluster.node(cluster.follower(1).await);
    cluster.propose(1, &add(new_id())).await;
    cluster.wait_agreed(1).await;
    follower.gate.close();
    cluster.propose(1, &Command::Wait).await;
    cluster.propose(1, &add(new_id())).await;
    let read = follower.replica(1).read(Freshness::Linear, count).await;
    let is_up_to_date = matches!(read, Ok((2, _)) | Err(ReadError::Behind { .. }));
    assert!(is_up_to_date, "{read:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_was_cut_off_comes_back_without_an_election() {
    const SEVERAL_ELECTIONS: Duration = Duration::from_secs(6);
    let options = NodeOptions {
        has_proxy: true,
        ..NodeOptions::default()
    };
    let cluster = Cluster::form_with(1, options).await;
    cluster.propose(1, &add(new_id())).await;
    cluster.wait_agreed(1).await;
    let leader = cluster.leader(1).await;
    let term = cluster.node(leader).status(1).term;
    let follower = cluster.node(cluster.follower(1).await);
    let proxy = follower.proxy.as_ref().unwrap();
    // The follower receives nothing, but its pre-votes reach the others.
    proxy.set(Link::Down);
    let replica = follower.replica(1);
    wait_until(
        "the follower has heard nothing for several elections",
        || replica.leader_silent_for() > Some(SEVERAL_ELECTIONS),
    )
    .await;
    proxy.set(Link::Up);
    cluster.propose(1, &add(new_id())).await;
    cluster.wait_agreed(1).await;
    for node in &cluster.nodes {
        assert_eq!(node.status(1).term, term, "node {}", node.id);
    }
    assert_eq!(cluster.leader(1).await, leader);
}
