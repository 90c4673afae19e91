//! Tests of shutdowns, deaths and restarts of nodes, after which another leader takes over.

use std::time::{Duration, Instant};

use futures::future::join_all;
use holdfast_proto::v1::Stage;
use holdfast_raft::{NodeId, Profile, Slowness};

use crate::support::{
    TIMEOUT, add,
    cluster::{Cluster, Node, NodeOptions, RunningNodes, hold_syncs},
    load::Load,
    new_id,
    proxy::Link,
    wait_until, with_timeout,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_shuts_down_hands_over_first_and_no_command_is_applied_twice() {
    let mut cluster = Cluster::form(3).await;
    let loads: Vec<Load> = (1..=3)
        .map(|group| Load::start(&cluster.running, group, 3, 100))
        .collect();
    let mut times = Vec::new();
    for _ in 0..3 {
        for load in &loads {
            load.wait_acked(30).await;
        }
        let leader = cluster.leader(1).await;
        let began = Instant::now();
        let next_commit = time_to_next_commit(cluster.running.clone(), leader);
        let (time, ()) = tokio::join!(next_commit, cluster.node_mut(leader).stop());
        times.push(time);
        loads[0].wait_acked(1).await;
        let took = began.elapsed();
        assert!(took < Duration::from_secs(6), "{took:?}");
        cluster.node_mut(leader).start().await;
    }
    // An election after the end of the lease would take at least 2.3 s.
    times.sort();
    assert!(times[1] < Duration::from_millis(1_000), "{times:?}");
    for (load, group) in loads.into_iter().zip(1..) {
        let outcomes = load.stop().await;
        cluster.verify(group, &outcomes).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_shuts_down_answers_every_command_that_it_has_appended() {
    let mut cluster = Cluster::form(1).await;
    let load = Load::start(&cluster.running, 1, 8, 100);
    load.wait_acked(200).await;
    let leader = cluster.leader(1).await;
    let stopped = cluster.node(leader).replica(1).stopped();
    cluster.node_mut(leader).stop().await;
    with_timeout(stopped).await;
    load.wait_acked(50).await;
    let outcomes = load.stop().await;
    assert!(outcomes.unknown.is_empty(), "{:?}", outcomes.unknown);
    cluster.verify(1, &outcomes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_was_replaced_still_counts_as_a_member_before_the_next_one_calls_it() {
    let options = NodeOptions {
        has_proxy: true,
        ..NodeOptions::default()
    };
    let cluster = Cluster::form_with(1, options).await;
    cluster.propose(1, &add(new_id())).await;
    cluster.wait_agreed(1).await;
    let old = cluster.node(cluster.leader(1).await);
    old.pause(Duration::from_secs(4));
    // From now on the old leader receives no calls, but its own reach the others.
    old.proxy.as_ref().unwrap().set(Link::Down);
    wait_until("the old leader knows that it was replaced", || {
        !old.status(1).is_leader
    })
    .await;
    assert!(old.replica(1).has_taken_part());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_loses_the_other_nodes_right_after_its_election_knows_it() {
    let options = NodeOptions {
        profile: Profile::Wan,
        has_proxy: true,
        delay: Duration::from_millis(150),
        ..NodeOptions::default()
    };
    let cluster = Cluster::form_with(1, options).await;
    // The replies to its first requests are still on their way.
    for node in &cluster.nodes {
        node.proxy.as_ref().unwrap().set(Link::Down);
    }
    let (_, leader) = cluster.running.leader(1).unwrap();
    wait_until("the leader knows that it is cut off", || {
        leader.is_cut_off()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_stays_while_the_disks_of_both_followers_hang_and_knows_that_they_stand_still() {
    let cluster = Cluster::form(1).await;
    cluster.propose(1, &add(new_id())).await;
    let (id, leader) = cluster.running.leader(1).unwrap();
    let followers = || cluster.nodes.iter().filter(|node| node.id != id);
    let held: Vec<_> = followers().map(|node| hold_syncs(node.folder())).collect();
    leader.propose_with(add(new_id()), drop);
    wait_until("the leader knows that its followers stand still", || {
        followers().all(|node| {
            leader
                .slowness(NodeId(node.id))
                .is_some_and(Slowness::is_stalled)
        })
    })
    .await;
    assert!(!leader.is_cut_off());
    assert_eq!(cluster.leader(1).await, id);
    drop(held);
    cluster.propose(1, &add(new_id())).await;
    cluster.wait_agreed(1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_whose_disk_hangs_never_seems_well_after_its_connection_has_broken() {
    let options = NodeOptions {
        has_proxy: true,
        ..NodeOptions::default()
    };
    let cluster = Cluster::form_with(1, options).await;
    cluster.propose(1, &add(new_id())).await;
    cluster.wait_agreed(1).await;
    let (_, leader) = cluster.running.leader(1).unwrap();
    let follower = cluster.node(cluster.follower(1).await);
    let (id, proxy) = (NodeId(follower.id), follower.proxy.as_ref().unwrap());
    let is_up = || {
        let members = leader.member_health();
        members.iter().any(|one| one.node == id && one.is_up)
    };
    let _held = hold_syncs(follower.folder());
    let stage = || leader.slowness(id).map(|slowness| slowness.stage);
    wait_until("its log is slow", || stage() == Some(Stage::Log)).await;
    for _ in 0..5 {
        proxy.set(Link::Down);
        wait_until("the follower is down", || !is_up() && stage().is_none()).await;
        proxy.set(Link::Up);
        wait_until("the follower is up", is_up).await;
        assert!(stage().is_some());
    }
}

/// Measures how long it takes until a node other than `old_leader` applies a command.
async fn time_to_next_commit(nodes: RunningNodes, old_leader: u64) -> Duration {
    let began = Instant::now();
    loop {
        if let Some((id, leader)) = nodes.leader(1)
            && id != old_leader
            && leader.propose(add(new_id())).await.is_ok()
        {
            return began.elapsed();
        }
        if began.elapsed() > TIMEOUT {
            let replicas = nodes.replicas(1).into_iter();
            let states: Vec<_> = replicas.map(|(_, replica)| replica.status()).collect();
            panic!("there is no new leader: {states:#?}");
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_process_dies_is_replaced_at_once_and_no_acknowledged_write_is_lost() {
    let mut cluster = Cluster::form(1).await;
    let load = Load::start(&cluster.running, 1, 4, 100);
    let mut times = Vec::new();
    for _ in 0..5 {
        load.wait_acked(50).await;
        let leader = cluster.leader(1).await;
        let next_commit = time_to_next_commit(cluster.running.clone(), leader);
        let (time, ()) = tokio::join!(next_commit, cluster.node_mut(leader).kill());
        times.push(time);
        cluster.node_mut(leader).start().await;
        wait_until("the killed node has caught up", || {
            let new_leader = cluster.running.leader(1);
            let last = new_leader.and_then(|(_, leader)| leader.status().last_log);
            let applied = cluster.node(leader).status(1).applied;
            applied
                .zip(last)
                .is_some_and(|(applied, last)| applied + 500 > last)
        })
        .await;
    }
    let outcomes = load.stop().await;
    cluster.verify(1, &outcomes).await;
    // Without takeover, a new leader would also need the lease and an election timeout, which are at least 2.3 s.
    times.sort();
    assert!(times[2] < Duration::from_millis(1_000), "{times:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_takeover_a_dead_leader_is_replaced_after_its_lease() {
    let options = NodeOptions {
        takeover: false,
        profile: Profile::Lan,
        ..NodeOptions::default()
    };
    let mut cluster = Cluster::form_with(1, options).await;
    // Until a command is applied, only the leader may know the members.
    cluster.propose(1, &add(new_id())).await;
    let leader = cluster.leader(1).await;
    let next_commit = time_to_next_commit(cluster.running.clone(), leader);
    let (time, ()) = tokio::join!(next_commit, cluster.node_mut(leader).kill());
    assert!(time > Duration::from_millis(400), "{time:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_acknowledged_write_survives_the_death_of_all_nodes_at_once() {
    let mut cluster = Cluster::form(1).await;
    for _ in 0..3 {
        let load = Load::start(&cluster.running, 1, 8, 200);
        load.wait_acked(200).await;
        join_all(cluster.nodes.iter_mut().map(Node::kill)).await;
        let outcomes = load.stop().await;
        for node in &mut cluster.nodes {
            node.start().await;
        }
        cluster.verify(1, &outcomes).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_was_down_catches_up() {
    let mut cluster = Cluster::form(1).await;
    let load = Load::start(&cluster.running, 1, 4, 500);
    for is_killed in [false, true] {
        let follower = cluster.follower(1).await;
        if is_killed {
            cluster.node_mut(follower).kill().await;
        } else {
            cluster.node_mut(follower).stop().await;
        }
        load.wait_acked(300).await;
        cluster.node_mut(follower).start().await;
    }
    let outcomes = load.stop().await;
    cluster.verify(1, &outcomes).await;
}
