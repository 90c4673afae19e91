//! Tests of workers in other languages, which make single calls instead of opening a stream.

use std::time::{Duration, Instant};

use holdfast_proto::v1::{
    self, intent::Kind, steps_client::StepsClient, workers_client::WorkersClient,
};
use tonic::{Code, Response, Status, transport::Channel};

use crate::{
    change, codes,
    harness::{
        Cluster, PATIENCE, Worker, advance, attempt_outcome, charge, complete, hello, paid, start,
    },
    short_leases, status_of,
};

/// Starts a run that waits for the step `charge` of the queue `bank`, and has no driver meanwhile.
async fn wait_for_bank(cluster: &Cluster, driver: &mut Worker, run: &str) {
    wait_for_certain_bank(cluster, driver, run, v1::Certainty::default()).await;
}

async fn wait_for_certain_bank(
    cluster: &Cluster,
    driver: &mut Worker,
    run: &str,
    certainty: v1::Certainty,
) {
    driver.beat().await; // some tests have short leases
    cluster.start(run).await;
    let drive = driver.drive().await;
    let mut remote = charge(0);
    if let Some(Kind::Step(step)) = &mut remote.kind {
        step.queue = "bank".into();
        step.certainty = certainty.into();
    }
    let suspended = driver.advance(advance(&drive, 1, vec![], vec![remote]));
    assert_eq!(suspended.await.outcome(), v1::AdvanceOutcome::Suspended);
}

/// Completes a run whose step has been reported.
async fn complete_run(driver: &mut Worker) {
    let drive = driver.drive().await;
    let last = advance(&drive, drive.advance + 1, vec![], vec![complete(1)]);
    let last = driver.advance(last).await;
    assert_eq!(last.outcome(), v1::AdvanceOutcome::Finished);
}

