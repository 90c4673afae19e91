//! A node of which one part hangs or crawls stops no work, pauses no payment, and is not called healthy.

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod outages;

use std::{path::PathBuf, process::Stdio};

use holdfast::{Client, Cx, Run, Step, StepCx, Worker, Workflow, wire};
use holdfast_local::{
    cluster::{Process, free_port},
    proxy::Link,
};

use crate::support::{
    ClusterOptions, TIMEOUT, TestCluster, holdfast, record, restart_with, wait_for_mark,
};

pub(super) const PAYMENT: Workflow<String, ()> = Workflow::new("payment");
const PAY: Step<String, ()> = Step::new("pay");
/// Fits the longer elections of test clusters.
const LEASE_TERM: (&str, &str) = ("HOLDFAST_LEASE__TERM", "10s");
const HANGING_SYNC: &str = "log::after-write=sleep(60000)";
const SLOW_SYNCS: &str = "log::after-write=sleep(1200)";

/// A payment takes until the mark in its input is set.
pub(super) fn worker(client: &Client) -> Worker {
    Worker::new(client, "payments")
        .workflow(PAYMENT, async |cx: Cx, mark| {
            Ok(cx.step(PAY, mark).at_most_once().await?)
        })
        .step(PAY, async |cx: StepCx, mark: String| {
            record(&cx, "pay");
            wait_for_mark(&mark).await;
            Ok(())
        })
}

/// Three nodes, with a payment in progress.
struct Shop {
    test: TestCluster,
    leader: u16,
    key: Option<String>,
    payment: Run<()>,
    _worker: Process,
}

fn failpoints_of(test: &TestCluster, node: u16) -> PathBuf {
    test.folder().join(format!("failpoints.n{node}"))
}

async fn start_cluster(options: ClusterOptions<'_>) -> TestCluster {
    let env = &[options.env, &[LEASE_TERM]].concat();
    TestCluster::start(ClusterOptions { env, ..options }).await
}

#[derive(PartialEq)]
enum Access {
    Open,
    WithKeys,
}

impl Shop {
    async fn open() -> Self {
        Self::with(ClusterOptions::default(), Access::Open).await
    }

    async fn with(options: ClusterOptions<'_>, access: Access) -> Self {
        Self::in_cluster(start_cluster(options).await, access, &[]).await
    }

    /// Restarts all nodes.
    async fn in_cluster(
        mut test: TestCluster,
        access: Access,
        worker_env: &[(&str, &str)],
    ) -> Self {
        for id in test.cluster.ids() {
            let file = failpoints_of(&test, id).display().to_string();
            restart_with(&test.cluster, id, "HOLDFAST_FAILPOINTS_FILE", &file);
        }
        test.cluster.wait_ready(TIMEOUT).await.unwrap();
        let key = (access == Access::WithKeys)
            .then(|| crate::access::create(&test, "", "root --role admin"));
        if let Some(key) = &key {
            test.client = Client::builder()
                .endpoints(&test.endpoints())
                .api_key(key)
                .connect()
                .await
                .unwrap();
        }
        let mut env = worker_env.to_vec();
        env.extend(key.as_deref().map(|key| ("HOLDFAST_KEY", key)));
        let worker = test.worker_with_env("payments", "payments", &env);
        test.wait_served("payment", 1).await;
        test.set_mark("at-once");
        let payment = test
            .client
            .start(PAYMENT, "long", "paid".to_owned())
            .await
            .unwrap();
        test.wait_recorded("long", "pay").await;
        let leader = test.cluster.wait_leader(TIMEOUT).await.unwrap();
        Self {
            test,
            leader,
            key,
            payment,
            _worker: worker,
        }
    }

    fn follower(&self) -> u16 {
        self.leader % 3 + 1
    }

    fn arm(&self, node: u16, failpoints: &str) {
        std::fs::write(failpoints_of(&self.test, node), failpoints).unwrap();
    }

