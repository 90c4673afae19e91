//! `-o json` prints the same fields and values as the HTTP API.

use std::{collections::BTreeSet, time::Duration};

use holdfast::{
    Client, Cx, Fail, Signal, Status, Step, StepCx, StepError, Undo, Worker, Workflow, testing,
};
use holdfast_local::cluster::Process;
use serde_json::Value;

use crate::{
    http_client,
    support::{TestCluster, worker_client},
};

const ORDER: Workflow<String, String> = Workflow::new("order");
const PAY: Step<String, String> = Step::new("pay");
const APPROVAL: Signal<bool> = Signal::new("approval");

async fn order(cx: Cx, kind: String) -> Result<String, Fail> {
    let paid = cx.step(PAY, kind.clone()).await?;
    if kind == "asks" {
        cx.wait(APPROVAL).ask("Ship it?").await?;
    }
    Ok(paid)
}

async fn pay(_: StepCx, kind: String) -> Result<String, StepError> {
    if kind == "hangs" {
        std::future::pending::<()>().await;
    }
    Ok(format!("paid {kind}"))
}

const TOUR: Workflow<u32, u32> = Workflow::new("tour");
const DOUBLE: Step<u32, u32> = Step::new("double");
const HALVE: Step<Undo<u32, u32>, ()> = Step::new("halve");
const PRINT: Step<usize, String> = Step::new("print");
const BIND: Step<String, usize> = Step::new("bind");

/// Uses each operation that combines others, and passes a large value from one step to the next. Without stops, it
/// first folds.
async fn tour(cx: Cx, stops: u32) -> Result<u32, Fail> {
    let stops = cx.folded().unwrap_or(stops);
    if stops == 0 {
        return cx.fold(3_u32).await;
    }
    cx.child(ORDER, "plain".to_owned()).await?;
    cx.child(ORDER, "plain".to_owned()).detached().await?;
    let doubled = cx.map(DOUBLE, 0..stops).await?;
    let start = cx.mark();
    let hour = cx.sleep(Duration::from_secs(3_600));
    cx.race(cx.step(DOUBLE, 1).undo(HALVE), hour).await;
    cx.undo_to(start).await?;
    cx.settle_all([cx.step(DOUBLE, 2), cx.step(DOUBLE, 3)])
        .await;
    let pages = cx.step(PRINT, 300_000).await?;
    cx.step(BIND, pages).await?;
    Ok(doubled.into_iter().sum())
}

/// The same workflow after a change that is marked.
async fn changed_tour(cx: Cx, stops: u32) -> Result<u32, Fail> {
    if cx.patched("welcome") {
        cx.set_attribute("welcomed", true);
    }
    tour(cx, stops).await
}

fn orders(client: &Client) -> Worker {
    steps(client).workflow(TOUR, tour)
}

