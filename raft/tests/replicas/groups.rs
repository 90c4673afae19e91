//! Tests of forming clusters.

use std::{collections::BTreeSet, time::Duration};

use holdfast_raft::{FormError, Formed, Freshness, NodeId, OpenError, RowSnapshot};
use uuid::Uuid;

use crate::support::{
    add,
    cluster::{Cluster, Node, NodeOptions},
    count, new_id, times_counted, wait_until,
};

/// Calls init on one node, with all nodes as members.
async fn init(
    cluster: &Cluster,
    node: u64,
    name: &str,
    partitions: u32,
) -> Result<Formed, FormError> {
    let members = cluster.nodes.iter().map(Node::init_member).collect();
    let groups = cluster.node(node).groups();
    groups.init(name, partitions, members).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_form_a_cluster_of_three_partitions_and_agree_in_each() {
    let cluster = Cluster::form(3).await;
    for group in 1..=3 {
        for _ in 0..50 {
            cluster.propose(group, &add(new_id())).await;
        }
        cluster.wait_agreed(group).await;
        for node in &cluster.nodes {
            let read = node.replica(group).read(Freshness::Stale, count).await;
            assert_eq!(read.unwrap().0, 50, "group {group}");
        }
    }
    let repeated = init(&cluster, 2, "test", 3).await;
    assert!(repeated.unwrap().already);
    for (name, partitions) in [("other", 3), ("test", 7)] {
        let result = init(&cluster, 2, name, partitions).await;
        assert!(matches!(result, Err(FormError::Taken { .. })), "{result:?}");
    }
    let refused = cluster.node(3).groups().abandon().await.unwrap_err();
    assert!(refused.to_string().contains("has a log"), "{refused}");
}

/// The inits that have created a log on some node.
fn geneses_with_log(cluster: &Cluster) -> BTreeSet<Uuid> {
    let has_log = |node: &&Node| {
        let replicas = node.groups().replicas();
        let replicas = replicas.borrow();
        replicas.iter().any(|r| r.status().last_log.is_some())
    };
    let nodes = cluster.nodes.iter().filter(has_log);
    let reservations = nodes.map(|node| node.groups().reservation().unwrap());
    reservations
        .map(|reservation| reservation.genesis)
        .collect()
}

/// Checks that `abandon` succeeds on exactly those nodes that have a reservation and no log.
async fn assert_only_unused_reservations_can_be_abandoned(cluster: &Cluster) {
    for node in &cluster.nodes {
        let reservation = node.groups().reservation();
        let genesis = reservation.map(|reservation| reservation.genesis);
        let is_used = genesis.is_some_and(|genesis| geneses_with_log(cluster).contains(&genesis));
        if is_used {
            wait_until("the log reaches the node", || {
                node.replica(1).status().last_log.is_some()
            })
            .await;
        }
        let abandoned = node.groups().abandon().await;
        let is_unused = genesis.is_some() && !is_used;
        assert_eq!(abandoned.is_ok(), is_unused, "{abandoned:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_two_concurrent_inits_at_most_one_forms_a_cluster_and_the_other_names_it() {
    for round in 0..4 {
        let cluster = Cluster::start_nodes(4, NodeOptions::default()).await;
        // In even rounds both inits begin with node 2, in odd ones each begins with its own node.
        let (first, second) = match round % 2 {
            0 => ([2, 1, 3], [2, 4, 3]),
            _ => ([1, 2, 3], [4, 3, 2]),
        };
        let members = |ids: [u64; 3]| ids.map(|id| cluster.node(id).init_member()).to_vec();
        let (first, second) = tokio::join!(
            cluster.node(1).groups().init("one", 1, members(first)),
            cluster.node(4).groups().init("two", 1, members(second)),
        );
        let results = [first, second];
        let formed = results.iter().filter(|result| result.is_ok()).count();
        assert!(formed <= 1, "round {round}: {results:?}");
        for error in results.into_iter().filter_map(Result::err) {
            assert!(matches!(error, FormError::Taken { .. }), "{error}");
            let text = error.to_string();
            let names_cluster = text.contains("\"one\"") || text.contains("\"two\"");
            assert!(names_cluster, "{text}");
        }
        wait_until("the cluster that was formed has a log", || {
            geneses_with_log(&cluster).len() >= formed
        })
        .await;
        assert_eq!(geneses_with_log(&cluster).len(), formed, "round {round}");

        assert_only_unused_reservations_can_be_abandoned(&cluster).await;
        if formed == 0 {
            let formed = init(&cluster, 1, "three", 1).await.unwrap();
            assert!(!formed.already);
            cluster.propose(1, &add(new_id())).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_init_that_reaches_two_nodes_at_once_succeeds_at_both() {
    let cluster = Cluster::start_nodes(3, NodeOptions::default()).await;
    let (first, second) = tokio::join!(init(&cluster, 2, "test", 1), init(&cluster, 3, "test", 1));
    assert_eq!(first.unwrap().reservation, second.unwrap().reservation);
    cluster.propose(1, &add(new_id())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_abandoned_init_does_not_affect_the_next_one() {
    let mut cluster = Cluster::start_nodes(2, NodeOptions::default()).await;
    let options = NodeOptions {
        cluster_name: Some("right".to_owned()),
        ..NodeOptions::default()
    };
    cluster.start_node(3, options).await;
    let refused = init(&cluster, 1, "wrong", 1).await.unwrap_err();
    assert!(refused.to_string().contains("\"right\" only"), "{refused}");
    // The node that receives the init checks its own setting too, since it would refuse to start with the new cluster.
    let refused = init(&cluster, 3, "wrong", 1).await.unwrap_err();
    assert!(matches!(refused, FormError::Refused(_)), "{refused}");
    for id in [1, 2] {
        let groups = cluster.node(id).groups();
        assert_eq!(groups.reservation().unwrap().cluster_id, "wrong");
        groups.abandon().await.unwrap();
        assert!(groups.reservation().is_none());
    }
    let refused = cluster.node(1).groups().abandon().await.unwrap_err();
    assert!(refused.to_string().contains("no reservation"), "{refused}");

    let formed = init(&cluster, 1, "right", 1).await.unwrap();
    assert!(!formed.already);
    cluster.propose(1, &add(new_id())).await;
    cluster.wait_agreed(1).await;
    for node in &cluster.nodes {
        let replica = node.replica(1);
        wait_until("the node is connected to both others", || {
            replica.clock_offsets_ms().len() == 2
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wiped_node_cannot_start_under_its_old_id_and_two_of_three_form_no_new_cluster() {
    let mut cluster = Cluster::form(1).await;
    cluster.propose(1, &add(7)).await;
    let seeds: Vec<String> = cluster.nodes.iter().map(Node::address).collect();
    for node in &mut cluster.nodes {
        node.options.seeds.clone_from(&seeds);
    }
    cluster.wait_agreed(1).await;

    cluster.node_mut(1).stop().await;
    cluster.node_mut(1).wipe_disk();
    let refused = cluster.node_mut(1).try_start().await.unwrap_err();
    let is_wiped = matches!(refused, OpenError::Wiped { node, .. } if node == NodeId(1));
    assert!(is_wiped, "{refused}");
    assert!(refused.to_string().contains("new node id"), "{refused}");

    // While no node that knows them is up, wiped nodes can start, but belong to no cluster.
    cluster.node_mut(2).stop().await;
    cluster.node_mut(2).wipe_disk();
    cluster.node_mut(3).stop().await;
    cluster.node_mut(1).start().await;
    cluster.node_mut(2).start().await;
    let error = init(&cluster, 1, "test", 1).await.unwrap_err();
    assert!(matches!(error, FormError::Unreachable { .. }), "{error}");
    cluster.node_mut(3).start().await;
    let error = init(&cluster, 1, "test", 1).await.unwrap_err();
    assert!(matches!(error, FormError::Refused(_)), "{error}");
    let is_explained = error.to_string().contains("with another data folder");
    assert!(is_explained, "{error}");
    for id in [1, 2] {
        assert!(cluster.node(id).groups().reservation().is_none());
        assert!(cluster.node(id).groups().replicas().borrow().is_empty());
    }
    // The third node cannot lead with their help, but still has its rows.
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(cluster.running.leader(1).is_none());
    let replica = cluster.node(3).replica(1);
    let count = |rows: &RowSnapshot<'_>| times_counted(rows, 7);
    let (count, _) = replica.read(Freshness::Stale, count).await.unwrap();
    assert_eq!(count, 1);
}
