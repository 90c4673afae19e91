//! What the commands print in each format, and their exit codes, with a real cluster.

mod changes;
mod clusters;
mod offline;
mod plain_numbers;
mod retention;
mod runs;
mod schedules;
mod values;
mod work;

use std::time::Duration;

use holdfast::{
    Cx, Fail, GiveUp, LimitSpec, Retry, Signal, Status, Step, StepCx, StepError, View, Worker,
    Workflow,
};
use holdfast_local::cluster::Process;

use crate::support::{
    CommandOutput, TestCluster, is_first, record, wait_for_mark, worker_client, worker_kind,
};

const ORDER: Workflow<String, String> = Workflow::new("order");
const PAY: Step<String, String> = Step::new("pay");
const APPROVAL: Signal<bool> = Signal::new("approval");
const NAME: Signal<String> = Signal::new("name");
const STAGE: View<String> = View::new("stage");

async fn order(cx: Cx, kind: String) -> Result<String, Fail> {
    cx.publish(STAGE, "paying".to_owned());
    let retry = Retry::fixed(Duration::from_secs(3_600))
        .max_attempts(5)
        .then(GiveUp::Pause);
    let pay = cx.step(PAY, kind.clone()).limit("payments");
    let paid = pay.retry(retry).await?;
    if kind == "ships" {
        cx.child(ORDER, "waits for the parcel".to_owned()).await?;
    }
    if kind.starts_with("waits") {
        cx.publish(STAGE, "waiting".to_owned());
        cx.wait(APPROVAL).await?;
    }
    if kind == "names" {
        return Ok(cx.wait(NAME).ask("For whom?").await?);
    }
    if kind == "renders" {
        let link = cx.wait(NAME).ask("Where is it?").fallible();
        return Ok(link.heartbeat(Duration::from_secs(3_600)).await?);
    }
    if kind.starts_with("asks") && !cx.wait(APPROVAL).ask("Ship it?").await? {
        return Err(Fail::new("REJECTED", "by a person"));
    }
    if kind.ends_with("fails") {
        return Err(Fail::new("REJECTED", "by the desk"));
    }
    Ok(paid)
}

async fn pay(cx: StepCx, kind: String) -> Result<String, StepError> {
    if kind == "retries" && is_first(cx.run_id()) {
        return Err(StepError::retryable("the bank is closed"));
    }
    if kind == "polls" && is_first(cx.run_id()) {
        return Err(StepError::not_yet(Duration::from_secs(3_600)));
    }
    if kind == "hangs" && is_first(cx.run_id()) {
        record(&cx, "pay");
        std::future::pending::<()>().await; // until its worker stops it
    }
    if kind == "slow" {
        wait_for_mark("drained").await;
    }
    Ok(format!("paid {kind}"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let client = worker_client().await;
    let payments = LimitSpec::rate(1_000, Duration::from_secs(1)).burst(100);
    let worker = Worker::new(&client, "orders")
        .limit("payments", payments)
        .workflow(ORDER, order)
        .step(PAY, pay);
    let worker = match worker_kind().as_str() {
        "v2" => worker.workflow(ORDER.version(2), order),
        _ => worker,
    };
    worker.run().await.unwrap();
}

async fn cluster_with_worker() -> (TestCluster, Process) {
    let test = TestCluster::one_node().await;
    let worker = test.worker("v1");
    test.wait_served("order", 1).await;
    (test, worker)
}

/// Starts a run that waits for approval.
async fn start_waiting(test: &TestCluster, id: &str) {
    test.call(&format!("run start order waits --id {id}"))
        .exits_with(0, &[]);
    test.wait_status(id, Status::Waiting).await;
}

/// The lines of a table as cells. The first line is the header.
fn table(output: &CommandOutput) -> Vec<Vec<&str>> {
    output
        .stdout
        .lines()
        .map(|line| line.split_whitespace().collect())
        .collect()
}
