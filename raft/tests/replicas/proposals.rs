//! Tests of how proposals are answered while leaders change.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::{Duration, Instant},
};

use holdfast_raft::{GroupId, NodeId, Profile, ProposeError, dice::Dice};

use crate::{
    LONG_LEASE,
    support::{
        Command, add,
        cluster::{Cluster, NodeOptions, hold_syncs},
        load::Load,
        new_id, wait_until, with_timeout,
    },
};

const GROUP: GroupId = GroupId(1);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transfer_to_a_node_that_dies_takes_no_longer_than_one_failover() {
    let mut cluster = Cluster::form(1).await;
    let load = Load::start(&cluster.running, 1, 2, 100);
    load.wait_acked(20).await;
    let leader = cluster.leader(1).await;
    let target = cluster.follower(1).await;
    let groups = Arc::clone(cluster.node(leader).groups());
    let transfer = groups.transfer(GROUP, Some(NodeId(target)));
    let (_, ()) = tokio::join!(transfer, cluster.node_mut(target).kill());
    drop(groups);
    let began = Instant::now();
    load.wait_acked(20).await;
    let took = began.elapsed();
    // A lease and an election timeout, which repeats if the votes are split.
    assert!(took < Duration::from_secs(8), "{took:?}");
    cluster.node_mut(target).start().await;
    let outcomes = load.stop().await;
    cluster.verify(1, &outcomes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_that_are_proposed_together_share_an_entry() {
    let cluster = Cluster::form(1).await;
    cluster.propose(1, &add(new_id())).await; // a leader that was just elected may still refuse
    let leader = cluster.node(cluster.leader(1).await).replica(1);
    let (answers, mut answered) = tokio::sync::mpsc::unbounded_channel();
    leader.propose_together(|| {
        for _ in 0..2 {
            let answers = answers.clone();
            leader.propose_with(add(new_id()), move |answer| drop(answers.send(answer)));
            std::thread::sleep(Duration::from_millis(20)); // enough time to cut an entry
        }
    });
    let (_, first) = answered.recv().await.unwrap().unwrap();
    let (_, second) = answered.recv().await.unwrap().unwrap();
    assert_eq!((second.index, second.slot), (first.index, first.slot + 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_proposal_is_answered_exactly_once_while_leaders_change() {
    let mut cluster = Cluster::form(1).await;
    let mut answers: Vec<Arc<AtomicU32>> = Vec::new();
    let new_node = cluster.start_node(4, NodeOptions::default()).await;
    let new_address = new_node.address();
    let mut dice = Dice::new(7);
    for round in 0..400 {
        let mut replicas = cluster.running.replicas(1);
        let leader = cluster.running.leader(1).map(|(_, leader)| leader);
        // Most commands go to the leader, and some to any node.
        let replica = match (dice.below(8), leader) {
            (1.., Some(leader)) => leader,
            (_, _) => {
                let index = dice.index(replicas.len());
                replicas.swap_remove(index).1
            }
        };
        for _ in 0..=dice.below(40) {
            let command = match dice.below(10) {
                0 => Command::Wait,
                _ => Command::Add {
                    id: new_id(),
                    padding: dice.index(3_000),
                },
            };
            let answered = Arc::new(AtomicU32::new(0));
            answers.push(Arc::clone(&answered));
            replica.propose_with(command, move |_| {
                answered.fetch_add(1, Ordering::Relaxed);
            });
        }
        drop((replica, replicas));
        let leader = cluster.leader(1).await;
        let groups = Arc::clone(cluster.node(leader).groups());
        match round {
            // These calls may fail because leadership has just moved. This test is only about the answers.
            50 | 120 | 310 => drop(groups.transfer(GROUP, None).await),
            180 => drop(groups.add(GROUP, &new_address, None, None).await),
            240 => {
                drop(groups);
                cluster.node_mut(leader).stop().await;
                cluster.node_mut(leader).start().await;
            }
            _ => tokio::task::yield_now().await,
        }
    }
    let counts = || answers.iter().map(|count| count.load(Ordering::Relaxed));
    wait_until("every command is answered", || counts().all(|n| n > 0)).await;
    assert!(counts().all(|n| n == 1), "a command was answered twice");
    cluster.wait_agreed(1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_in_flight_when_a_leader_dies_have_an_unknown_outcome() {
    let options = NodeOptions {
        profile: LONG_LEASE,
        ..NodeOptions::default()
    };
    let mut cluster = Cluster::form_with(1, options).await;
    cluster.propose(1, &add(new_id())).await;
    let leader = cluster.leader(1).await;
    // From now on the followers acknowledge nothing. On a busy machine, killing them
    // would take longer than the lease, after which the leader appends nothing.
    let followers = cluster.nodes.iter().filter(|node| node.id != leader);
    let held: Vec<_> = followers.map(|node| hold_syncs(node.folder())).collect();
    let (answer, mut answers) = tokio::sync::mpsc::unbounded_channel();
    let replica = cluster.node(leader).replica(1);
    for _ in 0..30 {
        let answer = answer.clone();
        let command = Command::Add {
            id: new_id(),
            padding: 100_000,
        };
        replica.propose_with(command, move |result| answer.send(result).unwrap());
    }
    drop(answer);
    wait_until("some entries are in flight", || {
        replica.status().last_log > replica.status().committed
    })
    .await;
    drop(replica);
    cluster.node_mut(leader).kill().await;
    let mut results = Vec::new();
    while let Some(result) = with_timeout(answers.recv()).await {
        results.push(result);
    }
    drop(held);
    assert_eq!(results.len(), 30, "some commands were not answered");
    assert!(results.iter().all(Result::is_err), "{results:?}");
    // The node dies before it can refuse some of the others, so their outcome may be unknown as well.
    assert!(results.contains(&Err(ProposeError::Unknown)), "{results:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn between_sites_a_command_does_not_wait_for_the_commit_of_those_before_it() {
    let options = NodeOptions {
        profile: Profile::Wan,
        ..NodeOptions::default()
    };
    let cluster = Cluster::form_with(1, options).await;
    cluster.propose(1, &add(new_id())).await;
    let (id, leader) = cluster.running.leader(1).unwrap();
    let followers = cluster.nodes.iter().filter(|node| node.id != id);
    let held: Vec<_> = followers.map(|node| hold_syncs(node.folder())).collect();
    for _ in 0..6 {
        let before = leader.status().last_log;
        leader.propose_with(add(new_id()), drop);
        wait_until("the command has an entry", || {
            leader.status().last_log > before
        })
        .await;
    }
    drop(held);
    cluster.propose(1, &add(new_id())).await;
}
