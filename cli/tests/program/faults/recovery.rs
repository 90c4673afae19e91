//! Runs continue where they were when a worker, a connection or the leader is lost.

use std::{collections::BTreeSet, time::Duration};

use holdfast::Run;
use holdfast_local::proxy::Proxy;

use crate::support::{ClusterOptions, TIMEOUT, TestCluster, chains::CHAIN};

const RUNS: usize = 8;
const STEPS: u32 = 12;
const SUM: u32 = 66;

/// Starts runs of [`CHAIN`], and waits until each has completed some of its steps.
async fn start_chains(test: &TestCluster) -> Vec<Run<u32>> {
    let mut runs = Vec::new();
    for n in 0..RUNS {
        let run = test.client.start(CHAIN, format!("chain-{n}"), STEPS);
        runs.push(run.await.unwrap());
    }
    test.wait_until("all runs are in the middle", async |test| {
        let records = test.records();
        let has_begun = |n: usize| records.count(&format!("chain-{n}"), "link-3") > 0;
        (0..RUNS).all(has_begun).then_some(())
    })
    .await;
    runs
}

/// Asserts that every run completes, and that no more than this many steps were started twice.
async fn assert_completed(test: &TestCluster, runs: &[Run<u32>], repeated_max: usize) {
    for run in runs {
        assert_eq!(run.result_within(TIMEOUT).await.unwrap(), SUM);
    }
    let records = test.records();
    let counts = records.counts();
    let mut repeated = 0;
    for ((run, step), count) in &counts {
        assert!(*count <= 2, "{run} {step} was started {count} times");
        repeated += usize::from(*count == 2);
        let attempts = records.of(run, step);
        let keys: BTreeSet<_> = attempts.map(|record| &record.key).collect();
        assert_eq!(keys.len(), 1, "{run} {step} has several keys");
    }
    assert_eq!(counts.len(), RUNS * STEPS as usize);
    assert!(
        repeated <= repeated_max,
        "{repeated} steps were started twice: {records:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn when_a_worker_is_killed_only_the_steps_that_were_running_are_repeated() {
    let test = TestCluster::one_node().await;
    let worker = test.worker("chain");
    test.wait_served("chain", 1).await;
    let runs = start_chains(&test).await;
    worker.kill9().unwrap();
    let before = test.records();
    let _next = test.worker_named("chain", "next");
    assert_completed(&test, &runs, runs.len()).await;
    let repeated = test.records().counts().into_iter();
    let repeated = repeated.filter(|(_, count)| *count > 1);
    for ((run, step), _) in repeated {
        let last = before.0.iter().rfind(|record| record.run == run);
        assert_eq!(last.unwrap().what, step, "{run}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn when_connections_are_closed_repeatedly_no_step_is_started_twice() {
    let test = TestCluster::start(ClusterOptions {
        behind_proxies: true,
        ..ClusterOptions::default()
    })
    .await;
    let worker = test.worker("chain");
    test.wait_served("chain", 1).await;
    let runs = start_chains(&test).await;
    let mut closed = 0;
    test.wait_until("enough connections were closed", async |test| {
        let proxies = test.proxies.iter();
        closed += proxies.map(Proxy::break_connections).sum::<usize>();
        tokio::time::sleep(Duration::from_millis(100)).await; // The worker connects again.
        let all_started = test.records().counts().len() == RUNS * STEPS as usize;
        (closed >= 5 || all_started).then_some(())
    })
    .await;
    assert!(closed > 0);
    assert_completed(&test, &runs, 0).await;
    assert!(worker.is_running());
}

#[tokio::test(flavor = "multi_thread")]
async fn when_the_leader_is_killed_no_step_is_started_twice() {
    let test = TestCluster::new().await;
    let _worker = test.worker("chain");
    test.wait_served("chain", 1).await;
    let runs = start_chains(&test).await;
    let leader = test.cluster.wait_leader(TIMEOUT).await.unwrap();
    test.cluster.node(leader).kill9().unwrap();
    assert_completed(&test, &runs, 0).await;
}
