//! Tests of members that are added, replaced, removed, or moved to another address.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};

use holdfast_raft::{Freshness, GroupId, MemberError, NodeId};

use crate::support::{
    POLL_INTERVAL, TIMEOUT, add,
    cluster::{Cluster, NodeOptions, free_port},
    count,
    load::Load,
    new_id, wait_until,
};

const GROUP: GroupId = GroupId(1);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_with_a_new_address_continues_once_the_cluster_knows_the_address() {
    let mut cluster = Cluster::form(3).await;
    let moved = cluster.follower(1).await;
    cluster.node_mut(moved).stop().await;
    cluster.node_mut(moved).listen_address = format!("127.0.0.1:{}", free_port());
    cluster.node_mut(moved).start().await;
    let new_address = cluster.node(moved).address();
    let other = (1..=3).find(|id| *id != moved).unwrap();
    let wrong_address = cluster.node(other).address();
    for group in 1..=3 {
        cluster.propose(group, &add(new_id())).await;
        let leader = cluster.leader(group).await;
        let groups = cluster.node(leader).groups();
        let (group, moved) = (GroupId(group), NodeId(moved));
        let refused = groups.set_address(group, moved, &wrong_address, None).await;
        let refused = refused.unwrap_err().to_string();
        assert!(refused.contains("correct the address"), "{refused}");
        for _ in 0..2 {
            // The second call changes nothing.
            let changed = groups.set_address(group, moved, &new_address, None).await;
            changed.unwrap();
        }
    }
    for group in 1..=3 {
        cluster.propose(group, &add(new_id())).await;
        cluster.wait_agreed(group).await;
    }
}

/// Checks that the group has exactly these voters, and that no change is in progress.
fn assert_voters(cluster: &Cluster, leader: u64, expected: &BTreeSet<u64>) {
    let voters = cluster.node(leader).status(1).voters;
    let expected: BTreeSet<NodeId> = expected.iter().copied().map(NodeId).collect();
    assert_eq!(voters, [expected]);
}

