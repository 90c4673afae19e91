//! Tests of logs that are purged or replaced, and of the snapshots that followers then need.

mod bounds;

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use holdfast_raft::{Freshness, Profile, RowSnapshot};
use tokio_util::sync::CancellationToken;

use crate::{
    LONG_LEASE,
    support::{
        Command, add,
        cluster::{Cluster, Node, NodeOptions, RunningNodes},
        counters, image_install_steps,
        load::Load,
        new_id, times_counted, wait_until,
    },
};

const INSTALLS: &str = "holdfast_raft_snapshots_installed_total";

/// Starts snapshots and purges on every node, far more often than the product does.
async fn maintain_logs(nodes: RunningNodes, stop: CancellationToken) {
    while !stop.is_cancelled() {
        for groups in nodes.groups() {
            let replicas = groups.replicas().borrow().clone();
            for replica in &replicas {
                groups.maintain_log(replica).await;
            }
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_far_behind_catches_up_by_snapshot_under_load_while_the_log_is_purged() {
    counters::start_recording();
    let mut cluster = Cluster::form_with(1, NodeOptions::with_short_log()).await;
    let load = Load::start(&cluster.running, 1, 2, 8_000);
    load.wait_acked(300).await;
    let away = cluster.follower(1).await;
    cluster.node_mut(away).kill().await;
    let stop = CancellationToken::new();
    let maintaining = tokio::spawn(maintain_logs(cluster.running.clone(), stop.clone()));
    let last_seen = cluster.node(cluster.leader(1).await).status(1).last_log;
    wait_until("the entries for the follower are purged", || {
        let (_, leader) = cluster.running.leader(1).unwrap();
        leader.status().purged > last_seen
    })
    .await;
    for groups in cluster.running.groups() {
        groups.limit_snapshots(1 << 20); // a transfer then takes about three seconds
    }
    let term = cluster.node(cluster.leader(1).await).status(1).term;
    cluster.node_mut(away).start().await;
    wait_until("the follower has caught up", || {
        let leader = cluster.running.leader(1);
        let last = leader.and_then(|(_, leader)| leader.status().last_log);
        let applied = cluster.node(away).status(1).applied;
        applied
            .zip(last)
            .is_some_and(|(applied, last)| applied + 20 > last)
    })
    .await;
    load.wait_acked(100).await;
    let leader = cluster.leader(1).await;
    let term_now = cluster.node(leader).status(1).term;
    assert_eq!(term_now, term, "there was an election");
    // If the log were purged beyond the first snapshot during its transfer, the follower
    // would need one snapshot after another.
    assert_eq!(counters::count(INSTALLS), 1);
    stop.cancel();
    maintaining.await.unwrap();
    let outcomes = load.stop().await;
    cluster.verify(1, &outcomes).await;
}

/// Forms a cluster of one node that keeps little log.
async fn form_single_node() -> Cluster {
    let options = NodeOptions {
        profile: Profile::Lan,
        ..NodeOptions::with_short_log()
    };
    Cluster::form_of(1, 1, options).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_log_is_purged_only_up_to_the_flushed_state() {
    let mut cluster = form_single_node().await;
    let load = Load::start(&cluster.running, 1, 4, 100);
    let mut purges = 0;
    for round in 0..8 {
        load.wait_acked(100).await;
        let replica = cluster.node(1).replica(1);
        let groups = Arc::clone(cluster.node(1).groups());
        let before = replica.status();
        // This requests more than may be purged.
        replica.trigger_purge(before.applied.unwrap()).await;
        groups.maintain_log(&replica).await;
        load.wait_acked(20).await;
        groups.maintain_log(&replica).await;
        load.wait_acked(20).await;
        let purged = replica.status().purged;
        let flushed = replica.persisted().await;
        assert!(purged <= Some(flushed), "{purged:?} of {flushed}");
        purges += u32::from(purged > before.purged);
        drop((replica, groups));
        if round % 2 == 1 {
            cluster.node_mut(1).kill().await;
            cluster.node_mut(1).start().await;
        }
    }
    assert!(purges > 3, "the log was hardly ever purged");
    let outcomes = load.stop().await;
    cluster.verify(1, &outcomes).await;

    // Without the state, the rest of the log is worthless.
    cluster.node_mut(1).stop().await;
    std::fs::remove_dir_all(cluster.node(1).folder().join("state")).unwrap();
    let error = cluster.node_mut(1).try_start().await.unwrap_err();
    let error = error.to_string();
    assert!(error.contains("replace this node"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_purged_right_after_a_restart_can_start_again() {
    let mut cluster = form_single_node().await;
    let load = Load::start(&cluster.running, 1, 4, 100);
    load.wait_acked(300).await;
    let outcomes = load.stop().await;
    for _ in 0..3 {
        cluster.node_mut(1).kill().await;
        cluster.node_mut(1).start().await;
        let replica = cluster.node(1).replica(1);
        wait_until("the log is applied again", || {
            replica.status().applied.is_some()
        })
        .await;
        // The entries that were just applied again are not flushed, so that the log must keep them.
        let last = replica.status().last_log.unwrap();
        replica.trigger_purge(last).await;
        cluster.leader(1).await;
        let purged = replica.status().purged;
        assert!(purged <= Some(replica.persisted().await), "{purged:?}");
    }
    cluster.node_mut(1).kill().await;
    cluster.node_mut(1).start().await;
    cluster.verify(1, &outcomes).await;
}

/// Kills all other nodes and appends entries that only the leader has. Returns the last
/// common index, and the id of the commands in these entries.
async fn append_without_followers(cluster: &mut Cluster, leader: u64, count: u64) -> (u64, u64) {
    let (common, _) = cluster.wait_agreed(1).await;
    let others = cluster.nodes.iter_mut().filter(|node| node.id != leader);
    join_all(others.map(Node::kill)).await;
    let lost = new_id();
    let replica = cluster.node(leader).replica(1);
    let mut in_flight = 0;
    for _ in 0..count {
        let last = replica.status().last_log;
        // The proposer starts another entry once it has as many commands as are in flight.
        let commands = in_flight.max(1);
        for _ in 0..commands {
            replica.propose_with(add(lost), drop);
        }
        in_flight += commands;
        wait_until("an entry is appended", || replica.status().last_log > last).await;
    }
    assert_eq!(replica.status().last_log, Some(common + count));
    (common, lost)
}

/// Purges the whole log on every running node. Returns the last index.
async fn purge_everything(cluster: &Cluster) -> u64 {
    let (last, _) = cluster.wait_agreed(1).await;
    for (_, replica) in cluster.running.replicas(1) {
        replica.trigger_snapshot().await;
        wait_until("the snapshot is built", || {
            replica.status().snapshot == Some(last)
        })
        .await;
        replica.trigger_purge(last).await;
        wait_until("the log is purged", || {
            replica.status().purged == Some(last)
        })
        .await;
    }
    last
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_gets_rows_by_snapshot_that_are_larger_than_any_command() {
    let mut cluster = Cluster::form(1).await;
    let away = cluster.follower(1).await;
    cluster.node_mut(away).kill().await;
    cluster.propose(1, &Command::LargeRow(10 << 20)).await;
    purge_everything(&cluster).await;
    cluster.node_mut(away).start().await;
    cluster.wait_agreed(1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_can_start_after_a_crash_at_any_step_of_replacing_a_conflicting_log() {
    let options = NodeOptions {
        profile: LONG_LEASE,
        ..NodeOptions::with_short_log()
    };
    let mut cluster = Cluster::form_with(1, options).await;
    cluster.propose(1, &add(new_id())).await;
    let old_leader = cluster.leader(1).await;
    let (common, lost) = append_without_followers(&mut cluster, old_leader, 4).await;
    cluster.node_mut(old_leader).kill().await;

    // The others continue with fewer entries than the old leader has alone, and purge the common ones.
    for node in &mut cluster.nodes {
        if node.id != old_leader {
            node.start().await;
        }
    }
    let kept = new_id();
    cluster.propose(1, &add(kept)).await;
    let last = purge_everything(&cluster).await;
    assert!(last < common + 4, "{last} after {common}");

    let images = image_install_steps(cluster.node(old_leader).folder());
    cluster.node_mut(old_leader).start().await;
    cluster.wait_agreed(1).await;
    wait_until("the install is complete", || images.lock().len() == 4).await;
    let replica = cluster.node(old_leader).replica(1);
    let count_both =
        move |rows: &RowSnapshot<'_>| (times_counted(rows, lost), times_counted(rows, kept));
    let (counts, _) = replica.read(Freshness::Stale, count_both).await.unwrap();
    assert_eq!(counts, (0, 1));
    drop(replica);

    // The other nodes must be down, since they would refuse a node that lacks entries it has acknowledged.
    join_all(cluster.nodes.iter_mut().map(Node::kill)).await;
    let images = std::mem::take(&mut *images.lock());
    let steps: Vec<&str> = images.iter().map(|(step, _)| *step).collect();
    assert_eq!(
        steps,
        [
            "install::ingested",
            "install::pointed",
            "install::flushed",
            "install::dropped"
        ]
    );
    let node = cluster.node_mut(old_leader);
    for (step, folder) in images {
        node.replace_folder(folder);
        if let Err(cause) = node.try_start().await {
            panic!("the node cannot start after a crash at {step}: {cause}");
        }
        node.kill().await;
    }
}
