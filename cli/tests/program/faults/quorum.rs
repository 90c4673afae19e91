//! Without a quorum nothing is acknowledged, and steps stop before their leases expire.

use holdfast::Status;
use holdfast_local::proxy::Link;

use super::{GO, second_work, start};
use crate::support::{ClusterOptions, TIMEOUT, TestCluster, unix_ms};

/// The default term of a lease. When it expires, a worker must have stopped the step.
const LEASE_TERM_MS: u64 = 5_000;

fn others(test: &TestCluster, node: u16) -> Vec<u16> {
    test.cluster.ids().filter(|id| *id != node).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_quorum_nothing_is_acknowledged_and_with_one_all_runs_continue() {
    let test = TestCluster::new().await;
    let _worker = test.worker("shop");
    test.wait_served("shop", 1).await;
    let waits = start(&test, "waits").await;
    test.wait_status("waits", Status::Waiting).await;
    let leader = test.cluster.wait_leader(TIMEOUT).await.unwrap();
    for id in others(&test, leader) {
        test.cluster.node(id).kill9().unwrap();
    }
    let start = "run start shop \"plain\" --id plain";
    let unknown = test.call(start);
    assert!(matches!(unknown.code, Some(6 | 7)), "{unknown:#?}");
    assert!(unknown.stderr.starts_with("holdfast: "), "{unknown:#?}");
    assert_eq!(unknown.stdout, "", "{unknown:#?}");
    for id in others(&test, leader) {
        test.cluster.node(id).restart().unwrap();
    }
    test.cluster.wait_ready(TIMEOUT).await.unwrap();
    // With the same id, the command can be repeated although its first outcome is unknown.
    test.call(start).exits_with(0, &["plain"]);
    assert_eq!(test.result("plain").await.unwrap(), "shop");
    waits.signal(GO, true).await.unwrap();
    assert_eq!(waits.result_within(TIMEOUT).await.unwrap(), "shop");
    let records = test.records();
    assert!(
        records.counts().values().all(|count| *count == 1),
        "{records:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_step_granted_by_a_leader_that_lost_its_quorum_stops_before_it_starts_elsewhere() {
    let test = TestCluster::new().await;
    let _worker = test.worker("shop");
    test.wait_served("shop", 1).await;
    let run = start(&test, "holds").await;
    test.wait_recorded("holds", "work").await;
    let leader = test.cluster.wait_leader(TIMEOUT).await.unwrap();
    let lost_at = unix_ms();
    for id in others(&test, leader) {
        test.cluster.node(id).pause().unwrap();
    }
    let stopped = test.wait_recorded("holds", "stopped").await;
    assert!(
        stopped.at_ms <= lost_at + LEASE_TERM_MS,
        "after its lease: {stopped:?}, quorum lost at {lost_at}"
    );
    // The other nodes elect a leader, and the old one returns later.
    test.cluster.node(leader).pause().unwrap();
    for id in others(&test, leader) {
        test.cluster.node(id).resume().unwrap();
    }
    let _other = test.worker_named("shop", "other");
    run.result_within(TIMEOUT).await.unwrap();
    test.cluster.node(leader).resume().unwrap();
    test.cluster.wait_ready(TIMEOUT).await.unwrap();
    let second = second_work(&test, "holds");
    assert!(second.at_ms >= stopped.at_ms, "{second:?} {stopped:?}");
    assert_eq!(run.status().await.unwrap(), Status::Completed);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_without_a_connection_to_any_node_stops_its_steps_before_their_leases_expire() {
    let test = TestCluster::start(ClusterOptions {
        behind_proxies: true,
        ..ClusterOptions::default()
    })
    .await;
    let _worker = test.worker("shop");
    test.wait_served("shop", 1).await;
    let run = start(&test, "holds").await;
    test.wait_recorded("holds", "work").await;
    let cut_at = unix_ms();
    test.proxies.iter().for_each(|proxy| proxy.set(Link::Cut));
    let stopped = test.wait_recorded("holds", "stopped").await;
    assert!(
        stopped.at_ms <= cut_at + LEASE_TERM_MS,
        "after its lease: {stopped:?}, connections cut at {cut_at}"
    );
    test.proxies.iter().for_each(|proxy| proxy.set(Link::Up));
    run.result_within(TIMEOUT).await.unwrap();
    let second = second_work(&test, "holds");
    assert!(second.at_ms >= stopped.at_ms, "{second:?} {stopped:?}");
}
