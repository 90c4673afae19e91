//! A cluster can be upgraded from the last release, node by node, under load and with killed leaders.

use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use holdfast::wire::ClusterStatusRequest;
use holdfast_local::cluster::{Process, ProcessSpec, free_port};

use crate::support::{
    ClusterOptions, CommandOutput, TIMEOUT, TestCluster,
    chains::{self, Load},
    root, worker_client,
};

const CURRENT: &str = env!("CARGO_BIN_EXE_holdfast");
const ORDERS: &str = "24";

/// The program of the last release. The first call on a machine builds it.
fn build_released() -> PathBuf {
    let script = root().join("scripts/released");
    let build = Command::new(script).stderr(Stdio::inherit()).output();
    let output = CommandOutput::of(&build.unwrap());
    PathBuf::from(output.exits_with(0, &[]).stdout.trim())
}

/// How `holdfast cluster status` begins to describe a node with this program.
fn shown_release(program: &Path) -> String {
    let output = CommandOutput::of(&Command::new(program).arg("--version").output().unwrap());
    format!(
        "release {}",
        output.stdout.split_whitespace().nth(1).unwrap()
    )
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let client = worker_client().await;
    let worker = chains::worker(&client, Duration::from_millis(10));
    worker.run().await.unwrap();
}

/// Shuts a node down and restarts it with another program.
async fn replace_program(test: &TestCluster, id: u16, program: &Path) {
    let node = test.cluster.node(id);
    node.stop(TIMEOUT).await.unwrap();
    node.set_program(program);
    node.restart().unwrap();
    test.cluster.wait_ready(TIMEOUT).await.unwrap();
}

async fn make_leader(test: &TestCluster, id: u16) {
    test.wait_until(&format!("node {id} is the leader"), async |test| {
        if test.cluster.leader().await == Some(id) {
            return Some(());
        }
        test.call(&format!("cluster transfer-leader --to {id}"));
        tokio::time::sleep(Duration::from_millis(200)).await;
        None
    })
    .await;
}

/// Makes this node the leader and kills it under load.
async fn kill_as_leader(test: &TestCluster, id: u16) {
    make_leader(test, id).await;
    tokio::time::sleep(Duration::from_millis(300)).await; // The new leader writes some entries.
    let node = test.cluster.node(id);
    node.kill9().unwrap();
    test.cluster.wait_leader(TIMEOUT).await.unwrap();
    node.restart().unwrap();
    test.cluster.wait_ready(TIMEOUT).await.unwrap();
}

/// The value of a node's metric, or `None` if the node does not have it.
async fn metric(test: &TestCluster, id: u16, name: &str) -> Option<f64> {
    let text = test.cluster.text(id, "/metrics").await.ok()?;
    let line = text.lines().find(|line| line.starts_with(name))?;
    line.split_whitespace().last()?.parse().ok()
}

/// The newest feature level that a node supports.
async fn newest_level(test: &TestCluster, id: u16) -> u32 {
    test.wait_until(&format!("node {id} reports its level"), async |test| {
        let status = test.client.cluster_status(ClusterStatusRequest::default());
        let nodes = status.await.ok()?.nodes;
        let node = nodes.iter().find(|node| node.node == u64::from(id))?;
        (node.newest_level > 0).then_some(node.newest_level)
    })
    .await
}

/// Waits until `holdfast cluster status` shows all these texts.
async fn wait_shown(test: &TestCluster, texts: &[&str]) {
    test.wait_until(&format!("the status shows {texts:?}"), async |test| {
        let status = test.call("cluster status").stdout;
        texts.iter().all(|text| status.contains(text)).then_some(())
    })
    .await;
}

/// Starts the shop of the demo and its worker, both from the released program.
fn start_released_shop(test: &TestCluster, released: &Path) -> (Process, Process) {
    let listen = format!("127.0.0.1:{}", free_port().unwrap());
    let endpoints = test.endpoints().join(",");
    let ledger = ledger_path(test);
    let start = |name: &str, args: &[&str]| {
        let log = test.folder().join(format!("{name}.log"));
        Process::start(ProcessSpec::new(name, released, log).args(args)).unwrap()
    };
    let shop = ["demo", "shop", "--listen", &listen, "--ledger", &ledger];
    let worker = [
        "demo",
        "worker",
        "--endpoints",
        &endpoints,
        "--shop",
        &listen,
    ];
    (start("shop", &shop), start("orders", &worker))
}

