//! Metrics, lists and explanations about a backlog, and the query for autoscalers.

use std::process::Command;

use holdfast::{Client, Cx, Fail, Step, StepCx, StepError, Worker, Workflow};
use holdfast_local::cluster::Process;

use super::{Prometheus, wait_sums};
use crate::support::{
    ClusterOptions, STEADY_LEADERS, TIMEOUT, TestCluster, root, worker_kind, worker_name,
};

const BOOK: Workflow<u32, ()> = Workflow::new("book");
const PRINT: Workflow<(), ()> = Workflow::new("print");
const RENDER: Step<u32, ()> = Step::new("render");
const SEND: Step<(), ()> = Step::new("send");

const BOOKS: &str = "queue=\"books\"";

async fn render(_: StepCx, _page: u32) -> Result<(), StepError> {
    std::future::pending().await
}

async fn book(cx: Cx, pages: u32) -> Result<(), Fail> {
    cx.join_all((0..pages).map(|page| cx.step(RENDER, page)))
        .await?;
    Ok(())
}

async fn send(_: StepCx, (): ()) -> Result<(), StepError> {
    Ok(())
}

async fn print(cx: Cx, (): ()) -> Result<(), Fail> {
    for _ in 0..2 {
        cx.step(SEND, ()).limit("printer").await?;
    }
    Ok(())
}

pub(super) fn worker(client: &Client) -> Worker {
    let worker = Worker::new(client, "books").name(&worker_name());
    let worker = worker.workflow(BOOK, book).step(RENDER, render);
    let worker = worker.workflow(PRINT, print).step(SEND, send);
    match worker_kind().as_str() {
        "bounded" => worker.capacity(8),
        _ => worker.slots(2),
    }
}

/// Two partitions with different leaders, and a queue that has had a worker.
async fn cluster_without_workers() -> TestCluster {
    let test = TestCluster::start(ClusterOptions {
        partitions: 2,
        env: &STEADY_LEADERS,
        ..ClusterOptions::default()
    })
    .await;
    test.wait_newest_level().await;
    move_leaders(&test, [1, 2]).await;
    let worker = test.worker("bounded");
    wait_sums(&test, &[("holdfast_workers_connected", BOOKS, 2)]).await;
    worker.stop(TIMEOUT).await.unwrap();
    test
}

async fn move_leaders(test: &TestCluster, nodes: [u16; 2]) {
    for (partition, node) in (1..).zip(nodes) {
        let transfer = format!("cluster transfer-leader --to {node} --partition {partition}");
        test.call(&transfer).exits_with(0, &[]);
        let reported = format!("holdfast_queues_reported{{group=\"{partition}\"}} 1");
        test.wait_until(&reported, async |test| {
            let page = test.cluster.text(node, "/metrics").await.unwrap();
            page.contains(&reported).then_some(())
        })
        .await;
    }
}

async fn start_books(test: &TestCluster, count: u32, pages: u32) {
    for number in 0..count {
        test.client
            .start(BOOK, format!("book-{pages}-{number}"), pages)
            .await
            .unwrap();
    }
}

/// Starts a worker, and fills it with one run, whose other 12 steps wait for it.
async fn full_worker(test: &TestCluster) -> Process {
    let worker = test.worker("bounded");
    start_books(test, 1, 20).await;
    wait_sums(test, &[("holdfast_queue_local_steps", BOOKS, 12)]).await;
    worker
}

/// Leaves a step at a limit for a day, and no worker.
async fn leave_step_at_limit(test: &TestCluster) {
    test.call("limit set printer --rate 1/d --burst 1")
        .exits_with(0, &[]);
    let worker = test.worker("bounded");
    test.wait_served("print", 1).await;
    test.client.start(PRINT, "print", ()).await.unwrap();
    wait_sums(test, &[("holdfast_queue_steps_at_limits", BOOKS, 1)]).await;
    worker.stop(TIMEOUT).await.unwrap();
}

