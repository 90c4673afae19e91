//! Tests of leaders that have more to do than their processor allows.

use std::time::{Duration, Instant};

use holdfast_proto::v1::to_worker::Message as To;
use tokio::time::timeout;

use crate::{
    harness::{Cluster, PATIENCE},
    short_leases,
};

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_was_stalled_for_a_lease_term_expires_only_workers_that_stay_silent() {
    let cluster = Cluster::formed_with(1, short_leases).await;
    let leader = cluster.leader(1).await;
    let (mut silent, mut alive) = (cluster.worker(1).await, cluster.worker(1).await);
    let beat = alive.beat().await;
    assert!(alive.is_echoed(beat, PATIENCE).await);
    cluster.nodes[leader].stall(Duration::from_secs(3));
    for _ in 0..2 {
        let beat = alive.beat().await;
        assert!(
            alive.is_echoed(beat, PATIENCE).await,
            "its session has ended"
        );
    }
    assert!(matches!(silent.next().await, Some(To::SessionEnded(_))));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_gets_messages_all_the_time_notices_that_it_has_lost_its_quorum() {
    let mut cluster = Cluster::formed(1).await;
    let leader = cluster.leader(1).await;
    let mut worker = cluster.worker(1).await;
    for other in (0..3).filter(|nth| *nth != leader) {
        cluster.nodes[other].stop().await;
    }
    let began = Instant::now();
    let message = loop {
        assert!(began.elapsed() < PATIENCE, "the leader keeps its worker");
        worker.beat().await;
        if let Ok(message) = timeout(Duration::from_millis(10), worker.next()).await {
            break message;
        }
    };
    assert!(matches!(message, Some(To::Moved(_))), "{message:?}");
}

#[cfg(feature = "chaos")]
#[tokio::test(flavor = "multi_thread")]
async fn a_heartbeat_does_not_wait_until_a_backlog_has_been_sent() {
    const RUNS: u64 = 300;
    let cluster = Cluster::formed_with(1, crate::long_leases).await;
    drop(cluster.worker(1).await); // It has registered the workflow.
    let ids: Vec<String> = (0..RUNS).map(|nth| format!("order-{nth}")).collect();
    futures::future::join_all(ids.iter().map(|id| cluster.start(id))).await;
    holdfast_raft::failpoints::arm("grant::before-send=sleep(20)").unwrap();
    let mut worker = cluster.worker(1).await;
    worker.drive().await;
    let beat = worker.beat().await;
    assert!(worker.is_echoed(beat, PATIENCE).await);
    holdfast_raft::failpoints::arm("").unwrap();
    worker.drive().await; // The echo has overtaken it.
}

#[cfg(feature = "chaos")]
#[tokio::test(flavor = "multi_thread")]
async fn starts_that_find_no_room_are_refused_without_an_effect_and_a_cancel_passes_them() {
    use crate::harness::{get, http_get, start};
    use holdfast_proto::v1;

    const STARTS: usize = 200;
    let cluster = Cluster::one_node().await;
    drop(cluster.worker(1).await); // It has registered the workflow.
    cluster.start("earlier").await;
    holdfast_raft::failpoints::arm("log::before-write=sleep(5000)@1").unwrap();
    let ids: Vec<String> = (0..STARTS).map(|nth| format!("order-{nth}")).collect();
    let starts = ids
        .iter()
        .map(async |id| cluster.runs(0).start(start(id)).await);
    let cancel = v1::ChangeRequest {
        run_id: "earlier".into(),
        request_id: "cancel".into(),
        ..Default::default()
    };
    let cancel = async { cluster.runs(0).cancel(cancel).await };
    let (answers, cancelled) = tokio::join!(futures::future::join_all(starts), cancel);
    cancelled.unwrap();
    for (id, answer) in ids.iter().zip(&answers) {
        let exists = cluster.runs(0).get(get(id)).await.is_ok();
        assert_eq!(exists, answer.is_ok(), "{id}: {answer:?}");
    }
    let refusals: Vec<_> = answers.into_iter().filter_map(Result::err).collect();
    assert!((1..STARTS).contains(&refusals.len()), "{}", refusals.len());
    for refusal in &refusals {
        assert_eq!(
            refusal.code(),
            tonic::Code::ResourceExhausted,
            "{refusal:?}"
        );
    }
    let counted = format!(
        "holdfast_gate_refused_total{{group=\"1\"}} {}\n",
        refusals.len()
    );
    let began = Instant::now();
    while !http_get(cluster.nodes[0].node().admin(), "/metrics")
        .await
        .contains(&counted)
    {
        assert!(began.elapsed() < PATIENCE, "the metrics lack {counted}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn hundreds_of_workers_can_connect_while_a_node_is_busy() {
    let cluster = Cluster::formed(1).await;
    let node = &cluster.nodes[cluster.follower().await];
    node.stall(Duration::from_secs(1));
    // The system ignores an attempt that finds the queue of the port full, and repeats it only after a second.
    let (address, patience) = (node.node().api(), Duration::from_millis(900));
    for _ in 0..500 {
        std::net::TcpStream::connect_timeout(&address, patience).unwrap();
    }
}
