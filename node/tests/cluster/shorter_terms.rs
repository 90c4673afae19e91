//! Workers keep the leases that they were promised when the nodes restart with a shorter term.

use std::time::{Duration, Instant};

use holdfast_proto::v1::{self, to_worker::Message as To, workers_client::WorkersClient};

use crate::{
    harness::{Cluster, PATIENCE, Worker, hello},
    remote_steps::register,
    short_leases,
};

/// Longer than a restart, an election and the short term together.
const TERM: Duration = Duration::from_secs(9);

async fn assert_silent_worker_keeps_its_term(attach: impl AsyncFnOnce(&Cluster)) {
    let term = format!("{}s", TERM.as_secs());
    let mut cluster = Cluster::formed_with(1, |overrides| overrides.set("lease.term", &term)).await;
    let attached = Instant::now();
    attach(&cluster).await;
    cluster.restart_all(short_leases).await;
    let restarted = Instant::now();
    let mut workers = WorkersClient::new(cluster.channel(0));
    loop {
        let listed = workers.list(v1::ListWorkersRequest::default()).await;
        if listed.is_ok_and(|listed| listed.get_ref().workers.is_empty()) {
            break;
        }
        assert!(restarted.elapsed() < TERM + PATIENCE, "the session stays");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let lasted = attached.elapsed();
    assert!(lasted >= TERM, "the session ended after {lasted:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_without_a_stream_keeps_the_term_of_its_registration() {
    assert_silent_worker_keeps_its_term(async |cluster| drop(register(cluster, 0).await)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_that_is_cut_off_keeps_its_term_if_all_nodes_restart_at_once() {
    assert_silent_worker_keeps_its_term(async |cluster| drop(cluster.worker(1).await)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_cannot_choose_its_own_term() {
    let cluster = Cluster::one_node().await;
    let hello = v1::Hello {
        process: "a:lease-3600000".into(),
        ..hello(1)
    };
    let leader = cluster.channel(cluster.leader(1).await);
    let answer = Worker::attach(leader, hello).await.err().flatten();
    assert!(matches!(answer, Some(To::Refused(_))), "{answer:?}");
}