/// Repeats a call while the cluster has no leader, as such workers do.
async fn repeat<T, F>(mut call: impl FnMut() -> F) -> Result<T, Status>
where
    F: Future<Output = Result<Response<T>, Status>>,
{
    let began = Instant::now();
    loop {
        match call().await {
            Err(status) if status.code() == Code::Unavailable && began.elapsed() < PATIENCE => {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            answer => return answer.map(Response::into_inner),
        }
    }
}

fn steps(cluster: &Cluster, node: usize) -> StepsClient<Channel> {
    StepsClient::new(cluster.channel(node))
}

/// Registers a worker of the queue `bank`, and returns its session.
pub(crate) async fn register(cluster: &Cluster, node: usize) -> String {
    let request = v1::RegisterRequest {
        queue: "bank".into(),
        steps: vec!["charge".into()],
        slots: 2,
        ..v1::RegisterRequest::default()
    };
    let registered = repeat(|| {
        let (mut client, request) = (steps(cluster, node), request.clone());
        async move { client.register(request).await }
    });
    registered.await.unwrap().session
}

async fn lease(
    cluster: &Cluster,
    node: usize,
    request: v1::LeaseRequest,
) -> Result<v1::LeaseReply, Status> {
    let leased = repeat(|| {
        let (mut client, request) = (steps(cluster, node), request.clone());
        async move { client.lease(request).await }
    });
    leased.await
}

/// Waits for one step.
async fn assignment(cluster: &Cluster, node: usize, session: &str) -> v1::Assignment {
    let request = v1::LeaseRequest {
        session: session.into(),
        ..v1::LeaseRequest::default()
    };
    let mut reply = lease(cluster, node, request).await.unwrap();
    assert_eq!(reply.assignments.len(), 1, "{reply:?}");
    reply.assignments.remove(0)
}

/// The heartbeat of a worker that executes these attempts.
fn heartbeat_of(session: &str, attempts: &[&v1::Assignment]) -> v1::HeartbeatRequest {
    let attempts = attempts.iter().map(|attempt| v1::HeldAttempt {
        lease: attempt.lease.clone(),
        ..v1::HeldAttempt::default()
    });
    v1::HeartbeatRequest {
        session: session.into(),
        attempts: attempts.collect(),
        leaving: false,
    }
}

async fn heartbeat(
    cluster: &Cluster,
    node: usize,
    request: v1::HeartbeatRequest,
) -> Result<v1::HeartbeatReply, Status> {
    let answered = repeat(|| {
        let (mut client, request) = (steps(cluster, node), request.clone());
        async move { client.heartbeat(request).await }
    });
    answered.await
}

/// Reports a successful charge.
async fn report(cluster: &Cluster, node: usize, attempt: &v1::Assignment) -> v1::ReportOutcome {
    let request = v1::ReportRequest {
        lease: attempt.lease.clone(),
        outcome: Some(paid()),
    };
    let reported = repeat(|| {
        let (mut client, request) = (steps(cluster, node), request.clone());
        async move { client.report(request).await }
    });
    reported.await.unwrap().outcome()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_free_worker_gets_the_step_of_the_run_with_the_highest_priority() {
    let cluster = Cluster::one_node().await;
    let mut driver = cluster.worker(1).await;
    wait_for_bank(&cluster, &mut driver, "order-1").await;
    let urgent = v1::StartRequest {
        priority: 5,
        ..start("order-2")
    };
    let started = repeat(|| {
        let (mut runs, urgent) = (cluster.runs(0), urgent.clone());
        async move { runs.start(urgent).await }
    });
    started.await.unwrap();
    wait_for_bank(&cluster, &mut driver, "order-2").await;
    let session = register(&cluster, 0).await;
    let first = assignment(&cluster, 0, &session).await;
    assert_eq!(first.run_id, "order-2");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_without_a_stream_executes_steps_and_may_repeat_each_call_at_any_node() {
    let cluster = Cluster::formed(1).await;
    let (leader, follower) = (cluster.leader(1).await, cluster.follower().await);
    let mut driver = cluster.worker(1).await;
    let session = register(&cluster, follower).await;
    wait_for_bank(&cluster, &mut driver, "order-1").await;
    let first = assignment(&cluster, follower, &session).await;
    assert_eq!(
        (first.run_id.as_str(), first.step.as_str()),
        ("order-1", "charge")
    );
    assert_eq!((first.attempt, first.input.as_ref()), (1, &b"1001"[..]));
    assert_eq!(first.purpose(), v1::Purpose::Step);
    assert!(first.idempotency_key.contains("order-1"));
    let repeated = assignment(&cluster, leader, &session).await;
    assert_eq!(repeated, first, "the first answer may have been lost");
    let others = v1::LeaseRequest {
        session: session.clone(),
        leases: vec![first.lease.clone()],
        wait_ms: 200,
        ..v1::LeaseRequest::default()
    };
    let others = lease(&cluster, leader, others).await.unwrap();
    assert_eq!(others.assignments, []);
    let reported = report(&cluster, follower, &first).await;
    assert_eq!(reported, v1::ReportOutcome::Accepted);
    let reported = report(&cluster, leader, &first).await;
    assert_eq!(reported, v1::ReportOutcome::Duplicate);
    complete_run(&mut driver).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_may_have_been_replaced_does_not_offer_a_step_again() {
    let mut cluster = Cluster::formed(1).await;
    let leader = cluster.leader(1).await;
    let mut driver = cluster.worker(1).await;
    let session = register(&cluster, leader).await;
    wait_for_bank(&cluster, &mut driver, "order-1").await;
    assignment(&cluster, leader, &session).await;
    for other in (0..3).filter(|node| *node != leader) {
        cluster.nodes[other].kill();
    }
    let request = v1::LeaseRequest {
        session,
        ..v1::LeaseRequest::default()
    };
    let refused = steps(&cluster, leader).lease(request).await.unwrap_err();
    assert_eq!(refused.code(), Code::Unavailable, "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_that_waits_at_a_node_that_stops_is_told_to_repeat_its_call() {
    let mut cluster = Cluster::formed(1).await;
    let node = cluster.follower().await;
    let request = v1::LeaseRequest {
        session: register(&cluster, node).await,
        ..v1::LeaseRequest::default()
    };
    let mut client = steps(&cluster, node);
    let waiting = tokio::spawn(async move { client.lease(request).await });
    let (mut workers, began) = (WorkersClient::new(cluster.channel(node)), Instant::now());
    // The worker counts as connected when the leader has got its call.
    while !is_connected(&mut workers).await {
        assert!(began.elapsed() < PATIENCE, "the leader has got no call");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    cluster.nodes[node].stop().await;
    let ended = waiting.await.unwrap().unwrap_err();
    assert_eq!(codes(&ended), (Code::Unavailable, "HF1001".to_owned()));
}

async fn is_connected(workers: &mut WorkersClient<Channel>) -> bool {
    let listed = workers.list(v1::ListWorkersRequest {}).await;
    listed.is_ok_and(|listed| listed.get_ref().workers.iter().any(|known| known.connected))
}

#[tokio::test(flavor = "multi_thread")]
async fn the_step_of_a_silent_worker_goes_to_another_one_with_what_it_has_saved() {
    let cluster = Cluster::formed_with(1, short_leases).await;
    let node = cluster.follower().await;
    let mut driver = cluster.worker(1).await;
    let silent = register(&cluster, node).await;
    wait_for_bank(&cluster, &mut driver, "order-1").await;
    let lost = assignment(&cluster, node, &silent).await;
    let mut last = heartbeat_of(&silent, &[&lost]);
    last.attempts[0].progress = "50".into();
    last.attempts[0].saved = Some(v1::SavedValue {
        number: 1,
        value: "\"payment-1\"".into(),
    });
    heartbeat(&cluster, node, last.clone()).await.unwrap();

    let other = register(&cluster, node).await;
    let next = assignment(&cluster, node, &other).await;
    assert!(next.fence > lost.fence && next.attempt == 2, "{next:?}");
    assert_eq!(next.idempotency_key, lost.idempotency_key);
    assert_eq!(
        (next.progress, next.saved),
        ("50".into(), "\"payment-1\"".into())
    );
    let ended = heartbeat(&cluster, node, last).await.unwrap_err();
    assert_eq!(codes(&ended).1, "HF5004", "{ended:?}");
    assert!(ended.message().contains("register again"), "{ended:?}");
    let late = report(&cluster, node, &lost).await;
    assert_eq!(late, v1::ReportOutcome::Stale);
}

/// Whether no worker of the queue `bank` is left.
async fn is_lost(workers: &mut WorkersClient<Channel>) -> bool {
    let listed = workers.list(v1::ListWorkersRequest {}).await;
    listed.is_ok_and(|listed| {
        listed
            .get_ref()
            .workers
            .iter()
            .all(|known| known.queue != "bank")
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn the_report_of_a_worker_that_was_silent_for_too_long_counts_if_no_other_one_has_got_the_step()
 {
    let cluster = Cluster::formed_with(1, short_leases).await;
    let node = cluster.follower().await;
    let mut driver = cluster.worker(1).await;
    let silent = register(&cluster, node).await;
    wait_for_bank(&cluster, &mut driver, "order-1").await;
    let lost = assignment(&cluster, node, &silent).await;
    let (mut workers, began) = (WorkersClient::new(cluster.channel(node)), Instant::now());
    while !is_lost(&mut workers).await {
        assert!(began.elapsed() < PATIENCE, "the worker still has its lease");
        driver.beat().await;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let late = report(&cluster, node, &lost).await;
    assert_eq!(late, v1::ReportOutcome::Accepted);
    complete_run(&mut driver).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn heartbeats_keep_the_leases_that_they_name_and_say_when_a_step_has_to_stop() {
    let cluster = Cluster::formed_with(1, short_leases).await;
    let node = cluster.follower().await;
    let mut driver = cluster.worker(1).await;
    let busy = register(&cluster, node).await;
    wait_for_bank(&cluster, &mut driver, "order-1").await;
    let held = assignment(&cluster, node, &busy).await;
    wait_for_bank(&cluster, &mut driver, "order-2").await;
    let next = v1::LeaseRequest {
        session: busy.clone(),
        leases: vec![held.lease.clone()],
        ..v1::LeaseRequest::default()
    };
    // This response does not reach the worker, which then has no time to ask again.
    let lost = lease(&cluster, node, next).await.unwrap();
    // Another worker gets that step after several lease terms. It would also get the other one if its lease had ended.
    let waits = v1::LeaseRequest {
        session: register(&cluster, node).await,
        ..v1::LeaseRequest::default()
    };
    let mut waiting = std::pin::pin!(lease(&cluster, node, waits));
    let others = loop {
        tokio::select! {
            others = &mut waiting => break others.unwrap(),
            () = tokio::time::sleep(Duration::from_millis(100)) => {
                let reply = heartbeat(&cluster, node, heartbeat_of(&busy, &[&held])).await;
                assert_eq!(reply.unwrap().stop, []);
            }
        }
    };
    let [taken] = &others.assignments[..] else {
        panic!("{others:?}");
    };
    assert_eq!(taken.run_id, "order-2");
    assert!(taken.fence > lost.assignments[0].fence, "{taken:?}");

    let cancel = v1::ChangeRequest {
        run_id: "order-1".into(),
        reason: "the customer called".into(),
        request_id: "r1".into(),
        as_new: false,
        same_as: 0,
    };
    cluster.runs(node).cancel(cancel).await.unwrap();
    let reply = heartbeat(&cluster, node, heartbeat_of(&busy, &[&held])).await;
    assert_eq!(reply.unwrap().stop[0].lease, held.lease);
    let stopped = v1::attempt_outcome::Kind::Stopped(v1::Empty {});
    let stopped = v1::ReportRequest {
        lease: held.lease.clone(),
        outcome: Some(attempt_outcome(stopped)),
    };
    steps(&cluster, node).report(stopped).await.unwrap();
    let run = cluster.result("order-1").await;
    assert_eq!(status_of(&run), v1::RunStatus::Cancelled);
    let reply = heartbeat(&cluster, node, heartbeat_of(&busy, &[&held])).await;
    let stop = &reply.unwrap().stop[0];
    assert!(stop.reason.contains("has ended"), "{stop:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_heartbeat_of_an_attempt_counts_although_another_one_has_sent_too_much_progress() {
    let cluster = Cluster::one_node().await;
    let node = cluster.leader(1).await;
    let mut driver = cluster.worker(1).await;
    let session = register(&cluster, node).await;
    wait_for_bank(&cluster, &mut driver, "order-1").await;
    let first = assignment(&cluster, node, &session).await;
    wait_for_bank(&cluster, &mut driver, "order-2").await;
    let others = v1::LeaseRequest {
        session: session.clone(),
        leases: vec![first.lease.clone()],
        ..v1::LeaseRequest::default()
    };
    let second = lease(&cluster, node, others.clone()).await.unwrap();
    let mut request = heartbeat_of(&session, &[&first, &second.assignments[0]]);
    request.attempts[0].progress = vec![b'1'; 20_000].into();
    request.attempts[1].progress = "50".into();
    let refused = heartbeat(&cluster, node, request).await.unwrap_err();
    assert!(refused.message().starts_with("progress has"), "{refused:?}");
    let again = lease(&cluster, node, others).await.unwrap();
    assert_eq!(again.assignments[0].progress, "50");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_without_a_stream_keeps_its_step_when_the_leader_dies() {
    let mut cluster = Cluster::formed(1).await;
    let mut driver = cluster.worker(1).await;
    let leader = cluster.leader(1).await;
    let session = register(&cluster, leader).await;
    wait_for_bank(&cluster, &mut driver, "order-1").await;
    let held = assignment(&cluster, leader, &session).await;
    cluster.nodes[leader].kill();
    let node = cluster.any();
    let reply = heartbeat(&cluster, node, heartbeat_of(&session, &[&held])).await;
    assert_eq!(reply.unwrap().stop, []);
    let reported = report(&cluster, node, &held).await;
    assert_eq!(reported, v1::ReportOutcome::Accepted);
    let mut driver = cluster.worker(1).await;
    complete_run(&mut driver).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_that_leaves_gives_back_the_steps_that_it_does_not_name() {
    let cluster = Cluster::formed(1).await;
    let node = cluster.follower().await;
    let mut driver = cluster.worker(1).await;
    let leaving = register(&cluster, node).await;
    wait_for_bank(&cluster, &mut driver, "order-1").await;
    wait_for_bank(&cluster, &mut driver, "order-2").await;
    let first = assignment(&cluster, node, &leaving).await;
    let next = v1::LeaseRequest {
        session: leaving.clone(),
        leases: vec![first.lease.clone()],
        ..v1::LeaseRequest::default()
    };
    let second = lease(&cluster, node, next.clone()).await.unwrap();
    let second = &second.assignments[0];
    let last = v1::HeartbeatRequest {
        leaving: true,
        ..heartbeat_of(&leaving, &[&first])
    };
    heartbeat(&cluster, node, last).await.unwrap();
    let other = register(&cluster, node).await;
    let taken = assignment(&cluster, node, &other).await;
    assert!(taken.run_id == second.run_id && taken.fence > second.fence);
    let reported = report(&cluster, node, &first).await;
    assert_eq!(reported, v1::ReportOutcome::Accepted);

    let goodbye = v1::HeartbeatRequest {
        leaving: true,
        ..heartbeat_of(&leaving, &[])
    };
    for _ in 0..2 {
        heartbeat(&cluster, node, goodbye.clone()).await.unwrap();
    }
    let ended = lease(&cluster, node, next).await.unwrap_err();
    assert_eq!(codes(&ended).1, "HF5004", "{ended:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leaving_worker_pauses_no_run_whose_step_it_has_never_named() {
    let cluster = Cluster::formed(1).await;
    let node = cluster.follower().await;
    let mut driver = cluster.worker(1).await;
    let session = register(&cluster, node).await;
    let certainty = v1::Certainty::AtMostOnce;
    wait_for_certain_bank(&cluster, &mut driver, "order-1", certainty).await;
    let unnamed = assignment(&cluster, node, &session).await;
    let goodbye = |session: &str| v1::HeartbeatRequest {
        leaving: true,
        ..heartbeat_of(session, &[])
    };
    let left = heartbeat(&cluster, node, goodbye(&session)).await;
    left.unwrap();

    let session = register(&cluster, node).await;
    let named = assignment(&cluster, node, &session).await;
    assert!(named.fence > unnamed.fence);
    let begun = heartbeat(&cluster, node, heartbeat_of(&session, &[&named])).await;
    assert_eq!(begun.unwrap().stop, []);
    let left = heartbeat(&cluster, node, goodbye(&session)).await;
    left.unwrap();
    // The step may have begun.
    cluster
        .wait_for_status("order-1", v1::RunStatus::Paused)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_without_a_stream_learns_from_each_call_that_it_has_to_shut_down() {
    let cluster = Cluster::formed(1).await;
    let node = cluster.follower().await;
    let session = register(&cluster, node).await;
    let waits = v1::LeaseRequest {
        session: session.clone(),
        ..v1::LeaseRequest::default()
    };
    let waiting = lease(&cluster, node, waits.clone());
    let draining = async {
        let mut workers = WorkersClient::new(cluster.channel(node));
        let listed = workers.list(v1::ListWorkersRequest {}).await.unwrap();
        let drain = v1::DrainWorkerRequest {
            worker: listed.into_inner().workers.remove(0).process,
            grace_ms: 5_000,
            request_id: String::new(),
        };
        let began = Instant::now();
        // The worker counts as connected when the leader has got its call.
        while let Err(refused) = workers.drain(drain.clone()).await {
            assert!(began.elapsed() < PATIENCE, "{refused:?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let (waited, ()) = tokio::join!(waiting, draining);
    let drain = Some(v1::Drain { grace_ms: 5_000 });
    assert_eq!(waited.unwrap().drain, drain);
    let answered = heartbeat(&cluster, node, heartbeat_of(&session, &[])).await;
    assert_eq!(answered.unwrap().drain, drain);
    assert_eq!(lease(&cluster, node, waits).await.unwrap().drain, drain);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_place_of_a_terminated_run_is_free_after_a_lease_term_if_its_worker_never_reports() {
    let cluster = Cluster::one_node_with(short_leases).await;
    let erp = v1::NamedLimit {
        name: "erp".into(),
        spec: Some(v1::LimitSpec {
            concurrency: 1,
            ..v1::LimitSpec::default()
        }),
    };
    let hello = v1::Hello {
        limits: vec![erp],
        ..hello(1)
    };
    let mut driver = cluster.worker_with(hello).await;
    let mut limited = charge(0);
    if let Some(Kind::Step(step)) = &mut limited.kind {
        step.queue = "bank".into();
        step.limits = vec!["erp".into()];
    }
    for run in ["order-1", "order-2"] {
        driver.beat().await;
        cluster.start(run).await;
        let drive = driver.drive().await;
        let first = advance(&drive, 1, vec![], vec![limited.clone()]);
        driver.advance(first).await;
    }
    let session = register(&cluster, 0).await;
    let first = assignment(&cluster, 0, &session).await;
    let terminated_at = Instant::now();
    cluster.runs(0).terminate(change("order-1")).await.unwrap();
    let ignoring_the_stop = async {
        while terminated_at.elapsed() < PATIENCE {
            driver.beat().await;
            let beat = heartbeat(&cluster, 0, heartbeat_of(&session, &[&first]));
            beat.await.unwrap();
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let request = v1::LeaseRequest {
        session: session.clone(),
        leases: vec![first.lease.clone()],
        ..v1::LeaseRequest::default()
    };
    let leased = tokio::select! {
        leased = lease(&cluster, 0, request) => leased.unwrap(),
        () = ignoring_the_stop => panic!("the place is still taken"),
    };
    assert_eq!(leased.assignments[0].run_id, "order-2");
    assert!(terminated_at.elapsed() >= Duration::from_secs(2));
}
