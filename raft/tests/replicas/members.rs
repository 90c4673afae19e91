//! Tests of members that restart with old data, and of membership changes that cannot succeed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::support::cluster::{Cluster, Node, NodeOptions, hold_syncs};
use crate::support::load::Load;
use crate::support::proxy::Link;
use crate::support::{TIMEOUT, add, new_id, take_image, times_counted, wait_until};
use futures::future::join_all;
use holdfast_raft::{
    CATCH_UP_MAX, Freshness, GroupId, MemberError, NewMember, NodeId, OpenError, StorageFault,
};
use tempfile::TempDir;

const GROUP: GroupId = GroupId(1);

/// Starts a stopped node with an older copy of its data. It has to refuse.
async fn assert_refuses(node: &mut Node, old_copy: TempDir) {
    node.replace_folder(old_copy);
    assert_old_copy(&node.try_start().await.unwrap_err());
}

/// Checks the error of a node with an older copy of its data. It has to say what to do.
fn assert_old_copy(error: &OpenError) {
    let is_old_copy = matches!(error, OpenError::Storage(StorageFault::OldCopy { .. }));
    assert!(is_old_copy, "{error}");
    let text = error.to_string();
    assert!(text.contains("HF6003"), "{text}");
    assert!(text.contains("cluster replace"), "{text}");
}

/// Stops all nodes, and starts them at once, one of them with an older copy of its data. Only this one has to refuse.
async fn assert_refuses_in_restart(cluster: &mut Cluster, node: u64, old_copy: TempDir) {
    join_all(cluster.nodes.iter_mut().map(Node::stop)).await;
    cluster.node_mut(node).replace_folder(old_copy);
    // The last one to start, so that the others listen when it asks them.
    cluster.nodes.sort_by_key(|other| other.id == node);
    let mut started = join_all(cluster.nodes.iter_mut().map(Node::try_start)).await;
    assert_old_copy(&started.pop().unwrap().unwrap_err());
    for other in started {
        other.unwrap();
    }
    cluster.propose(1, &add(new_id())).await;
}

/// Waits until the replica of a node stops, and checks that the reason has this code.
async fn wait_stopped(cluster: &Cluster, node: u64, code: &str) {
    let running = || cluster.node(node).status(1).running;
    wait_until("the replica stops", || running().is_err()).await;
    let reason = running().unwrap_err();
    assert!(reason.contains(code), "{reason}");
}

/// Waits until all other nodes know that this one has started `starts` times.
async fn wait_reported(cluster: &Cluster, node: u64, starts: u64) {
    let others = cluster.nodes.iter().filter(|other| other.id != node);
    let others: Vec<_> = others.map(Node::groups).collect();
    wait_until("the other nodes know of the start", || {
        let mut others = others.iter();
        others.all(|other| other.known_starts(NodeId(node)) == starts)
    })
    .await;
}

