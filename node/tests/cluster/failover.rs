//! Tests of what callers and workers notice when a leader dies, stops, or loses its quorum.

use std::time::{Duration, Instant};

use holdfast_proto::v1::{self, from_worker::Message as From, to_worker::Message as To};
use tonic::{Code, transport::Channel};

use crate::{
    codes,
    harness::{
        Cluster, PATIENCE, Worker, advance, approve, charge, complete, done, hello, start,
        wait_for_approval,
    },
    short_leases, status_of,
};

/// The greeting of a worker that attaches again with its session, and still drives this run.
fn hello_again(hello: v1::Hello, worker: &Worker, drive: &v1::Drive) -> v1::Hello {
    let held = v1::HeldRun {
        run: drive.run.clone(),
        fence: drive.fence,
        delivery: 0,
    };
    v1::Hello {
        session: worker.welcome.session,
        runs: vec![held],
        ..hello
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_without_a_quorum_refuses_workers_and_callers_and_expires_no_session() {
    let mut cluster = Cluster::formed_with(1, short_leases).await;
    let leader = cluster.leader(1).await;
    let hello = hello(1);
    let mut worker = cluster.worker_with(hello.clone()).await;
    for other in (0..3).filter(|nth| *nth != leader) {
        cluster.nodes[other].stop().await;
    }
    let no_leader = v1::Moved {
        partition: 1,
        address: String::new(),
    };
    assert_eq!(worker.next().await, Some(To::Moved(no_leader.clone())));
    assert!(worker.next().await.is_none(), "the stream is still open");
    let again = v1::Hello {
        session: worker.welcome.session,
        ..hello
    };
    let refused = Worker::attach(cluster.channel(leader), again.clone()).await;
    assert_eq!(refused.err(), Some(Some(To::Moved(no_leader))));
    let refused = cluster.runs(leader).start(start("order-1")).await;
    let refused = refused.unwrap_err();
    assert_eq!(codes(&refused), (Code::Unavailable, "HF1001".to_owned()));
    let topology = cluster.admin(leader).topology(v1::TopologyRequest {}).await;
    let topology = topology.unwrap().into_inner();
    let known = &topology.leaders[0];
    assert_eq!((known.node, known.api.as_str()), (0, ""));

    // No worker can send beats for a whole lease term.
    tokio::time::sleep(Duration::from_millis(2_500)).await;
    let other = (0..3).find(|nth| *nth != leader).unwrap();
    cluster.start_again(other).await;
    let mut worker = cluster.worker_with(again.clone()).await;
    assert_eq!(worker.welcome.session, again.session);
    cluster.start("order-1").await;
    let drive = worker.drive().await;
    worker.finish(&drive).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn after_the_leader_is_killed_a_run_goes_on_where_it_was() {
    let mut cluster = Cluster::formed(1).await;
    let hello = hello(1);
    let mut worker = cluster.worker_with(hello.clone()).await;
    cluster.start("order-1").await;
    let drive = worker.drive().await;
    let charges = advance(&drive, 1, vec![], vec![charge(0)]);
    let charging = worker.advance(charges).await;
    let leader = cluster.leader(1).await;
    cluster.nodes[leader].kill();
    // The worker attaches again with its session, so it keeps its lease, and the result of its step counts.
    let again = hello_again(hello, &worker, &drive);
    let mut worker = cluster.worker_with(again).await;
    let charged = done(&charging.grants[0]);
    let last = advance(&drive, 2, vec![charged], vec![complete(1)]);
    worker.send(From::Advance(last)).await;
    let advanced = loop {
        match worker.next().await {
            Some(To::Advanced(advanced)) => break advanced,
            // The new leader sends the grant again, because it does not know whether it arrived.
            Some(To::News(news)) => assert_eq!(news.grants, charging.grants),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(advanced.outcome(), v1::AdvanceOutcome::Finished);
    let run = cluster.result("order-1").await;
    assert_eq!(status_of(&run), v1::RunStatus::Completed);
}

#[cfg(feature = "chaos")]
#[tokio::test(flavor = "multi_thread")]
async fn a_run_that_starts_just_after_an_election_has_its_whole_timeout() {
    let mut cluster = Cluster::formed(1).await;
    drop(cluster.worker(1).await); // It has registered the workflow.
    let later = cluster.restart_all(|overrides| {
        // The group clock of the new leader is two hours behind until its claim and its jump are applied.
        let slow = "lead::before-claim=sleep(1000);lead::before-jump=sleep(300)";
        holdfast_raft::failpoints::arm(slow).unwrap();
        overrides.set("testing.clock_ahead", "2h")
    });
    later.await;
    let request = v1::StartRequest {
        timeout_ms: 3_600_000,
        ..start("order-1")
    };
    let mut runs = cluster.runs(cluster.leader(1).await);
    runs.start(request).await.unwrap();
    holdfast_raft::failpoints::arm("").unwrap();

    let mut worker = cluster.worker(1).await;
    let drive = worker.drive().await;
    worker.finish(&drive).await;
}

#[cfg(feature = "chaos")]
#[tokio::test(flavor = "multi_thread")]
async fn a_waiting_run_gets_a_worker_although_its_leader_could_not_read_the_rows_at_first() {
    let mut cluster = Cluster::formed(1).await;
    drop(cluster.worker(1).await); // It has registered the workflow.
    cluster.start("order-1").await;
    let ready = v1::RunStatus::Ready;
    cluster.wait_for_status("order-1", ready).await;
    holdfast_raft::failpoints::arm("lead::before-reload=error").unwrap();
    cluster.restart_all(|overrides| overrides).await;
    let admin = cluster.nodes[0].node().admin();
    crate::members::wait_until_not_ready(admin, "its data cannot be read").await;
    holdfast_raft::failpoints::arm("").unwrap();
    let mut worker = cluster.worker(1).await;
    assert_eq!(worker.drive().await.run, "order-1");
}

#[cfg(feature = "chaos")]
#[tokio::test(flavor = "multi_thread")]
async fn a_driver_gets_the_signals_that_its_leader_has_missed_because_it_was_too_slow() {
    let cluster = Cluster::formed(1).await;
    let hello = hello(1);
    let mut worker = cluster.worker_with(hello.clone()).await;
    cluster.start("order-1").await;
    let drive = worker.drive().await;
    let intents = vec![charge(0), wait_for_approval(1)];
    let charging = worker.advance(advance(&drive, 1, vec![], intents)).await;
    holdfast_raft::failpoints::arm("apply::before-effects=error").unwrap();
    let mut runs = cluster.runs(cluster.any());
    runs.signal(approve("order-1")).await.unwrap();
    let last = worker.next().await;
    holdfast_raft::failpoints::arm("").unwrap();
    assert!(matches!(last, Some(To::Moved(_))), "{last:?}");

    let again = hello_again(hello, &worker, &drive);
    let mut worker = cluster.worker_with(again).await;
    let Some(To::News(news)) = worker.next().await else {
        panic!("the worker still drives the run");
    };
    let [signal] = news.deliveries.as_slice() else {
        panic!("expected one delivery: {news:?}");
    };
    assert_eq!((signal.delivery, signal.outcomes[0].entry), (1, 1));
    assert_eq!(news.grants, charging.grants);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_stays_in_the_trace_of_its_caller_when_the_leader_is_killed() {
    const CALLER: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    let mut cluster = Cluster::formed(1).await;
    let mut worker = cluster.worker(1).await;
    let leader = cluster.leader(1).await;
    let mut request = tonic::Request::new(start("order-1"));
    let metadata = request.metadata_mut();
    metadata.insert("traceparent", CALLER.parse().unwrap());
    let mut follower = cluster.runs((leader + 1) % 3);
    follower.start(request).await.unwrap();
    let drive = worker.drive().await;
    assert_eq!(drive.traceparent, CALLER);
    let waits = advance(&drive, 1, vec![], vec![wait_for_approval(0)]);
    worker.advance(waits).await;

    cluster.nodes[leader].kill();
    let mut other = cluster.worker(1).await;
    let mut runs = cluster.runs(cluster.any());
    runs.signal(approve("order-1")).await.unwrap();
    assert_eq!(other.drive().await.traceparent, CALLER);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_stops_hands_leadership_over_and_takes_less_than_five_seconds() {
    let mut cluster = Cluster::formed(1).await;
    let mut worker = cluster.worker(1).await;
    let leader = cluster.leader(1).await;
    let duration = cluster.nodes[leader].stop().await;
    assert!(duration < Duration::from_secs(5), "it took {duration:?}");
    assert_ne!(cluster.leader(1).await, leader);
    let last = worker.next().await;
    assert!(matches!(last, Some(To::Moved(_))), "{last:?}");
    cluster.start("order-1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_caller_that_waits_at_a_leader_that_stops_gets_the_result_of_the_run_from_it() {
    let mut cluster = Cluster::formed(1).await;
    let hello = hello(1);
    let mut worker = cluster.worker_with(hello.clone()).await;
    let leader = cluster.leader(1).await;
    let request = v1::StartRequest {
        wait_ms: 15_000,
        ..start("order-1")
    };
    let mut runs = cluster.runs(leader);
    let waiting = tokio::spawn(async move { runs.start(request).await });
    let drive = worker.drive().await;

    let others = (0..3).filter(|nth| *nth != leader);
    let others: Vec<_> = others.map(|nth| cluster.channel(nth)).collect();
    let finish_elsewhere = async {
        while worker.next().await.is_some() {} // The leader ends the stream.
        let again = hello_again(hello, &worker, &drive);
        let mut worker = attach_to_any(&others, again).await;
        let last = advance(&drive, 1, vec![], vec![complete(0)]);
        worker.advance(last).await
    };
    let (_, last) = tokio::join!(cluster.nodes[leader].stop(), finish_elsewhere);
    assert_eq!(last.outcome(), v1::AdvanceOutcome::Finished);
    let reply = waiting.await.unwrap().unwrap().into_inner();
    assert_eq!(status_of(&reply.run.unwrap()), v1::RunStatus::Completed);
}

/// Tries the nodes in turn until one of them accepts the worker.
async fn attach_to_any(nodes: &[Channel], hello: v1::Hello) -> Worker {
    let began = Instant::now();
    let mut nodes = nodes.iter().cycle();
    loop {
        let node = nodes.next().unwrap().clone();
        match Worker::attach(node, hello.clone()).await {
            Ok(worker) => return worker,
            Err(last) => assert!(began.elapsed() < PATIENCE, "{last:?}"),
        }
    }
}