    async fn pay_at_once(&self, id: &str) {
        let run = self
            .test
            .client
            .start(PAYMENT, id, "at-once".to_owned())
            .await;
        run.unwrap().result_within(TIMEOUT).await.unwrap();
    }

    async fn wait_for_status(
        &self,
        what: &str,
        is_met: impl Fn(&wire::ClusterStatusReply) -> bool,
    ) -> wire::ClusterStatusReply {
        let poll = async |test: &TestCluster| {
            let status = test
                .client
                .cluster_status(wire::ClusterStatusRequest::default())
                .await;
            status.ok().filter(&is_met)
        };
        self.test.wait_until(what, poll).await
    }

    /// Checks all that has to be true while one stage of a node is broken.
    async fn assert_works_without(&self, node: u16, stage: wire::Stage) {
        // The node may look for new failpoints only after the first runs.
        for number in 0..6 {
            self.pay_at_once(&format!("meanwhile-{number}")).await;
        }
        self.wait_for_status(
            "the node is unfit, leads nothing and is no spare",
            |status| {
                let slowness = status.nodes[usize::from(node) - 1].slowness;
                let others_lead = status
                    .groups
                    .iter()
                    .all(|group| ![0, node.into()].contains(&group.leader));
                slowness.is_some_and(|slow| slow.unfit && slow.stage() == stage)
                    && others_lead
                    && status.may_fail == 0
            },
        )
        .await;
        let cluster = &self.test.cluster;
        for id in cluster.ids() {
            assert_eq!(
                cluster.responds_ok(id, "/readyz").await,
                id != node,
                "node {id}"
            );
            assert!(cluster.responds_ok(id, "/livez").await);
        }
        self.assert_paid_once().await;
    }