fn ledger_path(test: &TestCluster) -> String {
    test.folder().join("ledger.jsonl").display().to_string()
}

/// Once the level has risen, the release refuses the data and names the one to start. The other nodes continue.
async fn check_refusal(test: &TestCluster, released: &Path) {
    let node = test.cluster.node(3);
    node.stop(TIMEOUT).await.unwrap();
    node.set_program(released);
    node.restart().unwrap();
    let advice = concat!("start release ", env!("CARGO_PKG_VERSION"));
    test.wait_until("node 3 logs which release to start", async |test| {
        let log = test.cluster.node(3).log_tail(200);
        log.contains(advice).then_some(())
    })
    .await;
    let run = test.client.start(chains::CHAIN, "after-refusal", 3);
    assert_eq!(run.await.unwrap().result_within(TIMEOUT).await.unwrap(), 3);
    node.stop(TIMEOUT).await.ok();
    node.set_program(CURRENT);
    node.restart().unwrap();
    test.cluster.wait_ready(TIMEOUT).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released program: make test-last-release"]
async fn a_cluster_is_upgraded_node_by_node_under_load_and_can_go_back_until_the_level_rises() {
    Box::pin(upgrade_under_load(&build_released())).await;
}

async fn upgrade_under_load(released: &Path) {
    let current = Path::new(CURRENT);
    let test = TestCluster::start(ClusterOptions {
        program: released,
        ..ClusterOptions::default()
    })
    .await;
    test.wait_newest_level().await;
    let _worker = test.worker("chain"); // A current worker connects to released nodes.
    let _shop = start_released_shop(&test, released);
    test.wait_served("chain", 1).await;
    test.wait_served("order", 1).await;
    let load = Load::start(&test);
    let orders = test
        .holdfast(&["demo", "orders", "--orders", ORDERS])
        .spawn();

    let old_level = newest_level(&test, 1).await;
    replace_program(&test, 1, current).await;
    let new_level = newest_level(&test, 1).await;
    assert_eq!(new_level, old_level + 1, "each release has one new level");
    let old_level_in_use = format!("feature level {old_level} in use");
    wait_shown(
        &test,
        &[
            &format!(", feature level {new_level}\n"),
            &format!(", feature level {old_level}\n"),
            &old_level_in_use,
            &shown_release(released),
            &shown_release(current),
        ],
    )
    .await;
    for id in [1, 2, 1, 3, 2] {
        kill_as_leader(&test, id).await;
    }
    replace_program(&test, 1, released).await;
    for id in test.cluster.ids() {
        wait_shown(&test, &[&old_level_in_use]).await;
        if id == 3 {
            test.call("cluster set upgrade.hold=true")
                .exits_with(0, &["the feature level stays"]);
        }
        replace_program(&test, id, current).await;
    }
    let held = [&old_level_in_use, "feature level held by node 1, "];
    wait_shown(&test, &held).await;
    for program in [released, current] {
        replace_program(&test, 2, program).await;
    }
    wait_shown(&test, &held).await;
    test.call("cluster set upgrade.hold=false")
        .exits_with(0, &[]);
    wait_shown(&test, &[&format!("feature level {new_level} in use")]).await;
    kill_as_leader(&test, 1).await;

    assert!(orders.unwrap().wait().unwrap().success());
    load.stop_and_check(&test).await;
    audit_orders(&test);
    check_refusal(&test, released).await;
    check_replicas_agree(&test).await;
}

fn audit_orders(test: &TestCluster) {
    let ledger = ledger_path(test);
    let audit = ["demo", "audit", "--orders", ORDERS, "--ledger", &ledger];
    test.call_args(&audit)
        .exits_with(0, &["0 lost", "0 duplicates"]);
}

async fn check_replicas_agree(test: &TestCluster) {
    for id in test.cluster.ids() {
        let disputed = metric(test, id, "holdfast_replica_digest_disputed").await;
        assert_eq!(disputed, Some(0.0), "node {id}");
        let log = std::fs::read_to_string(test.cluster.node(id).log_path()).unwrap();
        assert!(!log.contains("HF6002"), "node {id} differs from the others");
    }
}
