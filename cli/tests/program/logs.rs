//! What nodes log: a replica that has stopped in one line with what to do, and details when an operator asks.

use std::{
    collections::BTreeSet,
    path::PathBuf,
    time::{Duration, Instant},
};

use serde_json::Value;

use crate::{
    http_client,
    support::{TIMEOUT, TestCluster, restart_with},
};

/// How long the nodes are watched after a replica has stopped. They check once a second who leads, and most other
/// things more often.
const WATCHED_FOR: Duration = Duration::from_millis(1500);

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Line {
    level: String,
    message: String,
}

/// The log of a node, which is JSON.
fn log_of(test: &TestCluster, node: u16) -> Vec<Line> {
    let log = std::fs::read_to_string(test.cluster.node(node).log_path()).unwrap();
    let lines = log.lines().map(|line| {
        let line: Value = serde_json::from_str(line).unwrap_or_default();
        let text = |field: &str| line[field].as_str().unwrap_or_default().to_owned();
        Line {
            level: text("level"),
            message: text("message"),
        }
    });
    lines.collect()
}

fn has_logged(test: &TestCluster, node: u16, message: &str) -> bool {
    let log = log_of(test, node);
    log.iter().any(|line| line.message.ends_with(message))
}

/// Three nodes. One of them, which does not lead at first, reads its failpoints from a file.
struct Watched {
    test: TestCluster,
    node: u16,
    failpoints: PathBuf,
    /// How many lines each node had logged when the failpoints changed.
    known: Vec<usize>,
}

impl Watched {
    async fn start() -> Self {
        let test = TestCluster::new().await;
        test.cluster.wait_ready(TIMEOUT).await.unwrap();
        let node = test.cluster.wait_leader(TIMEOUT).await.unwrap() % 3 + 1;
        let failpoints = test.folder().join("failpoints");
        let file = failpoints.to_str().unwrap();
        restart_with(&test.cluster, node, "HOLDFAST_FAILPOINTS_FILE", file);
        test.cluster.wait_ready(TIMEOUT).await.unwrap();
        Self {
            test,
            node,
            failpoints,
            known: Vec::new(),
        }
    }

    async fn arm(&mut self, failpoint: &str) {
        let nodes = self.test.cluster.ids();
        self.known = nodes.map(|id| log_of(&self.test, id).len()).collect();
        std::fs::write(&self.failpoints, failpoint).unwrap();
        let node = self.node;
        self.test
            .wait_until("the failpoint is armed", async |test| {
                has_logged(test, node, "failpoints changed").then_some(())
            })
            .await;
    }