    async fn assert_paid_once(&self) {
        self.test.set_mark("paid");
        self.payment.result_within(TIMEOUT).await.unwrap();
        assert_eq!(self.test.records().count("long", "pay"), 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_disk_hangs_is_replaced_also_with_keys_and_three_partitions() {
    let options = ClusterOptions {
        partitions: 3,
        ..ClusterOptions::default()
    };
    let shop = Shop::with(options, Access::WithKeys).await;
    shop.arm(shop.leader, HANGING_SYNC);
    shop.assert_works_without(shop.leader, wire::Stage::Log)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_whose_disk_hangs_is_not_ready_is_no_spare_and_gets_no_leadership() {
    let shop = Shop::open().await;
    let follower = shop.follower();
    shop.arm(follower, HANGING_SYNC);
    shop.assert_works_without(follower, wire::Stage::Log).await;
    let warning = format!("warning: node {follower} is slow: a sync of its log");
    shop.test
        .call("cluster status")
        .exits_with(0, &["no more may fail", &warning, "check its disk"]);
    let metrics = shop.test.cluster.text(follower, "/metrics").await.unwrap();
    assert!(metrics.contains("holdfast_node_unfit 1"), "{metrics}");
    let transfer = wire::TransferLeaderRequest {
        to: follower.into(),
        ..Default::default()
    };
    let refused = shop
        .test
        .client
        .transfer_leader(transfer)
        .await
        .unwrap_err();
    assert!(
        refused.to_string().contains("so it cannot lead"),
        "{refused}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_state_hangs_is_replaced_although_its_log_works() {
    let shop = Shop::open().await;
    let address = format!(
        "http://127.0.0.1:{}",
        shop.test.cluster.ports(shop.leader).api
    );
    let mut runs = wire::runs_client::RunsClient::connect(address)
        .await
        .unwrap();
    let wait = wire::ResultRequest {
        run_id: "long".to_owned(),
        wait_ms: 30_000,
        ..Default::default()
    };
    let waiting = tokio::spawn(async move { runs.result(wait).await });
    shop.pay_at_once("before").await;
    shop.arm(shop.leader, "apply::before=sleep(60000)");
    shop.assert_works_without(shop.leader, wire::Stage::State)
        .await;
    let sent_away = waiting.await.unwrap().unwrap_err();
    assert!(sent_away.message().contains("another node"), "{sent_away}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_api_port_cannot_be_reached_is_replaced() {
    let options = ClusterOptions {
        behind_proxies: true,
        ..ClusterOptions::default()
    };
    let shop = Shop::with(options, Access::Open).await;
    // Only a node that has been reached since its start becomes unready.
    tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    shop.test.proxies[usize::from(shop.leader) - 1].set(Link::Cut);
    shop.assert_works_without(shop.leader, wire::Stage::Api)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_with_slow_syncs_is_replaced_and_is_ready_again_once_they_are_quick() {
    let shop = Shop::open().await;
    shop.arm(shop.leader, SLOW_SYNCS);
    shop.assert_works_without(shop.leader, wire::Stage::Log)
        .await;
    shop.arm(shop.leader, "");
    shop.wait_for_status("a node may fail again", |status| status.may_fail == 1)
        .await;
    shop.test.cluster.wait_ready(TIMEOUT).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_syncs_on_all_nodes_cause_a_warning_but_no_election_and_no_pause() {
    let shop = Shop::with(ClusterOptions::default(), Access::WithKeys).await;
    let term = shop.wait_for_status("an answer", |_| true).await.groups[0].term;
    shop.test
        .cluster
        .ids()
        .for_each(|id| shop.arm(id, SLOW_SYNCS));
    let is_slow = |node: &wire::NodeInfo| node.slowness.is_some_and(|slowness| !slowness.unfit);
    shop.wait_for_status("all nodes are slow", |status| {
        status.nodes.iter().all(is_slow)
    })
    .await;
    shop.pay_at_once("meanwhile").await;
    for id in shop.test.cluster.ids() {
        assert!(shop.test.cluster.responds_ok(id, "/readyz").await);
    }
    shop.assert_paid_once().await;
    assert_eq!(
        shop.wait_for_status("an answer", |_| true).await.groups[0].term,
        term
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_node_with_slow_syncs_warns_and_stays_ready() {
    let shop = Shop::with(
        ClusterOptions {
            nodes: 1,
            ..ClusterOptions::default()
        },
        Access::Open,
    )
    .await;
    shop.arm(1, SLOW_SYNCS);
    let load = async {
        for number in 0..1_000 {
            shop.pay_at_once(&format!("meanwhile-{number}")).await;
        }
    };
    tokio::select! {
        () = load => panic!("the syncs are not slow"),
        _ = shop.wait_for_status("the node is slow", |status| status.nodes[0].slowness.is_some()) => {}
    }
    assert!(
        shop.test
            .cluster
            .responds_ok(1, "/readyz?leader=true")
            .await
    );
    shop.assert_paid_once().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_standard_error_is_not_read_keeps_serving_and_reports_dropped_lines() {
    let folder = tempfile::tempdir().unwrap();
    let [api, peer, admin] = [(); 3].map(|()| format!("127.0.0.1:{}", free_port().unwrap()));
    let mut command =
        tokio::process::Command::from(holdfast(&["serve", "--node-id", "1", "--data"]));
    command.arg(folder.path()).envs([
        ("HOLDFAST_LISTEN__API", api.as_str()),
        ("HOLDFAST_LISTEN__PEER", &peer),
        ("HOLDFAST_LISTEN__ADMIN", &admin),
        ("HOLDFAST_TELEMETRY__LOG", "debug"),
    ]);
    let _node = command
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let init = holdfast(&["cluster", "init", "--endpoints", &api, "--peers", &peer])
        .output()
        .unwrap();
    assert!(init.status.success(), "{init:?}");
    let client = Client::connect(&[&api]).await.unwrap();
    let asking = async {
        while !client
            .cluster_status(wire::ClusterStatusRequest::default())
            .await
            .unwrap()
            .nodes[0]
            .drops_log_lines
        {}
    };
    tokio::time::timeout(TIMEOUT * 2, asking).await.unwrap();
}