fn steps(client: &Client) -> Worker {
    Worker::new(client, "orders")
        .workflow(ORDER, order)
        .step(PAY, pay)
        .step(DOUBLE, async |_, n: u32| Ok(2 * n))
        .step(HALVE, async |_, _: Undo<u32, u32>| Ok(()))
        .step(PRINT, async |_, bytes: usize| Ok("x".repeat(bytes)))
        .step(BIND, async |cx: StepCx, pages: String| {
            cx.save(&pages.len()).await?;
            Ok(pages.len())
        })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other test"]
async fn worker_process() {
    let client = worker_client().await;
    orders(&client).run().await.unwrap();
}

async fn get(test: &TestCluster, path: &str) -> Value {
    let url = format!("{}/api/v1/{path}", test.endpoints()[0]);
    let text = http_client()
        .get(url)
        .send()
        .await
        .unwrap()
        .text()
        .await
        .unwrap();
    serde_json::from_str(&text).unwrap_or_else(|cause| panic!("{cause}: {text}"))
}

/// Clears the times that depend on when the request was made: a limit with free capacity admits the next step now.
fn without_next_admission(mut answer: Value) -> Value {
    for row in answer.as_array_mut().into_iter().flatten() {
        if let Some(time) = row.get_mut("next_admission") {
            assert!(time.take().is_string());
        }
    }
    answer
}

fn json_output(test: &TestCluster, line: &str) -> Value {
    test.call(line).exits_with(0, &[]).json()
}

fn fields(object: &Value) -> BTreeSet<String> {
    let fields = object.as_object().unwrap().keys();
    fields.cloned().collect()
}

/// Starts a cluster with a completed run, one that waits for an answer, one whose step is running, two limits and a
/// schedule.
async fn cluster_with_runs() -> (TestCluster, Process) {
    let test = TestCluster::one_node().await;
    let worker = test.worker("desk");
    test.wait_served("order", 1).await;
    for line in [
        "schedule create rare --workflow order --input plain --every 1000d --attr customer=ada",
        &format!(
            "run start order plain --id done --attr customer=ada --attr greeting={} --wait",
            "x".repeat(201)
        ),
        "run start order asks --id asks",
        "limit set payments --rate 5/250ms --burst 20",
        "limit set erp --concurrency 2",
    ] {
        test.call(line).exits_with(0, &[]);
    }
    test.wait_status("asks", Status::Waiting).await;
    test.call("run start order hangs --id hangs")
        .exits_with(0, &[]);
    test.wait_until("the step is running", async |test| {
        let steps = test.call("step list --running -o id").stdout;
        (steps == "hangs\n").then_some(())
    })
    .await;
    (test, worker)
}

#[tokio::test(flavor = "multi_thread")]
async fn json_output_equals_the_response_of_the_http_api() {
    let (test, _worker) = cluster_with_runs().await;
    test.call("run start order plain --id later --at 2h --timeout 1h")
        .exits_with(0, &[]);
    let later = &get(&test, "runs/later").await;
    assert!(later["starts"].is_string(), "{later}");
    assert_eq!(later["timeout"], "1h");
    for (line, path, list) in [
        ("run show later", "runs/later", None),
        ("run show done", "runs/done", None),
        ("run show asks", "runs/asks", None),
        ("run list", "runs", Some("runs")),
        ("wait list", "waits", Some("waits")),
        ("step list", "steps", Some("steps")),
        ("queue list", "queues", Some("queues")),
        ("deploy list", "workflows", Some("workflows")),
        ("limit list", "limits", Some("limits")),
        ("limit show payments", "limits/payments", Some("limits")),
        ("schedule list", "schedules", Some("schedules")),
        ("schedule show rare", "schedules/rare", None),
    ] {
        let printed = json_output(&test, &format!("{line} -o json"));
        let response = get(&test, path).await;
        let response = list.map_or(&response, |name| &response[name]);
        assert_eq!(
            without_next_admission(printed),
            without_next_admission(response.clone()),
            "{line}"
        );
    }
    let warnings = &get(&test, "runs/done").await["warnings"];
    assert_eq!(warnings[0]["left_out"], "attribute greeting");
    let export = json_output(&test, "run export asks");
    let journal = get(&test, "runs/asks/journal?payloads=true").await;
    assert_eq!(export["journal"], journal["rows"]);
    assert_eq!(export["journal"][0]["intents"][0]["kind"], "step");
    let run = get(&test, "runs/asks?input=true").await;
    assert_eq!(export["run"], run);
    assert_eq!(json_output(&test, "run show asks --payloads -o json"), run);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_exported_run_can_be_replayed_with_the_code_of_its_worker() {
    let (test, _worker) = cluster_with_runs().await;
    for (run, stops) in [("tour", 2), ("again", 2), ("folded", 0)] {
        let order = "--serial-key tours --priority 5";
        test.call(&format!("run start tour {stops} --id {run} {order} --wait"))
            .exits_with(0, &[]);
    }
    test.call("run restart again --from bind")
        .exits_with(0, &["generation 2"]);
    let scheduled = test.call("schedule trigger rare").stdout;
    let scheduled = scheduled.trim_end();
    for run in ["again", scheduled] {
        test.wait_status(run, Status::Completed).await;
    }
    let client = testing::TestCluster::new().client();
    let (worker, changed) = (orders(&client), steps(&client).workflow(TOUR, changed_tour));
    for run in [
        "done", "asks", "hangs", "tour", "again", "folded", scheduled,
    ] {
        let export = test.call(&format!("run export {run}"));
        let export = &export.exits_with(0, &[]).stdout;
        for worker in [&worker, &changed] {
            let replayed = testing::replay(worker, export);
            assert!(replayed.is_ok(), "{run}: {replayed:?}");
        }
    }
}

/// Workers and nodes report new values between two requests, so only their fields are compared.
#[tokio::test(flavor = "multi_thread")]
async fn json_output_has_the_fields_of_the_http_api_for_workers_and_the_cluster() {
    let test = TestCluster::new().await;
    let _worker = test.worker("desk");
    test.wait_served("order", 1).await;
    let printed = json_output(&test, "worker list -o json");
    let response = get(&test, "workers").await;
    assert_eq!(fields(&printed[0]), fields(&response["workers"][0]));
    let printed = json_output(&test, "cluster status -o json");
    let response = get(&test, "cluster").await;
    let (group, expected) = (&printed["groups"][0], &response["groups"][0]);
    assert_eq!(fields(group), fields(expected));
    assert_eq!(group["leader"], expected["leader"]);
    assert_eq!(
        fields(&group["replicas"][0]),
        fields(&expected["replicas"][0])
    );
    let nodes = get(&test, "cluster/nodes").await;
    let (node, expected) = (&printed["nodes"][0], &nodes["nodes"][0]);
    assert!(fields(node).is_subset(&fields(expected)));
    assert_eq!(node["node"], expected["node"]);
}