    /// Sends requests to all nodes for a while, because each of them may notice the problem.
    async fn request_runs(&self) {
        let began = Instant::now();
        while began.elapsed() < WATCHED_FOR {
            for endpoint in self.test.cluster.endpoints() {
                drop(
                    http_client()
                        .get(format!("{endpoint}/api/v1/runs"))
                        .send()
                        .await,
                );
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Asserts that no node has repeated a line, and which errors they have logged. Returns what is new in each log.
    fn assert_logged(&self, errors_of_node: &[&str], errors_of_others: &[&str]) -> Vec<Vec<Line>> {
        let logs = self.test.cluster.ids().zip(&self.known);
        let logs = logs.map(|(id, known)| {
            let new = log_of(&self.test, id).split_off(*known);
            let different: BTreeSet<&Line> = new.iter().collect();
            assert_eq!(different.len(), new.len(), "node {id}: {new:#?}");
            let errors = new.iter().filter(|line| line.level == "ERROR");
            let errors: Vec<&str> = errors.map(|line| line.message.as_str()).collect();
            let expected = if id == self.node {
                errors_of_node
            } else {
                errors_of_others
            };
            assert_eq!(errors, expected, "node {id}: {new:#?}");
            new
        });
        logs.collect()
    }
}

async fn get(endpoint: &str, path: &str) -> Option<Value> {
    let response = http_client()
        .get(format!("{endpoint}/api/v1/{path}"))
        .send()
        .await;
    let body = response.ok()?.text().await.ok()?;
    serde_json::from_str(&body).ok()
}

/// Waits until every node shows why the replica of this one has stopped. The failed node does so too.
async fn wait_until_all_show_the_reason(test: &TestCluster, node: u16) {
    let has_reason = |of_nodes: &Value| {
        let failure = of_nodes[usize::from(node) - 1]["failure"].as_str();
        failure.is_some_and(|failure| failure.starts_with("HF6002"))
    };
    test.wait_until("all nodes show the reason", async |test| {
        for endpoint in test.cluster.endpoints() {
            let nodes = get(&endpoint, "cluster/nodes").await?;
            let cluster = get(&endpoint, "cluster").await?;
            let replicas = &cluster["groups"][0]["replicas"];
            if !has_reason(&nodes["nodes"]) || !has_reason(replicas) {
                return None;
            }
        }
        Some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_node_logs_once_that_the_rows_of_a_leader_are_damaged() {
    let mut watched = Watched::start().await;
    let (test, node) = (&watched.test, watched.node);
    test.call(&format!("cluster transfer-leader --to {node}"))
        .exits_with(0, &[]);
    let leads = format!("node {node} is leader");
    test.wait_until("the other nodes have logged the new leader", async |test| {
        let mut others = test.cluster.ids().filter(|id| *id != node);
        others.all(|id| has_logged(test, id, &leads)).then_some(())
    })
    .await;
    watched.arm("apply::digest=error@1").await;
    let test = &watched.test;
    test.call("limit set erp --concurrency 2")
        .exits_with(0, &[]);
    let stopped = "this replica has stopped, the other groups continue";
    test.wait_until("the replica has stopped", async |test| {
        has_logged(test, node, stopped).then_some(())
    })
    .await;
    let differs = "HF6002: the rows of another node differ from those of a majority; replace that node under a new id";
    test.wait_until("the other nodes have noticed it", async |test| {
        let mut others = test.cluster.ids().filter(|id| *id != node);
        others.all(|id| has_logged(test, id, differs)).then_some(())
    })
    .await;
    let other = &test.cluster.endpoints()[usize::from(node % 3)];
    test.wait_until("the status counts the node as failed", async |test| {
        let status = test.call(&format!("--endpoints {other} cluster status"));
        let named = format!("the replica of partition 1 on node {node} has stopped");
        let is_failed = status.stdout.contains("2 of 3 nodes up, no more may fail");
        (is_failed && status.stdout.contains(&named)).then_some(())
    })
    .await;
    wait_until_all_show_the_reason(test, node).await;
    let metrics = test.cluster.text(node, "/metrics").await.unwrap();
    let has_failed = "holdfast_replica_failed{group=\"1\"} 1\n";
    assert!(metrics.contains(has_failed), "{metrics}");
    watched.request_runs().await;
    let logs = watched.assert_logged(&[stopped], &[differs]);
    let mut lines = logs.iter().flatten();
    assert!(
        !lines.any(|line| line.message.ends_with(&leads)),
        "{logs:#?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_disk_fails_logs_why_it_ends_and_the_others_log_no_error() {
    let mut watched = Watched::start().await;
    watched.arm("apply::before-write-out=error@1").await;
    let node = watched.node;
    watched
        .test
        .wait_until("the node has ended", async |test| {
            test.call("limit set erp --concurrency 2");
            (!test.cluster.node(node).is_running()).then_some(())
        })
        .await;
    watched.request_runs().await;
    let errors = [
        "this replica cannot continue",
        "a group of this node has died, so the process ends; check the disk if it happens again",
    ];
    watched.assert_logged(&errors, &[]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_logs_details_without_a_restart_until_the_filter_of_the_cluster_is_removed() {
    let test = TestCluster::one_node().await;
    test.wait_newest_level().await;
    let details = || {
        let log = log_of(&test, 1);
        log.iter().filter(|line| line.level == "DEBUG").count()
    };
    assert_eq!(details(), 0);
    test.call("cluster set telemetry.log=verbose")
        .exits_with(2, &["\"verbose\" is not a level"]);
    test.call("cluster set telemetry.log=debug")
        .exits_with(0, &["holdfast cluster unset telemetry.log"]);
    test.wait_until("the node logs details", async |test| {
        test.call("cluster settings")
            .exits_with(0, &["telemetry.log", " debug "]);
        (details() > 0).then_some(())
    })
    .await;
    test.call("cluster unset telemetry.log")
        .exits_with(0, &["each node uses its own value"]);
    test.wait_until("a request adds no details", async |test| {
        let before = details();
        test.call("cluster settings").exits_with(0, &[]);
        (details() == before).then_some(())
    })
    .await;
}
