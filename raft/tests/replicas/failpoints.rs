//! Tests of the failpoints of this crate, and of behaviour that only a failpoint can bring about.

use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::support::cluster::{Cluster, NodeOptions};
use crate::support::{Armed, Register, TIMEOUT, add, arm, new_id, wait_for_exit, wait_until};
use holdfast_raft::{LogRetention, Replica, failpoints};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_reaches_every_failpoint_of_this_crate() {
    let names = failpoints::POINTS.iter().map(|(name, _)| *name);
    let in_node = |name: &str| name.starts_with("lead::") || name.starts_with("grant::");
    let names: Vec<&str> = names.filter(|name| !in_node(name)).collect();
    // A failpoint counts how often it is reached only while it is armed.
    let points: Vec<String> = names.iter().map(|n| format!("{n}=sleep(0)")).collect();
    let _armed = arm(&points.join(";"));
    let mut cluster = Cluster::form_with(1, NodeOptions::with_short_log()).await;
    let away = cluster.follower(1).await;
    cluster.node_mut(away).stop().await;
    for _ in 0..200 {
        cluster.propose(1, &add(new_id())).await;
    }
    let replica = cluster.node(cluster.leader(1).await).replica(1);
    replica.trigger_snapshot().await;
    wait_until("a snapshot is built", || {
        replica.status().snapshot > Some(150)
    })
    .await;
    replica.trigger_purge(150).await;
    wait_until("the log is purged", || replica.status().purged >= Some(150)).await;
    drop(replica);
    cluster.node_mut(away).start().await;
    cluster.wait_agreed(1).await;
    wait_until("the previous rows are deleted", || {
        failpoints::times_reached("install::dropped") > 0
    })
    .await;
    let missed = names
        .iter()
        .filter(|name| failpoints::times_reached(name) == 0);
    let missed: Vec<&&str> = missed.collect();
    assert!(missed.is_empty(), "{missed:?}");
}

/// Starts a snapshot on a single node, which `points` delay before its flush, and applies one more command meanwhile.
async fn apply_during_snapshot(points: &str) -> (Cluster, Replica<Register>, Armed) {
    let cluster = Cluster::form_of(1, 1, NodeOptions::default()).await;
    cluster.propose(1, &add(new_id())).await;
    let armed = arm(points);
    let replica = cluster.node(1).replica(1);
    replica.trigger_snapshot().await;
    wait_until("the flush is due", || {
        failpoints::times_reached("snapshot::before-flush") == 1
    })
    .await;
    cluster.propose(1, &add(new_id())).await;
    (cluster, replica, armed)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_are_applied_while_a_snapshot_is_flushed() {
    let points = "snapshot::before-flush=sleep(2000);snapshot::built=sleep(0)";
    let (_cluster, _, _armed) = apply_during_snapshot(points).await;
    let built = failpoints::times_reached("snapshot::built");
    assert_eq!(built, 0, "the command was applied after the flush");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_requested_during_another_one_contains_the_commands_in_between() {
    let points = "snapshot::before-flush=sleep(500)";
    let (_cluster, replica, _armed) = apply_during_snapshot(points).await;
    let applied = *replica.applied().borrow();
    let flushed = replica.snapshot(TIMEOUT).await;
    assert!(flushed >= Some(applied), "{flushed:?} of {applied}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_entries_are_flushed_even_if_they_are_few() {
    let cluster = Cluster::form_of(1, 1, NodeOptions::default()).await;
    let node = cluster.node(1);
    let replica = node.replica(1);
    cluster.propose(1, &add(new_id())).await;
    node.groups().maintain_log(&replica).await;
    assert_eq!(replica.status().snapshot, None, "no entry was slow yet");
    let _armed = arm("apply::before=sleep(1000)");
    cluster.propose(1, &add(new_id())).await;
    node.groups().maintain_log(&replica).await;
    wait_until("the entries are flushed", || {
        replica.status().snapshot.is_some()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entries_that_a_start_was_slow_to_apply_again_are_flushed_at_once() {
    let log_retention = LogRetention {
        every: Duration::from_secs(3_600),
        ..LogRetention::default()
    };
    let options = NodeOptions {
        log_retention,
        ..NodeOptions::default()
    };
    let mut cluster = Cluster::form_of(1, 1, options).await;
    for _ in 0..5 {
        cluster.propose(1, &add(new_id())).await;
    }
    cluster.node_mut(1).kill().await;
    let _armed = arm("apply::before=sleep(1000)");
    cluster.node_mut(1).start().await;
    let replica = cluster.node(1).replica(1);
    wait_until("the entries are flushed", || {
        replica.status().snapshot.is_some()
    })
    .await;
}

/// Runs in a process of its own. The next test starts it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "started by another test"]
async fn die_at_the_third_apply() {
    let cluster = Cluster::form_of(1, 1, NodeOptions::default()).await;
    let _armed = arm("apply::before=kill@3");
    for _ in 0..10 {
        cluster.propose(1, &add(new_id())).await;
    }
}

#[test]
fn a_failpoint_armed_with_kill_ends_the_process() {
    let folder = tempfile::tempdir().unwrap(); // The process cannot delete its data itself.
    let child = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "failpoints::die_at_the_third_apply", "--ignored"])
        .env("TMPDIR", folder.path())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let exit = wait_for_exit(child, TIMEOUT * 2);
    assert_eq!(exit.signal(), Some(9), "{exit}");
}