/// The only row of a table, with single blanks.
fn only_row(test: &TestCluster, command: &str) -> String {
    let table = test.call(command).stdout;
    let rows: Vec<&str> = table.lines().filter(|row| row.contains("books")).collect();
    assert_eq!(rows.len(), 1, "{table}");
    rows[0].split_whitespace().collect::<Vec<_>>().join(" ")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_capacity_counts_once_with_several_partitions_and_after_a_change_of_leaders() {
    let test = cluster_without_workers().await;
    let page = test.cluster.text(1, "/metrics").await.unwrap();
    for name in ["depth", "local_steps", "capacity", "places_in_use"] {
        let series = format!("holdfast_queue_{name}{{group=\"1\",{BOOKS}}}");
        assert!(page.contains(&series), "{series}");
    }
    let _worker = full_worker(&test).await;
    start_books(&test, 6, 1).await;
    let expected = [
        ("holdfast_queue_depth", BOOKS, 18),
        ("holdfast_queue_local_steps", BOOKS, 12),
        ("holdfast_queue_capacity", BOOKS, 8),
        ("holdfast_queue_places_in_use", BOOKS, 8),
        ("holdfast_leases_live", "drive", 1),
        ("holdfast_leases_live", "step", 8),
    ];
    wait_sums(&test, &expected).await;
    let queue = only_row(&test, "queue list");
    assert!(
        queue.starts_with("books 18 12 ") && queue.ends_with(" 0 1 8 8"),
        "{queue}"
    );
    let worker = only_row(&test, "worker list");
    assert!(worker.contains("connected 1 8 8 "), "{worker}");

    // Some of these runs wait in the partition that has none of the attempts.
    let parts = test.call("queue list -o json").json();
    assert!(parts[0]["depth"] != "0" && parts[1]["depth"] != "0");
    for number in 0..6 {
        test.wait_until("the worker is explained as full", async |test| {
            let run = test.client.run(BOOK, &format!("book-1-{number}"));
            let (_, evidence) = run.explain_with_evidence().await.unwrap();
            evidence[0].contains("8 of 8 places in use").then_some(())
        })
        .await;
    }
    move_leaders(&test, [3, 1]).await;
    wait_sums(&test, &expected).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_without_a_capacity_is_listed_with_all_its_attempts() {
    let test = TestCluster::one_node().await;
    let _worker = test.worker("unbounded");
    test.wait_served("book", 1).await;
    start_books(&test, 1, 120).await;
    wait_sums(&test, &[("holdfast_queue_places_in_use", BOOKS, 120)]).await;
    let worker = only_row(&test, "worker list");
    assert!(worker.contains("connected 1 120 not set"), "{worker}");
    let queue = only_row(&test, "queue list");
    assert!(queue.ends_with(" 1 120 not set"), "{queue}");
    let listed = &test.call("worker list -o json").json()[0];
    assert_eq!(listed["slots"], 2);
    assert_eq!(listed["holding"], 121);
    assert_eq!(listed["holds"].as_array().unwrap().len(), 100);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_queue_without_workers_counts_its_steps_at_limits() {
    let test = TestCluster::one_node().await;
    test.wait_newest_level().await;
    leave_step_at_limit(&test).await;
    let queues = test.call("queue list -o json").json();
    assert_eq!(queues[0]["steps_at_limits"], "1");
    test.call("run cancel print").exits_with(0, &[]);
    wait_sums(&test, &[("holdfast_queue_steps_at_limits", BOOKS, 0)]).await;
}

/// The content of a file, with single blanks.
fn words_of(path: &str) -> String {
    let text = std::fs::read_to_string(root().join(path)).unwrap();
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn documented_query() -> String {
    let page = words_of("docs/operate/autoscale.md");
    let (_, rest) = page.split_once("```promql ").unwrap();
    let (query, _) = rest.split_once(" ```").unwrap();
    query.to_owned()
}

#[test]
fn the_manual_and_the_example_for_keda_have_the_query_that_is_tested() {
    for file in ["autoscale.test.yml", "keda.yaml"] {
        let text = words_of(&format!("deploy/monitoring/{file}"));
        assert!(text.contains(&documented_query()), "{file}");
    }
}

#[test]
#[ignore = "needs a Prometheus: make test-monitoring"]
fn prometheus_passes_the_test_cases_of_the_query_for_autoscalers() {
    let cases = root().join("deploy/monitoring/autoscale.test.yml");
    let output = Command::new("promtool")
        .args(["test", "rules"])
        .arg(cases)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a Prometheus: make test-monitoring"]
async fn prometheus_knows_the_wanted_workers_from_zero_and_throughout_a_failover() {
    let test = cluster_without_workers().await;
    let prometheus = Prometheus::start(&test);
    let value_of = async |query: &str| {
        let response = prometheus.get("query", &[("query", query)]).await?;
        response["data"]["result"][0]["value"][1]
            .as_str()?
            .parse::<u32>()
            .ok()
    };
    let query = documented_query();
    let wait_wanted = async |workers: u32| {
        let is_wanted = async |_: &TestCluster| (value_of(&query).await? == workers).then_some(());
        test.wait_until(&format!("{workers} workers are wanted"), is_wanted)
            .await;
    };
    wait_wanted(0).await;
    leave_step_at_limit(&test).await;
    wait_wanted(1).await;
    start_books(&test, 20, 1).await;
    wait_wanted(3).await;

    let _worker = test.worker("bounded");
    wait_sums(&test, &[("holdfast_queue_places_in_use", BOOKS, 8)]).await;
    test.cluster.node(1).kill9().unwrap();
    test.wait_until("new leaders report the backlog", async |_| {
        assert_eq!(value_of(&query).await, Some(3));
        value_of("sum(up) == 2 and sum(holdfast_queue_depth) == 12").await
    })
    .await;
}