/// Moves the leadership to another running node.
async fn change_leader(cluster: &Cluster) {
    let next = cluster.follower(1).await;
    cluster.make_leader(1, next).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_restored_from_an_older_copy_refuses_to_start() {
    let mut cluster = Cluster::form(1).await;
    cluster.propose(1, &add(new_id())).await;
    cluster.wait_agreed(1).await;
    let follower = cluster.follower(1).await;
    cluster.node_mut(follower).stop().await;
    let old_copy = take_image(cluster.node(follower).folder());
    cluster.node_mut(follower).start().await;
    for _ in 0..100 {
        cluster.propose(1, &add(new_id())).await;
    }
    cluster.wait_agreed(1).await;

    cluster.node_mut(follower).stop().await;
    assert_refuses(cluster.node_mut(follower), old_copy).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_from_before_the_last_start_is_refused_after_a_change_of_leader() {
    let mut cluster = Cluster::form(1).await;
    cluster.propose(1, &add(new_id())).await;
    cluster.wait_agreed(1).await;
    let follower = cluster.follower(1).await;
    cluster.node_mut(follower).stop().await;
    let old_copy = take_image(cluster.node(follower).folder());
    // The node acknowledges no entry after the copy, so that only the number of its starts shows the age of the copy.
    cluster.node_mut(follower).start().await;
    wait_reported(&cluster, follower, 2).await;
    cluster.node_mut(follower).stop().await;
    change_leader(&cluster).await;
    assert_refuses(cluster.node_mut(follower), old_copy).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_from_before_the_last_start_is_refused_while_all_nodes_start() {
    let mut cluster = Cluster::form(1).await;
    cluster.propose(1, &add(new_id())).await;
    cluster.wait_agreed(1).await;
    let follower = cluster.follower(1).await;
    cluster.node_mut(follower).stop().await;
    let old_copy = take_image(cluster.node(follower).folder());
    cluster.node_mut(follower).start().await;
    wait_reported(&cluster, follower, 2).await;
    assert_refuses_in_restart(&mut cluster, follower, old_copy).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_with_a_shorter_log_is_refused_while_all_nodes_start() {
    let mut cluster = Cluster::form(1).await;
    cluster.propose(1, &add(new_id())).await;
    cluster.wait_agreed(1).await;
    let follower = cluster.follower(1).await;
    // The node does not start again before the end, so that only its log shows the age of the copy.
    let old_copy = take_image(cluster.node(follower).folder());
    for _ in 0..100 {
        cluster.propose(1, &add(new_id())).await;
    }
    cluster.wait_agreed(1).await;
    assert_refuses_in_restart(&mut cluster, follower, old_copy).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_copy_that_starts_first_stops_when_the_next_member_starts() {
    let mut cluster = Cluster::form(1).await;
    cluster.propose(1, &add(new_id())).await;
    cluster.wait_agreed(1).await;
    let leader = cluster.leader(1).await;
    let restored = cluster.follower(1).await;
    let old_copy = take_image(cluster.node(restored).folder());
    for _ in 0..100 {
        cluster.propose(1, &add(new_id())).await;
    }
    cluster.wait_agreed(1).await;
    join_all(cluster.nodes.iter_mut().map(Node::stop)).await;

    cluster.node_mut(restored).replace_folder(old_copy);
    cluster.node_mut(restored).start().await;
    cluster.node_mut(leader).start().await;
    wait_stopped(&cluster, restored, "HF6003").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_keeps_committed_entries_that_an_old_copy_and_a_lagging_node_lack() {
    let mut cluster = Cluster::form(1).await;
    cluster.propose(1, &add(new_id())).await;
    cluster.wait_agreed(1).await;
    let complete = cluster.leader(1).await;
    let restored = cluster.follower(1).await;
    let lagging = (1..=3).find(|id| ![complete, restored].contains(id));
    let lagging = lagging.unwrap();
    cluster.node_mut(lagging).stop().await;
    let old_copy = take_image(cluster.node(restored).folder());
    let run = new_id();
    cluster.propose(1, &add(run)).await;
    cluster.wait_agreed(1).await;
    cluster.node_mut(restored).stop().await;
    cluster.node_mut(complete).stop().await;

    cluster.node_mut(restored).replace_folder(old_copy);
    cluster.node_mut(restored).start().await;
    cluster.node_mut(lagging).start().await;
    cluster.propose(1, &add(new_id())).await;
    cluster.node_mut(complete).start().await;
    wait_stopped(&cluster, complete, "HF6004").await;
    let replica = cluster.node(complete).replica(1);
    let reading = replica.read(Freshness::Stale, move |rows| times_counted(rows, run));
    assert!(reading.await.unwrap().0 > 0, "the run is lost");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_was_stopped_or_killed_restarts_after_a_change_of_leader() {
    let mut cluster = Cluster::form(1).await;
    let member = cluster.follower(1).await;
    for starts in 1..=4 {
        wait_reported(&cluster, member, starts).await;
        if starts % 2 == 0 {
            cluster.node_mut(member).kill().await;
        } else {
            cluster.node_mut(member).stop().await;
        }
        change_leader(&cluster).await;
        cluster.node_mut(member).start().await;
    }
    cluster.propose(1, &add(new_id())).await;
    cluster.wait_agreed(1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_whose_nodes_all_restart_at_once_continues() {
    let mut cluster = Cluster::form(1).await;
    let load = Load::start(&cluster.running, 1, 4, 100);
    load.wait_acked(100).await;
    join_all(cluster.nodes.iter_mut().map(Node::kill)).await;
    join_all(cluster.nodes.iter_mut().map(Node::start)).await;
    load.wait_acked(10).await;
    let outcomes = load.stop().await;
    cluster.verify(1, &outcomes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_replacement_all_nodes_can_restart_at_once() {
    let mut cluster = Cluster::form(1).await;
    cluster.propose(1, &add(new_id())).await;
    let leader = cluster.leader(1).await;
    let replaced = cluster.follower(1).await;
    let new_node = cluster.start_node(4, NodeOptions::default()).await;
    let address = new_node.address();
    let groups = Arc::clone(cluster.node(leader).groups());
    let added = groups.add(GROUP, &address, None, Some(NodeId(replaced)));
    added.await.unwrap();
    drop(groups);
    cluster.node_mut(replaced).stop().await;
    cluster.nodes.retain(|node| node.id != replaced);
    for _ in 0..2 {
        join_all(cluster.nodes.iter_mut().map(Node::stop)).await;
        join_all(cluster.nodes.iter_mut().map(Node::start)).await;
        cluster.propose(1, &add(new_id())).await;
        cluster.wait_agreed(1).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removal_that_would_leave_no_majority_is_refused_and_writes_continue() {
    let mut cluster = Cluster::form(1).await;
    cluster.propose(1, &add(new_id())).await;
    let leader = cluster.leader(1).await;
    let dead = cluster.follower(1).await;
    let alive = (1..=3).find(|id| *id != leader && *id != dead).unwrap();
    cluster.node_mut(dead).kill().await;
    let groups = Arc::clone(cluster.node(leader).groups());
    let refused = groups.remove(GROUP, NodeId(alive)).await.unwrap_err();
    let text = refused.to_string();
    assert!(
        text.contains("2 of 2 voters would have to answer, 1 does"),
        "{text}"
    );
    let transferred = groups.transfer(GROUP, Some(NodeId(dead))).await;
    let text = transferred.unwrap_err().to_string();
    assert!(text.contains("does not respond"), "{text}");
    cluster.propose(1, &add(new_id())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_membership_change_that_hangs_times_out_and_an_abort_restores_the_members() {
    let mut cluster = Cluster::form(1).await;
    cluster.propose(1, &add(new_id())).await;
    let leader = cluster.leader(1).await;
    let new_node = cluster.start_node(4, NodeOptions::default()).await;
    let new = NewMember {
        peer_address: new_node.address(),
        api_address: None,
        replaces: None,
    };
    // The new node acknowledges nothing, so that it never catches up.
    let held = hold_syncs(new_node.folder());
    let groups = Arc::clone(cluster.node(leader).groups());
    let timeout = Duration::from_millis(300);
    let added = groups.add_within(GROUP, new.clone(), timeout).await;
    assert!(matches!(added, Err(MemberError::Slow { .. })), "{added:?}");

    let adding = Arc::clone(&groups);
    let adding = tokio::spawn(async move { adding.add_within(GROUP, new, TIMEOUT).await });
    while !adding.is_finished() {
        groups.abort_change(GROUP).await.unwrap();
    }
    let aborted = adding.await.unwrap().unwrap_err();
    assert!(aborted.to_string().contains("aborted"), "{aborted}");
    wait_until("the members are the same as before", || {
        let members = cluster.node(leader).status(1).members;
        let members: BTreeSet<NodeId> = members.into_keys().collect();
        members == BTreeSet::from([1, 2, 3].map(NodeId))
    })
    .await;
    let has_aborted = groups.abort_change(GROUP).await.unwrap();
    assert!(!has_aborted, "no change is left");
    cluster.propose(1, &add(new_id())).await;
    drop(held);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_of_members_names_a_new_node_that_is_lost_and_does_not_wait_for_it() {
    let mut cluster = Cluster::form(1).await;
    cluster.propose(1, &add(new_id())).await;
    let leader = cluster.leader(1).await;
    let options = NodeOptions {
        has_proxy: true,
        ..NodeOptions::default()
    };
    let new_node = cluster.start_node(4, options).await;
    let new = NewMember {
        peer_address: new_node.address(),
        api_address: None,
        replaces: None,
    };
    let _held = hold_syncs(new_node.folder()); // so that it does not catch up before it is lost
    let groups = Arc::clone(cluster.node(leader).groups());
    let adding = Arc::clone(&groups);
    let adding = tokio::spawn(async move { adding.add_within(GROUP, new, CATCH_UP_MAX).await });
    wait_until("the node joins", || groups.joining().is_some()).await;
    cluster.node(4).proxy.as_ref().unwrap().set(Link::Down);

    let other = NodeId(cluster.follower(1).await);
    let refused = groups.remove(GROUP, other).await.unwrap_err();
    let refused = refused.to_string();
    assert!(
        refused.contains("node 4 is joining the cluster"),
        "{refused}"
    );
    assert!(groups.abort_change(GROUP).await.unwrap());
    assert!(adding.await.unwrap().is_err());
    groups.remove(GROUP, other).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removal_that_is_not_committed_counts_neither_as_done_nor_as_aborted() {
    let cluster = Cluster::form(1).await;
    cluster.propose(1, &add(new_id())).await;
    cluster.wait_agreed(1).await;
    let leader = cluster.node(cluster.leader(1).await);
    let removed = NodeId(cluster.follower(1).await);
    let followers = cluster.nodes.iter().filter(|node| node.id != leader.id);
    let _held: Vec<_> = followers.map(|node| hold_syncs(node.folder())).collect();
    let (groups, before) = (leader.groups(), leader.status(1).voters);
    let remove = || groups.remove_within(GROUP, removed, Duration::from_millis(50));
    remove().await.unwrap_err();
    wait_until("the removal is written", || {
        leader.status(1).voters != before
    })
    .await;
    remove().await.unwrap_err();
    groups.abort_change(GROUP).await.unwrap_err();
}
