//! Leaders go to the preferred site, the status shows sites, and steps survive a change of the leader with each profile.

use std::time::{Duration, Instant};

use holdfast::{Cx, Fail, Run, Step, StepCx, StepError, Worker, Workflow, wire};
use holdfast_local::cluster::Process;

use crate::support::{
    ClusterOptions, TIMEOUT, TestCluster, record, restart_with, wait_for_mark, worker_client,
};

const ORDER: Workflow<(), ()> = Workflow::new("order");
const PAY: Step<(), ()> = Step::new("pay");

async fn order(cx: Cx, (): ()) -> Result<(), Fail> {
    Ok(cx
        .step(PAY, ())
        .at_most_once()
        .timeout(TIMEOUT * 10)
        .await?)
}

/// Works until its lease is renewed after the mark is set. So it cannot end before the worker has found the leader.
async fn pay(cx: StepCx, (): ()) -> Result<(), StepError> {
    record(&cx, "pay");
    wait_for_mark("finish").await;
    let end_of_lease = || Instant::now() + cx.lease_remaining();
    let renewed = end_of_lease() + Duration::from_millis(200);
    while end_of_lease() < renewed {
        tokio::select! {
            () = cx.cancelled() => return Err(StepError::Stopped),
            () = tokio::time::sleep(Duration::from_millis(20)) => {}
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let client = worker_client().await;
    let worker = Worker::new(&client, "shop")
        .workflow(ORDER, order)
        .step(PAY, pay);
    worker.run().await.unwrap();
}

/// A step that runs at most once, and has begun.
struct Payment {
    run: Run<()>,
    worker: Process,
}

impl Payment {
    async fn begin(test: &TestCluster) -> Self {
        let worker = test.worker("shop");
        test.wait_served("order", 1).await;
        let run = test.client.start(ORDER, "order-1", ()).await.unwrap();
        test.wait_recorded("order-1", "pay").await;
        Self { run, worker }
    }

    async fn assert_completes(self, test: &TestCluster) {
        test.set_mark("finish");
        let result = self.run.result_within(TIMEOUT).await;
        assert!(result.is_ok(), "{result:?}: {}", self.worker.log_tail(20));
        assert_eq!(test.records().count("order-1", "pay"), 1);
    }
}

async fn assert_step_survives_frozen_leader(profile: &str) {
    let test = TestCluster::with_env(&[("HOLDFAST_RAFT__PROFILE", profile)]).await;
    test.wait_newest_level().await;
    let payment = Payment::begin(&test).await;
    let leader = test.cluster.wait_leader(TIMEOUT).await.unwrap();
    test.cluster.node(leader).pause().unwrap();
    payment.assert_completes(&test).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_healthy_step_survives_a_frozen_leader_with_the_profile_lan() {
    assert_step_survives_frozen_leader("lan").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_healthy_step_survives_a_frozen_leader_with_the_profile_region() {
    assert_step_survives_frozen_leader("region").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_healthy_step_survives_a_frozen_leader_with_the_profile_wan() {
    assert_step_survives_frozen_leader("wan").await;
}

/// Waits until these nodes lead the partitions, in any order.
async fn wait_for_leaders(test: &TestCluster, expected: [u64; 2]) {
    test.wait_until(&format!("the nodes {expected:?} lead"), async |test| {
        let status = test
            .client
            .cluster_status(wire::ClusterStatusRequest::default())
            .await
            .ok()?;
        let mut leaders: Vec<u64> = status.groups.iter().map(|group| group.leader).collect();
        leaders.sort_unstable();
        (leaders == expected).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leaders_go_to_the_preferred_site_and_return_to_it_while_a_step_runs() {
    let test = TestCluster::start(ClusterOptions {
        partitions: 2,
        env: &[
            ("HOLDFAST_NODE__SITE", "West"),
            ("HOLDFAST_LEASE__TERM", "30s"),
            ("HOLDFAST_DISK__SOFT", "0"),
            ("HOLDFAST_DISK__HARD", "0"),
        ],
        ..ClusterOptions::default()
    })
    .await;
    test.wait_newest_level().await;
    // This name must not be taken for a number of seconds.
    restart_with(&test.cluster, 3, "HOLDFAST_NODE__SITE", "7");
    let payment = Payment::begin(&test).await;
    test.call("cluster set leaders.spread_after=400ms")
        .exits_with(0, &[]);
    test.call("cluster set leaders.site=west,7")
        .exits_with(2, &["the name of one site"]);
    let typo = "warning: the preferred site wset has no voter";
    test.call("cluster set leaders.site=wset")
        .exits_with(0, &[typo]);
    wait_for_status(&test, |text| text.contains(typo)).await;
    test.call("cluster set leaders.site=7")
        .exits_with(0, &["leaders prefer site 7"]);
    wait_for_leaders(&test, [3, 3]).await;

    test.cluster.node(3).kill9().unwrap();
    wait_for_status(&test, |text| {
        text.contains("node 3  site 7  voter  down")
            && text.contains("warning: site west has 2 of 3 voters")
    })
    .await;
    let status = test.call("cluster status -o json").json();
    assert_eq!(status["nodes"][2]["site"], "7");
    assert_eq!(status["preferred_site"], "7");
    wait_for_leaders(&test, [1, 2]).await;
    test.cluster.node(3).restart().unwrap();
    wait_for_leaders(&test, [3, 3]).await;

    test.call("cluster transfer-leader --to 1")
        .exits_with(0, &["a leader outside site 7 returns there"]);
    test.call("cluster set leaders.site=WEST")
        .exits_with(0, &["leaders prefer site west"]);
    wait_for_leaders(&test, [1, 2]).await;
    payment.assert_completes(&test).await;

    test.call("cluster set leaders.spread_after=never")
        .exits_with(0, &[]);
    test.cluster.node(1).stop(TIMEOUT).await.unwrap();
    wait_for_leaders(&test, [2, 2]).await;
}

async fn wait_for_status(test: &TestCluster, is_expected: impl Fn(&str) -> bool) {
    test.wait_until("the status has the expected text", async |test| {
        is_expected(&test.call("cluster status").stdout).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leases_that_do_not_fit_are_reported_at_the_start_in_the_status_and_on_a_change() {
    let test = TestCluster::with_env(&[
        ("HOLDFAST_RAFT__PROFILE", "wan"),
        ("HOLDFAST_LEASE__TERM", "5s"),
    ])
    .await;
    let problem = "lease.term = 5s does not fit";
    test.wait_logged(1, problem).await;
    test.call("serve --check-config --node-id 1 --set raft.profile=wan --set lease.term=5s")
        .exits_with(0, &[problem]);
    wait_for_status(&test, |text| {
        text.contains(&format!("on nodes 1, 2, 3, {problem}"))
    })
    .await;
    test.call("cluster set lease.term=6s")
        .exits_with(0, &["warning: lease.term = 6s does not fit"]);
    test.call("cluster set lease.term=12s").exits_with(0, &[]);
    wait_for_status(&test, |text| {
        text.contains("3 of 3 nodes up") && !text.contains("does not fit")
    })
    .await;
    test.call("cluster unset lease.term")
        .exits_with(0, &[problem]);
}