/// Repeats the removal until the new leader has committed an entry of its own, since earlier attempts are refused.
async fn remove_under_new_leader(cluster: &Cluster, leader: u64, removed: u64) {
    let began = Instant::now();
    loop {
        let groups = cluster.node(leader).groups();
        match groups.remove(GROUP, NodeId(removed)).await {
            Ok(()) => return,
            Err(MemberError::Change(error)) => assert!(began.elapsed() < TIMEOUT, "{error}"),
            Err(error) => panic!("{error}"),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_are_added_replaced_and_removed_but_a_leader_must_hand_over_first() {
    let mut cluster = Cluster::form(1).await;
    let load = Load::start(&cluster.running, 1, 2, 100);
    load.wait_acked(50).await;
    let leader = cluster.leader(1).await;

    let fourth = cluster.start_node(4, NodeOptions::default()).await;
    let address = fourth.address();
    let groups = Arc::clone(cluster.node(leader).groups());
    for _ in 0..2 {
        // The second call changes nothing.
        let added = groups.add(GROUP, &address, None, None).await;
        assert_eq!(added.unwrap(), NodeId(4));
        assert_voters(&cluster, leader, &BTreeSet::from([1, 2, 3, 4]));
    }

    let replaced = (1..=3).find(|id| *id != leader).unwrap();
    let fifth = cluster.start_node(5, NodeOptions::default()).await;
    let address = fifth.address();
    let added = groups
        .add(GROUP, &address, None, Some(NodeId(replaced)))
        .await;
    assert_eq!(added.unwrap(), NodeId(5));
    let mut voters = BTreeSet::from([1, 2, 3, 4, 5]);
    voters.remove(&replaced);
    assert_voters(&cluster, leader, &voters);

    // Neither a member nor the node itself can take the place of a node.
    for old in [4, 5] {
        let refused = groups.add(GROUP, &address, None, Some(NodeId(old))).await;
        let text = refused.unwrap_err().to_string();
        assert!(text.contains("name the address of"), "{text}");
        assert_voters(&cluster, leader, &voters);
    }

    let refused = groups.remove(GROUP, NodeId(leader)).await.unwrap_err();
    let text = refused.to_string();
    assert!(text.contains("move leadership first"), "{text}");
    groups.transfer(GROUP, Some(NodeId(4))).await.unwrap();
    drop(groups);
    wait_until("node 4 leads", || {
        cluster.running.leader(1).is_some_and(|(id, _)| id == 4)
    })
    .await;
    remove_under_new_leader(&cluster, 4, leader).await;
    voters.remove(&leader);
    assert_voters(&cluster, 4, &voters);

    // Removed nodes still run, but must not cause elections.
    let term = cluster.node(4).status(1).term;
    load.wait_acked(100).await;
    tokio::time::sleep(Duration::from_secs(4)).await;
    load.wait_acked(100).await;
    assert_eq!(cluster.node(4).status(1).term, term);

    let outcomes = load.stop().await;
    for removed in [replaced, leader] {
        cluster.node_mut(removed).stop().await;
    }
    cluster.verify(1, &outcomes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_id_of_a_removed_node_is_refused_for_another_disk() {
    let mut cluster = Cluster::form(1).await;
    cluster.propose(1, &add(new_id())).await;
    let leader = cluster.leader(1).await;
    let removed = cluster.follower(1).await;
    let groups = Arc::clone(cluster.node(leader).groups());
    groups.remove(GROUP, NodeId(removed)).await.unwrap();
    cluster.node_mut(removed).stop().await;
    cluster.node_mut(removed).wipe_disk();
    cluster.node_mut(removed).start().await;
    let address = cluster.node(removed).address();
    let refused = groups.add(GROUP, &address, None, None).await.unwrap_err();
    let text = refused.to_string();
    assert!(text.contains("was used in this cluster"), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_node_with_its_old_folder_votes_only_after_it_was_added_again() {
    let mut cluster = Cluster::form(1).await;
    cluster.propose(1, &add(new_id())).await;
    let removed = cluster.follower(1).await;
    let others: BTreeSet<u64> = (1..=3).filter(|id| *id != removed).collect();
    cluster.node_mut(removed).stop().await;
    remove_under_new_leader(&cluster, cluster.leader(1).await, removed).await;
    cluster.node_mut(removed).start().await;
    cluster.propose(1, &add(new_id())).await;
    let leader = cluster.leader(1).await;
    assert_voters(&cluster, leader, &others);

    let (groups, address) = (
        cluster.node(leader).groups(),
        cluster.node(removed).address(),
    );
    groups.add(GROUP, &address, None, None).await.unwrap();
    assert_voters(&cluster, leader, &BTreeSet::from([1, 2, 3]));
    cluster.wait_agreed(1).await;
    // Now there is no majority without it.
    cluster.node_mut(leader).stop().await;
    cluster.propose(1, &add(new_id())).await;
    cluster.wait_agreed(1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_node_connects_to_members_that_joined_later_and_to_no_removed_ones() {
    let mut cluster = Cluster::form(1).await;
    let leader = cluster.leader(1).await;
    let fourth = cluster.start_node(4, NodeOptions::default()).await;
    let address = fourth.address();
    let groups = cluster.node(leader).groups();
    groups.add(GROUP, &address, None, None).await.unwrap();
    let follower = (1..=3).find(|id| *id != leader).unwrap();
    cluster.make_leader(1, 4).await;
    cluster.propose(1, &add(new_id())).await;
    cluster.node_mut(follower).stop().await;
    cluster.node_mut(follower).start().await;
    let replica = cluster.node(follower).replica(1);
    wait_until("the node is connected to its leader", || {
        let connected = cluster.node(follower).groups().connected();
        connected.contains(&NodeId(4))
    })
    .await;
    let began = Instant::now();
    let count = loop {
        match replica.read(Freshness::Linear, count).await {
            Ok((count, _)) => break count,
            Err(error) => assert!(began.elapsed() < TIMEOUT, "{error}"),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    assert_eq!(count, 1);

    let removed = (1..=3).find(|id| *id != follower).unwrap();
    let groups = cluster.node(4).groups();
    groups.remove(GROUP, NodeId(removed)).await.unwrap();
    for id in (1..=4).filter(|id| *id != removed) {
        let others = (1..=4).filter(|other| *other != id && *other != removed);
        let others: BTreeSet<NodeId> = others.map(NodeId).collect();
        wait_until("the node is connected to all other members only", || {
            cluster.node(id).groups().connected() == others
        })
        .await;
    }
}
