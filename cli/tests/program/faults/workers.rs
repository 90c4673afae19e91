//! Steps and workflows that panic, block or are frozen harm only themselves.

use holdfast::Status;

use super::{second_work, start};
use crate::support::{TIMEOUT, TestCluster};

#[tokio::test(flavor = "multi_thread")]
async fn a_step_that_panics_is_retried_and_a_workflow_that_panics_is_quarantined() {
    let test = TestCluster::one_node().await;
    let worker = test.worker("shop");
    test.wait_served("shop", 1).await;
    let run = start(&test, "panics").await;
    assert_eq!(run.result_within(TIMEOUT).await.unwrap(), "shop");
    let records = test.records();
    let work = records.of("panics", "work");
    let attempts: Vec<u32> = work.map(|record| record.attempt).collect();
    assert_eq!(attempts, [1, 2], "{records:?}");
    let run = start(&test, "function-panics").await;
    test.wait_status("function-panics", Status::Quarantined)
        .await;
    let explanation = run.explain().await.unwrap();
    assert_eq!(
        explanation,
        "quarantined: its function panicked 3 times: the workflow function of run function-panics panicked after charge#0: the \
         shop is on fire"
    );
    assert_eq!(test.records().count("function-panics", "charge"), 1);
    assert!(worker.is_running());
    // The worker has no subscriber for events, so it prints them.
    let log = worker.log_tail(1_000);
    for notice in [
        "holdfast: connected to 127.0.0.1:",
        "holdfast: step work of run panics failed, attempt 1: panicked: ",
        "holdfast: run function-panics failed, and is quarantined after 3 failures in a row: ",
    ] {
        assert!(log.contains(notice), "{notice} is not in: {log}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_step_that_blocks_for_a_minute_after_its_timeout_ends_its_worker_and_continues_on_another()
 {
    let test = TestCluster::one_node().await;
    let workers = ["one", "two"].map(|name| test.worker_named("shop", name));
    test.wait_served("shop", 1).await;
    let run = start(&test, "hangs").await;
    let first = test.wait_recorded("hangs", "work").await;
    let minute = std::time::Duration::from_secs(60);
    run.result_within(minute + TIMEOUT).await.unwrap();
    let mut workers = workers.iter();
    let blocked = workers.find(|worker| worker.name() == first.worker);
    let blocked = blocked.unwrap();
    let status = blocked.wait_exit(TIMEOUT).await.unwrap();
    let log = blocked.log_tail(20);
    assert_eq!(status.code(), Some(70), "{log}");
    let fence = first.fence;
    let reason = format!(
        "holdfast: a step did not stop before its lease ended, and may be running elsewhere by now: step work of run hangs \
         (fence {fence}). It blocks its thread: move blocking work into tokio::task::spawn_blocking. This worker ends (see \
         Worker::if_stuck)"
    );
    assert!(log.contains(&reason), "{log}");
    for notice in ["goes on after its timeout", "hands over its other work"] {
        assert!(log.contains(notice), "{notice} is not in: {log}");
    }
    second_work(&test, "hangs");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_that_was_frozen_beyond_its_lease_changes_nothing_and_continues_to_serve() {
    let test = TestCluster::one_node().await;
    let frozen = test.worker_named("shop", "frozen");
    test.wait_served("shop", 1).await;
    let run = start(&test, "freezes").await;
    test.wait_recorded("freezes", "work").await;
    frozen.pause().unwrap();
    let other = test.worker_named("shop", "other");
    assert_eq!(run.result_within(TIMEOUT).await.unwrap(), "other");
    let journal = run.journal(true).await.unwrap();
    test.set_mark("thaws");
    frozen.resume().unwrap();
    other.stop(TIMEOUT).await.unwrap();
    let next = start(&test, "next").await;
    assert_eq!(next.result_within(TIMEOUT).await.unwrap(), "frozen");
    assert_eq!(run.journal(true).await.unwrap(), journal);
    assert_eq!(run.result_within(TIMEOUT).await.unwrap(), "other");
    second_work(&test, "freezes");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_can_be_stopped_while_no_node_responds() {
    let test = TestCluster::new().await;
    let worker = test.worker("shop");
    test.wait_served("shop", 1).await;
    for id in test.cluster.ids() {
        test.cluster.node(id).kill9().unwrap();
    }
    let status = worker.stop(TIMEOUT).await.unwrap();
    assert!(status.success(), "{status}: {}", worker.log_tail(20));
}
