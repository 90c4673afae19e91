//! `holdfast debug bundle` collects what an investigation needs, even from half a cluster, and never a secret.

use std::{fs::File, io::Read, path::Path};

use flate2::read::GzDecoder;
use holdfast::{Cx, Fail, GiveUp, Retry, Status, Step, StepCx, StepError, Worker, Workflow};

use crate::{
    http_client,
    support::{TIMEOUT, TestCluster, worker_client},
};

/// The input of the run, which its step repeats in an error.
const PAYLOAD: &str = "card-4111-1111-1111-1111";
/// What the leader logs about the run.
const STUCK: &str = "run is stuck: paused by the system";
const KEY: &str = "hf_4f9c2d7e8a1b3c5d6e7f";
const SETTING: &str = "hf_0a1b2c3d4e5f60718293";

const PAYMENT: Workflow<String, String> = Workflow::new("payment");
const CHARGE: Step<String, String> = Step::new("charge");

async fn payment(cx: Cx, card: String) -> Result<String, Fail> {
    let charge = cx.step(CHARGE, card);
    Ok(charge.retry(Retry::never().then(GiveUp::Pause)).await?)
}

async fn charge(_: StepCx, card: String) -> Result<String, StepError> {
    Err(StepError::retryable(format!("no bank accepts {card}")))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let client = worker_client().await;
    let worker = Worker::new(&client, "payments").workflow(PAYMENT, payment);
    worker.step(CHARGE, charge).run().await.unwrap();
}

fn log_of(test: &TestCluster, node: u16) -> String {
    std::fs::read_to_string(test.cluster.node(node).log_path()).unwrap()
}

/// Whether a line of a log says where the run is stuck.
fn names_the_run(line: &str) -> bool {
    let parts = [
        STUCK,
        r#""run":"payment-1""#,
        r#""step":"charge""#,
        r#""attempt":1"#,
    ];
    parts.iter().all(|part| line.contains(part))
}

/// A node that has logged the run as stuck, which the leader does. No log has the error of its step.
async fn node_that_named_the_run(test: &TestCluster) -> u16 {
    test.call("cluster transfer-leader").exits_with(0, &[]); // A new leader checks all runs at once.
    let logging = test.wait_until("a node names the stuck run", async |test| {
        let mut nodes = test.cluster.ids();
        nodes.find(|id| log_of(test, *id).lines().any(names_the_run))
    });
    let logging = logging.await;
    for id in test.cluster.ids() {
        let log = log_of(test, id);
        assert!(!log.contains(PAYLOAD), "node {id} has logged it: {log}");
    }
    test.call("run explain payment-1").exits_with(0, &[PAYLOAD]);
    logging
}

/// Creates a bundle, and returns the text of all its files together.
fn bundle(test: &TestCluster, name: &str, missing: &[u16]) -> String {
    let path = test.folder().join(name);
    let file = path.display().to_string();
    let args = ["debug", "bundle", "--to", &file];
    let missing: Vec<String> = missing
        .iter()
        .map(|node| format!("node {node} is missing"))
        .collect();
    let missing: Vec<&str> = missing.iter().map(String::as_str).collect();
    test.call_args(&args).exits_with(0, &missing);
    test.call_args(&args)
        .exits_with(1, &["choose another file with --to"]);
    unpacked(&path)
}

fn unpacked(path: &Path) -> String {
    let mut bytes = Vec::new();
    let mut archive = GzDecoder::new(File::open(path).unwrap());
    archive.read_to_end(&mut bytes).unwrap();
    String::from_utf8_lossy(&bytes).into_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bundle_has_logs_settings_and_states_of_all_nodes_that_are_up_and_no_secrets() {
    let test = TestCluster::with_env(&[("HOLDFAST_LISTEN__HOSTS", SETTING)]).await;
    let _worker = test.worker("payment");
    test.wait_served("payment", 1).await;
    let started = test.client.start(PAYMENT, "payment-1", PAYLOAD.to_owned());
    started.await.unwrap();
    test.wait_status("payment-1", Status::Paused).await;
    let runs = format!("{}/api/v1/runs", test.cluster.endpoints()[0]);
    let request = http_client().get(runs);
    request.bearer_auth(KEY).send().await.unwrap();
    let logging = node_that_named_the_run(&test).await;

    let others: Vec<u16> = test.cluster.ids().filter(|id| *id != logging).collect();
    test.cluster.node(others[0]).kill9().unwrap();
    test.cluster.wait_leader(TIMEOUT).await.unwrap();
    let text = bundle(&test, "one-down.tar.gz", &others[..1]);
    for secret in [PAYLOAD, KEY, SETTING] {
        assert!(!text.contains(secret), "{secret} is in the bundle");
    }
    let (up, down) = (format!("/n{logging}/"), format!("/n{}/log.txt", others[0]));
    for file in [
        "status.json",
        "settings.toml",
        "metrics.txt",
        "log.txt",
        "leaders.txt",
    ] {
        assert!(text.contains(&format!("{up}{file}")), "{file} is missing");
    }
    assert!(!text.contains(&down));
    let expected = [
        "holdfast_build_info",
        "[redacted]",
        "\"name\": \"retention.completed\"",
        "partition 1  term ",
        STUCK,
    ];
    for part in expected {
        assert!(text.contains(part), "{part} is missing");
    }

    // Without a quorum, the last node still answers.
    test.cluster.node(others[1]).kill9().unwrap();
    let text = bundle(&test, "two-down.tar.gz", &others);
    assert!(text.contains(&format!("{up}log.txt")));
}
