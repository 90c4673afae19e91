//! Tests of nodes that answer or apply late, as they do if their processor is overloaded.

use std::time::Duration;

use holdfast_raft::{Freshness, GroupId, MemberError, NewMember, NodeId, Profile};

use crate::support::{
    Command, TIMEOUT, add,
    cluster::{Cluster, NodeOptions},
    count, new_id,
};

/// Nodes whose answers take this long, with a heartbeat every 20 ms and a shortest election timeout of 150 ms.
fn answering_after(round_trip: Duration) -> NodeOptions {
    NodeOptions {
        profile: Profile::Custom {
            heartbeat_ms: 20,
            election_min_ms: 150,
            election_max_ms: 2_000,
        },
        has_proxy: true,
        delay: round_trip / 2,
        ..NodeOptions::default()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_keeps_its_quorum_if_answers_take_longer_than_a_heartbeat_interval() {
    let cluster = Cluster::form_with(1, answering_after(Duration::from_millis(50))).await;
    cluster.propose(1, &add(new_id())).await;
    cluster.wait_agreed(1).await;
    let (_, leader) = cluster.running.leader(1).unwrap();
    // There are no more entries, so only answers to heartbeats can confirm these reads.
    for _ in 0..5 {
        leader.read(Freshness::Linear, count).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_is_elected_if_votes_take_longer_than_the_shortest_election_timeout() {
    let cluster = Cluster::form_with(1, answering_after(Duration::from_millis(160))).await;
    cluster.propose(1, &add(new_id())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_node_votes_only_after_it_has_applied_the_log() {
    let mut cluster = Cluster::form(1).await;
    cluster.propose(1, &Command::Wait).await;
    let replaced = NodeId(cluster.follower(1).await);
    let joining = cluster.start_node(4, NodeOptions::default()).await;
    joining.gate.close();
    let new = NewMember {
        peer_address: joining.address(),
        api_address: None,
        replaces: Some(replaced),
    };
    let leader = cluster.node(cluster.leader(1).await);
    let replace = |within| leader.groups().add_within(GroupId(1), new.clone(), within);
    let refused = replace(Duration::from_secs(2)).await;
    assert!(
        matches!(refused, Err(MemberError::Slow { .. })),
        "{refused:?}"
    );
    assert!(leader.status(1).voters[0].contains(&replaced));
    cluster.node(4).gate.open();
    replace(TIMEOUT).await.unwrap();
    assert!(leader.status(1).voters[0].contains(&NodeId(4)));
}
