//! Old levels are replayed, and never served: tests with the data, the nodes and the workers of older releases.

use std::time::{Duration, Instant};

use futures::future::join_all;
use holdfast_codec::wire;
use holdfast_node::storage::release::LevelHold;
use holdfast_proto::v1::{self, to_worker::Message as To};
use holdfast_scheduler::{entry::ClientCommand, ids::Protocol, levels, reply::Reply};
use tonic::Code;

use crate::harness::{
    Cluster, PATIENCE, PROTOCOL, Worker, get, hello, http_get,
    old_release::{self, OldNode},
    start,
};

const RUN: &str = "order-1";

/// Proposes a command at whichever of these nodes leads the partition. `None` if it is not applied in time.
async fn propose(
    nodes: &[OldNode],
    partition: u32,
    command: ClientCommand,
    within: Duration,
) -> Option<Reply> {
    let applied = async {
        loop {
            let replicas = nodes.iter().flat_map(OldNode::replicas);
            for replica in replicas.filter(|replica| replica.group().0 == partition) {
                if let Ok((reply, _)) = replica.propose(command.clone().into()).await {
                    return reply;
                }
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(within, applied).await.ok()
}

/// Runs the old release on the three nodes of a new cluster, and starts [`RUN`] there.
async fn old_cluster(partitions: u32) -> (Cluster, Vec<OldNode>) {
    let cluster = Cluster::not_started();
    let old = join_all((0..3).map(|node| OldNode::start(cluster.settings(node)))).await;
    OldNode::form(&old, partitions).await;
    for partition in 1..=partitions {
        let attach = ClientCommand::Attach(
            wire::attach(&hello(partition), Protocol::STARTS_WITH_COMMIT).unwrap(),
        );
        propose(&old, partition, attach, PATIENCE).await.unwrap();
    }
    let start = wire::start(&start(RUN)).unwrap();
    let partition = start.run.partition(partitions).0;
    let started = propose(&old, partition, ClientCommand::Start(start), PATIENCE).await;
    assert!(
        matches!(started, Some(Reply::Started { .. })),
        "{started:?}"
    );
    // Each node has to know its cluster, so that it can start alone.
    let has_applied = |node: &OldNode| {
        node.replicas()
            .iter()
            .all(|replica| *replica.applied().borrow() > 1)
    };
    crate::harness::wait_until("all nodes have entries", || old.iter().all(has_applied)).await;
    (cluster, old)
}

/// The feature level of each partition, as a node reports it.
async fn levels_at(cluster: &Cluster, node: usize) -> Vec<u32> {
    let status = cluster
        .admin(node)
        .status(v1::ClusterStatusRequest::default())
        .await;
    status
        .unwrap()
        .into_inner()
        .groups
        .iter()
        .map(|group| group.level)
        .collect()
}

/// Waits until the answer of `/readyz` contains this text.
async fn wait_for_readiness(cluster: &Cluster, node: usize, text: &str) {
    let began = Instant::now();
    loop {
        let answer = http_get(cluster.nodes[node].node().admin(), "/readyz").await;
        if answer.contains(text) {
            return;
        }
        assert!(began.elapsed() < PATIENCE, "{answer}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_batch_raises_old_partitions_although_a_member_is_absent_and_the_level_is_held() {
    let (mut cluster, old) = old_cluster(2).await;
    drop(old);
    for node in [0, 1] {
        LevelHold::in_folder(&cluster.settings(node).data)
            .set(true)
            .unwrap();
        cluster.start_again(node).await;
    }
    for node in [0, 1] {
        wait_for_readiness(&cluster, node, "200 OK").await;
        assert_eq!(
            levels_at(&cluster, node).await,
            [levels::OLDEST_SERVED.0; 2]
        );
        cluster.runs(node).get(get(RUN)).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_old_data_serves_no_call_before_the_first_batch_is_applied() {
    let (mut cluster, old) = old_cluster(1).await;
    drop(old);
    cluster.start_again(0).await;
    let api = cluster.nodes[0].node().api();
    // Neither of these needs a leader.
    let stale = || v1::GetRequest {
        stale: true,
        ..get(RUN)
    };
    let mut runs = cluster.runs(0);
    let (over_grpc, over_http, worker) = tokio::join!(
        runs.get(stale()),
        http_get(api, "/api/v1/runs?stale=true"),
        Worker::attach(cluster.channel(0), hello(1)),
    );
    let refused = over_grpc.unwrap_err();
    assert_eq!(refused.code(), Code::Unavailable);
    let why = "serves no calls before its data has reached feature level 9";
    assert!(refused.message().contains(why), "{refused}");
    assert!(over_http.contains(why), "{over_http}");
    assert_eq!(worker.err(), Some(None), "it gets no stream");
    wait_for_readiness(&cluster, 0, "503").await;
    assert_eq!(
        levels_at(&cluster, 0).await,
        [old_release::LEVEL],
        "an operator gets the status"
    );

    cluster.start_again(1).await;
    wait_for_readiness(&cluster, 0, "200 OK").await;
    runs.get(stale()).await.unwrap();
    let mut worker = cluster.worker(1).await;
    assert_eq!(worker.drive().await.run, RUN);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_refuses_older_peers_until_they_are_upgraded_too() {
    let (mut cluster, mut old) = old_cluster(1).await;
    old.pop();
    cluster.start_again(2).await;
    wait_for_readiness(&cluster, 2, "stop all nodes, and start the new release").await;

    // One old node and the new one would be a majority, and there is time for several elections.
    old.pop();
    let noop = ClientCommand::Noop(bytes::Bytes::new());
    assert_eq!(propose(&old, 1, noop, Duration::from_secs(6)).await, None);
    assert_eq!(levels_at(&cluster, 2).await, [old_release::LEVEL]);

    old.pop();
    cluster.start_again(0).await;
    wait_for_readiness(&cluster, 2, "200 OK").await;
    cluster.runs(2).get(get(RUN)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn no_cluster_is_formed_with_a_node_of_an_older_release() {
    let mut cluster = Cluster::not_started();
    cluster.start_again(0).await;
    let _old = OldNode::start(cluster.settings(1)).await;
    let members = [0, 1].map(|node| v1::InitMember {
        peer: cluster.settings(node).listen.peer.to_string(),
        ..v1::InitMember::default()
    });
    let init = v1::InitRequest {
        name: "test".into(),
        members: members.into(),
        ..v1::InitRequest::default()
    };
    let refused = cluster.admin(0).init(init).await.unwrap_err();
    assert!(refused.message().contains("too old"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_with_an_older_protocol_gets_hf5003() {
    let cluster = Cluster::one_node().await;
    let attach = async |protocol_min, protocol_max| {
        let hello = v1::Hello {
            protocol_min,
            protocol_max,
            ..hello(1)
        };
        Worker::attach(cluster.channel(0), hello).await
    };
    for (oldest, newest, remedy) in [
        (0, 0, "the SDK of this release"),
        (1, PROTOCOL - 1, "the SDK of this release"),
        (PROTOCOL + 1, PROTOCOL + 2, "upgrade the nodes"),
    ] {
        let Err(Some(To::Refused(refused))) = attach(oldest, newest).await else {
            panic!("a worker with the protocols {oldest} to {newest} is not refused");
        };
        assert_eq!(refused.code, "HF5003");
        assert!(refused.message.contains(remedy), "{refused:?}");
    }
    let of_previous_release = attach(1, PROTOCOL).await.unwrap();
    assert_eq!(of_previous_release.welcome.protocol, PROTOCOL);
}
